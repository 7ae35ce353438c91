"""All orders of some calls show when a plan frees too much."""

import pytest

from bloomish.programs.services import bank, feed, tickets
from bloomish.runtime.simulation.services.every_order import every_order, invented_calls
from tests.services.random_services import machine_of


def explored(service, free, states=10_000):
    machine = machine_of(service)
    return machine, every_order(machine, free.split(), invented_calls(machine, 1, 0), states)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("service", "free"),
    [
        (bank.Bank, "open_account deposit"),
        (feed.Feed, "follow unfollow publish delete like"),
        (tickets.Tickets, "add_seat wait"),
    ],
)
def test_a_right_plan_is_not_refuted(service, free):
    machine, found = explored(service, free)
    assert not found.refuted and found.complete and found.pairs
    assert found.succeeded == {o.name for o in machine.operations.values() if o.kind != "query"}


@pytest.mark.parametrize(
    ("service", "free"),
    [(bank.Bank, "withdraw"), (feed.Feed, "sign_up"), (tickets.Tickets, "pay")],
)
def test_a_wrong_plan_is_refuted(service, free):
    assert free in explored(service, free)[1].refuted


def test_a_limit_is_reported():
    assert not explored(feed.Feed, "like", states=3)[1].complete
