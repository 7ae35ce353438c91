"""Write the plan of the shared state that comes with the package.

python -m tests.programs.shared_plan
"""

import gzip

from bloomish.analysis.load_with_coordination import load_coordinated
from bloomish.analysis.precomputed_plan import FILE, SPEC, serialize_shipped_plan

if __name__ == "__main__":
    target = load_coordinated(SPEC.text, SPEC)
    # The plan's questions are about our rules, so no user could answer them.
    FILE.write_bytes(gzip.compress(serialize_shipped_plan((target.cluster, ())), mtime=0))
