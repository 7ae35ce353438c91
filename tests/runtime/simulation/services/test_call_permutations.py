"""All orders of some calls show when a plan frees too much."""

import pytest

from bloomish.programs.services import bank, feed, tickets
from bloomish.runtime.simulation.services.call_permutations import generate_calls, try_every_order
from tests.analysis.services.test_classes import KNOWN, expected
from tests.services.programs import applications, everyday
from tests.services.random_services import machine_of


def explored(service, free, states=10_000):
    machine = machine_of(service)
    return machine, try_every_order(machine, free.split(), generate_calls(machine, 1, 0), states)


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


EVERYDAY = [n for n in vars(everyday) | vars(applications) if n in KNOWN and expected(KNOWN[n])[0]]


@pytest.mark.slow
@pytest.mark.sample("Fleet", "School")
@pytest.mark.parametrize("name", EVERYDAY)
def test_brute_force_refutes_no_everyday_form(name):
    free, _ = expected(KNOWN[name])
    _, found = explored(KNOWN[name], " ".join(free), states=30)
    assert not found.refuted and found.pairs
    assert free <= {call.operation for call in found.calls}


@pytest.mark.parametrize(
    ("service", "free"),
    [(bank.Bank, "withdraw"), (feed.Feed, "sign_up"), (tickets.Tickets, "pay")],
)
def test_a_wrong_plan_is_refuted(service, free):
    assert free in explored(service, free)[1].refuted


def test_a_limit_is_reported():
    assert not explored(feed.Feed, "like", states=3)[1].complete
