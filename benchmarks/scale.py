"""Services at a scale that one machine cannot run: up to 64 groups, and three regions.

The real rules and the real core of a node run in the simulator.  Messages and syncs are counted.
Latencies are virtual: they come from the delays of the network, because a sync takes no virtual
time.  Processor time is measured.  It covers the ticks, without sockets or disks.
"""

import logging
import random
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from statistics import median
from typing import Any

from benchmarks.programs.scale import WithStock, in_groups
from benchmarks.row import Row
from bloomish import Cluster
from bloomish.ir.service_structure import REPLY
from bloomish.notation.elaborate import compiled
from bloomish.programs.protocols.sharding import shard_of
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.virtual_network import (
    Arrival,
    VirtualMessage,
    VirtualNetwork,
)
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

log = logging.getLogger(__name__)

MS = SECOND // 1000
RATE, CALLS = 1000, 100
"""Each group gets this many calls a second, and this many in all, for each share of commits."""
SHARES = (0, 10, 100)
REGIONS = "ABC"
ONE_WAY = {"AB": 20, "AC": 40, "BC": 50}
"""Milliseconds between two regions, beside the 0.2 to 2 ms of every link."""
HOT_CALLS = 20


def run(quick: bool) -> Iterator[Row]:
    """Yield all figures."""
    for groups in (1, 2) if quick else (1, 4, 16, 64):
        log.info("%d groups", groups)
        yield from _costs(groups)
    log.info("three regions")
    yield from _one_log()
    yield from _two_groups()


def _cluster(service: Any) -> SimulatedCluster:
    declared = Cluster(bank=service * 3).compile()
    return cluster_of_target(Target(TargetSpec("bank"), (compiled(service),), declared))


@dataclass
class _Network(VirtualNetwork):
    """Counts the messages between nodes, and delays those between regions."""

    region: Callable[[str], str] = lambda node: ""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.sent: Counter[tuple[str, str]] = Counter()

    def send(
        self, now: int, sender: str, receiver: str, body: bytes
    ) -> tuple[VirtualMessage, list[Arrival]]:
        if sender != receiver:
            self.sent[sender, receiver] += 1
        regions = "".join(sorted(map(self.region, (sender, receiver))))
        return super().send(now + ONE_WAY.get(regions, 0) * MS, sender, receiver, body)


