"""Adds a log or a queue to a draft, after the changes of channels that must come before it."""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

import networkx as nx

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.editing.program_editing import (
    row_label,
    without_unused_channels,
)
from bloomish.analysis.coordination.facts.log_placement import overtaking_fifo_channels
from bloomish.analysis.coordination.facts.replica_output_analysis import ReplicatedSend
from bloomish.analysis.coordination.facts.shared_analyses import analysis_of
from bloomish.analysis.coordination.intent.channel_guarantees import logged_arrivals_by_role
from bloomish.analysis.coordination.order.insertion_draft import OrderDraft, OrderedDeployment
from bloomish.analysis.coordination.order.log_insertion import insert_order
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.order.message_bundling import (
    deduplicate_replicated_send,
    insert_atomic_messages,
    insert_output_dedup,
)
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import CONST
from bloomish.notation.cluster import CompiledCluster

ChannelChange = Callable[[CompiledCluster], InsertionResult]


def add_send_deduplication(draft: OrderDraft, send: ReplicatedSend) -> None:
    """Deduplicate what a log will send to another log, or from only some of its replicas."""
    change = partial(
        deduplicate_replicated_send, system=draft.inference.system, replicated_send=send
    )
    changed = _change_channels(draft, change)
    _drop_unused_channels(draft, changed)
    draft.deduplications += changed.insertions


def add_log(
    draft: OrderDraft, role: str, points: Sequence[Point], beside: Collection[str] = ()
) -> None:
    """Deduplicate what the replicas of a role send, and then add their log.

    The rules `beside` stay out of the log.
    """
    system = draft.inference.system
    options = draft.options
    guarantees = options.channel_guarantees
    logs = {**options.logs, role: options.copies(role).logged(role)}
    if role in (kept := guarantees.stored_plan).deduplicated:  # also if its tables may vary now
        arrivals = {
            visit.arrival for visit in guarantees.message_paths.visits if visit.role == role
        }
        nodes = guarantees.system.nodes
        stored = (id for id in arrivals if row_label(nodes[id].collection) in kept.commands)
        logs[role] = frozenset({*logs[role], *stored})
    # Several logs have no common order, and so cannot number their messages.
    has_one_log = system.sizes[role] > 1 and options.shards == 1
    wanted = guarantees.deduplicated_channels(role, logs, draft.parts) if has_one_log else {}
    # `--with paxos` gives these roles a log, too.  The rows for them stay as they are.
    logged_receivers = draft.planned_logs if options.is_forced else {}
    reasons = {
        channel: why
        for channel, why in wanted.items()
        if system.producers.get(channel)
        if not any(rule_node.role in logged_receivers for rule_node in system.readers[channel])
    }
    if not reasons:
        add_order(draft, role, points, beside)
        return
    replies = guarantees.reply_channels(role, logs)
    change = partial(
        insert_output_dedup, system=system, sender_role=role, reasons=reasons, replies=replies
    )
    _order_after_change(draft, change, partial(add_order, draft, role, points, beside))


def add_order(
    draft: OrderDraft, role: str, points: Sequence[Point], beside: Collection[str] = ()
) -> bool:
    """Add a log or a queue, and return whether that was done.

    A FIFO message that the order would tear becomes one row first.
    """
    beside = {*beside, *_rules_left_to_a_commit(draft, role, points)}

    def ordered() -> OrderedDeployment:
        return insert_order(draft.done, draft.inference, role, points, draft.options, {*beside})

    system = draft.inference.system
    step = ordered()
    entries = [entry for insertion in step.real.insertions for entry in insertion.entries]
    sent = [entry for entry in entries if system.producers.get(entry)]
    if not (torn := draft.options.channel_guarantees.multi_row_fifo_entries(role, sent)):
        return _record_step(draft, step)
    channels = (*sorted(torn), *overtaking_fifo_channels(system, role, torn))

    def order_bundles() -> bool:
        step = ordered()
        insertions = tuple(
            replace(insertion, bundled=channels) if isinstance(insertion, Order) else insertion
            for insertion in step.real.insertions
        )
        return _record_step(draft, replace(step, real=replace(step.real, insertions=insertions)))

    inferred = draft.options.channel_guarantees.stored_plan.whole
    is_inferred = any(row_label(system.nodes[id].collection) in inferred for id in channels)
    change = partial(
        insert_atomic_messages, system=system, channels=channels, is_inferred=is_inferred
    )
    return _order_after_change(draft, change, order_bundles)


def _rules_left_to_a_commit(draft: OrderDraft, role: str, points: Sequence[Point]) -> set[str]:
    """Return the rules behind the parts of transactions that share no table with `points`.

    They stay flagged until the commit comes.  An order must not take the parts to settle them.
    """
    if draft.options.is_forced or not draft.parts:
        return set()
    own = {point.rule for point in points}
    groups = rules_sharing_tables_with(draft.inference, role, draft.parts)
    return {rule for group in groups if group.isdisjoint(own) for rule in group}


def rules_sharing_tables_with(
    inference: Inference, role: str, arrivals: Collection[str]
) -> Iterator[set[str]]:
    """Yield the groups of a role's rules that share tables, and take one of these arrivals."""
    units = [unit for unit in inference.system.units if unit.role == role]
    links = nx.Graph()
    for unit in units:
        written = [] if unit.op == "<~" else [unit.head]
        read = (use.node for use in unit.uses if inference.modes[use.node] is not CONST)
        nx.add_star(links, [unit.id, *written, *read])
    for group in nx.connected_components(links):
        if not group.isdisjoint(arrivals):
            yield {unit.rule.name for unit in units if unit.id in group}


def _order_after_change(
    draft: OrderDraft, change: ChannelChange, order: Callable[[], bool]
) -> bool:
    """Change the channels, and then add an order.  If that fails, undo the change."""
    before = replace(draft)
    changed = _change_channels(draft, change)
    if order():
        _drop_unused_channels(draft, changed)
        _update_result(draft, insertions=(*draft.done.real.insertions, *changed.insertions))
        return True
    refusals = draft.done.real.refusals
    draft.done = before.done
    draft.unordered = before.unordered
    draft.inference = before.inference
    _update_result(draft, refusals=refusals)
    return False


def _change_channels(draft: OrderDraft, change: ChannelChange) -> InsertionResult:
    """Apply a change to each form of the deployment.  Return the result for the real one."""
    done = draft.done
    changed = change(done.real.deployed)
    draft.options.channel_guarantees.carried |= changed.carried
    draft.done = OrderedDeployment(
        replace(done.real, deployed=changed.deployed), change(done.sketch).deployed
    )
    draft.unordered = change(draft.unordered).deployed
    draft.inference = analysis_of(draft.unordered.deployment).inference
    return changed


def _drop_unused_channels(draft: OrderDraft, changed: InsertionResult) -> None:
    deployed = without_unused_channels(changed.deployed, draft.done.real.deployed)
    _update_result(draft, deployed=deployed)


def _update_result(draft: OrderDraft, **changes: Any) -> None:
    draft.done = replace(draft.done, real=replace(draft.done.real, **changes))


def _record_step(draft: OrderDraft, step: OrderedDeployment) -> bool:
    """Add a step to what is done.  Return whether it has inserted anything."""
    old = draft.done.real
    new = step.real
    insertions = (*old.insertions, *new.insertions)
    refusals = (*old.refusals, *new.refusals)
    draft.done = OrderedDeployment(InsertionResult(new.deployed, insertions, refusals), step.sketch)
    logs = {**draft.options.logs, **logged_arrivals_by_role(new.insertions)}
    draft.options = replace(draft.options, logs=logs)
    return bool(new.insertions)
