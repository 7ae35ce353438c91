"""Finds the rows that make a tick fail, and takes the tick without them.

One bad row must not stop a node: a user's function may raise an exception, or two rows
may have the same key.  A failed tick changes nothing, so it can be tried again.  The
arrived rows are sorted by collection and value.  Bisection finds the shortest prefix
that fails; its last row is rejected, and the tick is tried without it.  To other nodes a
rejected row looks like a lost message.  The node keeps it, so that clients can list it
and replay it.

That search takes long if many rows fail.  So after rejecting 64 rows of one collection, the node
tries each other row of it alone, and rejects the rows that fail.  If that is not enough, it rejects
the rest of that collection.  Rows of other collections are never rejected for this reason.

The coordinator of a transaction repeats `prepare` until it gets a vote.  So a rejected `prepare` is
replaced by one whose column `parts` is empty, on which the node votes no: see
`programs/protocols/transactions.py`.

A tick may also fail without any arrived row.  If it fails because of commands that a log delivers,
the log skips these commands.  A command's *rank* is its position among the commands of that tick.
A module with a log has an input `skip` for this purpose, which only this file fills: see
`programs/log/rounds.py`.  All replicas of a log skip the same commands, because a replica's ticks
depend only on the log.  If this does not help, the node suspends the view that fails
(`view_rules.py`).  If it cannot, it stops.

A log does not skip a command for a fault of this machine, because other replicas may finish it.  It
stalls instead: see `stalled_commands.py`.  Only a log without rules for stalling skips such a
command.  One such fault is a tick that exceeds the limit of its size.  For that fault, the node
rejects all arrived rows without a search, because each try would take seconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import location_text
from bloomish.ir.limits import TOO_MANY_ROWS
from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluate.evaluator import (
    Arrival,
    Evaluator,
    RejectedRow,
    Tick,
    TickFailed,
)
from bloomish.runtime.node.replica.stalled_commands import Stalls

MOST_SEARCHES = 64
"""How many rows of a collection, or commands of a log, are found one by one in a tick."""
LOCAL_SKIP = f"{SERVING}.{SKIP}"
"""Like `SKIP`, but for the queries and early calls of a service, which concern only this
replica."""
BLAME = "blame"
"""An input that a service has beside each `SKIP`.  It receives the rank and the message of a
failure."""
PREPARE = "prepare"
"""The request for a vote on a transaction."""
UNTRIED = "untried"
"""A collection that only those versions of the commit have that vote no on an empty `prepare`."""
NEEDS = " needs "
"""A rule that fails on purpose is named `RULE needs VIEW`, where VIEW is a suspended view."""
END_RANK = 1 << 32
"""A number larger than the count of commands that a log can deliver in one tick."""
MOST_REJECTED_ROWS = 10_000
"""How many rejected rows a node keeps.  It forgets the oldest ones first."""

Probe = Callable[[Sequence[Arrival]], TickFailed | None]
"""Returns how the tick would fail with only these arrived rows."""
Suspend = Callable[[TickFailed, bool], list[Arrival]]
"""Returns the rows that suspend the views to blame for a failure.  The flag says that skipping
commands has not helped."""
BeforeRetry = Callable[[Sequence[RejectedRow], Sequence["SkippedCommands"]], None]
"""Is told which rows and commands the next try of the tick leaves out."""
Omit = Callable[["SkippedCommands", Probe], list[Arrival]]
"""Returns the rows with which only some rules lack a failing command, if there are such rows."""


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
        del self.rows[: max(0, len(self.rows) - MOST_REJECTED_ROWS)]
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


class SkippedCommands(NamedTuple):
    """The commands with the ranks from `start` up to `end`, which the input `skip` leaves out."""

    skip: str
    start: int
    end: int
    failure: TickFailed | None
    """How the tick fails with them.  It is None if the tick has not failed again on a retry."""


@dataclass(frozen=True)
class RecoveredTick:
    """A tick that succeeded after some rows were rejected or a command was skipped."""

    tick: Tick
    rejected: list[RejectedRow]
    failures: list[TickFailed]
    """One failure for each rejected row, but only one for a whole batch that is too large."""
    skipped: TickFailed | None = None
    """Why a log skipped a command, if it did."""
    stalled: TickFailed | None = None
    """Why a log has stalled in a command, if it has."""
    skipped_only_here: int = 0
    """How many commands a log that cannot stall has skipped for a fault of this machine."""
    skipped_commands: Sequence[SkippedCommands] = ()


def skip_inputs(program: ir.Program) -> tuple[str, ...]:
    """Return the inputs that make the program's logs skip a command."""
    scopes = {guard.scope for guard in program.guards if guard.ordered}
    names = {f"{scope}.{SKIP}" if scope else SKIP for scope in scopes}
    return tuple(
        collection.name
        for collection in program.collections
        if collection.kind == "input" and collection.name in names
    )


