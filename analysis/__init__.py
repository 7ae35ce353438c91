"""The analysis: which rules of a program need coordination, why, and what to do about it.

from bloomish.analysis import check

report = check(Program)
report.verdict("elected").word  # "monotone"
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from bloomish.deprecated import moved

if TYPE_CHECKING:
    from bloomish.analysis.checking import check
    from bloomish.analysis.result import Fix, Flag, Hop, Point, Report, Verdict

__all__ = ["Flag", "Hop", "Fix", "Point", "Report", "Verdict", "check"]


def __getattr__(name: str) -> Any:
    """Import public names on first use, because pytest loads this package in every run."""
    if name not in __all__:
        return moved(__name__, name)
    if name == "check":
        from bloomish.analysis.checking import check

        return check
    from bloomish.analysis import result

    return getattr(result, name)
