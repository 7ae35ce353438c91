"""A copy of the clone, in which mistakes do no harm."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

ROOT = Path(__file__).parents[2]
COPY = ROOT / "build" / "mutation"
NAPS = "500"
"""A test of nodes that waits for five seconds has failed: see `tests/runtime/nodes/support.py`."""
NOT_COPIED = shutil.ignore_patterns(
    ".*", "build", "dist", "target", "node_modules", "__pycache__", "*.egg-info"
)


def fresh_copy() -> Path:
    """Copy the clone, and return the folder."""
    shutil.rmtree(COPY, ignore_errors=True)
    shutil.copytree(ROOT, COPY, symlinks=True, ignore=NOT_COPIED)
    return COPY


def environment(tree: Path) -> dict[str, str]:
    """Return the environment in which Python and its child processes import from this tree."""
    return {**os.environ, "PYTHONPATH": str(tree), "BLOOMISH_TEST_NAPS": NAPS}
