"""Finds the rows that make a tick fail, and takes the tick without them.

One bad row must not stop a node: a user's function may raise an exception, or two rows
may have the same key.  A failed tick changes nothing, so it can be tried again.  The
arrived rows are sorted by collection and value.  Bisection finds the shortest prefix
that fails; its last row is rejected, and the tick is tried without it.  To other nodes a
rejected row looks like a lost message.  The node keeps it, so that clients can list it
and replay it.

That search takes long if many rows fail.  So after 64 rows of one collection, the node
rejects each of its rows that fails alone.  If that is not enough, it rejects the rest of
that collection.  The rows of other collections never pay for it.

A tick may also fail without any arrived row.  If it fails because of commands that a log
delivers, the log skips these.  A module with a log has an input `skip` for this purpose,
which only this file fills: see `programs/log/rounds.py`.  All replicas of a log skip the same
commands, because a replica's ticks depend only on the log.  If this does not help, the
node suspends the view that fails (`suspended.py`).  If it cannot, it stops.

A tick that exceeds the limit of its size is not searched: each try would take seconds.  All its
arrived rows are rejected.  A log never skips commands for this reason, because the work that a tick
takes can differ between replicas.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from bloomish import ir
from bloomish.ir.errors import where
from bloomish.ir.limits import TOO_MANY_ROWS
from bloomish.ir.service import SERVING
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluator import Arrival, Evaluator, Row, Tick, TickFailed

LIMIT = 64
"""Rows that are rejected one by one, in each collection, before the search gets coarser."""
LOCAL_SKIP = f"{SERVING}.{SKIP}"
"""The same for the queries and early calls of a service, which concern only this replica."""
BLAME = "blame"
"""A service has this input beside each `SKIP`.  It gets the rank and the message of a failure."""
NEEDS = " needs "
"""Is in the name of a rule that fails on purpose, between another rule and a suspended view."""
ALL = 1 << 32
"""More commands than a log delivers in one tick."""
KEEP = 10_000
"""Rejected rows that a node keeps.  It forgets the oldest ones first."""

Probe = Callable[[Sequence[Arrival]], TickFailed | None]
"""Returns how the tick would fail with only these arrived rows."""
Suspend = Callable[[TickFailed, bool], list[Arrival]]
"""See `SuspendedViews.suspend`."""


@dataclass(frozen=True, slots=True)
class RejectedRow:
    """A row that made a tick fail.  `number` counts the rejected rows of its node."""

    number: int
    collection: str
    row: Row
    tick: int
    reason: str


@dataclass
class RejectedRows:
    """The rejected rows of a node, oldest first."""

    rows: list[RejectedRow] = field(default_factory=list)
    total: int = 0

    def add(self, arrivals: Sequence[Arrival], tick: int, reason: str) -> list[RejectedRow]:
        """Keep these rows, and return them with their numbers."""
        new = []
        for collection, row in arrivals:
            self.total += 1
            new.append(RejectedRow(self.total, collection, row, tick, reason))
        self.rows.extend(new)
        del self.rows[: max(0, len(self.rows) - KEEP)]
        return new

    def take(self, numbers: Sequence[int] | None = None) -> list[RejectedRow]:
        """Remove and return the rows with these numbers, or all rows."""
        wanted = None if numbers is None else set(numbers)
        taken = [row for row in self.rows if wanted is None or row.number in wanted]
        numbers_taken = {row.number for row in taken}
        self.rows = [row for row in self.rows if row.number not in numbers_taken]
        return taken


class UnrecoverableTick(Exception):
    """A tick fails even without arrived rows, so the node cannot go on."""

    def __init__(self, failure: TickFailed) -> None:
        super().__init__(str(failure))
        self.failure = failure


@dataclass(frozen=True)
class Recovery:
    """A tick that succeeded after some rows were rejected or a command was skipped."""

    tick: Tick
    rejected: list[RejectedRow]
    failures: list[TickFailed]
    """Why: one failure for each rejected row, but only one for a batch that is too large."""
    skipped: TickFailed | None = None
    """Why a log skipped a command, if it did."""


def skip_inputs(program: ir.Program) -> tuple[str, ...]:
    """Return the inputs that make the program's logs skip a command."""
    scopes = {guard.scope for guard in program.guards if guard.ordered}
    names = {f"{scope}.{SKIP}" if scope else SKIP for scope in scopes}
    return tuple(c.name for c in program.collections if c.kind == "input" and c.name in names)