class _Metered(World):
    """A world without faults, whose clients sit beside the nodes that they call."""

    def __init__(self, cluster: SimulatedCluster, region: Callable[[str], str] = lambda node: ""):
        super().__init__(cluster)
        self.network = self.links = _Network(0, FaultRates(), region=region)
        self.seconds: Counter[str] = Counter()
        self.syncs = 0
        self.latencies: dict[str, float] = {}
        self._begun: dict[str, int] = {}
        self._requests = map(str, count())
        declared = cluster.members[0].program.collections
        self._collections = {one.name: CollectionInfo(one.kind, one.columns) for one in declared}
        for node in self.nodes.values():
            self._count_syncs(node._disk)
        self.run(SECOND)

    def _count_syncs(self, disk: Any) -> None:
        def counted(sync: Callable[[], None] = disk.sync) -> None:
            self.syncs += 1
            sync()

        disk.sync = counted

    def _take_tick(self, node: SimulatedNode) -> bool:
        replies = self.outputs(node.name, REPLY)
        known, started = len(replies), time.process_time()
        again = super()._take_tick(node)
        self.seconds[node.name] += time.process_time() - started  # type: ignore[assignment]
        for request, result, _ in self.outputs(node.name, REPLY)[known:]:
            if begun := self._begun.pop(request, None):  # else another node has forwarded it
                assert result[0] == "ok", result
                self.latencies[request] = (self.now - begun) / MS
        return again

    def call(self, node: str, name: str, *args: int, after: int = 0, latest: bool = False) -> str:
        """Make a call after some virtual time, and return the name of its request."""
        signature, request = Signature(name, self._collections), next(self._requests)
        row = CallAttempts(signature, args, NEW, f"id {request}", latest=latest).row(request)
        self._begun[request] = self.now + after
        self.at(self.now + after, self.insert, node, name, [tuple(row)])
        return request

    def finish(self) -> None:
        """Run until all calls are answered."""
        end = self.now + 60 * SECOND
        while self._begun:
            assert self.now < end, "a call has no answer"
            self.run(self.now + MS)

    def latency(self, node: str, name: str, *args: int, latest: bool = False) -> float:
        """Return the median time of a call that meets no other one, in milliseconds."""
        found = []
        for _ in range(5):
            request = self.call(node, name, *args, after=SECOND // 3, latest=latest)
            self.finish()
            found.append(self.latencies[request])
        return median(found)

    def reset(self) -> None:
        """Begin to count anew."""
        self.links.sent.clear()
        self.seconds.clear()
        self.syncs = 0


def _accounts(groups: int, each: int) -> list[list[int]]:
    """Return some accounts of each group."""
    found: list[list[int]] = [[] for _ in range(groups)]
    for account in range(4 * groups * each):
        found[shard_of(account, groups)].append(account)
    return [one[:each] for one in found]


def _leaders(world: World) -> Sequence[str]:
    return world.cluster.nodes[::3]


# ------------------------------------------------------------------ 1 to 64 groups


def _costs(groups: int) -> Iterator[Row]:
    """Send transfers straight to the leaders of their first groups.  No two share an account."""
    world, chance = _Metered(_cluster(in_groups(groups))), random.Random(groups)
    leaders, name = _leaders(world), f"{groups} group{'s' * (groups > 1)}"
    accounts = _accounts(groups, 4 * CALLS)
    world.reset()
    world.run(world.now + SECOND // 2)
    yield Row(f"{name}, idle", "messages/s", 2 * world.links.sent.total() / len(world.nodes),
              note="for each node")  # fmt: skip
    for share in SHARES if groups > 1 else SHARES[:1]:
        unused = [list(one) for one in accounts]
        world.reset()
        for number in range(groups * CALLS):
            group = other = number % groups
            if chance.randrange(100) < share:
                other = (group + chance.randrange(1, groups)) % groups
            source, target = unused[group].pop(), unused[other].pop()
            after = chance.randrange(CALLS * SECOND // RATE)
            world.call(leaders[min(group, other)], "transfer", source, target, 0, after=after)
        world.finish()
        world.run(world.now + 150 * MS)  # the groups forget their debts at the next beat
        yield from _per_call(world, f"{name}, {share} % commits", groups * CALLS)


def _per_call(world: _Metered, name: str, calls: int) -> Iterator[Row]:
    peers = Counter(node for link in set(map(frozenset, world.links.sent)) for node in link)
    yield Row(name, "messages/call", world.links.sent.total() / calls)
    yield Row("  syncs", "syncs/call", world.syncs / calls)
    yield Row("  all nodes", "us/call", 1e6 * sum(world.seconds.values()) / calls, note="measured")
    yield Row(
        "  busiest node", "us/call", 1e6 * max(world.seconds.values()) / calls, note="measured"
    )
    yield Row("  most peers of a node", "nodes", max(peers.values()))


# ------------------------------------------------------------------ three regions


def _in_regions(world: _Metered, name: str, *call: Any, latest: bool = False) -> Row:
    """Return the latency of a call beside the first replica.  The note has all three."""
    found = [world.latency(node, *call, latest=latest) for node in world.cluster.nodes[:3]]
    note = ", ".join(f"{region} {ms:.0f}" for region, ms in zip(REGIONS, found, strict=True))
    return Row(name, "virtual ms", found[0], note=f"client in {note}")


def _one_log() -> Iterator[Row]:
    world = _Metered(_cluster(WithStock), lambda node: REGIONS[int(node[-1])])
    yield _in_regions(world, "query", "statement", 1)
    yield _in_regions(world, "free", "deposit", 1, 1)
    yield _in_regions(world, "escrow, with rights", "buy", 1)
    yield _in_regions(world, "ordered", "transfer", 1, 2, 0)
    yield _in_regions(world, "latest query of free writes", "statement", 1, latest=True)


def _two_groups() -> Iterator[Row]:
    cluster, ((one, two), (far, _)) = _cluster(in_groups(2)), _accounts(2, 2)
    places: dict[str, Callable[[str], str]] = {
        "one region": lambda node: "",
        "both leaders in A": lambda node: REGIONS[int(node[-1])],
        "leaders in A and B": lambda node: REGIONS[(int(node[-1]) + int(node[-3])) % 3],
    }
    for place, region in places.items():
        world = _Metered(cluster, region)
        yield _in_regions(world, f"{place}: query in a group", "statement", one)
        yield _in_regions(world, "  ordered in a group", "transfer", one, two, 0)
        yield _in_regions(world, "  commit", "transfer", one, far, 0)
        for name, target in (("ordered calls", two), ("commits", far)):
            leader = _leaders(world)[0]
            calls = [world.call(leader, "transfer", one, target, 0) for _ in range(HOT_CALLS)]
            world.finish()
            slowest = max(world.latencies[call] for call in calls)
            yield Row(f"  {HOT_CALLS} {name} on one key, at once", "virtual ms", slowest)
