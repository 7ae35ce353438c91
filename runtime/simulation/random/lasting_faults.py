"""Tests progress while faults last.  The faults of a random run always end, and so hide a stall.

A *trial* repeats the random phase of a run.  Then a majority of each log is healthy, and so are the
nodes without a log.  The other replicas get faults that never end.  The logs must go on.

Source: TigerBeetle, "Simulation Testing for Liveness" (2023).
"""

import random
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations

from bloomish.programs.log.interface import BUSY, CURRENT, LEADER, MEMBERS, OUTSTANDING, STALLED
from bloomish.runtime.node.replica.log_discovery import log_collections_named, log_prefixes
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.random.seeded_run import (
    FAULTY_TIME,
    SimulationSettings,
    inserts_of_seed,
)
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    FaultSchedule,
    LinkFault,
    NodeFault,
    NodeKind,
    ScheduledFault,
    format_schedule,
)
from bloomish.runtime.simulation.world.world import Violation

EVERY = 8
"""One of this many seeds gets a trial.  A trial takes about as long as a run."""
NO_PROGRESS = "no progress:"
BEGIN = FAULTY_TIME + FAULTY_TIME // 3
"""When the lasting faults begin.  The random ones have ended by then."""
NEVER = 1_000 * SECOND
IDLE = 3 * SECOND
"""For how long the faults last before the clients try, in a trial without load."""
BOUND = 15 * SECOND
"""How long a client may wait.  Five replicas may need several changes of the leader."""
STEP = SECOND // 4
MOST_TICKS = 40_000
"""A trial that needs more ticks than this is not judged."""
STATES = {"dead": 1, "paused": 1, "deaf": 3, "mute": 1, "some links are cut or slow": 6}
"""What may be wrong with a replica outside the majority, with the weight of each state."""

Waiting = Callable[[], list[str]]
"""Returns who still waits, although the logs promise an answer."""


@dataclass(frozen=True)
class LastingFaults:
    """The healthy majority of each log with its members, and the faults of the other members."""

    majorities: dict[tuple[str, ...], list[str]]
    scheduled: list[ScheduledFault]
    delays: dict[tuple[str, str], int]

    @property
    def unhealthy(self) -> set[str]:
        """The replicas outside the majorities."""
        return {
            node for nodes, healthy in self.majorities.items() for node in {*nodes} - {*healthy}
        }

    def __str__(self) -> str:
        slow = (
            f"{sender}>{receiver} takes {delay / SECOND:g} s"
            for (sender, receiver), delay in self.delays.items()
        )
        return "; ".join(filter(None, (format_schedule(self.scheduled), *slow)))