def recover(
    evaluator: Evaluator,
    rejected_rows: RejectedRows,
    failure: TickFailed,
    now: float,
    number: int,
    skips: Sequence[str] = (),
    suspend: Suspend = lambda failure, last_resort: [],
) -> Recovery:
    """Take the tick that failed with `failure`, without the rows that make it fail.

    `number` is the tick's number, and `skips` are the program's `skip_inputs`.
    `suspend` returns the rows that suspend a view which fails.  Raise UnrecoverableTick if the tick
    fails without any row, and neither helps.
    """
    arrivals = evaluator.arrivals()
    skipping, skipped = _remedies(evaluator, now, skips, suspend)
    if skipping:
        evaluator.set_arrivals([*skipping, *arrivals])
        try:
            return Recovery(evaluator.tick(now), [], [], skipped)
        except TickFailed as other:
            failure = other
    rejected: list[RejectedRow] = []
    failures: list[TickFailed] = []
    searches: Counter[str] = Counter()

    def probe(rows: Sequence[Arrival]) -> TickFailed | None:
        return evaluator.probe(now, [*skipping, *rows])

    while True:
        if is_too_large(failure):
            failures.append(failure)
            rejected += rejected_rows.add(arrivals, number, str(failure))
            arrivals = []
        else:
            blamed = _rows_to_blame(probe, arrivals, failure, searches)
            for place, why in blamed.items():
                failures.append(_explained(why))
                rejected += rejected_rows.add([arrivals[place]], number, str(failures[-1]))
            arrivals = [row for place, row in enumerate(arrivals) if place not in blamed]
        evaluator.set_arrivals([*skipping, *arrivals])
        try:
            return Recovery(evaluator.tick(now), rejected, failures, skipped)
        except TickFailed as again:
            if not arrivals:
                raise UnrecoverableTick(again) from again
            failure = again


def _rows_to_blame(
    probe: Probe, arrivals: Sequence[Arrival], failure: TickFailed, searches: Counter[str]
) -> dict[int, TickFailed]:
    """Return the places of some rows to reject, all of one collection, each with the reason.

    `searches` counts how often each collection was to blame in this tick.
    """
    length, why = _shortest_failing_prefix(probe, arrivals, failure)
    collection = arrivals[length - 1][0]
    searches[collection] += 1
    if searches[collection] <= LIMIT:
        return {length - 1: why}
    places = [place for place, (name, _) in enumerate(arrivals) if name == collection]
    if searches[collection] == LIMIT + 1:
        alone = {place: found for place in places if (found := probe([arrivals[place]]))}
        if alone:
            return alone
    rest = f"one of the rest of {collection} in a batch in which {LIMIT} of its rows failed"
    return dict.fromkeys(
        places, TickFailed(why.rule, why.rows, f"{why.message} ({rest})", why.span)
    )


def is_too_large(failure: TickFailed) -> bool:
    """Return whether a tick has failed because of its size."""
    return failure.message.startswith(TOO_MANY_ROWS)


def _explained(failure: TickFailed) -> TickFailed:
    """Return a failure in plain words, if it only says that a suspended view was needed."""
    rule, needs, view = failure.rule.partition(NEEDS)
    message = f"it needs {view}, which is suspended because it fails on the stored rows"
    return TickFailed(rule, (), message, failure.span) if needs else failure


