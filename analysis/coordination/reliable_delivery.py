"""Insertion of certain delivery: a channel keeps each row until its receiver has committed it.

A row that is sent once is lost if its sender dies too early, and the network may repeat it.  A
durable channel prevents both.  A FIFO channel also keeps the order of each sender, at the same
price.  `bloomish.runtime.node.step.durable_delivery` is such a channel.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.channel_guarantees import RequiredGuarantee
from bloomish.analysis.coordination.mechanisms.durable_channel import Delivery
from bloomish.analysis.coordination.plan import InsertionResult
from bloomish.analysis.coordination.plan_in_progress import PlanAttempt, analyse_deployment
from bloomish.analysis.coordination.program_editing import guarantee_delivery, row_label
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.notation.cluster import CompiledCluster


def insert_deliveries(
    before: CompiledCluster, system: AnalysisGraph, points: Sequence[Point]
) -> InsertionResult:
    """Make each channel durable if the rule of one of these points sends on it."""
    rules: dict[tuple[str, str], dict[str, Point]] = {}
    for point in points:
        for rule_node in system.units_of_rule(point.role, point.rule):
            rules.setdefault((point.role, rule_node.head), {})[point.rule] = point
    step = _strengthen_channels(
        before, system, (RequiredGuarantee(id, role, "once", "") for role, id in rules)
    )
    insertions = tuple(
        replace(insertion, points=tuple(point.id for point in sent.values()), rules=tuple(sent))
        for insertion, sent in zip(step.insertions, rules.values(), strict=True)
    )
    return InsertionResult(step.deployed, insertions)


def missing_guarantees(attempt: PlanAttempt) -> list[RequiredGuarantee]:
    """Return what the inserted orders and the durable tables need, and their channels lack."""
    system = attempt.result.inference.system
    return [
        need
        for need in attempt.channel_guarantees.required_guarantees(
            attempt.insertions, attempt.result.whole.notes
        )
        if need.channel in system.nodes and system.producers[need.channel]
        for declared in (system.nodes[need.channel].collection,)
        if not (declared.fifo if need.guarantee == "fifo" else declared.durable)
    ]


def with_guarantees(attempt: PlanAttempt) -> PlanAttempt:
    """Give the channels what they lack.  A channel that was made durable before is listed once."""
    needs = missing_guarantees(attempt)
    step = _strengthen_channels(attempt.result.deployed, attempt.channel_guarantees.system, needs)
    raised = {need.channel for need in needs}
    earlier = {delivery.channel: delivery for delivery in attempt.insertions_of(Delivery)}
    rest = (
        insertion
        for insertion in attempt.insertions
        if not (isinstance(insertion, Delivery) and insertion.channel in raised)
    )
    added = (
        replace(insertion, points=before.points, rules=before.rules)
        for insertion in step.insertions
        for before in (earlier.get(insertion.entries[0], insertion),)
    )
    result = analyse_deployment(step.deployed, attempt.request.proved)
    return replace(attempt, result=result, insertions=[*rest, *added])


def _strengthen_channels(
    deployed: CompiledCluster, system: AnalysisGraph, needs: Iterable[RequiredGuarantee]
) -> InsertionResult:
    """Make channels durable or FIFO."""
    insertions = []
    for need in needs:
        label = row_label(system.nodes[need.channel].collection)
        deployed = guarantee_delivery(deployed, channel=label, is_fifo=need.guarantee == "fifo")
        delivery = Delivery(
            role=need.sender,
            entries=(need.channel,),
            reasons=(need.why,) if need.why else (),
            is_fifo=need.guarantee == "fifo",
        )
        insertions.append(delivery)
    return InsertionResult(deployed, tuple(insertions))