def recover_failed_tick(
    evaluator: Evaluator,
    rejected_rows: RejectedRows,
    failure: TickFailed,
    now: float,
    number: int,
    skips: Sequence[str] = (),
    suspend: Suspend = lambda failure, last_resort: [],
    stalls: Stalls | None = None,
    suspend_for_arrivals: Callable[[TickFailed], list[Arrival]] = lambda failure: [],
    before_retry: BeforeRetry = lambda rejected, skipped: None,
    omit: Omit = lambda commands, probe: [],
) -> RecoveredTick:
    """Take the tick that failed with `failure`, without the rows that make it fail.

    `number` is the tick's number, and `skips` are the program's `skip_inputs`.  `suspend` returns
    the rows that suspend a view which fails.  `suspend_for_arrivals` returns those that suspend a
    view of a stream, so that the arrived rows need not be rejected.  Raise UnrecoverableTick if the
    tick fails without any row, and neither skipping nor suspending helps.
    """
    arrivals = evaluator.arrivals()
    has_met_fault = bool(stalls and stalls.watch.faults)
    remedies = _RemedySearch(evaluator, now, skips, suspend, stalls, omit)
    remedy_rows = remedies.find_remedy_rows()
    log_outcomes = remedies.skipped, remedies.stalled, remedies.skipped_only_here, remedies.commands
    if stalls:
        stalls.watch.stop_interrupting()  # only functions that a command calls have a time limit
    if remedy_rows or has_met_fault or not arrivals:  # a function may have failed only once
        evaluator.set_arrivals([*remedy_rows, *arrivals])
        before_retry([], remedies.commands)
        try:
            return RecoveredTick(evaluator.tick(now), [], [], *log_outcomes)
        except TickFailed as other:
            failure = other
    rejected: list[RejectedRow] = []
    failures: list[TickFailed] = []
    searches: Counter[str] = Counter()

    def probe(rows: Sequence[Arrival]) -> TickFailed | None:
        return evaluator.probe(now, [*remedy_rows, *rows])

    while True:
        if sparing := [row for row in suspend_for_arrivals(failure) if row not in remedy_rows]:
            remedy_rows += sparing
        elif is_too_large(failure):
            failures.append(failure)
            rejected += rejected_rows.add(arrivals, number, str(failure))
            arrivals = _no_vote_replacements(evaluator, arrivals)
        elif not arrivals:  # a function fails only now and then
            raise UnrecoverableTick(failure)
        else:
            blamed = _rows_to_blame(probe, arrivals, failure, searches)
            for place, why in blamed.items():
                failures.append(_explain_suspension_failure(why))
                rejected += rejected_rows.add([arrivals[place]], number, str(failures[-1]))
            retained = [row for place, row in enumerate(arrivals) if place not in blamed]
            arrivals = retained + _no_vote_replacements(
                evaluator, [arrivals[place] for place in blamed]
            )
        evaluator.set_arrivals([*remedy_rows, *arrivals])
        before_retry(rejected, remedies.commands)
        try:
            return RecoveredTick(evaluator.tick(now), rejected, failures, *log_outcomes)
        except TickFailed as again:
            if not arrivals:
                raise UnrecoverableTick(again) from again
            failure = again


