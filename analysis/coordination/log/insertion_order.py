"""In which sequence the roles get their orders, and what must come before an order.

Logs come first, beginning with the one that is nearest to the inputs.  Its replicas then count as
one node, so the roles behind it may need only a queue.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.log.log_insertion import (
    LogOptions,
    OrderedDeployment,
    group_points_by_role,
    insert_order,
)
from bloomish.analysis.coordination.log_placement import minimum_cut, overtaking_fifo_channels
from bloomish.analysis.coordination.message_bundling import (
    deduplicate_replicated_send,
    insert_atomic_messages,
    insert_output_dedup,
)
from bloomish.analysis.coordination.message_paths.path_tracing import Logs
from bloomish.analysis.coordination.plan import InsertionResult
from bloomish.analysis.coordination.program_editing import without_unused_channels
from bloomish.analysis.mode_inference import Inference, infer_modes
from bloomish.analysis.result import Point
from bloomish.notation.cluster import CompiledCluster


def insert_orders(
    before: CompiledCluster,
    inference: Inference,
    points: Sequence[Point],
    options: LogOptions,
    parts: Collection[str],
) -> InsertionResult:
    """Give a log or a queue to each role that has some of these points of order.

    `parts` are the channels of transactions.
    """
    roles = group_points_by_role(inference, points)
    entries = {
        role: minimum_cut(inference, role, goals).entries for role, (_, goals) in roles.items()
    }
    logs = _roles_needing_logs(options, entries)
    turns = _OrderInserter(before, inference, options, parts)
    # Several logs have no common order, and so cannot number their messages.
    if options.forced is None and options.shards == 1:
        turns.deduplicate_replicated_sends(logs)
    speeches = len(turns.done.real.insertions)
    for role in (*logs, *(role for role in roles if role not in logs)):
        mine, _ = roles[role]
        if role in logs and options.forced is None:
            turns.insert_log(role, mine)
        elif role in logs:
            turns.with_one_voice(
                role, partial(turns.insert_log_or_queue, role, mine), beside_logs=logs
            )
        else:
            turns.insert_log_or_queue(role, mine)
    done = turns.done.real  # the plan shows this after its logs
    return replace(done, insertions=(*done.insertions[speeches:], *done.insertions[:speeches]))


def _roles_needing_logs(options: LogOptions, entries: Mapping[str, Sequence[str]]) -> Logs:
    """Return the roles that need a log for their entries, in turn, with what goes through it."""
    logs: dict[str, Collection[str]] = {}
    while wanting := [
        role for role in entries if role not in logs and options.wants_log(role, entries[role])
    ]:
        role = min(
            wanting,
            key=lambda candidate_role: options.channel_guarantees.message_depth(
                candidate_role, entries[candidate_role]
            ),
        )
        logs[role] = options.copies(role).logged(role).union(entries[role])
        options = replace(options, logs={**options.logs, **logs})
    return logs


class _OrderInserter:
    """Inserts one order after the other."""

    def __init__(
        self,
        before: CompiledCluster,
        inference: Inference,
        options: LogOptions,
        parts: Collection[str],
    ) -> None:
        self.done = OrderedDeployment(InsertionResult(before), before)
        self.options = options
        self._inference = inference
        self._parts = parts
        self._unordered = before
        """The deployment that `_inference` is about: it has the new channels, but no order."""

    def deduplicate_replicated_sends(self, logs: Logs) -> None:
        """Deduplicate what these logs will send to each other, or from only some replicas."""
        for speech in self.options.channel_guarantees.replicated_sends(logs, self._parts):
            insert = partial(
                deduplicate_replicated_send, system=self._inference.system, speech=speech
            )
            self._order_after_channel_change(insert, lambda: True)

    def insert_log(self, role: str, points: Sequence[Point]) -> None:
        """Insert a log, and deduplicate what its replicas send."""
        beside = self._rules_outside_log(role)
        mine = [point for point in points if point.role != role or point.rule not in beside]
        self.with_one_voice(role, partial(self.insert_log_or_queue, role, mine or points, beside))
        if mine and (rest := [point for point in points if point not in mine]):
            self.insert_log_or_queue(role, rest, {point.rule for point in mine})

    def with_one_voice(
        self, role: str, insert_log: Callable[[], bool], beside_logs: Collection[str] = ()
    ) -> None:
        """Give one voice to what the replicas of a role send, and then insert their log.

        The rows for the roles `beside_logs` stay as they are, because these roles get a log, too.
        """
        system = self._inference.system
        options = self.options
        logs = {**options.logs, role: options.copies(role).logged(role)}
        # Several logs have no common order, and so cannot number their messages.
        has_one_log = system.sizes[role] > 1 and options.shards == 1
        wanted = (
            options.channel_guarantees.deduplicated_channels(role, logs, self._parts)
            if has_one_log
            else {}
        )
        voiced = {
            channel: why
            for channel, why in wanted.items()
            if system.producers.get(channel)
            if not any(unit.role in beside_logs for unit in system.readers[channel])
        }
        if not voiced:
            insert_log()
            return
        replies = options.channel_guarantees.replies(role, logs)
        voice = partial(
            insert_output_dedup, system=system, speaker=role, reasons=voiced, replies=replies
        )
        self._order_after_channel_change(voice, insert_log)

    def _rules_outside_log(self, role: str) -> set[str]:
        """Return the rules that stay out of a role's log, because they use tables that vary."""
        copies = self.options.copies(role)
        logged = copies.logged(role)
        says = copies.stated.declared_kind
        visits = [visit for visit in copies.ways.visits if visit.role == role]
        behind = {rule for visit in visits if visit.arrival in logged for rule in visit.rules}
        varying = (
            visit
            for visit in visits
            if any(says(touch.table) == "varies" for touch in visit.touches)
        )
        return {rule for visit in varying for rule in visit.rules} - behind

    def insert_log_or_queue(
        self, role: str, points: Sequence[Point], beside: Collection[str] = ()
    ) -> bool:
        """Insert a log or a queue, and return whether that was done.

        A FIFO message that the order would tear becomes one row first.
        """
        system = self._inference.system
        step = insert_order(self.done, self._inference, role, points, self.options, {*beside})
        entries = [entry for insertion in step.real.insertions for entry in insertion.entries]
        sent = [entry for entry in entries if system.producers.get(entry)]
        if not (torn := self.options.channel_guarantees.multi_row_fifo_entries(role, sent)):
            return self._record_step(step)
        channels = (*sorted(torn), *overtaking_fifo_channels(system, role, torn))

        def again() -> bool:
            step = insert_order(self.done, self._inference, role, points, self.options, {*beside})
            insertions = tuple(
                replace(insertion, bundled=channels) for insertion in step.real.insertions
            )
            return self._record_step(replace(step, real=replace(step.real, insertions=insertions)))

        return self._order_after_channel_change(
            partial(insert_atomic_messages, system=system, channels=channels), again
        )

    def _order_after_channel_change(
        self, change: Callable[[CompiledCluster], InsertionResult], order: Callable[[], bool]
    ) -> bool:
        """Change the channels, and then insert an order.  If that fails, undo the change."""
        done = self.done
        unordered = self._unordered
        inference = self._inference
        changed = change(done.real.deployed)
        self.options.channel_guarantees.carried |= changed.carried
        self.done = OrderedDeployment(
            replace(done.real, deployed=changed.deployed), change(done.sketch).deployed
        )
        self._unordered = change(unordered).deployed
        self._inference = infer_modes(AnalysisGraph(self._unordered.deployment))
        if order():
            now = self.done.real
            insertions = (*now.insertions, *changed.insertions)
            deployed = without_unused_channels(changed.deployed, now.deployed)
            self.done = replace(self.done, real=InsertionResult(deployed, insertions, now.refusals))
            return True
        self.done = replace(done, real=replace(done.real, refusals=self.done.real.refusals))
        self._unordered = unordered
        self._inference = inference
        return False

    def _record_step(self, step: OrderedDeployment) -> bool:
        """Add a step to what is done.  Return whether it has inserted anything."""
        old, new = self.done.real, step.real
        insertions = (*old.insertions, *new.insertions)
        refusals = (*old.refusals, *new.refusals)
        self.done = OrderedDeployment(
            InsertionResult(new.deployed, insertions, refusals), step.sketch
        )
        self.options = replace(
            self.options, logs={**self.options.logs, **logged_arrivals_by_role(new.insertions)}
        )
        return bool(new.insertions)
