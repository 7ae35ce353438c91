"""Near its memory limit, a node of a program refuses inserts and suspends an endless recursion."""

import asyncio
from unittest.mock import Mock

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    coordinate,
    input,
    output,
    table,
    variables,
)
from bloomish.checks.local_queues import local_queues
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients import admission
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.recovery.endless_recursion import EndlessRecursions
from bloomish.runtime.node.status import memory_usage
from bloomish.runtime.node.status.memory_usage import MemoryUsage
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.step.test_spilled_messages import refusal_of
from tests.runtime.node.step.test_ticks import Queue
from tests.runtime.node.support import in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
a, b, c, n = variables("a b c n")


class Shelf(Program):
    delivery = channel(to=Address, item=int, durable=True)
    add = input(item=int)
    swap = input(old=int, new=int)
    remove = input(item=int)
    look = input(item=int)
    seen = output(item=int)
    items = table(item=int, durable=True)
    empty = table(item=int)

    items <= add
    items(a) <= delivery(_, a)
    items(b) < +swap(_, b)
    items(a) < -(swap(a, _) & items(a))
    items(a) < -(remove(a) & items(a))
    seen(a) <= look(a) & items(a)


class Stock(Program):
    add = input(item=int)
    remove = input(item=int)
    look = input(item=int)
    seen = output(item=int)
    items = table(item=int)

    items(a) < +add(a)
    items(a) < -(remove(a) & items(a))
    seen(a) <= look(a) & items(a)


@pytest.fixture
def look_at(monkeypatch):
    """Return a function that lets a node find some percentage of its memory used."""

    def look(node, used):
        monkeypatch.setattr(
            memory_usage, "memory_usage", lambda _: MemoryUsage(used, 100, "a test")
        )
        node.memory._check_usage()

    return look


async def refused_inputs(node):
    rows = {"add": (1,), "swap": (1, 1), "remove": (0,), "look": (1,)}
    return [name for name, row in rows.items() if await refusal_of(node, name, *row)]


@in_virtual_time
async def test_only_the_inputs_that_add_rows_are_refused(look_at):
    node = started(Shelf)
    assert await refused_inputs(node) == []
    look_at(node, 86)
    assert await refused_inputs(node) == ["add"]
    why = await refusal_of(node, "add", 2)
    assert "86% of" in why and "The table items has grown most, to 1 row" in why
    assert node.administration.status()["memory_refusal"] == why
    look_at(node, 90)
    assert await refused_inputs(node) == ["add", "swap"]
    look_at(node, 50)
    assert await refused_inputs(node) == []
    await node.close()


def node_with_a_queue():
    planned = coordinate(Cluster(x=Stock)).deployed
    (role,) = planned.deployment.roles
    assert local_queues(role.program)
    node = Node(
        role.program,
        make_evaluator(role.program, planned.externals["x"], node="x-0"),
        Transport(ConnectionContext("x-0", Directory("c", {"x-0": ("", 1)}))),
        values=Values(),
    )
    node.begin()
    return node


@pytest.mark.slow
@in_virtual_time
async def test_inserts_wait_while_a_queue_is_long(monkeypatch):
    monkeypatch.setattr(admission, "LONG_QUEUE", 0)
    node = node_with_a_queue()
    node.evaluator.insert("add", [(1,)])
    node.evaluator.insert("remove", [(1,)])
    node.evaluator.tick(0.0)
    node.evaluator.tick(0.0)
    waiting = Caller(node)
    waiting.ask(1, "insert", "add", ((2,),))
    assert waiting.holds
    node.loop.schedule_tick()
    await asyncio.sleep(2 * admission.LOOK)
    assert [error for _, error, _ in await waiting.answers()] == [None]
    await node.close()


@pytest.mark.slow
@in_virtual_time
async def test_a_queue_does_not_keep_a_full_node_from_deleting(look_at):
    node = node_with_a_queue()
    look_at(node, 90)
    refused = [name for name in ("add", "remove", "look") if await refusal_of(node, name, 1)]
    assert refused == ["add"]
    await node.close()


@in_virtual_time
async def test_durable_messages_stay_with_their_sender_while_memory_is_critical(tmp_path, look_at):
    node = started(Shelf, tmp_path)
    Queue(node, "y-0").send = lambda body: None
    message = pack([MessageKind.KEPT, "s", 1, 1, pack({"Shelf.delivery": [("x-0", 7)]})])
    for used, items in ((90, []), (50, [(7,)])):
        look_at(node, used)
        node.loop.on_rows_arrived("y-0", 1, 1, message)
        node.loop.on_read_finished()
        await ticks()
        assert node.evaluator.contents("items") == items
    await node.close()


class Routes(Program):
    link = input(a=int, b=int)
    cut = input(a=int)
    edge = table(a=int, b=int)
    path = table(a=int, b=int, n=int)

    edge <= link
    path(a, b, 1) <= link(a, b)
    path(a, c, n + 1) < +(path(a, b, n) & edge(b, c))
    edge(a, b) < -(cut(a) & edge(a, b))
    path(a, b, n) < -(cut(_) & path(a, b, n))


@in_virtual_time
async def test_an_endless_recursion_is_suspended_until_its_rows_are_deleted(look_at):
    compiled = compile(Routes)
    rules, recovery_rules = add_runtime_rules(compiled.program)
    node = Node(
        compiled.program,
        make_evaluator(rules, compiled.externals, node="x-0"),
        Transport(ConnectionContext("x-0", Directory("c", {"x-0": ("", 1)}))),
        values=Values(),
        recovery_rules=recovery_rules,
    )
    node.begin()
    await refusal_of(node, "link", 1, 1)
    for used in (50, 50, 86):
        assert not node.administration.status()["suspended"]
        await ticks()
        look_at(node, used)
    await ticks()
    why = node.administration.status()["suspension_reasons"]["path"]
    assert "path_2: it derives new rows in each tick" in why and "help: bound the new value" in why
    paths = node.evaluator.count("path")
    node.core.recovery.suspended.resume_working_views(0.0)
    look_at(node, 50)
    await ticks()
    assert node.evaluator.count("path") == paths and not node.loop.is_tick_pending
    await refusal_of(node, "cut", 1)
    look_at(node, 50)
    await refusal_of(node, "link", 1, 2)
    await refusal_of(node, "link", 2, 3)
    assert (1, 3, 2) in node.evaluator.contents("path")
    await node.close()


@pytest.mark.parametrize(
    ("counts", "size", "is_suspended"),
    [((700, 750, 800), 1, False), ((200, 400, 800), 1, True), ((1, 2, 3), 4_000, True)],
)
def test_a_recursion_whose_rows_or_bytes_multiply_is_suspended_sooner(counts, size, is_suspended):
    program = compile(Routes).program
    suspended = Mock(rules=add_runtime_rules(program)[1].views, views={})
    suspended.suspend.return_value = "input", ()
    evaluator = Mock()
    recursions = EndlessRecursions(program, evaluator, suspended)
    evaluator.contents.return_value = [("x" * size,)]
    for evaluator.count.return_value in counts:
        failures = recursions.check(0, lambda further: further / 400_000)
    assert bool(failures) == is_suspended
