"""A view that fails a tick after its row was accepted is suspended, and the node goes on."""

from __future__ import annotations

import asyncio

import pytest

from bloomish import (
    Key,
    Program,
    _,
    input,
    notin,
    output,
    protocol,
    scratch,
    sum_,
    table,
    use,
    variables,
)
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluators import make_evaluator
from bloomish.runtime.network.context import Context
from bloomish.runtime.network.directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.suspended import suspendable
from tests.runtime.nodes.support import in_virtual_time
from tests.runtime.nodes.test_requests import Caller

pytestmark = pytest.mark.usefixtures("quiet_log")
amount, name, request = variables("amount name request")
HUGE = 1 << 62


class Sums(Program):
    put = input(name=str, amount=int)
    read = input(request=str)
    amounts = table(name=Key(str), amount=int)
    total = scratch(amount=int)
    value = output(request=str, amount=int)
    shown = output(amount=int)
    names = output(name=str)
    empty = table(yes=bool)

    amounts(name, amount) < +-put(name, amount)
    total(sum_(amount)) <= amounts(_, amount)
    shown(amount) <= total(amount)
    value(request, amount) <= read(request) & total(amount)
    names(name) <= amounts(name, _)
    empty(True) <= amounts(_, _) & notin(total(_))


@pytest.mark.parametrize("which", ["engine", "reference"])
@in_virtual_time
async def test_only_the_view_and_its_readers_fail_until_the_rows_fit_again(which: str) -> None:
    program = compile(Sums).program
    rules, suspended = suspendable(program)
    node = Node(
        program,
        make_evaluator(rules, node="x-0", which=which),
        Transport(Context("x-0", Directory("c", {"x-0": ("", 1)}))),
        values=Values(),
        suspended=suspended,
    )
    node.begin()
    caller, watcher = Caller(node), Caller(node)
    watcher.ask(1, "watch", "shown")
    for number, row in enumerate([("a", HUGE), ("b", HUGE), ("c", 1)]):
        caller.ask(number, "insert", "put", (row,))
        assert await caller.answers() == [(number, None, (0, ()))]
    assert node.stopped is None and node.status()["suspended"] == ["total"]
    assert node.evaluator.contents("names") == [("a",), ("b",), ("c",)]
    assert node.evaluator.contents("empty") == []
    caller.ask(3, "ask", "read", ("",), False)
    caller.ask(4, "contents", "shown")
    errors = [error for _, error, _ in await caller.answers()]
    assert [error.split(",")[0] for error in errors] == ["value is suspended", "shown is suspended"]
    assert "shown is suspended" in watcher.got[-1][2]

    caller.ask(5, "insert", "put", (("b", 2),))
    await asyncio.sleep(3)
    assert node.status()["suspended"] == []
    assert node.evaluator.contents("shown") == [(HUGE + 3,)]
    await node.close()


class Log(Program):
    command = input(amount=int)
    deliver = scratch(amount=int)
    protocol(by="a test", ordered=deliver)

    deliver(amount) <= command(amount)


class Replica(Program):
    log = use(Log)
    amounts = table(amount=int)
    shown = output(amount=int)
    total = scratch(amount=int)
    totals = table(amount=int)
    doubled = output(amount=int)

    amounts(amount) < +log.deliver(amount)
    shown(sum_(amount)) <= amounts(amount)
    total(sum_(amount)) <= amounts(amount)
    totals(amount) < +total(amount) & log.deliver(_)
    doubled(amount * 2) <= log.deliver(amount)


def test_no_view_is_suspended_that_could_let_replicas_differ() -> None:
    _, suspended = suspendable(compile(Replica).program)
    assert set(suspended.readers) == {"shown"}