def _no_vote_replacements(evaluator: Evaluator, rejected: Sequence[Arrival]) -> list[Arrival]:
    """Return a replacement without parts for each rejected `prepare`, so that the node votes no.

    Programs of earlier releases get no replacement.
    """

    def is_understood(name: str) -> bool:
        wires = {collection.name: collection.wire for collection in evaluator.program.collections}
        knows = name.removesuffix(PREPARE) + UNTRIED in wires  # earlier releases would vote yes
        return knows and wires[name].endswith(f"Transactions.{PREPARE}")

    prepares = ((name, row) for name, row in rejected if name.endswith(PREPARE) and row[-1] != ())
    return [(name, (*row[:-1], ())) for name, row in prepares if is_understood(name)]


def _rows_to_blame(
    probe: Probe, arrivals: Sequence[Arrival], failure: TickFailed, searches: Counter[str]
) -> dict[int, TickFailed]:
    """Choose rows of one collection to reject.  Return their positions, each with the reason.

    `searches` counts how often each collection was to blame in this tick.
    """
    length, why = _shortest_failing_prefix(probe, arrivals, failure)
    collection = arrivals[length - 1][0]
    searches[collection] += 1
    if searches[collection] <= MOST_SEARCHES:
        return {length - 1: why}
    places = [place for place, (name, _) in enumerate(arrivals) if name == collection]
    if searches[collection] == MOST_SEARCHES + 1:
        alone = {place: found for place in places if (found := probe([arrivals[place]]))}
        if alone:
            return alone
    rest = f"one of the rest of {collection} in a batch in which {MOST_SEARCHES} of its rows failed"
    failure = TickFailed(why.rule, why.rows, f"{why.message} ({rest})", why.span, why.cause)
    return dict.fromkeys(places, failure)


def is_too_large(failure: TickFailed) -> bool:
    """Return whether a tick has failed because of its size."""
    return failure.message.startswith(TOO_MANY_ROWS)


def _explain_suspension_failure(failure: TickFailed) -> TickFailed:
    """Reword a failure that was caused on purpose because a rule needs a suspended view."""
    rule, needs, view = failure.rule.partition(NEEDS)
    message = f"it needs {view}, which is suspended because it fails on the stored rows"
    return TickFailed(rule, (), message, failure.span) if needs else failure


Ranges = dict[str, list[tuple[int, int]]]
"""For each input `SKIP`: the ranges of the ranks to skip."""


