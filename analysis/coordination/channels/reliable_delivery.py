"""Insertion of certain delivery: a channel keeps each row until its receiver has committed it.

A row that is sent once is lost if its sender dies too early, and the network may repeat it.  A
durable channel prevents both.  A FIFO channel also keeps the order of each sender, at the same
price.  `bloomish.runtime.node.step.durable_delivery` is such a channel.
"""

from collections.abc import Sequence
from dataclasses import replace

from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.attempt.plan_in_progress import (
    LOSSES,
    PlanAttempt,
    analyse_deployment,
    role_and_rule_of,
)
from bloomish.analysis.coordination.channels.delivery_mechanism import Delivery
from bloomish.analysis.coordination.editing.program_editing import (
    allow_loss,
    guarantee_delivery,
    row_label,
)
from bloomish.analysis.coordination.plan import ledger
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.points_of_order import PointKind
from bloomish.notation.cluster import CompiledCluster

IN_MEMORY = (ledger.IN_MEMORY, ledger.ONCE_IN_MEMORY)
OF_CHANNELS = (ledger.FIFO, ledger.DURABLE, ledger.LOSSY, *IN_MEMORY)
NOT_DROPPED = "nothing shows that a row may be lost or come twice"


def points_needing_delivery(attempt: PlanAttempt) -> list[Point]:
    """Return the points at which a row may be lost.

    A rule that forgets rows is left out if it also has a race, so that its refusal names the race.
    """
    racing = {role_and_rule_of(one) for one in attempt.open_points if one.kind not in LOSSES}
    return [
        point
        for point in attempt.open_points
        if point.kind in LOSSES
        if point.kind != PointKind.FORGOTTEN.value or role_and_rule_of(point) not in racing
    ]


def with_deliveries(attempt: PlanAttempt) -> PlanAttempt:
    """Make channels durable.  A scratch, or a table that `forgets`, is left to the author."""
    for point in points_needing_delivery(attempt):
        if point.kind == PointKind.FORGOTTEN.value:
            attempt.refuse_point(point, f"{point.why}. Keep these rows in a durable table")
    if points := points_needing_delivery(attempt):
        now = attempt.result
        attempt.take(insert_deliveries(now.deployed, now.inference.system, points), points)
    return attempt


def insert_deliveries(
    deployed: CompiledCluster, system: AnalysisGraph, points: Sequence[Point]
) -> InsertionResult:
    """Make each channel durable if the rule of one of these points sends on it."""
    rules: dict[tuple[str, str], dict[str, Point]] = {}
    for point in points:
        for rule_node in system.units_of_rule(point.role, point.rule):
            rules.setdefault((point.role, rule_node.head), {})[point.rule] = point
    insertions = []
    for (role, id), sent in rules.items():
        deployed = guarantee_delivery(deployed, channel=row_label(system.nodes[id].collection))
        ids = tuple(point.id for point in sent.values())
        insertions.append(
            Delivery(role=role, entries=(id,), is_fifo=False, points=ids, rules=tuple(sent))
        )
    return InsertionResult(deployed, tuple(insertions))


def with_guarantees(attempt: PlanAttempt) -> PlanAttempt:
    """Give the channels what the ledger says.  A channel that was made durable is listed once."""
    system = attempt.result.inference.system
    deployed = attempt.result.deployed
    insertions = [*attempt.insertions]
    entries = [entry for entry in attempt.ledger if system.producers.get(entry.subject)]
    order = [entry.subject for entry in entries]
    chosen = {id: name for name in OF_CHANNELS for id in ledger.subjects_with(entries, name)}
    for id, mechanism in sorted(chosen.items(), key=lambda pair: order.index(pair[0])):
        declared = system.nodes[id].collection
        is_fifo = mechanism in (ledger.FIFO, ledger.IN_MEMORY)
        if (declared.fifo if is_fifo else declared.durable) or declared.loss:
            continue
        if mechanism == ledger.LOSSY:
            deployed = allow_loss(deployed, channel=row_label(declared), loss="lossy")
        else:
            deployed = guarantee_delivery(deployed, channel=row_label(declared), is_fifo=is_fifo)
            if any(entry.subject == id and entry.assumes("bounded") for entry in entries):
                deployed = allow_loss(deployed, channel=row_label(declared), loss="bounded")
            sender = system.producers[id][0].role
            new = Delivery(role=sender, entries=(id,), reasons=(NOT_DROPPED,), is_fifo=is_fifo)
            new = replace(new, is_in_memory=mechanism in IN_MEMORY)
            earlier = [one for one in attempt.insertions_of(Delivery) if one.channel == id]
            insertions = [one for one in insertions if one not in earlier]
            insertions.append(replace(earlier[0], is_fifo=is_fifo) if earlier else new)
    if deployed is attempt.result.deployed:
        return attempt
    result = analyse_deployment(deployed)
    return replace(attempt, result=result, insertions=insertions)
