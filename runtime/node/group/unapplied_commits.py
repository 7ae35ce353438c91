"""Applies to the cells of a stopped member the commits that its log has, and has not applied.

A commit is acknowledged once a majority has voted for it.  A follower applies it only when it hears
of that, so its store usually has the latest commit only as a vote.

A vote may also be for a commit that was never decided.  The primary had made that commit from the
one before it, and had told nobody of it.  So the result is a state that the node has had.  That
holds only within one primary term, so claims are left out.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from bloomish.runtime.node.group.row_encoding import GONE, Cell
from bloomish.runtime.node.group.storage_program import COMMIT, HEAD, LOG, STAGED, STORED, LogHead

Tables = Mapping[str, Iterable[Any]]


def cells_with_log_tail(tables: Tables) -> tuple[LogHead, list[Cell]]:
    """Return the head and the cells of a storage node, after all whole commits that it has."""
    head = next((LogHead(*row[1:]) for row in tables[HEAD]), LogHead(0, "", "", 0))
    parts = {
        command[2]: command[3:]
        for command in _logged_commands(tables)
        if command[:2] == (COMMIT, head.term)
    }
    staged: list[Cell] = [*tables[STAGED]]
    written: dict[bytes, list[Cell]] = {}
    number = head.number
    while part := parts.get(number := number + 1):
        cells, is_last = part
        staged += cells
        if is_last:
            head = head._replace(number=number)
            written |= {key: [] for key, _, _ in staged}
            for cell in staged:
                written[cell[0]].append(cell)
            staged = []
    kept = [cell for cell in tables[STORED] if cell[0] not in written]
    return head, kept + [cell for cells in written.values() for cell in cells if cell[1] != GONE]


def _logged_commands(tables: Tables) -> Iterator[tuple[Any, ...]]:
    """Yield the commands of all votes and decisions."""
    votes = [batch for _, (_, batch) in tables[f"{LOG}vote"]]
    decisions = [batch for _, batch in tables[f"{LOG}log"]]
    for size, rounds in (*votes, *decisions):
        if size:  # otherwise the batch is empty, or changes the members
            yield from (command for _, entries in rounds for *_, command in entries)
