"""Puts the recovery of one node together: the rules of all remedies, and their state."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, RejectedRow, TickFailed
from bloomish.runtime.evaluate.local_fault_classification import WATCH
from bloomish.runtime.node.recovery.change_remedy import ChangeRemedy
from bloomish.runtime.node.recovery.change_rules import ChangeRules, add_change_rules
from bloomish.runtime.node.recovery.dropped_rows import DroppedRows
from bloomish.runtime.node.recovery.failed_tick import RecoveredTick, TickRecovery
from bloomish.runtime.node.recovery.failures import SkippedCommands, UnrecoverableTick
from bloomish.runtime.node.recovery.queue_remedy import QueueRemedy
from bloomish.runtime.node.recovery.queue_rules import QueueRules, add_queue_rules
from bloomish.runtime.node.recovery.view_remedy import SuspendedViews
from bloomish.runtime.node.recovery.view_rules import ViewRules, add_view_rules
from bloomish.runtime.node.recovery.window_remedy import WindowRemedy
from bloomish.runtime.node.recovery.window_rules import (
    WindowedRuleControl,
    add_window_rules,
    find_waiting_rules,
)
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from bloomish.runtime.node.replica.log_state import LogStateReader
from bloomish.runtime.node.replica.stalled_commands import Stalls


@dataclass(frozen=True)
class RecoveryRules:
    """What the added rules let each remedy do.  All nodes with the same program share this."""

    views: ViewRules = field(default_factory=ViewRules)
    windows: Sequence[WindowedRuleControl] = ()
    changes: ChangeRules = field(default_factory=ChangeRules)
    queue: QueueRules = field(default_factory=QueueRules)
    unfolding: Sequence[Arrival] = ()
    """The rows that keep a tick from folding: see `analysis/streams/time_order_fold.py`."""


def add_recovery_rules(
    program: ir.Program, is_recorded: bool = False
) -> tuple[ir.Program, RecoveryRules]:
    """Return a program with the rules of all remedies, and what these can do."""
    windows = find_waiting_rules(program)
    program, views = add_view_rules(program, windows)
    if not views.readers:  # the remedy for windows relies on that for views
        windows = []
    program, changes = add_change_rules(add_window_rules(program, windows))
    program, queue = add_queue_rules(program, is_recorded)
    return program, RecoveryRules(views, windows, changes, queue)


class NodeRecovery(TickRecovery):
    """The recovery with all remedies, which also keeps an account of what the node drops.

    `program` lacks the added `rules`.  For `note`, see `local_fault_classification.py`.
    """

    def __init__(
        self,
        program: ir.Program,
        evaluator: Evaluator,
        rules: RecoveryRules,
        logs: LogStateReader,
        note: Any,
    ) -> None:
        self.stalls = Stalls(program, evaluator, note)
        self.watch = self.stalls.watch if self.stalls else None
        """The monitor of the functions in an ordinary tick.  Only a log that can stall has one."""
        self.dropped_rows = DroppedRows(program, evaluator, logs)
        self.suspended = SuspendedViews(evaluator, rules.views)
        self.windows = WindowRemedy(evaluator, rules.windows, self.suspended, self.dropped_rows)
        self._queue = QueueRemedy(evaluator, rules.queue)
        remedies = self._queue, self.windows, self.suspended, ChangeRemedy(rules.changes)
        super().__init__(evaluator, skip_inputs(program), remedies, self.stalls, rules.unfolding)

    def recover(self, failure: TickFailed, now: float, number: int = 0) -> RecoveredTick:
        """Do what `TickRecovery.recover` does.  The caller must reset `WATCH` afterwards."""
        if self._skips and not self.stalls:  # the watch then only detects local faults
            self.stalls.watch.stop_interrupting()
            WATCH.set(self.stalls.watch)
        self._queue.begin()
        try:
            recovered = super().recover(failure, now, number)
        except UnrecoverableTick as stuck:
            raise UnrecoverableTick(self._queue.explain(stuck.failure)) from None
        self.dropped_rows.after_retry(recovered.rejected, recovered.skipped_commands)
        if recovered.skipped is not None:
            self._evaluator.left_out.record_failure(recovered.skipped)
        return recovered

    def _before_retry(
        self, rejected: Sequence[RejectedRow], skipped: Sequence[SkippedCommands]
    ) -> None:
        self.dropped_rows.before_retry(rejected, skipped)

    def replay(self, numbers: Sequence[int] | None) -> list[RejectedRow]:
        """Put the rejected rows with these numbers, or all, into the next tick.  Return them."""
        rows = self.rejected_rows.take(numbers)
        arrivals = self._evaluator.arrivals()
        arrivals += [(entry.collection, entry.row) for entry in rows]
        self._evaluator.set_arrivals(arrivals)
        self.dropped_rows.take_back_replayed(rows)
        return rows
