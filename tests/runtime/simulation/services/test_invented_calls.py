"""Invented calls reach success in every operation of the applications."""

import inspect
import random
from dataclasses import replace

import pytest

from bloomish.programs.services import bank, feed, scheduler, shop, tickets, tpcc
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from tests.services.random_services import machine_of

APPLICATIONS = [tickets.Tickets, shop.Shop, feed.Feed, bank.Bank, scheduler.Scheduler]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("service", [*APPLICATIONS, tpcc.Wholesale])
def test_every_operation_succeeds_within_a_few_calls(service):
    machine = machine_of(service)
    inventor, state, answered = CallGenerator(machine, random.Random(0)), machine.first, set()
    for number in range(100):
        call = replace(inventor.call(state, number / 10), id=f"call {number}")
        outcome = machine.run(state, call)
        assert outcome.kind != "failed" and outcome.reason != "inconsistent"
        state = outcome.state
        if outcome.rows or outcome.writes:
            answered.add(call.operation)
    asked = {one.name for one in machine.operations.values() if one.kind in ("operation", "query")}
    assert answered == asked


@pytest.mark.parametrize("service", APPLICATIONS)
def test_an_application_has_fewer_than_60_lines(service):
    lines = inspect.getsource(service).splitlines()
    assert sum(bool(line.strip()) for line in lines) < 60
