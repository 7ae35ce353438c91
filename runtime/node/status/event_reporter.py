"""Counts, logs and traces the rare events of a node's loop.

Such events are refused and rejected rows, suspended views, repairs, edits, broken invariants,
members that leave, and a log that demands another version of the program.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.control_characters import as_one_line, escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.ir.inserted_waits import ORDER
from bloomish.ir.service_structure import EDITED, SCANNING, TIMED
from bloomish.ir.text import row_text
from bloomish.programs.log.interface import SKIP, SWITCH
from bloomish.runtime.evaluate.evaluator import Refusal, RejectedRow, Series, Tick, TickFailed
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.node.recovery.failed_tick import RecoveredTick, is_too_large
from bloomish.runtime.node.replica.divergence_repair import RepairFiles, RepairResult
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.replica.log_state import SAME_VERSION, demanded_version
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.step.core import Core, StepResult

HIDDEN = " (`--log-rows` shows the values)"
"""The suffix of a log message that leaves out values."""
WHERE_TO_LOOK = " (`rejected_rows()` of a client shows the row)"


class EventReporter:
    """Watches the steps of one node.

    It calls `switch` to stop the node when its log demands another version of the program.
    """

    def __init__(
        self,
        program: ir.Program,
        context: ConnectionContext,
        core: Core,
        recorder: NodeTraceRecorder | None,
        repair_files: RepairFiles,
        switch: Callable[[str], None],
    ) -> None:
        self.recorder = recorder
        self._context = context
        self._core = core
        self._repair_files = repair_files
        self._switch = switch
        self._switches = membership_inputs(program, SWITCH)
        self._invariants = {
            collection.name for collection in program.collections if collection.kind == "invariant"
        }
        self._channels = {
            collection.wire for collection in program.collections if collection.kind == "channel"
        }
        self.outputs = frozenset((*self._switches, *self._invariants, EDITED))
        """The collections that the observer reads, whether or not a client watches them."""
        self._suspended: set[str] = set()
        """The suspended views that were already reported in the node's log."""

    def failure_text(self, failure: TickFailed) -> str:
        """Return why a tick has failed, for the log."""
        if self._context.log_rows:
            rows = (f"\n  {row_text(collection, row)}" for collection, row in failure.rows)
            return f"{failure.place}: {as_one_line(failure.message)}{''.join(rows)}"
        if is_too_large(failure):  # this message has no value of a row
            return f"{failure.place}: {failure.message}"
        cause = f" with {failure.cause}" if failure.cause else ""
        return f"{failure.place} fails{cause}{HIDDEN}"

    def trace_event(self, what: str, text: str = "") -> None:
        """Write an event other than a tick into the trace, if the node has a trace."""
        if self.recorder is not None:
            self.recorder.record_event(what, text)

    def report_refused_rows(self, sender: str, refused: Sequence[Refusal]) -> None:
        """Count and log rows that do not fit this program."""
        context = self._context
        for refusal in refused:
            if refusal.channel:
                context.counters.rows_refused += refusal.rows
            else:
                context.counters.frames_refused += 1
            known = refusal.channel in self._channels
            channel = f" for {refusal.channel}" if refusal.channel else ""
            reason = as_one_line(refusal.reason)
            if refusal.row is not None and not context.log_rows:
                reason = f"a value does not fit its column{HIDDEN}"
            context.warn(
                f"refused {refusal.channel if known else '?'}",
                f"refused {pluralize(refusal.rows, 'row')} from {sender}{channel}: {reason}",
            )

    # -- the moments of a step

    def report_before_commit(self, ready: StepResult) -> Sequence[RejectedRow]:
        """Log what was unusual about a series.  Return the rows that it has rejected."""
        for sender, refused in ready.refused:
            self.report_refused_rows(sender, refused)
        departed = self._context.departed
        if ready.departed or departed:
            departed.update(ready.departed)
            departed.difference_update(self._core.members)
        if self._core.suspended.views or self._suspended:
            self._report_suspended()
        if self._core.windows.unreported:
            self._report_skipped_groups()
        if ready.repaired and ready.repaired.changes:
            self._report_repair(ready.repaired)
        for problem in ready.called_off:
            why = as_one_line(problem) if self._context.log_rows else "`bloomish status` says why"
            self._context.log.warning(
                "the upgrade is called off, and the old version goes on: %s", why
            )
        return self._report_recovery(ready.recovery) if ready.recovery else ()

    def is_affected_by(self, ticks: Sequence[Tick]) -> bool:
        """Return whether these ticks have output something that the observer reads."""
        ignores = self.outputs.isdisjoint
        for tick in ticks:  # noqa: SIM110, because a generator takes longer
            if not (ignores(tick.events) and ignores(tick.added)):
                return True
        return False

    def report_after_sends(self, done: Series, now: float) -> None:
        """Log the edits and the broken invariants of a series, and trace it."""
        if self.recorder is not None:
            self.recorder.tick_number = done.number
        for tick in done.shown:
            if EDITED in tick.events:
                self._report_edits(tick.events[EDITED])
            if self._invariants:
                self._report_violations(tick)
        if self.recorder is not None:
            self.recorder.record_tick(done.shown[0] if done.shown else Tick(done.number), now)

    def stop_if_version_changes(self, ticks: Sequence[Tick]) -> None:
        """Stop if a log demands another version of the program, and this node has it."""
        version, possible = demanded_version(self._switches, ticks, self._core.evaluator)
        if possible:
            self._switch(version)
        elif version:
            self._context.warn(
                "version",
                "this replica applies no commands, because the others run another version of the "
                f"program ({version})\n  help: {SAME_VERSION}",
            )

    # -- the messages

    def _report_repair(self, repaired: RepairResult) -> None:
        try:
            saved_where = f"the differing rows are in {self._repair_files.save(repaired)}"
        except OSError as fault:
            saved_where = f"the differing rows cannot be saved: {fault}"
        tables = ", ".join(repaired.changes)
        self._context.log.error(
            "took the rows of %s in %s; %s", repaired.donor, tables, saved_where
        )

    def _report_suspended(self) -> None:
        views = self._core.suspended.views
        warn = self._context.warn
        for view in views.keys() - self._suspended:
            warn("suspended", f"suspended {view}: {self.failure_text(views[view])}")
        for view in self._suspended - views.keys():
            warn("resumed", f"{view} works again")
        self._suspended = set(views)

    def _report_skipped_groups(self) -> None:
        what = "skipped a group of a window, which `bloomish rejected` prints"
        for failure in self._core.windows.unreported.values():
            self._context.warn(f"skipped {failure.rule}", f"{what}: {self.failure_text(failure)}")
        self._core.windows.unreported.clear()

    def _report_recovery(self, recovery: RecoveredTick) -> Sequence[RejectedRow]:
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
            self.trace_event("skipped", str(skipped))
        counters.commands_skipped_alone += recovery.skipped_only_here
        if (stalled := recovery.stalled) is not None:
            counters.ticks_failed += 1
            warn("stalled", f"cannot finish a command of a log: {self.failure_text(stalled)}")
            self.trace_event("stalled", str(stalled))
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
            self.trace_event("rejected", f"{entry.collection}{entry.row!r}: {entry.reason}")
        return rejected

    def _report_edits(self, rows: Sequence[Any]) -> None:
        for _, (user, host, summary, text) in rows:
            statement = f", with: {text}" if text and self._context.log_rows else ""
            line = " ".join(f"the operator {user}@{host} has {summary}{statement}".split())
            self._context.log.warning("%s", escape_control_characters(line))

    def _report_violations(self, tick: Tick) -> None:
        context = self._context
        for name in self._invariants:
            rows = [*tick.events.get(name, ()), *tick.added.get(name, ())]
            context.counters.violations += len(rows)
            for row in rows:
                self.trace_event("violated", f"invariant violated: {row_text(name, row)}")
                context.warn(
                    f"invariant {name}",
                    f"invariant violated at tick {tick.number}: {name}"
                    + (repr(row) if context.log_rows else HIDDEN),
                )
