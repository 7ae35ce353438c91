"""The coordinated form of the shared state, which comes with the package.

It is the same for all users, and finding it would delay each first `join` by many seconds.
`python -m tests.programs.shared_plan` writes the file, and a test checks that it matches the rules.
"""

import gzip
import json
from pathlib import Path

from bloomish.analysis.result_cache import PlannedDeployment, deserialize_plan, serialize_plan
from bloomish.analysis.shipped_programs import PROGRAMS
from bloomish.targets.target_spec import TargetSpec

SPEC = TargetSpec("bloomish.programs.state", coordinate=True)
FILE = PROGRAMS / "state" / "plan.gz"
_HERE = '"file": ' + json.dumps(f"{Path(__file__).parents[1]}/", ensure_ascii=False)[:-1]
_ANYWHERE = '"file": "bloomish/'
"""The JSON text that begins the path of a source file.  `FILE` stores it as `_ANYWHERE`, which is
replaced by `_HERE`, the path of this installation, on loading."""


def shipped_plan() -> PlannedDeployment | None:
    """Return the plan for `SPEC`, or None if the package lacks the file."""
    if not FILE.exists():
        return None
    return deserialize_plan(gzip.decompress(FILE.read_bytes()).decode().replace(_ANYWHERE, _HERE))


def serialize_shipped_plan(planned: PlannedDeployment) -> bytes:
    """Return the uncompressed contents of `FILE` for a plan."""
    return serialize_plan(planned).replace(_HERE, _ANYWHERE).encode()