class _RemedySearch:
    """Finds the input rows that let a tick succeed if it fails even without arrivals.

    It first suspends the failing views that no command needs.  Then it finds the commands to blame,
    and skips them, or stalls their log.  If the tick fails even without any command, it suspends
    views that commands need, too.  Each try is a *probe*: a tick whose effects are discarded.
    """

    def __init__(
        self,
        evaluator: Evaluator,
        now: float,
        skips: Sequence[str],
        suspend: Suspend,
        stalls: Stalls | None,
        omit: Omit,
    ) -> None:
        self._evaluator = evaluator
        self._now = now
        self._skips = skips
        self._suspend = suspend
        self._stalls = stalls
        self._omit = omit
        self._suspending: list[Arrival] = []
        self._faulty_view: TickFailed | None = None
        """The local fault, such as lack of memory, that has suspended a view needed by commands."""
        self._has_met_fault = False
        self.skipped: TickFailed | None = None
        self.stalled: TickFailed | None = None
        self.skipped_only_here = 0
        self.commands: list[SkippedCommands] = []

    def find_remedy_rows(self) -> list[Arrival]:
        """Return the rows that suspend views, skip commands and stall logs."""
        while True:
            try:
                return self._find_remedy_rows()
            except _InterruptedOutsideCommand:
                assert self._stalls is not None
                self._stalls.watch.stop_interrupting()

    def _find_remedy_rows(self) -> list[Arrival]:
        while (failure := self._probe([])) is not None:
            more = [] if self._is_interruption(failure) else self._suspension_rows(failure, False)
            if not more:
                try:
                    return self._suspending + self._command_skipping_rows(failure)
                except UnrecoverableTick as stuck:  # a view may fail as well
                    if self._is_interruption(failure) or self._is_interruption(stuck.failure):
                        raise _InterruptedOutsideCommand from None
                    if not (more := self._suspension_rows(stuck.failure, True)):
                        raise
                    self._faulty_view = self._faulty_view or self._machine_fault(stuck.failure)
            self._suspending += more
        return self._suspending

    def _probe(self, rows: Sequence[Arrival]) -> TickFailed | None:
        failure = self._evaluator.probe(self._now, [*self._suspending, *rows])
        self._has_met_fault |= self._machine_fault(failure) is not None
        return failure

    def _suspension_rows(self, failure: TickFailed, last_resort: bool) -> list[Arrival]:
        return [row for row in self._suspend(failure, last_resort) if row not in self._suspending]

    def _machine_fault(self, failure: TickFailed | None) -> TickFailed | None:
        """Return the local fault, such as lack of memory, that has caused a failure, if any."""
        if failure is None or self._stalls is None:
            return None
        if NEEDS in failure.rule:
            return self._faulty_view
        return failure if self._stalls.is_fault(failure) else None

    def _is_interruption(self, failure: TickFailed) -> bool:
        return self._stalls is not None and self._stalls.is_interruption(failure)

    def _can_stall(self, name: str) -> bool:
        return self._stalls is not None and self._stalls.can_stall(name)

    def _command_skipping_rows(self, failure: TickFailed) -> list[Arrival]:
        """Return the rows with which the logs skip the commands to blame, or stall in them."""
        skips = self._skips
        if not skips or (is_too_large(failure) and LOCAL_SKIP not in skips and not self._stalls):
            raise UnrecoverableTick(failure)
        ranges: Ranges = {name: [(0, END_RANK)] for name in skips}
        if (without_commands := self._probe(_skip_rows(ranges))) is not None:
            raise UnrecoverableTick(without_commands)
        stalling: list[Arrival] = []
        self.skipped_only_here = 0
        for name in skips:
            blamed = _ranks_to_blame(partial(self._succeeds_with_skips, ranges, name))
            if self._has_met_fault and name != LOCAL_SKIP:
                if rows := self._stalling_rows(ranges, name, blamed):
                    stalling += rows
                    continue
            ranges[name] = blamed
        if self.stalled is None:
            self.skipped = _explain_suspension_failure(failure)
        self.commands = [*self._with_failures(ranges)]
        omitting = self._omission_rows(ranges)
        return stalling + omitting + _skip_rows(ranges) + self._skip_reason_rows()

    def _omission_rows(self, ranges: Ranges) -> list[Arrival]:
        """Take each command out of `ranges` that only some rules need to lack."""
        rows: list[Arrival] = []
        for commands in [*self.commands]:
            others = [other for other in ranges[commands.skip] if other[0] != commands.start]
            fixed = [*rows, *_skip_rows({**ranges, commands.skip: others})]
            if found := self._omit(commands, partial(self._probe_with, fixed)):
                rows += found
                ranges[commands.skip] = others
                self.commands.remove(commands)
        if rows and not self.commands:
            self.skipped = None
        return rows

    def _probe_with(self, fixed: Sequence[Arrival], rows: Sequence[Arrival]) -> TickFailed | None:
        return self._probe([*fixed, *rows])

    def _succeeds_with_skips(
        self, ranges: Ranges, name: str, skipped: list[tuple[int, int]]
    ) -> bool:
        found = self._probe(_skip_rows({**ranges, name: skipped}))
        if found and is_too_large(found) and name != LOCAL_SKIP and not self._can_stall(name):
            raise UnrecoverableTick(found)
        return found is None

    def _stalling_rows(
        self, ranges: Ranges, name: str, blamed: list[tuple[int, int]]
    ) -> list[Arrival]:
        """Return the rows that make a log stall in the `blamed` commands with a local fault."""
        assert self._stalls is not None
        faults = {}
        for place, (rank, end) in enumerate(blamed[:MOST_SEARCHES]):
            why = self._probe(_skip_rows({**ranges, name: [*blamed[:place], (end, END_RANK)]}))
            if fault := self._machine_fault(why):
                faults[rank] = fault
        if faults and self._can_stall(name):
            rows = self._stalls.rows(name, faults)
            if self._probe([*rows, *_skip_rows({**ranges, name: []})]) is None:
                self.stalled = faults[min(faults)]
                return rows
        # Stalling is not possible: the log has no rules for it, or it runs the rules of an older
        # release, in which a command may belong to no round.
        for fault in faults.values():
            if is_too_large(fault) or self._is_interruption(fault):
                raise UnrecoverableTick(fault)
        self.skipped_only_here += len(faults)
        return []

    def _with_failures(self, ranges: Ranges) -> Iterator[SkippedCommands]:
        """Yield each range of skipped commands, with the way in which it fails."""
        for name in self._skips:
            if ranges[name] == [(0, END_RANK)]:
                continue  # this log stalls, and will deliver its commands again
            for blamed in ranges[name]:
                others = [other for other in ranges[name] if other != blamed]
                failure = self._probe(_skip_rows({**ranges, name: others}))
                yield SkippedCommands(
                    name, *blamed, failure and _explain_suspension_failure(failure)
                )

    def _skip_reason_rows(self) -> list[Arrival]:
        """Return the rows that tell a service why each of its calls is skipped."""
        if LOCAL_SKIP not in self._skips:
            return []
        blames: list[Arrival] = []
        for skip, start, _, failure in self.commands:
            if failure is not None:
                place = f"{location_text(failure.span)}: " if failure.span.file else ""
                blames.append((skip.removesuffix(SKIP) + BLAME, (start, place + failure.message)))
        return blames


