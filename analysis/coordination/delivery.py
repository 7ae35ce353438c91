"""Insertion of certain delivery: a channel that keeps each row until its receiver has committed it.

A row that is sent once is lost if its sender dies too early.  Preventing this loss needs no order,
only a channel that stores its rows.  `bloomish.runtime.node.step.durable_delivery` is such a
channel.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bloomish.analysis.coordination.cut import Rates
from bloomish.analysis.coordination.plan import Inserted, Insertion, Price
from bloomish.analysis.coordination.splice import label_of, with_channels
from bloomish.analysis.inference import Inference
from bloomish.analysis.result import Point, Report
from bloomish.notation.cluster import CompiledCluster


def insert_deliveries(
    before: CompiledCluster, inference: Inference, report: Report, points: Sequence[Point]
) -> Inserted:
    """Make each channel durable if the rule of one of these points sends on it."""
    system = inference.system
    rules: dict[tuple[str, str], dict[str, Point]] = {}
    for point in points:
        for unit in system.stated(point.role, point.rule):
            rules.setdefault((point.role, unit.head), {})[point.rule] = point
    rates = Rates(system)
    insertions = tuple(
        Insertion(
            "delivery",
            role,
            tuple(point.id for point in sent.values()),
            tuple(sent),
            (channel,),
            (),
            f"{channel} keeps each row until its receiver has committed it",
            Price(
                2 * rates.of(channel),
                "each row, and the answer to it",
                0.5,
                "nothing; rows for a node that is down wait for it",
            ),
        )
        for (role, channel), sent in rules.items()
    )
    wires = {label_of(system.nodes[channel].collection) for _, channel in rules}
    durable = with_channels(before, wires, lambda channel: replace(channel, durable=True))
    return Inserted(durable, insertions)
