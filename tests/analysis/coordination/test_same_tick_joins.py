"""Messages are never kept so that they meet later ones: that would change what a program means."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    coordinate,
    input,
    roster,
    table,
    variables,
)
from bloomish.analysis.coordinate import Coordinated
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import settling
from tests.programs.micro import racing

item, to, user = variables("item to user")


class Orders(Program):
    order = channel(to=Address, user=str, item=int)
    cancel = channel(to=Address, user=str)


class Shop(Orders):
    """Cancels the orders that a user has placed so far."""

    orders = table(user=str, item=int, durable=True)
    cancelled = table(item=int, durable=True)

    orders(user, item) <= Orders.order(_, user, item)
    cancelled(item) <= Orders.cancel(_, user) & orders(user, item)


class Customer(Orders):
    shops = roster("shop")
    buy = input(user=str, item=int)
    regret = input(user=str)

    Orders.order(to, user, item) <~ buy(user, item) & shops(to)
    Orders.cancel(to, user) <~ regret(user) & shops(to)


def kept(made: Coordinated) -> set[str]:
    """Return the user's tables after insertion, without those of embedded modules."""
    return {
        collection.name
        for role in made.deployed.deployment.roles
        for collection in role.program.collections
        if collection.kind == "table" and "." not in collection.name
    }


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("shops", [1, 3])
def test_what_is_cancelled_are_the_orders_so_far(shops: int) -> None:
    made = coordinate(Cluster(shop=Shop * shops, customer=Customer * 2), log="contract")
    (insertion,) = settling(made)
    assert insertion.mechanism == ("local order" if shops == 1 else "consensus")
    assert insertion.entries == ("Orders.cancel", "Orders.order")
    assert made.after.status == 0
    assert kept(made) == {"orders", "cancelled"}


@pytest.mark.slow
@pytest.mark.parametrize("shops", [1, 3])
def test_an_order_after_the_cancellation_stays(shops: int) -> None:
    made = coordinate(Cluster(shop=Shop * shops, customer=Customer))
    cluster = cluster_of_target(Target(TargetSpec("shop"), (), made.deployed), ())
    world = World(cluster, 1, FaultRates())
    for name, row in (("buy", ("ann", 1)), ("regret", ("ann",)), ("buy", ("ann", 2))):
        world.insert("customer-0", name, [row])
        world.run(world.now + 20_000_000, 10_000)
    for node in cluster.nodes[:shops]:
        assert world.rows(node, "orders") == [("ann", 1), ("ann", 2)]
        assert world.rows(node, "cancelled") == [(1,)]


class Refunds(Orders):
    refund = channel(to=Address, item=int)


class RefundingShop(Refunds):
    banks = roster("bank")
    orders = table(user=str, item=int)

    orders(user, item) <= Orders.order(_, user, item)
    Refunds.refund(to, item) <~ Orders.cancel(_, user) & orders(user, item) & banks(to)


class Bank(Refunds):
    refunded = table(item=int)

    refunded(item) <= Refunds.refund(_, item)


@pytest.mark.slow
def test_the_log_stands_where_messages_race_and_not_where_the_result_is_kept() -> None:
    made = coordinate(Cluster(shop=RefundingShop, bank=Bank, customer=Customer))
    order, delivery = settling(made)
    assert (order.role, order.entries) == ("shop", ("Orders.cancel", "Orders.order"))
    assert delivery.entries == ("Refunds.refund",)
    assert made.after.status == 0


def test_the_author_decides_whether_a_message_waits() -> None:
    made = coordinate(racing.M10)
    assert not made.plan.insertions
    (refusal,) = made.plan.refusals
    assert "left and right meet only if they arrive in one tick" in refusal.why
    (proposal,) = made.plan.proposals
    assert "changes the program" in proposal.text
