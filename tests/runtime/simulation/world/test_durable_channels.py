"""Each message on a durable channel has its effect exactly once, whatever the faults."""

from pathlib import Path

import pytest

from bloomish import simulate
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun

COUNTING = f"{Path(__file__).parents[1] / 'deliveries.py'}:cluster"
FAULTS = "network,loss=0.2,duplicate=0.1,restart=4,pause=1"


def counts(run: SimulatedRun, table: str) -> list[int]:
    return [run.rows(node, table)[0][1] for node in run.nodes]  # type: ignore[misc]


def load(run: SimulatedRun) -> None:
    """Insert few different values, so that many messages are equal."""
    for place in range(60):
        run.insert(run.nodes[place % 3], "event", (place % 2,))
        run.go(0.03)
    run.quiet()


@pytest.mark.slow
@simulate(COUNTING, coordinate=False, seeds=40, faults=FAULTS)
def test_each_event_counts_once_at_each_node(run: SimulatedRun) -> None:
    load(run)
    assert counts(run, "received") == [sum(counts(run, "sent"))] * 3
    assert all(not node.delivery.unacknowledged() for node in run.world.nodes.values())
    assert all(not node.disk["-outbox"] for node in run.world.nodes.values())
