"""Which rows a client gets for its request, and which it does not get.  The clock jumps."""

import asyncio

import pytest

from bloomish import Lattice, Program, SetUnion, input, invariant, output, table, variables
from bloomish.runtime.network.framing import MessageKind
from bloomish.runtime.node.clients import reply_packing
from bloomish.runtime.node.step import core
from tests.runtime.node.clients.test_requests import Caller, Versions, made, started
from tests.runtime.node.desk import Desk
from tests.runtime.node.step.test_ticks import Echoed, insert
from tests.runtime.node.support import in_virtual_time

name = variables("name")


@in_virtual_time
async def test_the_end_of_an_old_connection_does_not_end_the_session() -> None:
    node = started(Desk)
    old, new = Caller(node), Caller(node)
    old.ask(1, "resume", "ann", 0)
    new.ask(2, "resume", "ann", 0)
    old.cut()
    new.ask(3, "ask", "draw", ("",), False)
    assert await new.answers() == [(2, None, 0), (3, None, ("drawn", ("ann.3", 1)))]
    await node.close()


@in_virtual_time
async def test_who_watches_events_gets_none_of_the_past() -> None:
    node = started(Echoed)
    Caller(node).ask(1, "watch", "echo")
    await insert(node, "say", (1,))
    late = Caller(node)
    late.ask(1, "watch", "echo")
    assert len(late.got) == 1 and await late.answers() == [(1, None, False)]
    await node.close()


class Doubting(Program):
    """Has three collections with a column `request` that can answer no repeated question."""

    ask = input(request=str)
    tell = input(request=str)
    asked = table(request=str)
    doubted = invariant(request=str)
    told = output(request=str)

    asked(name) <= ask(name)
    asked(name) <= tell(name)
    doubted(name) <= ask(name)
    told(name) <= tell(name)


@in_virtual_time
async def test_no_table_no_invariant_and_no_earlier_event_answers_a_question() -> None:
    node = started(Doubting)
    caller = Caller(node)
    caller.ask(1, "resume", "ann", 0)
    caller.ask(2, "insert", "tell", (("ann.3",),))
    await asyncio.sleep(0)
    caller.ask(3, "ask", "ask", ("",), True)
    assert [answer[0] for answer in await caller.answers()] == [1, 2]
    await node.close()


class Stocked(Program):
    put = input(name=str)
    stock = table(name=str)
    forbidden = invariant(name=str)

    stock(name) <= put(name)
    forbidden(name) <= stock(name)


@in_virtual_time
async def test_a_violation_that_lasts_is_counted_once() -> None:
    node = started(Stocked)
    for _time in range(2):
        await insert(node, "put", ("poison",))
    assert node.counters.violations == 1
    await node.close()


@in_virtual_time
async def test_a_question_that_does_not_fit_gets_one_answer() -> None:
    node = started(Desk)
    caller = Caller(node)
    caller.ask(1, "ask", "borrow", ("", 7), False)
    caller.ask(2, "give_up", 1)
    (number, error, _result), given_up = await caller.answers()
    assert (number, given_up) == (1, (2, None, None)) and "title" in error
    await node.close()


@in_virtual_time
async def test_a_row_that_is_longer_than_a_message_should_be_comes_alone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(reply_packing, "UPDATE_MAXIMUM", 1)
    node = started(Desk)
    caller = Caller(node)
    caller.ask(1, "contents", "next")
    assert await caller.changes(1) == [(((1,),), (), True)]
    await node.close()


class Reserving(Program):
    reserved = table(number=int)


class Owing(Program):
    outstanding = table(number=int)


@pytest.mark.parametrize("program", [Reserving, Owing])
@in_virtual_time
async def test_one_table_with_a_name_from_an_outbox_makes_no_outbox(program: type[Program]) -> None:
    node = started(program)
    caller = Caller(node)
    caller.ask(1, "decided")
    ((_number, error, _result),) = await caller.answers()
    assert "sends nothing to a log" in error
    await node.close()


class Highest(Lattice):
    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> int:
        return max(a, b)


class Typed(Program):
    put = input(pair=tuple[int, str], some=SetUnion(int), most=Highest)


def test_a_new_client_learns_the_types_and_gets_a_lattice_of_the_user_as_its_carrier() -> None:
    node = made(Typed)
    kind, columns = node.clients.on_connect(Caller(node))["collections"]["put"]
    assert kind == "input"
    assert [column[:2] for column in columns] == [
        ["pair", ["tuple", "int", "str"]],
        ["some", ["SetUnion", "int"]],
        ["most", "int"],
    ]


class Showing(Versions):
    say = input(text=str)
    echo = output(text=str)

    echo(name) <= say(name)


@in_virtual_time
async def test_a_replica_warns_only_of_a_version_that_it_lacks(
    caplog: pytest.LogCaptureFixture,
) -> None:
    node = started(Showing)
    await insert(node, "say", ("hello",))
    assert caplog.messages == []
    await insert(node, "told", ("newer",))
    assert "run another version of the program (newer)" in caplog.text
    await node.close()


class Keeping(Program):
    put = input(text=str)
    kept = table(text=str)

    kept(name) < +put(name)


@in_virtual_time
async def test_a_client_reads_its_own_write_although_the_series_was_cut_short(monkeypatch) -> None:
    monkeypatch.setattr(core, "SERIES_TICKS", 1)
    node = started(Keeping)
    caller = Caller(node)
    caller.ask(1, "insert", "put", [("tea",)])
    node.loop.tick_now()
    assert caller.got == [(MessageKind.REPLY, 1, None, (0, ()))] and not node.evaluator.count(
        "kept"
    )
    caller.ask(2, "contents", "kept")
    assert [update[3] for update in caller.got if update[0] == MessageKind.UPDATE] == [(("tea",),)]
    await node.close()
