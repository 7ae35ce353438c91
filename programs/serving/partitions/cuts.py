"""Says whether the states of one replica from each group form a consistent cut.

They do if no group has a lock, and each group has logged exactly the debts that the others have
incurred. If a commit were in some of these states and not in others, it would leave a lock or an
unpaid debt.
"""

from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import Any

PAUSE = "serving.pause"
"""The input that closes a group for some seconds: see `closings.py`."""
CLOSINGS, LOCKS, QUEUE = "serving.closings", "serving.locks", "serving.queue"
INCURRED, SEEN, LOWS = "serving.debt_numbers", "serving.order.seen", "serving.order.lows"
TABLES = (CLOSINGS, LOCKS, QUEUE, INCURRED, SEEN, LOWS)

Tables = Mapping[str, Sequence[tuple[Any, ...]]]


def why_no_cut(groups: Mapping[str, Tables], pause: str | None = None) -> str:
    """Return why these states do not form a consistent cut, or "" if they do.

    `groups` has the `TABLES` of each role, in the order of the groups. With `pause`, all groups
    must also be paused under that name. That ensures that if one state has a call, the others have
    all calls that came before it.
    """
    for role, tables in groups.items():
        if pause is not None and all(row[0] != pause for row in tables.get(CLOSINGS, ())):
            return f"{role} has not paused"
        if tables.get(LOCKS) or tables.get(QUEUE):
            return f"{role} has a commit under way"
    for (_, debtor), (number, creditor) in permutations(enumerate(groups), 2):
        incurred = sum(n for one, n in groups[debtor].get(INCURRED, ()) if one == number)
        low = sum(n for one, n in groups[creditor].get(LOWS, ()) if one == debtor)
        seen = {n for one, n in groups[creditor].get(SEEN, ()) if one == debtor and n >= low}
        if low + len(seen) != incurred or max(seen, default=-1) >= incurred:
            return f"a commit is on its way between {debtor} and {creditor}"
    return ""
