"""Counters, sets, latest writes and leaderboards: replicas agree in the end, and nobody waits."""

import asyncio
import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from bloomish import check
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown
from bloomish.runtime.client.state.counter import Counter
from bloomish.runtime.client.state.last_write_wins import Latest
from bloomish.runtime.client.state.leaderboard import Leaderboard
from bloomish.runtime.client.state.map import Map
from bloomish.runtime.client.state.set import Set
from bloomish.runtime.node.catch_up.merge_rules import Sharing
from bloomish.runtime.simulation.random.fault_rates import PRESETS
from bloomish.runtime.simulation.random.final_properties import compare_replicas, run_until_quiet
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.targets.target_spec import TargetSpec
from tests.programs.state.service import serve, with_bug

FAULTS = replace(PRESETS["all"], restart=4, losedisk=2, pause=2, partition=2, loss=0.2)
TICKS = 20_000


async def count(node: Any, chance: random.Random) -> None:
    await Counter(node, "likes").add(chance.randint(-5, 10))


async def collect(node: Any, chance: random.Random) -> None:
    names = Set(node, "names")
    await chance.choice((names.add, names.remove))(chance.choice("abc"))


async def write(node: Any, chance: random.Random) -> None:
    await Latest(node, "profile").put(chance.choice("abc"), chance.choice((None, 1, 2, 3)))


async def play(node: Any, chance: random.Random) -> None:
    await Leaderboard(node, "chess").report(chance.choice("abc"), chance.randrange(100))


ACTS = {"counter": count, "set": collect, "latest": write, "leaderboard": play}


def agreeing(structure: str, cluster: SimulatedCluster, seed: int) -> bool:
    """Let some instances act while faults happen, and return whether all replicas agree then."""

    async def instance(node: Any, number: int) -> None:
        chance = random.Random(f"{seed}/{number}")
        for _ in range(15):
            with suppress(NodeUnavailable):
                await ACTS[structure](node, chance)
            await asyncio.sleep(chance.random() / 2)

    world = serve(cluster, FAULTS, seed, instance)
    world.heal()
    run_until_quiet(world, TICKS)
    compared = compare_replicas(world, TICKS)
    if world.nodes["replica-0"].up and not world.rows("replica-0", "shared.rows"):
        assert world.rows("replica-0", "shared.horizon") > [(0.0,)]  # all rows are forgotten
    return not world.violations and not compared.violations


@pytest.mark.slow
@pytest.mark.parametrize(
    "seeds", [range(2), pytest.param(range(2, 10), marks=pytest.mark.campaign)]
)
@pytest.mark.parametrize("structure", ACTS)
def test_replicas_agree_in_the_end(structure: str, seeds: range) -> None:
    cluster = load_cluster(f"bloomish.programs.state.{structure}")
    for seed in seeds:
        assert agreeing(structure, cluster, seed), f"seed {seed}"


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("structure", ACTS)
@pytest.mark.parametrize("cut", ["", "partition replica-0|replica-2 0.5-2.5; "])
def test_a_replica_without_its_disk_gets_everything(structure: str, cut: str) -> None:
    """It may have told all others before, or only one of them."""
    assert recovers(structure, load_cluster(f"bloomish.programs.state.{structure}"), cut)


def recovers(structure: str, cluster: SimulatedCluster, cut: str = "") -> bool:
    """Return whether all replicas have what one of them had acknowledged and forgotten.

    The nodes fetch nothing, as beside the previous release, so the rules must bring the rows.
    """
    cluster = replace(cluster)
    vars(cluster)["sharing"] = dict.fromkeys(cluster.nodes, Sharing())

    async def instance(node: Any, number: int) -> None:
        await asyncio.sleep(1)
        for seed in range(10):
            await ACTS[structure](node, random.Random(seed))
        await asyncio.sleep(3)

    world = serve(cluster, cut + "losedisk replica-0 2-3", 0, instance, count=1)
    run_until_quiet(world, TICKS)
    first, *others = (world.rows(node, "shared.rows") for node in cluster.nodes)
    return bool(first) and others == [first, first]