def _remedies(
    evaluator: Evaluator,
    now: float,
    skips: Sequence[str],
    suspend: Suspend,
) -> tuple[list[Arrival], TickFailed | None]:
    """Return the rows with which a tick without arrivals succeeds, and why commands are skipped."""
    suspending: list[Arrival] = []
    while (failure := evaluator.probe(now, suspending)) is not None:
        more = [row for row in suspend(failure, False) if row not in suspending]
        if not more:
            try:
                skipping = _skipping_rows(evaluator, now, failure, skips, suspending)
                return suspending + skipping, _explained(failure)
            except UnrecoverableTick as stuck:  # a view may fail as well
                more = [row for row in suspend(stuck.failure, True) if row not in suspending]
                if not more:
                    raise
        suspending += more
    return suspending, None


def _skipping_rows(
    evaluator: Evaluator,
    now: float,
    failure: TickFailed,
    skips: Sequence[str],
    suspending: Sequence[Arrival],
) -> list[Arrival]:
    """Return the rows that let the tick succeed, because the logs skip the commands to blame."""
    ranges = {name: [(0, ALL)] for name in skips}

    def succeeds(name: str, skipped: list[tuple[int, int]]) -> bool:
        rows = _rows_of({**ranges, name: skipped})
        found = evaluator.probe(now, [*suspending, *rows])
        if found is not None and is_too_large(found) and name != LOCAL_SKIP:
            raise UnrecoverableTick(found)
        return found is None

    if not skips or (is_too_large(failure) and LOCAL_SKIP not in skips):
        raise UnrecoverableTick(failure)
    if (without_commands := evaluator.probe(now, [*suspending, *_rows_of(ranges)])) is not None:
        raise UnrecoverableTick(without_commands)
    for name in skips:
        ranges[name] = _to_blame(partial(succeeds, name))
    blames: list[Arrival] = []
    for name in skips if LOCAL_SKIP in skips else ():
        for blamed in ranges[name]:
            others = _rows_of({**ranges, name: [one for one in ranges[name] if one != blamed]})
            if (why := evaluator.probe(now, [*suspending, *others])) is not None:
                why = _explained(why)
                place = f"{where(why.span)}: " if why.span.file else ""
                blames.append((name.removesuffix(SKIP) + BLAME, (blamed[0], place + why.message)))
    return _rows_of(ranges) + blames


def _rows_of(ranges: Mapping[str, Sequence[tuple[int, int]]]) -> list[Arrival]:
    return [(name, skipped) for name, rows in ranges.items() for skipped in rows]


def _to_blame(succeeds: Callable[[list[tuple[int, int]]], bool]) -> list[tuple[int, int]]:
    """Return the ranks of the commands that must be skipped, as ranges.

    After 64 commands, all later ones are skipped too.
    """
    skipped: list[tuple[int, int]] = []
    while not succeeds(skipped):
        if len(skipped) == LIMIT:
            return [*skipped, (skipped[-1][1], ALL)]
        start = skipped[-1][1] if skipped else 0
        good, step = start, 1  # the commands before `good` do no harm
        while succeeds([*skipped, (good + step, ALL)]):
            good, step = good + step, 2 * step
        bad = good + step
        while bad - good > 1:
            middle = (good + bad) // 2
            good, bad = (middle, bad) if succeeds([*skipped, (middle, ALL)]) else (good, middle)
        skipped.append((good, bad))
    return skipped


def _shortest_failing_prefix(
    probe: Probe, arrivals: Sequence[Arrival], failure: TickFailed
) -> tuple[int, TickFailed]:
    """Return the length of a prefix that fails, and why, although one row less would succeed.

    All arrivals together fail with `failure`, and none of them succeed, so there is one.
    """
    succeeds, fails = 0, len(arrivals)
    while fails - succeeds > 1:
        middle = (succeeds + fails) // 2
        found = probe(arrivals[:middle])
        if found is None:
            succeeds = middle
        else:
            fails, failure = middle, found
    return fails, failure
