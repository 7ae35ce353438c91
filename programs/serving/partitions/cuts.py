"""Says whether the states of one replica of each group show one moment.

They do if no group has a lock, and each has logged exactly the debts that the others have incurred.
A commit that some of these states have, and others lack, would leave a lock or a debt in between.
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
    """Return why these states are not those of one moment, or "".

    `groups` has the `TABLES` of each role, in the order of the groups. With `pause`, they must also
    be paused under that name. Then no group has a call that came after one that another lacks.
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
