"""Insertion of certain delivery: a channel keeps each row until its receiver has committed it.

A row that is sent once is lost if its sender dies too early, and the network may repeat it.  A
durable channel prevents both.  A FIFO channel also keeps the order of each sender, at the same
price.  `bloomish.runtime.node.step.durable_delivery` is such a channel.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish.analysis.coordination.cut import Rates
from bloomish.analysis.coordination.ladder import Need
from bloomish.analysis.coordination.plan import Inserted, Insertion, Price
from bloomish.analysis.coordination.splice import label_of, with_channels, with_fifo
from bloomish.analysis.graph import System
from bloomish.analysis.inference import Inference
from bloomish.analysis.result import Point, Report
from bloomish.notation.cluster import CompiledCluster

WHAT = {
    "once": "keeps each row until its receiver has committed it",
    "fifo": "becomes FIFO: each row arrives once, in the order of its sender",
}


def insert_deliveries(
    before: CompiledCluster, inference: Inference, report: Report, points: Sequence[Point]
) -> Inserted:
    """Make each channel durable if the rule of one of these points sends on it."""
    system = inference.system
    rules: dict[tuple[str, str], dict[str, Point]] = {}
    for point in points:
        for unit in system.stated(point.role, point.rule):
            rules.setdefault((point.role, unit.head), {})[point.rule] = point
    step = with_guarantees(before, system, (Need(id, role, "once", "") for role, id in rules))
    insertions = tuple(
        replace(one, points=tuple(point.id for point in sent.values()), rules=tuple(sent))
        for one, sent in zip(step.insertions, rules.values(), strict=True)
    )
    return Inserted(step.deployed, insertions)


def with_guarantees(deployed: CompiledCluster, system: System, needs: Iterable[Need]) -> Inserted:
    """Make channels durable or FIFO."""
    rates, insertions = Rates(system), []
    for need in needs:
        wire = {label_of(system.nodes[need.channel].collection)}
        if need.rung == "fifo":
            deployed = with_fifo(deployed, wire)
        else:
            deployed = with_channels(deployed, wire, lambda one: replace(one, durable=True))
        price = Price(
            2 * rates.of(need.channel),
            "each row, and the answer to it",
            0.5,
            "nothing; rows for a node that is down wait for it",
        )
        what = f"{need.channel} {WHAT[need.rung]}"
        insertion = Insertion("delivery", need.sender, (), (), (need.channel,), (), what, price)
        insertions.append(replace(insertion, reasons=(need.why,) if need.why else ()))
    return Inserted(deployed, tuple(insertions))
