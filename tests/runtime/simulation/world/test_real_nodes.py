"""Simulated nodes do what real ones do: snapshots, checksums, repairs and suspended views."""
# fmt: off

import pytest
from click.testing import CliRunner

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    input,
    invariant,
    output,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.cli.sim import sim
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.target_spec import TargetSpec

key, n, to = variables("key n to")
STORES = ("store-0", "store-1", "store-2")


class Wire(Program):
    put = channel(to=Address, key=int, n=int)


class Store(Wire):
    values = table(key=Key(int), n=int, durable=True)
    assume("copies", values)
    values(key, n) <+- Wire.put(_, key, n)


class User(Wire):
    stores = roster("store")
    say = input(key=int, n=int)
    Wire.put(to, key, n) <~ say(key, n) & stores(to)


stores = Cluster(store=Store * 3, user=User)


def written(faults="", shards=1):
    """Return a world of replicas that get a write every 0.1 s, until 4 s."""
    cluster = load_cluster(TargetSpec(f"{__file__}:stores", True, "", shards))
    world = World(cluster, planned=parse_schedule(faults, cluster.nodes))
    for number in range(1, 40):
        world.at(number * SECOND // 10, world.insert, "user-0", "say", [(number, number)])
    return world


@pytest.mark.slow
@pytest.mark.parametrize("shards", [1, 2])
def test_replicas_take_checksums_at_one_position_under_load(shards):
    world = written(shards=shards)
    world.run(4 * SECOND)
    first, *others = (world.nodes[name].core.replica.checksums.sums for name in STORES)
    assert first and others == [first, first] and not world.violations


@pytest.mark.slow
def test_the_node_gives_the_snapshot_in_place_of_the_rules():
    world = written("partition store-2|store-0,store-1,user-0 0.5-5")
    world.run(8 * SECOND)
    assert len(world.rows("store-2", "values")) == 39 and not world.violations
    fired = {rule for name in STORES for rule in world.nodes[name].evaluator.fired()}
    assert any("-giving" in rule for rule in fired)


@pytest.mark.slow
def test_a_replica_with_other_rows_is_a_violation_and_is_repaired():
    world = written("restart store-1 5-5.5")
    world.run(round(5.2 * SECOND))
    del world.nodes["store-1"].disk["values"][7, 7]
    world.run(15 * SECOND)
    assert {one.property for one in world.violations} == {("checksums differ:", "values")}
    assert (7, 7) in world.rows("store-1", "values")


class Shares(Program):
    add = input(n=int)
    remove = input(n=int)
    parts = table(n=int)
    share = scratch(n=int)
    shown = output(n=int)
    negative = invariant(n=int)

    parts(n) <+ add(n)
    parts(n) <- remove(n)
    share(12 // n) <= parts(n)
    shown(n) <= share(n)
    negative(n) <= parts(n) & (n < -1000)


class Watched(Shares):
    large = invariant(n=int)
    large(n) <= Shares.share(n) & (n > 100)


def shares(name):
    world = World(load_cluster(f"{__file__}:{name}"))
    (node,) = world.nodes.values()
    world.insert(node.name, "add", [(0,), (3,)])
    world.run(SECOND // 2)
    return world, node


def test_a_view_that_fails_is_suspended_until_it_works_again():
    world, node = shares("Shares")
    assert list(node.core.recovery.suspended.views) == ["share"]
    assert not world.rows(node.name, "shown")
    world.insert(node.name, "remove", [(0,)])
    world.run(3 * SECOND)
    assert world.rows(node.name, "shown") == [(4,)] and not world.violations
    assert not node.core.recovery.suspended.views and "by zero" in str(node.ever_suspended["share"])


def test_a_suspended_invariant_is_a_violation():
    world, _node = shares("Watched")
    assert [one.property for one in world.violations] == [("suspended:", "large")]


@pytest.mark.parametrize(("flags", "status"), [([], 0), (["--strict"], 1)])
def test_the_report_names_a_suspended_view(flags, status):
    arguments = [f"{__file__}:Shares", "--seeds", "10", *flags]
    done = CliRunner().invoke(sim, arguments, standalone_mode=False)
    assert done.return_value == status
    assert "share was suspended, because it fails on the stored rows" in done.output
