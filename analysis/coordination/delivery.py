"""Insertion of certain delivery: a channel keeps each row until its receiver has committed it.

A row that is sent once is lost if its sender dies too early, and the network may repeat it.  A
durable channel prevents both.  A FIFO channel also keeps the order of each sender, at the same
price.  `bloomish.runtime.node.step.durable_delivery` is such a channel.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination import prices
from bloomish.analysis.coordination.attempt import Attempt, analysed
from bloomish.analysis.coordination.cut import Rates
from bloomish.analysis.coordination.ladder import Need
from bloomish.analysis.coordination.plan import Inserted, Insertion
from bloomish.analysis.coordination.splice import label_of, with_channels, with_fifo
from bloomish.analysis.result import Point
from bloomish.notation.cluster import CompiledCluster

WHAT = {
    "once": "keeps each row until its receiver has committed it",
    "fifo": "becomes FIFO: each row arrives once, in the order of its sender",
}


def insert_deliveries(
    before: CompiledCluster, system: AnalysisGraph, points: Sequence[Point]
) -> Inserted:
    """Make each channel durable if the rule of one of these points sends on it."""
    rules: dict[tuple[str, str], dict[str, Point]] = {}
    for point in points:
        for unit in system.units_of_rule(point.role, point.rule):
            rules.setdefault((point.role, unit.head), {})[point.rule] = point
    step = _raised(before, system, (Need(id, role, "once", "") for role, id in rules))
    insertions = tuple(
        replace(insertion, points=tuple(point.id for point in sent.values()), rules=tuple(sent))
        for insertion, sent in zip(step.insertions, rules.values(), strict=True)
    )
    return Inserted(step.deployed, insertions)


def for_guarantees(attempt: Attempt) -> list[Need]:
    """Return what the inserted orders and the durable tables need, and their channels lack."""
    system = attempt.result.inference.system
    return [
        need
        for need in attempt.ladder.needs(attempt.insertions, attempt.result.whole.notes)
        if need.channel in system.nodes and system.producers[need.channel]
        for declared in (system.nodes[need.channel].collection,)
        if not (declared.fifo if need.rung == "fifo" else declared.durable)
    ]


def with_guarantees(attempt: Attempt) -> Attempt:
    """Give the channels what they lack.  A channel that was made durable before is listed once."""
    needs = for_guarantees(attempt)
    old = attempt.insertions
    step = _raised(attempt.result.deployed, attempt.ladder.system, needs)
    raised = {need.channel for need in needs}
    earlier = {
        insertion.entries[0]: insertion for insertion in old if insertion.mechanism == "delivery"
    }
    rest = (
        insertion
        for insertion in old
        if insertion.mechanism != "delivery" or insertion.entries[0] not in raised
    )
    added = (
        replace(insertion, points=before.points, rules=before.rules)
        for insertion in step.insertions
        for before in (earlier.get(insertion.entries[0], insertion),)
    )
    result = analysed(step.deployed, attempt.request.proved)
    return replace(attempt, result=result, insertions=[*rest, *added])


def _raised(deployed: CompiledCluster, system: AnalysisGraph, needs: Iterable[Need]) -> Inserted:
    """Make channels durable or FIFO."""
    rates = Rates(system)
    insertions = []
    for need in needs:
        wire = {label_of(system.nodes[need.channel].collection)}
        if need.rung == "fifo":
            deployed = with_fifo(deployed, wire)
        else:
            deployed = with_channels(
                deployed, wire, lambda collection: replace(collection, durable=True)
            )
        price = prices.delivery(rates.of(need.channel))
        what = f"{need.channel} {WHAT[need.rung]}"
        insertion = Insertion("delivery", need.sender, (), (), (need.channel,), (), what, price)
        insertions.append(replace(insertion, reasons=(need.why,) if need.why else ()))
    return Inserted(deployed, tuple(insertions))
