"""What a node answers to its clients, and when.  There is no network, so connections can be cut."""

import asyncio
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish import (
    Program,
    _,
    input,
    output,
    protocol,
    table,
    variables,
)
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.clients import admin_requests, client_session, reply_packing
from bloomish.runtime.node.clients import request_handlers as clients
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.store import Store
from bloomish.runtime.trace.trace import TraceFile
from tests.runtime.node.desk import Desk
from tests.runtime.node.failing import Failing
from tests.runtime.node.support import in_virtual_time
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
ballot, item, slot, to, version, voter = variables("ballot item slot to version voter")


def made(program: type[Program], folder: Path | None = None, trace: Path | None = None) -> Node:
    """Make a node without connections.  It keeps its durable tables in a folder, if it has one."""
    compiled = compile(program)
    return Node(
        compiled.program,
        make_evaluator(compiled.program, compiled.externals, node="x-0"),
        Transport(ConnectionContext("x-0", Directory("c", {"x-0": ("", 1), "y-0": ("", 1)}))),
        values=Values(),
        store=stored(program, folder) if folder is not None else None,
        trace=TraceFile(str(trace), pytest.fail) if trace is not None else None,
    )


def started(program: type[Program], folder: Path | None = None) -> Node:
    """Make such a node, and start it."""
    node = made(program, folder)
    node.begin()
    return node


def stored(program: type[Program], folder: Path) -> Store:
    return Store(folder / "x.sqlite", "x-0", compile(program).program, Values(), TABLES)