def draw_lasting_faults(
    logs: Sequence[tuple[str, ...]], nodes: Sequence[str], chance: random.Random
) -> LastingFaults:
    """Choose a majority of each log's members, and faults for the other members."""
    majorities = {}
    for members in logs:
        # The first member usually leads, and its faults matter most.
        choice = members[1:] if len(members) > 2 and chance.random() < 0.75 else members
        majorities[members] = sorted(chance.sample(choice, len(members) // 2 + 1))
    faults = LastingFaults(majorities, [], {})
    for node in sorted(faults.unhealthy):
        others = tuple(other for other in nodes if other != node)
        state = chance.choices([*STATES], [*STATES.values()])[0]
        if state in ("dead", "paused"):
            # After a crash for good, the simulated operator would remove the member.
            kind: NodeKind = "restart" if state == "dead" else "pause"
            faults.scheduled.append(NodeFault(kind, node, BEGIN, NEVER))
        elif state == "deaf":
            faults.scheduled.append(LinkFault("oneway", others, (node,), BEGIN, NEVER))
        elif state == "mute":
            faults.scheduled.append(LinkFault("oneway", (node,), others, BEGIN, NEVER))
        else:
            for link in (link for other in others for link in ((node, other), (other, node))):
                if (draw := chance.random()) < 0.4:
                    faults.scheduled.append(LinkFault("oneway", link[:1], link[1:], BEGIN, NEVER))
                elif draw < 0.6:
                    faults.delays[link] = chance.choice((3, 8, 15, 30)) * SECOND // 10
    return faults


def has_trial(settings: SimulationSettings, seed: int) -> bool:
    """Return whether `sim` tests progress with this seed."""
    cluster = settings.cluster
    is_ours = cluster.original is not None or any(one.program.service for one in cluster.members)
    return seed % EVERY == EVERY - 1 and is_ours and settings.rates != FaultRates()


def stalls(settings: SimulationSettings, seed: int, schedule: FaultSchedule) -> list[Violation]:
    """Return a violation if a healthy majority makes no progress.  `schedule` has random faults."""
    cluster, chance = settings.cluster, random.Random(f"lasting/{seed}")
    logs = _members_of_logs(settings)
    faults = draw_lasting_faults(logs, cluster.nodes, chance)
    if not faults.unhealthy or any({*one} & {*other} for one, other in combinations(logs, 2)):
        return []
    passing = [fault for fault in schedule if _ends_in_time(fault)]
    world = ServiceWorld(
        cluster, seed, planned=[*passing, *faults.scheduled], evaluator=settings.evaluator
    )
    world.at(BEGIN, world.network.delays.update, faults.delays)
    inserts = inserts_of_seed(settings, seed)

    def give_work(share: float) -> None:
        world.invent(1, share * FAULTY_TIME / SECOND)
        for insert in inserts:
            time = world.now + round(share * insert.time)
            world.at(time, world.insert, insert.node, insert.collection, insert.rows)

    give_work(1)
    is_loaded = chance.random() < 0.5
    if is_loaded:
        world.at(BEGIN - SECOND, give_work, 1)
    start = BEGIN + (STEP if is_loaded else IDLE)
    world.run(start, MOST_TICKS)
    if world.services:
        waiting = _probe_services(world, faults)
    else:
        give_work(0)
        world.run(world.now + STEP // 25, MOST_TICKS)
        waiting = _watch_commands(world, faults)
    while (left := waiting()) and world.now < start + BOUND and world.ticks < MOST_TICKS:
        world.run(world.now + STEP, MOST_TICKS)
    if not left or world.now < start + BOUND or _is_excused(world, faults):
        return []
    text = f"no answer for {BOUND // SECOND} s, although a majority is connected. Faults: {faults}"
    return [Violation(NO_PROGRESS, ", ".join(left), "the commands", None, world.now, text)]


def _members_of_logs(settings: SimulationSettings) -> list[tuple[str, ...]]:
    cluster = settings.cluster
    if not any(log_prefixes(member.program) for member in cluster.members):
        return []
    world = ServiceWorld(cluster, evaluator=settings.evaluator)
    world.run(STEP // 25, MOST_TICKS)
    found = {
        tuple(sorted(str(node) for (node,) in world.rows(member.node, name)))
        for member in cluster.members
        for name in log_collections_named(member.program, MEMBERS)
    }
    return sorted(found - {()})


def _ends_in_time(fault: ScheduledFault) -> bool:
    """Return whether a fault leaves its nodes healthy, with their disks, when the trial begins."""
    if not isinstance(fault, (NodeFault, LinkFault)):
        return True
    return fault.kind not in ("crash", "losedisk", "join") and max(fault.start, fault.end) <= BEGIN


def _probe_services(world: ServiceWorld, faults: LastingFaults) -> Waiting:
    """Send an empty command through each replica of each majority, until one of them answers."""
    majorities = [healthy for healthy in faults.majorities.values() if _is_service(world, healthy)]
    answering = set[str]()
    for healthy in majorities:
        for node in healthy:
            world.clients_of(node).probe(node, answering.add)
    return lambda: [
        node for healthy in majorities if answering.isdisjoint(healthy) for node in healthy
    ]


def _is_service(world: ServiceWorld, nodes: Sequence[str]) -> bool:
    return world.cluster.member(nodes[0]).program.service is not None


def _watch_commands(world: ServiceWorld, faults: LastingFaults) -> Waiting:
    """Note the commands that healthy nodes have for replicated logs now."""
    sent = {
        (member.node, table): set(world.rows(member.node, table))
        for member in world.cluster.members
        if member.node not in faults.unhealthy
        for table in _outstanding_tables({one.name for one in member.program.collections})
    }

    def waiting() -> list[str]:
        nodes = {node for (node, table), rows in sent.items() if rows & {*world.rows(node, table)}}
        for members, healthy in faults.majorities.items():
            # Only one replica of the majority must answer.  Of three replicas, each healthy one
            # does, unless it lacks a snapshot.
            slots = {node: _log_rows(world, node, CURRENT) for node in healthy}
            if not nodes.issuperset(healthy):
                is_small = len(members) <= 3
                nodes -= {
                    node for node in healthy if not is_small or slots[node] < max(slots.values())
                }
        return sorted(nodes)

    return waiting


def _outstanding_tables(names: set[str]) -> Iterator[str]:
    for name in sorted(names):
        sender = name.removesuffix(OUTSTANDING)
        if sender != name and f"{sender}log.{LEADER}" in names:
            yield name


def _log_rows(world: ServiceWorld, node: str, name: str) -> list[tuple[object, ...]]:
    tables = log_collections_named(world.cluster.member(node).program, name)
    return [row for table in tables for row in world.rows(node, table)]


def _is_excused(world: ServiceWorld, faults: LastingFaults) -> bool:
    """Return whether the program itself keeps a log waiting.  The random runs judge that."""
    replicas = [node for healthy in faults.majorities.values() for node in healthy]
    return any(node.stopped for node in world.nodes.values()) or any(
        _log_rows(world, node, name) for node in replicas for name in (STALLED, BUSY)
    )
