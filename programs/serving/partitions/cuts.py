"""Says whether the states of one replica from each group form a consistent cut.

They do if no group has a lock, and each group has logged exactly the debts that the others have
incurred. If a commit were in some of these states and not in others, it would leave a lock or an
unpaid debt.

The saved state of one group may also go on beside running groups, with commits under way: see
`why_torn`.
"""

from collections.abc import Collection, Mapping, Sequence
from itertools import permutations
from typing import Any, NamedTuple

PAUSE = "serving.pause"
"""The input that closes a group for some seconds: see `closings.py`."""
CLOSINGS, LOCKS, QUEUE = "serving.closings", "serving.locks", "serving.queue"
INCURRED, SEEN, LOWS = "serving.debt_numbers", "serving.order.seen", "serving.order.lows"
TABLES = (CLOSINGS, LOCKS, QUEUE, INCURRED, SEEN, LOWS)
DEBTS, RECEIPTS = "serving.debts", "serving.known_receipt"
DEBT_TABLES = (LOCKS, INCURRED, SEEN, LOWS, DEBTS, RECEIPTS)
SPREAD_OPERATIONS = "serving.spread_operation"
"""The const with the operations that can be cross-group commits."""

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
    return why_unpaid(groups)


def why_unpaid(groups: Mapping[str, Tables], roles: Sequence[str] = ()) -> str:
    """Return which groups differ about their debts, or "".  Some of all `roles` may be missing."""
    for debtor, creditor in permutations(groups, 2):
        incurred = incurred_count(groups[debtor], (roles or [*groups]).index(creditor))
        logged = logged_debts(groups[creditor], debtor)
        if logged.size != incurred or logged.end > incurred:
            return f"only one group has a step of a commit between {debtor} and {creditor}"
    return ""


def why_torn(
    roles: Sequence[str],
    saved: tuple[str, Tables],
    running: tuple[str, Tables],
    abandoned: Collection[str] = (),
) -> str:
    """Return why a saved group cannot go on beside a running one, or "" if it can.

    Each group is its role with its `DEBT_TABLES`. Neither may have logged a debt that the other has
    not incurred. And each must have logged all debts that the other will not send again. Then every
    commit that is under way comes to its end.

    The `abandoned` groups have been restored since that state, and so may have given one number to
    two different debts.
    """
    for (debtor, owing), (creditor, owed) in ((saved, running), (running, saved)):
        number = roles.index(creditor)
        incurred = incurred_count(owing, number)
        unpaid = {row[1] for row in owing.get(DEBTS, ()) if row[0] == number}
        unpaid -= {row[1] for row in owing.get(RECEIPTS, ()) if row[0] == number}
        logged = logged_debts(owed, debtor)
        repeated = sum(map(logged.has, unpaid))
        if logged.end > incurred or logged.size - repeated != incurred - len(unpaid):
            return f"{running[0]} has a part of a commit that this state of {saved[0]} lacks"
        if debtor in abandoned and (repeated if debtor == saved[0] else logged.size):
            return f"its commits with {running[0]} may be others than those since the last restore"
    return ""


def why_forgotten(earlier: Mapping[str, Tables], later: Mapping[str, Tables]) -> str:
    """Return how two looks at running groups show that one has forgotten commits, or "".

    The first look must have ended before the second one began.
    """
    for (_, debtor), (number, creditor) in permutations(enumerate(earlier), 2):
        if logged_debts(earlier[creditor], debtor).end > incurred_count(later[debtor], number):
            return f"{debtor} has forgotten its cross-group commits with {creditor}"
    is_still = all(
        earlier[role].get(table) == later[role].get(table)
        for role in earlier
        for table in (LOCKS, INCURRED)
    )
    locked = [role for role, tables in earlier.items() if tables.get(LOCKS)]
    if locked and is_still and not why_unpaid(earlier):
        return f"keys of {', '.join(locked)} are locked for a commit that a group has forgotten"
    return ""


def has_had_debts(tables: Tables) -> bool:
    """Return whether a group has ever sent a debt. Each group of a commit sends one."""
    return any(count for _, count in tables.get(INCURRED, ()))


class LoggedDebts(NamedTuple):
    """A log has the debts with numbers below `low`, and those in `seen`."""

    low: int
    seen: set[int]

    @property
    def size(self) -> int:
        return self.low + len(self.seen)

    @property
    def end(self) -> int:
        return max(self.seen, default=self.low - 1) + 1

    def has(self, number: int) -> bool:
        return number < self.low or number in self.seen


def incurred_count(tables: Tables, creditor: int) -> int:
    """Return how many debts to another group a group has made."""
    return sum(count for group, count in tables.get(INCURRED, ()) if group == creditor)


def logged_debts(tables: Tables, debtor: str) -> LoggedDebts:
    """Return the debts of another group that a group has logged."""
    low = sum(number for sender, number in tables.get(LOWS, ()) if sender == debtor)
    seen = {number for sender, number in tables.get(SEEN, ()) if sender == debtor}
    return LoggedDebts(low, {number for number in seen if number >= low})
