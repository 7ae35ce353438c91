"""An outbox lives on the disk.  Memory holds only its oldest messages, and its size has a limit."""

from contextlib import closing

import pytest

from bloomish import Address, Program, channel, input, table, variables
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import Caller, made, stored
from tests.runtime.node.step.test_ticks import Queue
from tests.runtime.node.support import in_virtual_time, until

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried", "little_memory")
to, item, text = variables("to item text")
TEXT = "x" * 1000


class Shop(Program):
    order = channel(to=Address, item=int, text=str, durable=True)
    bill = channel(to=Address, item=int, durable=True)
    buy = input(to=Address, item=int, text=str)
    charge = input(to=Address, item=int)
    note = input(item=int)
    noted = table(item=int, durable=True)

    order(to, item, text) < ~buy(to, item, text)
    bill(to, item) < ~charge(to, item)
    noted <= note


@pytest.fixture
def little_memory(monkeypatch):
    """Leave room for four messages with `TEXT`."""
    monkeypatch.setattr(durable_delivery, "RESIDENT_BYTES", 4000)


class Receiver(Queue):
    """A peer that is down until the test lets it acknowledge."""

    def __init__(self, node, name):
        super().__init__(node, name)
        self.node, self.name, self.unreachable = node, name, True
        self.items, self.last = {}, None

    def send(self, body):
        _, stream, _, number, rows = unpack_message(body)
        ((row,),) = unpack_message(b"\x92\x00" + rows)[1].values()
        self.items[number] = row[1]
        self.last = stream, max(self.items)

    def acknowledge(self):
        self.node.loop.on_rows_arrived(
            self.name, 1, 1, pack([MessageKind.COMMITTED, *self.last, []])
        )

    async def take_all(self):
        async def has_all():
            self.acknowledge()
            return self.name not in self.node.core.delivery.unacknowledged()

        await until(has_all)
        return [*self.items.values()]


def start(folder):
    node = made(Shop, folder)
    peers = Receiver(node, "y-0"), Receiver(node, "z-0")
    node.begin()
    return node, *peers


async def refusal_of(node, collection, *row):
    """Insert a row, and return the error, if any."""
    caller = Caller(node)
    caller.ask(1, "insert", collection, (row,))
    ((_, error, _),) = await caller.answers()
    caller.cut()
    return error


async def buy(node, items):
    return [await refusal_of(node, "buy", "y-0", number, TEXT) for number in items]


def stored_messages(folder):
    with closing(stored(Shop, folder)) as store:
        return len(store.tables()["-outbox"])


@pytest.mark.parametrize("restarts", [False, True])
@in_virtual_time
async def test_a_backlog_arrives_whole_and_in_order_through_a_small_window(tmp_path, restarts):
    node, down, other = start(tmp_path)
    assert not any(await buy(node, range(20)))
    if restarts:
        await node.close()
        assert stored_messages(tmp_path) == 20
        node, down, other = start(tmp_path)
    assert not any(await buy(node, range(20, 25)))
    assert [*down.items.values()] == [0, 1, 2, 3]
    messages, size = node.administration.status()["backlogs"]["y-0"]
    assert messages == 25 and 25_000 < size < 26_000
    await refusal_of(node, "buy", "z-0", 99, TEXT)
    assert await other.take_all() == [99]
    assert await down.take_all() == [*range(25)]
    assert "backlogs" not in node.administration.status()
    await node.close()
    assert stored_messages(tmp_path) == 0


@in_virtual_time
async def test_a_full_outbox_refuses_only_the_inserts_that_would_add_to_it(tmp_path, monkeypatch):
    monkeypatch.setenv("BLOOMISH_OUTBOX_BYTES", "10000")
    node, down, _ = start(tmp_path)
    *taken, refusal = await buy(node, range(11))
    assert not any(taken) and "x-0 takes no rows for y-0" in refusal and "help: start" in refusal
    assert node.administration.status()["refusals"] == [refusal]
    await node.close()
    node, down, _ = start(tmp_path)
    assert await buy(node, [10]) == [refusal]
    assert not await refusal_of(node, "note", 1) and not await refusal_of(node, "charge", "z-0", 1)
    assert await down.take_all() == [*range(10)]
    assert await buy(node, [10]) == [None]
    await node.close()


@in_virtual_time
async def test_an_outbox_does_not_fill_the_disk(tmp_path, monkeypatch):
    monkeypatch.setattr(Store, "free_disk_bytes", 100 << 20)
    node, _, _ = start(tmp_path)
    *taken, refusal = await buy(node, range(6))
    assert not any(taken) and "its disk has only" in refusal
    await node.close()


@in_virtual_time
async def test_the_spilled_messages_for_a_node_that_has_left_are_removed(tmp_path):
    node, down, _ = start(tmp_path)
    await buy(node, range(20))
    node.core.delivery.drop(["y-0"])

    async def is_empty():
        return not node.core.delivery.unacknowledged()

    await until(is_empty)
    assert len(down.items) == 4
    await node.close()
    assert stored_messages(tmp_path) == 0
