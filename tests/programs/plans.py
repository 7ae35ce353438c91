"""Writes the golden files of coordination plans, one per application.

python -m tests.programs.plans      writes them again
"""

import re
from functools import cache
from pathlib import Path

from bloomish.analysis.coordinate import Coordinated, coordinate
from bloomish.analysis.report.plan_report import render

GOLDEN = Path(__file__).parent.parent / "golden" / "coordinate"


def file_of(target: str) -> Path:
    """Return the golden file for the plan of a target."""
    return GOLDEN / f"{target.rpartition('.')[2].replace(':', '_')}.txt"


@cache
def coordinated(target: str) -> Coordinated:
    """Coordinate a target, which takes seconds, for all tests that look at the result."""
    return coordinate(target)


def plan_of(target: str) -> str:
    """Return the details of a plan, without the number of rules and the numbers of lines.

    So a longer comment in a program changes no golden file.
    """
    lines = render(coordinated(target), details=True).splitlines(keepends=True)
    text = "".join(line for line in lines if not line.startswith("   inserts "))
    return re.sub(r"\.py:\d+(,\s+\d+\b)*", ".py:N", text)


def write() -> None:
    """Write all plans."""
    from tests.programs.applications import APPLICATIONS

    for one in APPLICATIONS:
        file_of(one.target).write_text(plan_of(one.target))


if __name__ == "__main__":
    write()
