"""The simulator, the explorer and fault injection keep the order of FIFO channels."""
# fmt: off

from dataclasses import replace

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    channel,
    count,
    eventually,
    input,
    invariant,
    notin,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.ldfi.cluster_to_dedalus import LineageUnsupported, global_program
from bloomish.runtime.simulation.ldfi.fault_model import Crash, FaultBounds, Omission
from bloomish.runtime.simulation.ldfi.fault_sweep import sweep_faults
from bloomish.runtime.simulation.random.fault_rates import NETWORK, draw_faults
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.simulation import chained
from tests.runtime.simulation.small import ends_of, explored, roles

to, n, x = variables("to n x")


def chain_after_faults(cluster, seed):
    """Return what is wrong at each link, and the last number of each node."""
    simulated = cluster_of_target(Target(TargetSpec("made"), (), cluster.compile()), ())
    rates = replace(NETWORK, restart=8, pause=1)
    world = World(simulated, seed, rates, draw_faults(rates, simulated.nodes, 2 * SECOND, seed))
    for number in range(60):
        world.run(number // 4 * SECOND // 10)
        world.insert("head-0", "event", [(number,)])
    world.run(60 * SECOND)
    wrong = [world.rows(name, "wrong") for name in ("link-0", "link-1")]
    return wrong, {world.rows(name, "latest")[0][1] for name in simulated.nodes}


@pytest.mark.parametrize("seed", range(10))
def test_a_chain_keeps_its_order_under_all_faults(seed):
    wrong, (latest,) = chain_after_faults(chained.cluster, seed)
    assert wrong == [[], []] and latest > 10


def test_a_chain_of_durable_channels_does_not():
    wrong, _ = chain_after_faults(chained.unordered, 0)
    assert all(wrong)


def pair(fifo=True):
    """Return a sender that sends `x` in one tick, and `x + 1` and `x + 2` in the next one."""

    class Wire(Program):
        down = channel(to=Address, x=int, durable=True, fifo=fifo)

    class Sender(Wire):
        takers = roster("taker")
        put = input(x=int)
        step = scratch(x=int)

        step(x) <+ put(x)
        Wire.down(to, x) <~ put(x) & takers(to)
        Wire.down(to, x + 1) <~ step(x) & takers(to)
        Wire.down(to, x + 2) <~ step(x) & takers(to)

    class Taker(Wire):
        seen = table(x=int, durable=True)
        rows = scratch(n=int)
        latest = table(one=Key(int), n=int, durable=True)
        overtaken = invariant(x=int)
        done = eventually(x=int)

        seen(x) <+ Wire.down(_, x)
        rows(count()) <= Wire.down(_, _)
        latest(0, n) <+- rows(n)
        overtaken(x) <= Wire.down(_, x) & (x % 10 == 1) & notin(seen(x - 1))
        done(x) <= seen(x) & (x % 10 == 2)

    return Sender, Taker


@pytest.mark.parametrize("faults", [{}, {"crashes": 1, "losses": 1, "duplicates": 1}])
def test_the_explorer_takes_each_tick_of_a_sender_whole_and_in_order(faults):
    sender, taker = pair()
    space = explored(roles(sender=sender, taker=taker), ("sender-0", "put", 10), **faults)
    assert not space.violations and not space.bounded
    assert ends_of(space, "taker-0", "latest") == {(2,)}
    assert ends_of(space, "taker-0", "seen") == {(10, 11, 12)}


def test_the_explorer_finds_other_orders_on_a_durable_channel():
    sender, taker = pair(fifo=False)
    space = explored(roles(sender=sender, taker=taker), ("sender-0", "put", 10))
    assert space.violations and ends_of(space, "taker-0", "latest") == {(1,), (2,), (3,)}


def test_different_senders_have_no_order_and_may_share_a_tick():
    sender, taker = pair()
    cluster = roles(one=sender, other=sender, taker=taker)
    rows = ("one-0", "put", 10), ("other-0", "put", 20)
    space = explored(cluster, *rows)
    assert not space.violations and ends_of(space, "taker-0", "latest") == {(2,), (4,)}
    every_order = outcomes(explored(cluster, *rows, reduce=False))
    assert {one.content for one in outcomes(space)} == {one.content for one in every_order}


def test_equal_rows_of_two_senders_are_two_events():
    sender, taker = pair()
    cluster = roles(one=sender, other=sender, taker=taker)
    space = explored(cluster, ("one-0", "put", 10), ("other-0", "put", 10))
    assert ends_of(space, "taker-0", "latest") == {(2,)}


def swept(eot, eff, crashes=0):
    sender, taker = pair()
    cluster = roles(sender=sender, taker=taker)
    inserts = [Insert(0, "sender-0", "put", ((10,),))]
    with pytest.raises(LineageUnsupported, match="FIFO"):
        global_program(cluster, inserts, eot)
    return sweep_faults(cluster, inserts, FaultBounds(cluster.nodes, eot, eff, crashes))


def test_an_injected_loss_only_holds_up_a_fifo_channel():
    assert swept(eot=6, eff=3).complete
    late = swept(eot=4, eff=2)
    assert late.faults == {Omission("sender-0", "taker-0", 1)}
    assert late.broken == ("done is empty at taker-0",)
    rows = [[(row[1], arrives) for *_, row, arrives in tick.sent] for tick in late.ticks]
    assert rows == [[(10, False)], [(10, True)], [(11, True), (12, True)]]


def test_a_sender_that_never_returns_sends_no_more():
    (fault,) = swept(eot=6, eff=0, crashes=1).faults
    assert isinstance(fault, Crash) and fault.node == "sender-0"
