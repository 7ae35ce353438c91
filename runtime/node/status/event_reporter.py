"""Counts, logs and traces the rare events of a node's loop.

Such events are refused rows, repairs, edits, broken invariants, members that leave, and a log that
demands another version of the program.  `recovery/log_messages.py` has the words for failing rules.
"""

from collections.abc import Callable, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.control_characters import as_one_line, escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.ir.service_structure import EDITED
from bloomish.ir.text import row_text
from bloomish.programs.log.interface import SWITCH
from bloomish.runtime.evaluate.evaluator import Refusal, RejectedRow, Series, Tick
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.node.recovery.log_messages import HIDDEN, FailureReporter
from bloomish.runtime.node.replica.divergence_repair import RepairFiles, RepairResult
from bloomish.runtime.node.replica.log_discovery import membership_inputs
from bloomish.runtime.node.replica.log_state import SAME_VERSION, demanded_version
from bloomish.runtime.node.status.trace_recorder import NodeTraceRecorder
from bloomish.runtime.node.step.core import Core, StepResult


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
        self.can_load: Callable[[str], bool] = lambda version: False
        """Returns whether the node's source gives a version that the node has not offered."""
        self._switches = membership_inputs(program, SWITCH)
        self._invariants = {
            collection.name for collection in program.collections if collection.kind == "invariant"
        }
        self._channels = {
            collection.wire for collection in program.collections if collection.kind == "channel"
        }
        self.outputs = frozenset((*self._switches, *self._invariants, EDITED))
        """The collections that the observer reads, whether or not a client watches them."""
        self._recovery = core.recovery
        self.failures = FailureReporter(context, core.recovery, self.trace_event)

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
            departed.difference_update(self._core.replica.members)
        if self._recovery.suspended.views or self.failures.reported_views:
            self.failures.report_suspended_views()
        if self._recovery.windows.unreported:
            self.failures.report_skipped_groups()
        if ready.repaired and ready.repaired.changes:
            self._report_repair(ready.repaired)
        for problem in ready.called_off:
            why = as_one_line(problem) if self._context.log_rows else "`bloomish status` says why"
            self._context.log.warning(
                "the upgrade is called off, and the old version goes on: %s", why
            )
        return self.failures.report_tick(ready.recovery) if ready.recovery else ()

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
        if possible or (version and self.can_load(version)):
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
