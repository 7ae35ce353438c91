"""What others may know of a node lasts, and what they may have missed comes again at once."""

import asyncio
from pathlib import Path

from bloomish import Address, Key, Program, _, channel, connect, input, table, variables
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.network.node_directory import Directory, host_port_text
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.store import Store
from tests.runtime.network.test_links import listen
from tests.runtime.node.support import async_test
from tests.waiting import until

number, to, total = variables("number to total")
SELDOM = ConnectionLimits(resend_first=1e6, resend_last=1e6, backoff_last=0.1, keepalive=0.1)


class Counting(Program):
    """Counts the rows that others send, and those that a client inserts."""

    tell = channel(to=Address, number=int, durable=True)
    say = input(to=Address, number=int)
    note = input(number=int)
    noted = table(number=int, durable=True)
    heard = table(one=Key(int), total=int, durable=True)

    heard <= [(0, 0)]
    tell(to, number) < ~say(to, number)
    noted(number) <= note(number)
    noted(number) <= tell(_, number)
    heard(0, total + 1) < +-heard(0, total) & tell(_, _)


def store(folder: Path) -> Store:
    return Store(folder / "a.sqlite", "a-0", compile(Counting).program, Values(), TABLES)


def node(address: str, directory: Directory, disk: Path | None = None, start: int = 1) -> Node:
    program = compile(Counting).program
    return Node(
        program,
        make_evaluator(program, node=address),
        Transport(ConnectionContext(address, directory, start, SELDOM)),
        values=Values(),
        store=store(disk) if disk is not None else None,
    )


def noted(folder: Path) -> list[Row]:
    """Return what the disk of a stopped node holds."""
    opened = store(folder)
    rows = opened.tables()
    opened.close()
    return rows["noted"] if rows else []


@async_test
async def test_a_message_that_comes_before_the_node_knows_what_it_has_taken(
    tmp_path: Path,
) -> None:
    """The acknowledgement was lost, so the sender repeats a message while the node starts."""
    message = pack([MessageKind.KEPT, "stream", 1, 1, pack({"Counting.tell": [["a-0", 7]]})])
    for start in (1, 2):
        one = node("a-0", Directory("c"), tmp_path, start)
        if start == 1:
            one.begin()
        one.loop.on_rows_arrived("b-0", 1, 1, message)
        one.loop.on_read_finished()
        if start == 2:
            one.begin()
        await asyncio.sleep(0)
        assert one.evaluator.contents("heard") == [(0, 1)]
        await one.close()


@async_test
async def test_a_node_that_starts_again_gets_at_once_what_it_has_not_taken() -> None:
    """It has received the first message, and was not ready for it."""
    directory = Directory("c")
    sender = node("a-0", directory)
    directory.nodes |= {"a-0": await listen(sender), "b-0": ("127.0.0.1", 1)}
    sender.begin()
    for start in (1, 2):
        sender.evaluator.insert("say", [("b-0", start)])
        sender.loop.schedule_tick()
        receiver = node("b-0", directory, start=start)
        directory.nodes["b-0"] = await listen(receiver)
        if start == 2:
            receiver.begin()

        async def arrived(receiver: Node = receiver, start: int = start) -> bool:
            nothing_left = not sender.transport.outbound_to("b-0").outstanding
            return receiver.counters.frames_in >= start and nothing_left

        await until(arrived)
        await receiver.close()
    assert receiver.evaluator.contents("noted") == [(1,), (2,)]
    await sender.close()


@async_test
async def test_a_node_that_is_stopped_keeps_what_nobody_has_seen(tmp_path: Path) -> None:
    one = node("a-0", Directory("c"), tmp_path)
    one.begin()
    one.evaluator.insert("note", [(7,)])
    one.loop.schedule_tick()
    await asyncio.sleep(0)
    assert one.evaluator.contents("noted") == [(7,)]
    await one.close()
    assert noted(tmp_path) == [(7,)]


@async_test
async def test_what_a_client_has_read_is_committed(tmp_path: Path) -> None:
    directory = Directory("c")
    one = node("a-0", directory, tmp_path)
    directory.nodes["a-0"] = await listen(one)
    one.begin()
    async with connect(host_port_text(directory.nodes["a-0"])) as client:
        one.evaluator.insert("note", [(7,)])
        one.loop.schedule_tick()
        assert await client.contents("noted") == [(7,)]
        one.stop("the machine fails")
    await one.close()
    assert noted(tmp_path) == [(7,)]