class _InterruptedOutsideCommand(Exception):
    """A function was interrupted, and no log can stall for it."""


def _skip_rows(ranges: Mapping[str, Sequence[tuple[int, int]]]) -> list[Arrival]:
    return [(name, skipped) for name, rows in ranges.items() for skipped in rows]


def _ranks_to_blame(succeeds: Callable[[list[tuple[int, int]]], bool]) -> list[tuple[int, int]]:
    """Return the ranks of the commands that must be skipped, as ranges.

    After 64 commands, all later ones are skipped too.
    """
    skipped: list[tuple[int, int]] = []
    while not succeeds(skipped):
        if len(skipped) == MOST_SEARCHES:
            return [*skipped, (skipped[-1][1], END_RANK)]
        start = skipped[-1][1] if skipped else 0
        good = start  # the commands before `good` do no harm
        step = 1
        while succeeds([*skipped, (good + step, END_RANK)]):
            good = good + step
            step = 2 * step
            if good >= END_RANK:  # a function has failed once, and no command is to blame
                return skipped
        bad = good + step
        while bad - good > 1:
            middle = (good + bad) // 2
            good, bad = (
                (middle, bad) if succeeds([*skipped, (middle, END_RANK)]) else (good, middle)
            )
        skipped.append((good, bad))
    return skipped


def _shortest_failing_prefix(
    probe: Probe, arrivals: Sequence[Arrival], failure: TickFailed
) -> tuple[int, TickFailed]:
    """Return the length of a failing prefix of `arrivals`, and its failure.

    Without its last row, that prefix succeeds.

    Such a prefix exists, because the tick fails with all arrivals (with `failure`), and succeeds
    with none.
    """
    succeeds = 0
    fails = len(arrivals)
    while fails - succeeds > 1:
        middle = (succeeds + fails) // 2
        found = probe(arrivals[:middle])
        if found is None:
            succeeds = middle
        else:
            fails = middle
            failure = found
    return fails, failure
