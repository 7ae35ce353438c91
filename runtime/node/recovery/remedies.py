"""Finds the remedies with which a tick succeeds, if it fails even without arrived rows.

If it fails because of commands that a log delivers, the log skips these commands.  A command's
*rank* is its position among the commands of that tick.  A module with a log has an input `skip` for
this purpose, which only this file fills: see `programs/log/rounds.py`.  All replicas of a log skip
the same commands, because a replica's ticks depend only on the log.

A log does not skip a command for a fault of this machine, because other replicas may finish it.  It
stalls instead: see `stalled_commands.py`.  Only a log without rules for stalling skips such a
command.  One such fault is a tick that exceeds the limit of its size.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from bloomish.ir.errors import location_text
from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, TickFailed
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES, Ranks, ranks_to_blame
from bloomish.runtime.node.recovery.failures import (
    END_RANK,
    NEEDS,
    Probe,
    SkippedCommands,
    UnrecoverableTick,
    explain_suspension_failure,
    is_too_large,
)
from bloomish.runtime.node.replica.stalled_commands import Stalls

LOCAL_SKIP = f"{SERVING}.{SKIP}"
"""Like `SKIP`, but for the queries and early calls of a service, which concern only this
replica."""
BLAME = "blame"
"""An input that a service has beside each `SKIP`.  It receives the rank and the message of a
failure."""

Ranges = dict[str, Ranks]
"""For each input `SKIP`: the ranges of the ranks to skip."""


class Remedy:
    """A way to let a failed tick succeed that loses less than a rejected row or a skipped command.

    Each method returns the input rows that apply the remedy, or none if it does not help.
    """

    def for_stored_rows(self, failure: TickFailed, now: float, last_resort: bool) -> list[Arrival]:
        """Help a tick that fails without arrived rows.

        `last_resort` says that it does not help to skip the commands of this tick.
        """
        return []

    def for_commands(self, commands: SkippedCommands, probe: Probe) -> list[Arrival]:
        """Help a tick to succeed without skipping some commands that fail."""
        return []

    def for_arrivals(self, failure: TickFailed, now: float) -> list[Arrival]:
        """Help a tick to succeed without rejecting any of the rows with which it fails."""
        return []


def first_offer(offers: Iterable[list[Arrival]]) -> list[Arrival]:
    """Return the rows of the first remedy that helps.  The later ones are not asked."""
    return next(filter(None, offers), [])


class RemedySearch:
    """Finds the input rows that let a tick succeed if it fails even without arrivals.

    It first asks the `remedies`.  Then it finds the commands to blame, and skips them, or stalls
    their log.  If the tick fails even without any command, it asks for their last resort.
    """

    def __init__(
        self,
        evaluator: Evaluator,
        now: float,
        skips: Sequence[str],
        remedies: Sequence[Remedy],
        stalls: Stalls | None,
        applied: Sequence[Arrival],
    ) -> None:
        self._evaluator = evaluator
        self._now = now
        self._skips = skips
        self._remedies = remedies
        self._stalls = stalls
        self._applied = [*applied]
        """The rows of the remedies that each further probe has."""
        self._faulty_view: TickFailed | None = None
        """The local fault, such as lack of memory, that has suspended a view needed by commands."""
        self._has_met_fault = False
        self.skipped: TickFailed | None = None
        self.stalled: TickFailed | None = None
        self.skipped_only_here = 0
        self.commands: list[SkippedCommands] = []

    def find_remedy_rows(self) -> list[Arrival]:
        """Return the rows that apply remedies, skip commands and stall logs."""
        while True:
            try:
                return self._find_remedy_rows()
            except _InterruptedOutsideCommand:
                assert self._stalls is not None
                self._stalls.watch.stop_interrupting()

    def _find_remedy_rows(self) -> list[Arrival]:
        while (failure := self._probe([])) is not None:
            more = [] if self._is_interruption(failure) else self._further_remedy(failure, False)
            if not more:
                try:
                    return self._applied + self._command_skipping_rows(failure)
                except UnrecoverableTick as stuck:  # a view may fail as well
                    if self._is_interruption(failure) or self._is_interruption(stuck.failure):
                        raise _InterruptedOutsideCommand from None
                    if not (more := self._further_remedy(stuck.failure, True)):
                        raise
                    self._faulty_view = self._faulty_view or self._machine_fault(stuck.failure)
            self._applied += more
        return self._applied

    def _probe(self, rows: Sequence[Arrival]) -> TickFailed | None:
        failure = self._evaluator.probe(self._now, [*self._applied, *rows])
        self._has_met_fault |= self._machine_fault(failure) is not None
        return failure

    def _further_remedy(self, failure: TickFailed, last_resort: bool) -> list[Arrival]:
        offer = first_offer(
            remedy.for_stored_rows(failure, self._now, last_resort) for remedy in self._remedies
        )
        return [row for row in offer if row not in self._applied]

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
            blamed = ranks_to_blame(partial(self._probe_without, ranges, name))
            if self._has_met_fault and name != LOCAL_SKIP:
                if rows := self._stalling_rows(ranges, name, blamed):
                    stalling += rows
                    continue
            ranges[name] = blamed
        if self.stalled is None:
            self.skipped = explain_suspension_failure(failure)
        self.commands = [*self._with_failures(ranges)]
        sparing = self._command_sparing_rows(ranges)
        return stalling + sparing + _skip_rows(ranges) + self._skip_reason_rows()

    def _command_sparing_rows(self, ranges: Ranges) -> list[Arrival]:
        """Take each command out of `ranges` for which there is a remedy."""
        rows: list[Arrival] = []
        for commands in [*self.commands]:
            others = [other for other in ranges[commands.skip] if other[0] != commands.start]
            fixed = [*rows, *_skip_rows({**ranges, commands.skip: others})]
            probe = partial(self._probe_with, fixed)
            offers = (remedy.for_commands(commands, probe) for remedy in self._remedies)
            if found := first_offer(offers):
                rows += found
                ranges[commands.skip] = others
                self.commands.remove(commands)
        if rows and not self.commands:
            self.skipped = None
        return rows

    def _probe_with(self, fixed: Sequence[Arrival], rows: Sequence[Arrival]) -> TickFailed | None:
        return self._probe([*fixed, *rows])

    def _probe_without(self, ranges: Ranges, name: str, skipped: Ranks) -> TickFailed | None:
        found = self._probe(_skip_rows({**ranges, name: skipped}))
        # A tick names only its first failure, which may hide one that has a remedy.
        if found and not self._is_interruption(found):
            if more := self._further_remedy(found, False):
                self._applied += more
                return self._probe_without(ranges, name, skipped)
        if found and is_too_large(found) and name != LOCAL_SKIP and not self._can_stall(name):
            raise UnrecoverableTick(found)
        return found

    def _stalling_rows(self, ranges: Ranges, name: str, blamed: Ranks) -> list[Arrival]:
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
        # Stalling is not possible: the log has no rules for it, or it runs stored rules in which a
        # command may belong to no round.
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
                    name, *blamed, failure and explain_suspension_failure(failure)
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


def _skip_rows(ranges: Ranges) -> list[Arrival]:
    return [(name, skipped) for name, rows in ranges.items() for skipped in rows]
