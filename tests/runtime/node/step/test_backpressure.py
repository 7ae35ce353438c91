"""A busy peer is not a dead one, and backpressure reaches the client behind a relay."""

import asyncio
import threading

import pytest

from bloomish import Address, Program, _, channel, function, input, table, variables
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.node.clients import admission
from bloomish.runtime.node.step import busy_signal, durable_delivery, event_loop
from tests.runtime.network.test_links import listen, node
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.step.test_spilled_messages import Receiver, refusal_of
from tests.runtime.node.support import async_test, in_virtual_time

native_steps = pytest.importorskip("bloomish.runtime.node.step.native_loop").native_steps
pytestmark = pytest.mark.usefixtures("quiet_log")
to, item, text = variables("to item text")
MAY_END = threading.Event()


@function
def work(item: int) -> int:
    if item == 1:
        MAY_END.wait(60)
    return item


class Shop(Program):
    order = channel(to=Address, item=int, text=str, durable=True)
    buy = input(to=Address, item=int, text=str)
    done = table(item=int)

    order(to, item, text) < ~buy(to, item, text)
    done(work(item)) <= order(_, item, _)


async def reached(condition):
    while not condition():
        await asyncio.sleep(0.01)


@pytest.mark.slow
@pytest.mark.parametrize("encrypts", [False, True])
@async_test
async def test_a_receiver_in_a_long_tick_keeps_its_connection_and_its_backpressure(
    tmp_path, monkeypatch, encrypts
):
    """The sender would give up at each of these checks, if it did not hear from the receiver."""
    monkeypatch.setattr(durable_delivery, "BACKLOG_BYTES", 1000)
    monkeypatch.setattr(busy_signal, "LOOK", 0.02)
    MAY_END.clear()
    tls = tmp_path if encrypts else None
    if encrypts:
        add_certificates(tmp_path, ["shop-0", "stock-0"])
    directory = Directory("c", {"shop-0": ("", 1), "stock-0": ("", 1)})
    limits = ConnectionLimits(stall=1e6, handshake=1e6, keepalive=1e6)
    listening, ended = threading.Event(), threading.Event()

    async def receive():
        stock = node(Shop, "stock-0", directory, limits, tls)
        directory.nodes["stock-0"] = await listen(stock)
        stock.begin()
        listening.set()
        with native_steps(stock):
            await reached(ended.is_set)
        await stock.close()

    shop = node(Shop, "shop-0", directory, limits, tls)
    directory.nodes["shop-0"] = await listen(shop)
    shop.begin()
    signs = []
    monkeypatch.setattr(shop.loop, "on_peer_busy", signs.append)
    thread = threading.Thread(target=event_loop.run, args=[receive()])
    thread.start()
    try:
        await reached(listening.is_set)
        await refusal_of(shop, "buy", "stock-0", 0, "")
        await reached(lambda: not shop.core.delivery.unacknowledged())
        await refusal_of(shop, "buy", "stock-0", 1, "x" * 2000)
        waiting = Caller(shop)
        waiting.ask(1, "insert", "buy", (("stock-0", 2, ""),))
        outbound = shop.transport.outbound["stock-0"]
        for _check in range(3):
            outbound.is_responsive()
            signs.clear()
            await reached(lambda: signs)
            outbound._stall_timer.cancel()
            outbound._check_for_stall()
        assert waiting.holds and not shop.counters.connections_lost
        MAY_END.set()
        await reached(lambda: waiting.got and not shop.core.delivery.unacknowledged())
        assert not shop.counters.connections_lost
    finally:
        MAY_END.set()
        ended.set()
        await shop.close()
        await asyncio.to_thread(thread.join)


class Wires(Program):
    first = channel(to=Address, item=int, durable=True)
    second = channel(to=Address, item=int, durable=True)


class Source(Wires):
    put = input(item=int)
    note = input(item=int)
    noted = table(item=int)

    Wires.first("y-0", item) < ~put(item)
    noted <= note


class Relay(Wires):
    Wires.second("y-0", item) < ~Wires.first(_, item)


@pytest.fixture
def reports(monkeypatch):
    """Return a list of all that the nodes tell their senders."""
    told = []

    async def tell(self, report):
        told.append(report)

    monkeypatch.setattr(admission.Admission, "_tell_senders", tell)
    monkeypatch.setattr(durable_delivery, "RESIDENT", 4)
    return told


async def relay_with_backlog(folder, is_down):
    relay = started(Relay, folder)
    receiver = Receiver(relay, "y-0")
    receiver.unreachable = is_down
    for number in range(1, 8):
        rows = pack({"Wires.first": [("x-0", number)]})
        relay.loop.on_rows_arrived("x-0", 1, 1, pack([MessageKind.KEPT, "s", 1, number, rows]))
        relay.loop.on_read_finished()
        await ticks()
    await asyncio.sleep(2 * admission.LOOK)
    return relay, receiver


@in_virtual_time
async def test_inserts_wait_for_a_slow_receiver_behind_a_relay(tmp_path, reports):
    relay, receiver = await relay_with_backlog(tmp_path, is_down=False)
    source = started(Source)
    Caller(source).ask(1, "brakes", "y-0", reports[-1])
    client = Caller(source)
    client.ask(1, "insert", "put", ((1,),))
    assert await client.answers() == []
    assert await receiver.take_all() == [*range(1, 8)]
    await asyncio.sleep(2 * admission.LOOK)
    Caller(source).ask(1, "brakes", "y-0", reports[-1])
    assert await client.answers() == [(1, None, (0, ()))]
    await relay.close()
    await source.close()


@in_virtual_time
async def test_nobody_waits_for_a_dead_receiver_behind_a_relay(tmp_path, reports):
    relay, _ = await relay_with_backlog(tmp_path, is_down=True)
    assert not reports
    await relay.close()


@in_virtual_time
async def test_a_full_outbox_at_a_relay_refuses_inserts_while_the_relay_reports_it(
    tmp_path, monkeypatch, reports
):
    monkeypatch.setenv("BLOOMISH_OUTBOX_BYTES", "10")
    relay, _ = await relay_with_backlog(tmp_path, is_down=True)
    source = started(Source)
    Caller(source).ask(1, "brakes", "y-0", reports[-1])
    assert "its outbox is full" in await refusal_of(source, "put", 1)
    assert not await refusal_of(source, "note", 1)
    ((wires, why, _),) = reports[-1]
    Caller(source).ask(1, "brakes", "y-0", [(wires, why, ["x-0"])])  # it has come full circle
    assert not source.admission.refusals()
    Caller(source).ask(1, "brakes", "y-0", reports[-1])
    monkeypatch.setattr(admission, "BELIEVED", 0.0)
    assert not source.admission.refusals()
    await relay.close()
    await source.close()
