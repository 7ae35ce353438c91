"""The clocks of the book, compared with what the trace of a run says about cause and effect.

An event comes before another one if a chain of ticks and messages leads from it to the other. The
trace records both, so the answer does not depend on any clock.
"""

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations

import pytest

from bloomish.cli.book.system_discovery import cluster_of, find_system
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace.trace import Record, TickRecord

NODES = ("node-0", "node-1", "node-2")


@dataclass(frozen=True)
class Event:
    """A tick in which something was stamped."""

    position: int
    stamp: object
    causes: int
    """The positions of all events before it, as bits."""


def events(records: Sequence[Record]) -> Iterator[Event]:
    """Follow the messages through a run, and yield its events."""
    position = 0
    past = dict.fromkeys(NODES, 0)
    sent: dict[str, int] = {}
    for record in records:
        if not isinstance(record, TickRecord) or record.node not in past:
            continue
        causes = past[record.node]
        for frame in record.receives:
            causes |= sent.get(frame.id, 0)
        past[record.node] = causes
        stamps = {row[1] for row in record.events.get("stamped", ())}
        if stamps:
            (stamp,) = stamps  # all that happens in one tick has one stamp
            yield Event(position, stamp, causes)
            past[record.node] |= 1 << position
            position += 1
        for message in record.sends:
            if any(name.endswith("letter") for name in message.rows):  # not an acknowledgement
                sent[message.id] = past[record.node]


def run(name: str, seed: int, count: int) -> list[Event]:
    """Let random things happen, under faults that include crashes."""
    cluster: SimulatedCluster = cluster_of(find_system(name).target())
    chance = random.Random(seed)
    recorder = TraceRecorder()
    world = World(cluster, seed, parse_rates("network,restart=3"), recorder=recorder)
    for number in range(count):
        world.run(world.now + chance.randrange(4_000))
        node, other = chance.sample(NODES, 2)
        if chance.random() < 0.5:
            world.insert(node, "work", [(f"work {number}",)])
        else:
            world.insert(node, "tell", [(f"tell {number}", other)])
    world.run(world.now + 1_000_000)
    return list(events(recorder.records))


def check_lamport(seed: int, count: int) -> None:
    found = run("lamport_clock", seed, count)
    unrelated = 0
    for one, other in combinations(found, 2):
        assert isinstance(one.stamp, int) and isinstance(other.stamp, int)
        if other.causes >> one.position & 1:
            assert one.stamp < other.stamp
        else:
            unrelated += one.stamp < other.stamp
    assert unrelated  # greater stamps do not prove anything


def check_vector(seed: int, count: int) -> None:
    found = [(event, dict(event.stamp)) for event in run("vector_clock", seed, count)]  # type: ignore[call-overload]
    for (one, before), (other, after) in combinations(found, 2):
        is_before = before != after and all(n <= after.get(node, 0) for node, n in before.items())
        assert is_before is bool(other.causes >> one.position & 1)


@pytest.mark.slow(quick=["check_lamport"])
@pytest.mark.parametrize("check", [check_lamport, check_vector])
def test_a_clock_knows_what_came_before(check: object) -> None:
    assert callable(check)
    check(seed=1, count=150)


@pytest.mark.campaign
@pytest.mark.parametrize("check", [check_lamport, check_vector])
def test_a_clock_knows_what_came_before_in_ten_thousand_events(check: object) -> None:
    assert callable(check)
    for seed in range(100):
        check(seed, count=100)
