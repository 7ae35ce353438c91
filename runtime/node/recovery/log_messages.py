"""Counts, logs and traces what the recovery of a node has done."""

from collections.abc import Callable, Sequence

from bloomish.ir.control_characters import as_one_line
from bloomish.ir.inserted_waits import ORDER
from bloomish.ir.service_structure import SCANNING, TIMED
from bloomish.ir.text import row_text
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluate.evaluator import RejectedRow, TickFailed
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.node.recovery.failed_tick import RecoveredTick
from bloomish.runtime.node.recovery.failures import is_too_large
from bloomish.runtime.node.recovery.node_recovery import NodeRecovery

HIDDEN = " (`--log-rows` shows the values)"
"""The suffix of a log message that leaves out values."""
WHERE_TO_LOOK = " (`rejected_rows()` of a client shows the row)"


class FailureReporter:
    """Reports the failures of one node.  `trace` takes the kind of an event, and its text."""

    def __init__(
        self, context: ConnectionContext, recovery: NodeRecovery, trace: Callable[[str, str], None]
    ) -> None:
        self.reported_views: set[str] = set()
        """The suspended views that were already reported in the node's log."""
        self._context = context
        self._recovery = recovery
        self._trace = trace

    def failure_text(self, failure: TickFailed) -> str:
        """Return why a tick has failed, for the log."""
        if self._context.log_rows:
            rows = (f"\n  {row_text(collection, row)}" for collection, row in failure.rows)
            return f"{failure.place}: {as_one_line(failure.message)}{''.join(rows)}"
        if is_too_large(failure):  # this message has no value of a row
            return f"{failure.place}: {failure.message}"
        cause = f" with {failure.cause}" if failure.cause else ""
        return f"{failure.place} fails{cause}{HIDDEN}"

    def report_suspended_views(self) -> None:
        """Log the views that were suspended or resumed since the last call."""
        views = self._recovery.suspended.views
        warn = self._context.warn
        for view in views.keys() - self.reported_views:
            why = self.failure_text(views[view])
            if is_too_large(views[view]):
                why = self._recovery.windows.explain(view)
            warn("suspended", f"suspended {view}: {why}")
        for view in self.reported_views - views.keys():
            warn("resumed", f"{view} works again")
        self.reported_views = set(views)

    def report_skipped_groups(self) -> None:
        """Log one failure of each rule whose groups were skipped since the last call."""
        what = "skipped a group of a window, which `bloomish rejected` prints"
        for failure in self._recovery.windows.unreported.values():
            self._context.warn(f"skipped {failure.rule}", f"{what}: {self.failure_text(failure)}")
        self._recovery.windows.unreported.clear()

    def report_tick(self, recovery: RecoveredTick) -> Sequence[RejectedRow]:
        """Count, log and trace what a tick has left out.  Return the rows that it has rejected."""
        context = self._context
        rejected = recovery.rejected
        failures = recovery.failures
        counters = context.counters
        warn = context.warn
        counters.ticks_failed += len(failures)
        if (skipped := recovery.skipped) is not None:
            counters.ticks_failed += 1
            what = "skipped a command of a log"
            if skipped.rule.startswith((TIMED, SCANNING)):
                what = "a call has failed outside the log"
            elif any(commands.skip == f"{ORDER}.{SKIP}" for commands in recovery.skipped_commands):
                what = "skipped a row in the order of time, which `bloomish rejected` prints"
            warn(f"skipped {skipped.rule}", f"{what}: {self.failure_text(skipped)}")
            self._trace("skipped", str(skipped))
        counters.commands_skipped_alone += recovery.skipped_only_here
        if (stalled := recovery.stalled) is not None:
            counters.ticks_failed += 1
            warn("stalled", f"cannot finish a command of a log: {self.failure_text(stalled)}")
            self._trace("stalled", str(stalled))
        counters.rows_rejected += len(rejected)
        for entry, why in zip(rejected, failures, strict=False):
            warn(
                f"rejected {why.rule}",
                f"rejected row no. {entry.number}, {entry.collection}"
                + (
                    f"{entry.row!r}: {self.failure_text(why)}"
                    if context.log_rows
                    else f": {why.place} fails{WHERE_TO_LOOK}"
                ),
            )
        if len(rejected) > len(failures):
            context.log.warning("rejected a whole batch: %s rows", f"{len(rejected):,}")
        for entry in rejected:
            self._trace("rejected", f"{entry.collection}{entry.row!r}: {entry.reason}")
        return rejected
