"""Refuses a new version of a stream's program if the stored progress does not fit its windows.

For each rule, a store records the last window that the rule has emitted, and it no longer has the
rows of emitted windows.  If the windows changed, that record would make the rule skip results.  A
new rule would emit its first window only in part.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloomish import ir

MODULES = ("bloomish.programs.streams:Closing", "bloomish.programs.streams:Marking")
"""Two inserted modules: one limits the windows that a rule may emit, and one limits what a producer
may promise.
"""


def changed_windows(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield a problem for each rule or channel whose windows are new or have changed."""
    before, after = _bounds(old), _bounds(new)
    for head in sorted({head for head, *_ in after - before}) if before else ():
        name = head.partition(".")[0].removeprefix("stream_").removeprefix("marks_")
        yield (
            f"the windows of {name} are new or have changed, and the rows of closed windows are "
            "gone\n  help: give all nodes of the new version empty data folders, and insert the "
            "stream again from the beginning of a window"
        )


def _bounds(program: ir.Program) -> set[tuple[str, object, object]]:
    paths = {one.path for one in program.modules if one.source in MODULES}
    bounds = {f"{path}.{name}" for path in paths for name in ("given", "least")}
    return {(rule.head, rule.args, rule.body) for rule in program.rules if rule.head in bounds}