@pytest.mark.slow
def test_a_counter_with_a_new_disk_counts_on() -> None:
    assert counts_on(load_cluster("bloomish.programs.state.counter"))


def counts_on(cluster: SimulatedCluster) -> bool:
    """Return whether nothing is lost if a replica counts before and after it has lost its disk.

    When it counts again, it has not heard from the others yet.
    """
    values = list[int]()

    async def instance(node: Any, number: int) -> None:
        likes = Counter(node, "likes")
        await likes.add(5)
        await asyncio.sleep(2)
        await likes.add(3)
        await asyncio.sleep(5)
        values.append(await likes.value())

    faults = "losedisk replica-0 1-1.5; partition replica-0|replica-1,replica-2 1-3"
    serve(cluster, faults, 0, instance, count=1)
    return values == [8]


NEW_DISK = "notin(disk(_)) & notin(Doubt.doubted_disk(_))"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("right", "bug"),
    [
        (partial(recovers, "counter"), "- hello(node, here) <~ replicas(node) & (node != here)"),
        (counts_on, f"- me((here, now())) <= {NEW_DISK}\n+ me((here, 0.0)) <= {NEW_DISK}"),
    ],
)
def test_a_planted_bug_is_found(right: Callable[[SimulatedCluster], bool], bug: str) -> None:
    assert not right(with_bug("counter", bug, "shared"))


@pytest.mark.slow
def test_nobody_waits_for_a_majority() -> None:
    """Replica 0 is cut off.  Only the map, which needs a majority, waits for the others."""
    cluster = load_cluster(TargetSpec("bloomish.programs.state", coordinate=True))
    ended = list[str]()

    async def instance(node: Any, number: int) -> None:
        await asyncio.sleep(1)
        flags = Map(node, "flags")
        async with asyncio.timeout(0.1):
            likes, names = Counter(node, "likes"), Set(node, "names")
            profile, chess = Latest(node, "profile"), Leaderboard(node, "chess")
            await likes.add(2)
            await names.add("ada")
            await profile.put("ada", "busy")
            await chess.report("ada", 1815)
            assert await likes.value() == 2
            assert await names.items() == {"ada"}
            assert await profile.items() == {"ada": "busy"}
            assert await chess.top(3) == [(1, "ada", 1815)]
        with pytest.raises(OutcomeUnknown):
            await flags.put("dark-mode", "on")
        await asyncio.sleep(5)
        assert await flags.get("dark-mode") == "on"  # it was only late
        ended.append("yes")

    serve(cluster, "partition replica-0|replica-1,replica-2 0.5-14", 0, instance, count=1)
    assert ended


@pytest.mark.slow
@pytest.mark.parametrize("structure", ACTS)
def test_verdicts(structure: str) -> None:
    words = {one.word for one in check(f"bloomish.programs.state.{structure}").verdicts}
    shared = "protocol" if structure in ("set", "latest") else "convergent"  # these two forget
    assert shared in words and words <= {shared, "monotone", "local"}


@pytest.mark.parametrize("amount", [1 << 62, -(1 << 62) - 1])
def test_a_counter_may_outgrow_64_bits_and_come_back(amount: int) -> None:
    values = list[int]()

    async def instance(node: Any, number: int) -> None:
        likes = Counter(node, "likes")
        await likes.add(amount)
        await asyncio.sleep(1)
        values.append(await likes.value())
        await asyncio.sleep(1)
        await likes.add(-amount)
        await asyncio.sleep(1)
        values.append(await likes.value())

    world = serve(load_cluster("bloomish.programs.state.counter"), "", 0, instance, count=3)
    assert values == [3 * amount] * 3 + [0] * 3 and not world.violations