class Caller:
    """The connection of a client.  It keeps what the node sends."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.open = True
        self.initial_bytes = 0
        self.reads_batches = False
        self.holds: set[str] = set()
        self.got: list[tuple[Any, ...]] = []
        node.clients.on_connect(self)

    def send(self, body: bytes) -> None:
        self.got.append(unpack_message(body))

    def send_all(self, bodies: Sequence[bytes]) -> None:
        for body in bodies:
            self.send(body)

    def hold(self, reason: str) -> None:
        self.holds.add(reason)

    def release(self, reason: str) -> None:
        self.holds.discard(reason)

    def protocol_error(self, reason: str) -> None:
        raise AssertionError(reason)

    def ask(self, number: int, verb: str, *arguments: object) -> None:
        self.node.clients.request(self, (MessageKind.REQUEST, number, verb, arguments))

    def cut(self) -> None:
        self.open = False
        self.node.clients.on_disconnect(self)

    async def answers(self) -> list[tuple[Any, ...]]:
        """Return the answers since the last call: number of the request, error, result."""
        await ticks()
        got, self.got = self.got, []
        return [message[1:] for message in got if message[0] == MessageKind.REPLY]

    async def changes(self, watch: int) -> list[tuple[Any, ...]]:
        """Return what was added and removed since the last call, and whether it was there first."""
        await ticks()
        got, self.got = self.got, []
        return [message[3:] for message in got if message[:2] == (MessageKind.UPDATE, watch)]


async def ticks() -> None:
    """Let the node take its ticks."""
    for _turn in range(10):
        await asyncio.sleep(0)


@in_virtual_time
async def test_a_client_that_comes_back_gets_exactly_the_answers_that_it_lacks() -> None:
    node = started(Desk)
    first = Caller(node)
    first.ask(1, "resume", "ann", 0)
    for number in (2, 3, 4):
        first.ask(number, "ask", "draw", ("",), False)
        await ticks()
    drawn = [(n, None, ("drawn", (f"ann.{n}", n - 1))) for n in range(2, 9)]
    assert await first.answers() == [(1, None, None), *drawn[:3]]
    first.ask(5, "confirm", 1)
    second = Caller(node)  # before the node has noticed that the first connection is lost
    second.ask(6, "resume", "ann", 2)
    first.cut()
    assert await second.answers() == [(6, None, 4), drawn[2]]
    second.ask(7, "ask", "draw", ("",), False)
    second.cut()  # the answer comes while nobody is there
    assert await second.answers() == []
    third = Caller(node)
    third.ask(8, "resume", "ann", 3)
    assert await third.answers() == [(8, None, 7), (7, None, ("drawn", ("ann.7", 4)))]
    stranger = Caller(node)
    stranger.ask(1, "resume", "bob", 0)
    assert await stranger.answers() == [(1, None, None)]
    await node.close()


@in_virtual_time
async def test_a_node_that_begins_answers_those_who_still_wait() -> None:
    node = made(Desk)
    gone, waiting = Caller(node), Caller(node)
    for each in (gone, waiting):
        each.ask(1, "ask", "draw", ("",), False)
    gone.cut()
    assert await waiting.answers() == []
    node.begin()
    ((number, error, (_output, (_request, drawn))),) = await waiting.answers()
    assert (number, error, drawn) == (1, None, 1)
    await node.close()


def is_awaited(node: Node) -> bool:
    """Return whether some client waits for what the next ticks bring."""
    own = node.clients
    return bool(own._inserts or own._watchers or own._undecided or own.questions)


@in_virtual_time
async def test_a_client_that_stays_away_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clients, "REMEMBERED", 0.01)
    node = started(Desk)
    first, second = Caller(node), Caller(node)
    for each, name in ((first, "ann"), (second, "bob")):
        each.ask(1, "resume", name, 0)
        each.ask(2, "ask", "borrow", ("", "Dune"), False)
        await ticks()
    assert len(await first.answers()) == 2 and len(await second.answers()) == 1
    assert is_awaited(node)  # the second question waits for the book
    second.cut()

    async def forgotten() -> bool:
        return not is_awaited(node)

    await until(forgotten)
    again = Caller(node)
    again.ask(3, "resume", "bob", 0)
    assert await again.answers() == [(3, None, None)]
    await node.close()


@in_virtual_time
async def test_a_client_that_came_back_in_time_is_not_forgotten(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(clients, "REMEMBERED", 0.1)
    node = started(Desk)
    first = Caller(node)
    first.ask(1, "resume", "ann", 0)
    first.ask(2, "ask", "draw", ("",), False)
    await ticks()
    first.cut()
    second = Caller(node)
    second.ask(3, "resume", "ann", 0)
    await asyncio.sleep(0.15)
    second.cut()
    third = Caller(node)
    third.ask(4, "resume", "ann", 0)
    assert await third.answers() == [(4, None, 2), (2, None, ("drawn", ("ann.2", 1)))]
    await node.close()


@in_virtual_time
async def test_a_question_that_comes_again_after_a_restart_finds_its_answer(tmp_path: Path) -> None:
    for again in (False, True):
        node = started(Desk, tmp_path / "data")
        caller = Caller(node)
        caller.ask(1, "resume", "ann", 0)
        caller.ask(2, "ask", "borrow", ("", "Dune"), again)
        answer = ("borrowed", ("ann.2", "Dune"))
        assert await caller.answers() == [(1, None, None), (2, None, answer)]
        assert node.counters.rows_in == (not again)
        await node.close()


@in_virtual_time
async def test_who_watches_a_view_gets_what_is_there_and_then_each_change() -> None:
    node = started(Desk)
    one, other = Caller(node), Caller(node)
    one.ask(1, "ask", "borrow", ("", "Dune"), False)
    ((_number, _error, (_output, dune)),) = await one.answers()
    for each in (one, other):
        each.ask(2, "watch", "borrowed")
        assert await each.changes(2) == [((dune,), (), True)]
    one.ask(3, "unwatch", 2)
    other.ask(3, "insert", "bring", (("Dune",),))
    assert await other.changes(2) == [((), (dune,), False)]
    assert await one.changes(2) == []
    other.cut()
    assert not is_awaited(node)
    await node.close()


@in_virtual_time
async def test_a_rejected_row_is_named_and_can_be_tried_again() -> None:
    node = started(Failing)
    caller = Caller(node)
    caller.ask(1, "insert", "give", ((1, 0), (2, 5)))
    ((_number, error, (count, ((row, reason),))),) = await caller.answers()
    assert (error, count, row) == (None, 1, (1, 0)) and "division" in reason
    caller.ask(2, "replay", (1,))
    caller.ask(3, "rejected_rows", 0)
    assert await caller.answers() == [(2, None, 1), (3, None, ())]
    caller.ask(4, "rejected_rows", 1)
    ((_number, _error, ((number, *rejected, _reason),)),) = await caller.answers()
    assert (number, rejected) == (2, ["give", (1, 0), node.core.tick_number])
    assert node.evaluator.contents("shares") == [(2, 2)]
    for number, divisor in ((5, 0), (6, 2)):
        caller.ask(number, "ask", "ask", ("", divisor), False)
    first, second = await caller.answers()
    assert first[0] == 5 and "rejected" in first[1] and "division" in first[1]
    assert second[:2] == (6, None) and second[2][1][1] == 5
    for number, collection in ((7, "give"), (8, "promise")):  # equal rows, in one tick
        caller.ask(number, "insert", collection, ((3, 0),))
    assert [result[0] for _, _, result in await caller.answers()] == [1, 0]
    await node.close()


@in_virtual_time
async def test_rejected_rows_come_in_pages_and_are_replayed_by_number(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(admin_requests, "UPDATE_MAXIMUM", 4)
    node = started(Failing)
    caller = Caller(node)
    caller.ask(1, "insert", "give", ((1, 0), (2, 0), (3, 0)))
    await caller.answers()
    caller.ask(2, "replay", (2,))
    assert await caller.answers() == [(2, None, 1)]
    pages = []
    for after in (0, 1, 3, 4):
        caller.ask(3, "rejected_rows", after)
        ((_number, _error, page),) = await caller.answers()
        pages.append([(number, row) for number, _name, row, _tick, _why in page])
    assert pages == [[(1, (1, 0))], [(3, (3, 0))], [(4, (2, 0))], []]
    await node.close()


class Slow(Program):
    """Answers a question on request."""

    ask = input(request=str)
    answer = output(request=str, text=str)
    other = output(text=str)
    tell = input(name=str, text=str)

    answer(to, item) <= tell(to, item)
    other(to) <= tell(to, _)


@in_virtual_time
async def test_a_question_waits_until_it_is_answered_or_given_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(client_session, "FRAME_MAXIMUM", 100)
    node = started(Slow)
    ann, bob = Caller(node), Caller(node)
    for caller, name in ((ann, "ann"), (bob, "bob")):
        caller.ask(1, "resume", name, 0)
        caller.ask(2, "why_not_ready")
        assert await caller.answers() == [(1, None, None), (2, None, "")]
        for number in (3, 4):
            caller.ask(number, "ask", "ask", ("",), False)
    ann.ask(5, "give_up", 3)
    assert await ann.answers() == [(3, "the client has given up", None), (5, None, None)]
    told = (("ann.3", "late"), ("ann.4", "yes"), ("bob.3", "x" * 100))
    ann.ask(6, "insert", "tell", told)
    assert await ann.answers() == [(6, None, (0, ())), (4, None, ("answer", ("ann.4", "yes")))]
    ((number, error, result),) = await bob.answers()
    assert (number, result) == (3, None) and "100 are accepted" in error
    await node.close()


@in_virtual_time
async def test_a_node_forgets_old_answers_that_nobody_confirms(monkeypatch) -> None:
    """There is room for two of them.  A client that lacks more is treated as after a restart."""
    size = len(pack([8, 1, None, [0, []]])) + client_session._KEEPING
    monkeypatch.setattr(client_session, "UNCONFIRMED", 2 * size)
    node = started(Failing)
    caller = Caller(node)
    caller.ask(1, "resume", "ann", 0)
    for number in range(2, 7):
        caller.ask(number, "insert", "give", ())
        await ticks()
    again, anew = Caller(node), Caller(node)
    again.ask(7, "resume", "ann", 3)
    anew.ask(8, "resume", "ann", 2)
    assert [(one[1], one[3]) for one in again.got] == [(7, 6), (5, (0, ())), (6, (0, ()))]
    assert anew.got == [(MessageKind.REPLY, 8, None, None)]
    await node.close()


@in_virtual_time
async def test_contents_wait_while_clients_have_much_to_read(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(reply_packing, "CHUNK", 1)
    node = started(Failing)
    reader, other = Caller(node), Caller(node)
    reader.ask(1, "insert", "note", ((1, "x" * 100), (2, "x" * 100)))
    await ticks()
    monkeypatch.setattr(clients, "UNREAD_CONTENTS", 200)
    reader.ask(2, "contents", "notes")
    other.ask(1, "watch", "shown")
    assert await other.answers() == [] and node.administration.status()["pending"]
    reader.cut()
    assert (
        await other.answers() == [(1, None, True)] and not node.administration.status()["pending"]
    )
    await node.close()


@in_virtual_time
async def test_inserts_that_had_to_wait_are_taken_once() -> None:
    node = started(Failing)
    busy = SimpleNamespace(congested=True, round_trip=0.0)
    node.transport.outbound["y-0"] = busy  # type: ignore[index]
    callers = [Caller(node) for _number in range(3)]
    for number, caller in enumerate(callers):
        caller.ask(1, "insert", "give", ((number, 1),))
        assert await caller.answers() == [] and caller.holds
    callers[0].cut()
    node.clients.congestion_changed()
    assert await callers[1].answers() == []
    busy.congested = False
    node.clients.congestion_changed()
    for caller in callers[1:]:
        assert await caller.answers() == [(1, None, (0, ()))] and not caller.holds
    assert node.evaluator.contents("shares") == [(1, 10), (2, 10)]
    del node.transport.outbound["y-0"]  # type: ignore[attr-defined]
    await node.close()


class Versions(Program):
    """The part of a log that says which version of the program a replica shall run."""

    protocol(by="a test")
    new_disk = input(disk=str)
    told = input(version=str)
    switch = output(version=str)
    able = table(version=str)
    demanded = table(version=str)

    able <= [("new",)]
    switch(version) <= told(version)


@in_virtual_time
async def test_a_replica_stops_for_a_version_that_it_has() -> None:
    node = started(Versions)
    caller = Caller(node)
    caller.ask(1, "insert", "told", (("newer",),))
    assert len(await caller.answers()) == 1 and node.stopped is None
    caller.ask(2, "insert", "told", (("new",),))
    await ticks()
    assert (node.stopped, node.next_version) == ("", "new")
    await node.close()
