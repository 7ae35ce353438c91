"""Write the plan of the shared state that comes with the package.

python -m tests.programs.shared_plan
"""

import gzip

from bloomish.analysis.load import load_coordinated
from bloomish.analysis.shipped_plan import FILE, SPEC, shipped_text


def text():
    target = load_coordinated(SPEC.text, SPEC)
    return shipped_text((target.cluster, target.warnings))


if __name__ == "__main__":
    FILE.write_bytes(gzip.compress(text(), mtime=0))
