"""A crash between two ticks loses no half of a message's effects."""
# fmt: off

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    here,
    input,
    notin,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

node, x = variables("node x")


class Office(Program):
    """Asks until there is an answer.  The node that answers does the work in the next tick."""

    peers = roster("office")
    order = input(x=int)
    orders = table(x=int, durable=True)
    ask = channel(to=Address, by=Address, x=int)
    answer = channel(to=Address, by=Address, x=int)
    answered = table(by=Address, x=int, durable=True)
    started = scratch(x=int)
    done = table(x=int, durable=True)

    orders(x) <= order(x)
    ask(node, here, x) <~ orders(x) & peers(node) & notin(answered(node, x))
    answer(node, here, x) <~ ask(_, node, x)
    answered(node, x) <= answer(_, node, x)
    started(x) <+ ask(_, _, x)
    done(x) <= started(x)


OFFICES = Cluster(office=Office * 2).compile()


def test_no_order_is_answered_and_forgotten() -> None:
    """The other office crashes at every moment at which it may be between two ticks."""
    cluster = cluster_of_target(Target(TargetSpec("offices"), (), OFFICES))
    for moment in range(0, 10_000, 50):
        world = World(cluster, planned=[NodeFault("restart", "office-1", moment, SECOND)])
        world.insert("office-0", "order", [(7,)])
        world.run(10 * SECOND)
        assert world.rows("office-0", "answered") == [("office-0", 7), ("office-1", 7)]
        assert world.rows("office-1", "done") == [(7,)], f"a crash after {moment} microseconds"
