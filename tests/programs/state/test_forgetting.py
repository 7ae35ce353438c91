"""Sets and latest writes forget what is deleted, and nothing that was deleted comes back."""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordinate import as_deployment
from bloomish.programs import state
from bloomish.programs.book.lib.changed import changed
from bloomish.runtime.client.errors import NodeUnavailable
from bloomish.runtime.client.state.last_write_wins import Latest
from bloomish.runtime.client.state.set import Set
from bloomish.runtime.simulation.random.final_properties import run_until_quiet
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.target_spec import TargetSpec
from tests.programs.state.service import serve
from tests.programs.state.test_converging import FAULTS, TICKS

MEMBERS = """
- shared.replicas(node) <= replicas(node)
+ leave = input(node=Address, yes=bool)
+ out = table(node=Address, durable=True)
+ out(node) <+ leave(node, True)
+ out(node) <- leave(node, False) & out(node)
+ shared.replicas(node) <= replicas(node) & notin(out(node))
"""
"""Lets a test say who the members are, as a log does."""

pytestmark = pytest.mark.parametrize("kind", ["set", "latest"])


@cache
def cluster(kind: str) -> SimulatedCluster:
    program = as_deployment(changed(state.__file__, MEMBERS, of=kind), 1)
    return cluster_of_target(target_for_cluster(TargetSpec(kind), program))


async def put(kind: str, node: Any, key: object, there: bool = True) -> None:
    if kind == "set":
        await (Set(node, "x").add if there else Set(node, "x").remove)(key)
    else:
        await Latest(node, "x").put(key, 1 if there else None)


def keys(world: Any, node: str, collection: str = "shared.rows") -> set[object]:
    return {row[1] for row in world.rows(node, collection)}


def assert_all_have(world: Any, wanted: set[object]) -> None:
    """All that is left, anywhere, are the rows of these keys."""
    world.heal()
    run_until_quiet(world, TICKS)
    assert not world.violations
    for node in world.nodes:
        assert keys(world, node) == wanted
        for table in ("doubts", "denials", "answers", "outside", "unshared"):
            assert not world.rows(node, f"shared.{table}")


@pytest.mark.slow
@pytest.mark.parametrize(
    "seeds", [range(4), pytest.param(range(4, 60), marks=pytest.mark.campaign)]
)
def test_under_faults_exactly_the_deleted_keys_are_forgotten(kind: str, seeds: range) -> None:
    for seed in seeds:
        write_and_delete(kind, seed)


def write_and_delete(kind: str, seed: int) -> None:
    """Each instance writes and deletes its own keys.  No replica shows one again that it lost."""
    wanted, unknown, deleted = set[object](), set[object](), set[object]()
    gone: dict[str, set[object]] = {}

    async def instance(node: Any, number: int) -> None:
        def listen(at: str, output: str, row: Any, added: bool) -> None:
            if at == node.address and output in ("member", "item"):
                assert not (added and row[1] in gone.setdefault(at, set())), f"seed {seed}"
                if not added:
                    gone.setdefault(at, set()).add(row[1])

        node._world.listeners.append(listen)
        chance = random.Random(f"{seed}/{number}")
        for key in range(number * 100, number * 100 + 20):
            unknown.add(key)
            with suppress(NodeUnavailable):
                await put(kind, node, key)
                await asyncio.sleep(chance.random() ** 3)
                if is_deleted := chance.random() < 0.7:
                    await put(kind, node, key, False)
                (deleted if is_deleted else wanted).add(key)
                unknown.remove(key)

    world = serve(cluster(kind), replace(FAULTS, losedisk=0), seed, instance, count=3)
    world.heal()
    run_until_quiet(world, TICKS)
    if all(node.up for node in world.nodes.values()):
        assert_all_have(world, wanted | unknown & keys(world, "replica-0"))
    assert wanted and deleted


@pytest.mark.slow
def test_a_deletion_is_kept_for_a_member_that_is_away(kind: str) -> None:
    async def instance(node: Any, number: int) -> None:
        await put(kind, node, "gone")
        await put(kind, node, "again")
        await asyncio.sleep(2)
        await put(kind, node, "gone", False)
        await asyncio.sleep(1)
        assert "gone" in keys(node._world, "replica-0") & keys(node._world, "replica-1")
        await asyncio.sleep(5)
        for there in (False, True) * 20 + (False,):  # while it is being forgotten
            await put(kind, node, "again", there)
        await put(kind, node, "again")

    faults = "partition replica-2|replica-0,replica-1 1-4; losedisk replica-1 5-6"
    assert_all_have(serve(cluster(kind), faults, 0, instance, count=1), {"again"})


@pytest.mark.slow
def test_a_removed_replica_comes_back_with_its_own_writes_only(kind: str) -> None:
    async def instance(node: Any, number: int) -> None:
        world = node._world
        await put(kind, node, ("gone", number))
        await put(kind, node, ("kept", number))
        await asyncio.sleep(2)
        if number == 2:
            await put(kind, node, "unshared")
            await asyncio.sleep(5)
            await put(kind, node, "late")  # it is above the horizon, so it comes back first
            return
        world.insert(node.address, "leave", [("replica-2", True)])
        await asyncio.sleep(1)
        await put(kind, node, ("gone", number))  # so the horizon is above the unshared write
        for other in range(3):
            await put(kind, node, ("gone", other), False)
        await asyncio.sleep(5)
        assert keys(world, node.address) == {("kept", other) for other in range(3)}
        world.insert(node.address, "leave", [("replica-2", False)])
        await asyncio.sleep(5)

    world = serve(
        cluster(kind), "partition replica-2|replica-0,replica-1 1-9", 0, instance, count=3
    )
    assert_all_have(world, {("kept", 0), ("kept", 1), ("kept", 2), "unshared", "late"})


@pytest.mark.slow(quick=1)
def test_what_a_replica_writes_before_it_is_added_stays_deleted(kind: str) -> None:
    async def instance(node: Any, number: int) -> None:
        world = node._world
        if number == 2:
            await asyncio.sleep(1)
            await put(kind, node, "kept")
            await put(kind, node, "gone")
            return
        world.insert(node.address, "leave", [("replica-2", True)])
        await asyncio.sleep(2)
        assert keys(world, node.address) == {"gone", "kept"}
        await put(kind, node, "other")
        for key in ("gone", "other"):
            await put(kind, node, key, False)
        await asyncio.sleep(3)
        assert "other" not in keys(world, node.address)
        world.insert(node.address, "leave", [("replica-2", False)])
        await asyncio.sleep(3)

    assert_all_have(serve(cluster(kind), "", 0, instance, count=3), {"kept"})
