"""Takes a failed tick again, with the remedies that it needs and without the rows to blame.

One bad row must not stop a node: a user's function may raise an exception, or two rows may have the
same key.  To other nodes a rejected row looks like a lost message.  The node keeps it, so that
clients can list it and replay it.  If a tick exceeds the limit of its size, the node rejects all
arrived rows without a search, because each try would take seconds.

The coordinator of a transaction repeats `prepare` until it gets a vote.  So a rejected `prepare` is
replaced by one whose column `parts` is empty, on which the node votes no: see
`programs/protocols/transactions.py`.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, RejectedRow, Tick, TickFailed
from bloomish.runtime.node.recovery.bisection import rows_to_blame
from bloomish.runtime.node.recovery.failures import (
    SkippedCommands,
    UnrecoverableTick,
    explain_suspension_failure,
    is_too_large,
)
from bloomish.runtime.node.recovery.remedies import Remedy, RemedySearch, first_offer
from bloomish.runtime.node.replica.stalled_commands import Stalls

PREPARE = "prepare"
"""The request for a vote on a transaction."""
UNTRIED = "untried"
"""A collection that only those versions of the commit have that vote no on an empty `prepare`."""
MOST_REJECTED_ROWS = 10_000
"""How many rejected rows a node keeps.  It forgets the oldest ones first."""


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


class TickRecovery:
    """Recovers the failed ticks of one evaluator.

    `skips` are the program's `skip_inputs`.  The `remedies` are asked in their order.  The
    rows `unfolding` turn the fold off in each new try.  So no row is blamed for a failed fold.
    """

    def __init__(
        self,
        evaluator: Evaluator,
        skips: Sequence[str] = (),
        remedies: Sequence[Remedy] = (),
        stalls: Stalls | None = None,
        unfolding: Sequence[Arrival] = (),
    ) -> None:
        self.rejected_rows = RejectedRows()
        self._evaluator = evaluator
        self._skips = skips
        self._remedies = remedies
        self._stalls = stalls
        self._unfolding = unfolding

    def recover(self, failure: TickFailed, now: float, number: int = 0) -> RecoveredTick:
        """Take the tick that failed with `failure`.  The rejected rows get the tick's `number`.

        Raise UnrecoverableTick if the tick fails without any row, and nothing helps.
        """
        evaluator = self._evaluator
        stalls = self._stalls
        arrivals = evaluator.arrivals()
        has_met_fault = bool(stalls and stalls.watch.faults)
        search = RemedySearch(evaluator, now, self._skips, self._remedies, stalls, self._unfolding)
        remedy_rows = search.find_remedy_rows()
        if stalls:
            stalls.watch.stop_interrupting()  # only the functions of a command have a time limit
        rejected: list[RejectedRow] = []
        failures: list[TickFailed] = []
        searches: Counter[str] = Counter()

        def apply_remedy(failure: TickFailed) -> bool:
            offer = first_offer(remedy.for_arrivals(failure, now) for remedy in self._remedies)
            new = [row for row in offer if row not in remedy_rows]
            remedy_rows.extend(new)
            return bool(new)

        def probe(rows: Sequence[Arrival]) -> TickFailed | None:
            # A tick names only its first failure, which may hide one that has a remedy.
            found = evaluator.probe(now, [*remedy_rows, *rows])
            return probe(rows) if found and apply_remedy(found) else found

        def retry() -> RecoveredTick:
            evaluator.set_arrivals([*remedy_rows, *arrivals])
            self._before_retry(rejected, search.commands)
            return RecoveredTick(
                evaluator.tick(now),
                rejected,
                failures,
                skipped=search.skipped,
                stalled=search.stalled,
                skipped_only_here=search.skipped_only_here,
                skipped_commands=search.commands,
            )

        if remedy_rows or has_met_fault or not arrivals:  # a function may have failed only once
            try:
                return retry()
            except TickFailed as other:
                failure = other
        while True:
            if apply_remedy(failure):
                pass
            elif is_too_large(failure):
                failures.append(failure)
                rejected += self.rejected_rows.add(arrivals, number, str(failure))
                arrivals = _no_vote_replacements(evaluator, arrivals)
            elif not arrivals:  # a function fails only now and then
                raise UnrecoverableTick(failure)
            else:
                blamed = rows_to_blame(probe, arrivals, failure, searches)
                for place, why in blamed.items():
                    failures.append(explain_suspension_failure(why))
                    rejected += self.rejected_rows.add([arrivals[place]], number, str(failures[-1]))
                retained = [row for place, row in enumerate(arrivals) if place not in blamed]
                arrivals = retained + _no_vote_replacements(
                    evaluator, [arrivals[place] for place in blamed]
                )
            try:
                return retry()
            except TickFailed as again:
                if not arrivals:
                    raise UnrecoverableTick(again) from again
                failure = again

    def _before_retry(
        self, rejected: Sequence[RejectedRow], skipped: Sequence[SkippedCommands]
    ) -> None:
        """Learn what the next try leaves out.  Only a `NodeRecovery` keeps an account of that."""


def _no_vote_replacements(evaluator: Evaluator, rejected: Sequence[Arrival]) -> list[Arrival]:
    """Return a replacement without parts for each rejected `prepare`, so that the node votes no.

    Stored rules that would vote yes get no replacement.
    """

    def is_understood(name: str) -> bool:
        wires = {collection.name: collection.wire for collection in evaluator.program.collections}
        knows = name.removesuffix(PREPARE) + UNTRIED in wires  # other rules would vote yes
        return knows and wires[name].endswith(f"Transactions.{PREPARE}")

    prepares = ((name, row) for name, row in rejected if name.endswith(PREPARE) and row[-1] != ())
    return [(name, (*row[:-1], ())) for name, row in prepares if is_understood(name)]
