"""What changes for the others when a node has lost its disk."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import MessageKind, pack, rows_in_frame
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.node.step.durable_delivery import STREAMS, DurableDelivery, StoredRows
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import Caller, made
from tests.runtime.node.desk import Desk
from tests.runtime.node.support import commit, in_virtual_time
from tests.waiting import until

ORDERS = ir.Collection(
    "order",
    "channel",
    (ir.Column("to", ir.Plain("Address")), ir.Column("item", ir.Plain("int"))),
    durable=True,
)
PROGRAM = ir.Program("Shop", (ORDERS,), ())


def started(address: str, stream: str = "") -> DurableDelivery:
    return DurableDelivery(PROGRAM, address, ("shop", "stock"), stream)


def sent(shop: DurableDelivery, *items: int) -> list[bytes]:
    """Send one message for each item."""
    for item in items:
        shop.keep([("stock", pack([1, "shop", {"order": [["stock", item]]}]))])
    shop.changes()
    return [frame for _, frame in shop.due()]


def taken(stock: DurableDelivery, frames: list[bytes]) -> list[object]:
    """Return the items that take effect at `stock`."""
    for frame in frames:
        stock.receive("shop", frame)
    items = []
    while stock.waiting:
        for _, frame in stock.take():
            items += [row[1] for row in rows_in_frame(frame)["order"]]
    return items


def acknowledged(shop: DurableDelivery, stock: DurableDelivery) -> dict:
    """Return what `stock` has committed before its acknowledgement."""
    committed = stock.changes()
    for _, frame in stock.acknowledgements():
        shop.receive("stock", frame)
    return committed


def test_a_receiver_without_its_disk_gets_what_it_had_not_acknowledged() -> None:
    shop, stock = started("shop", "a"), started("stock")
    assert taken(stock, sent(shop, 1, 2)) == [1, 2]
    acknowledged(shop, stock)
    unanswered = sent(shop, 3)
    assert taken(stock, unanswered) == [3]
    stock = started("stock")
    assert taken(stock, unanswered + sent(shop, 4) + unanswered) == [3, 4]
    committed = acknowledged(shop, stock)
    assert not shop.unacknowledged()
    # It knows that 1 and 2 will not come, so it need not remember 3 and 4 one by one.
    assert committed["-taken"][1] == [("shop", (("a", (4, ())),))]


def test_an_acknowledgement_for_the_lost_disk_says_nothing_about_the_new_one() -> None:
    stock = started("stock")
    assert taken(stock, sent(started("shop", "a"), 1)) == [1]
    shop = started("shop", "b")
    message = sent(shop, 2)
    acknowledged(shop, stock)
    assert shop.unacknowledged() == {"stock": 1}
    assert taken(stock, message) == [2]


def test_a_sender_without_its_disk_ignores_an_acknowledgement_before_it_has_sent() -> None:
    shop, stock = started("shop", "b"), started("stock")
    assert taken(stock, sent(started("shop", "a"), 1)) == [1]
    acknowledged(shop, stock)
    assert (shop.unacknowledged(), shop.changes()) == ({}, {})


def test_a_receiver_without_its_disk_forgets_single_numbers_that_a_range_covers() -> None:
    """A late copy of such a message changes nothing on its disk."""
    stock = started("stock")

    def message(first: int, number: int) -> bytes:
        return pack([MessageKind.KEPT, "a", first, number, pack({"order": [["stock", number]]})])

    assert taken(stock, [message(1, 2)]) == [2]
    for first, number in ((4, 4), (1, 3)):
        stock.receive("shop", message(first, number))
    stock.take()
    assert stock.changes() == {"-taken": ([], [("shop", (("a", (4, ())),))])}
    assert taken(stock, [message(1, 3)]) == []
    assert stock.changes() == {}


def test_a_row_that_is_set_to_what_it_was_is_neither_removed_nor_added() -> None:
    rows = StoredRows()
    rows.update({"shop": ("shop", 1)})
    rows["shop"] = ("shop", 1)
    assert rows.changes() == ([], [])


def test_a_sender_without_its_disk_starts_a_new_stream() -> None:
    stock = started("stock")
    old = sent(started("shop", "0"), 0)
    assert taken(stock, old) == [0]
    for number in range(1, 3 * STREAMS):
        shop = started("shop", str(number))
        new = sent(shop, number)
        assert taken(stock, old + new + new) == [number]
        committed = acknowledged(shop, stock)
        assert not shop.unacknowledged()
        old = new
    _, rows = committed["-taken"]
    assert [len(streams) for _, streams in rows] == [STREAMS]


def test_a_replica_without_its_disk_is_no_founder_and_one_with_its_disk_is(tmp_path: Path) -> None:
    """As a founder, it could vote again in a ballot in which it has voted."""
    program = ir.Program("Shop", (), ())

    def replica(name: str, folder: str) -> tuple[LogBootstrap, Store]:
        store = Store(tmp_path / folder / "x.sqlite", name, program, Values())
        return LogBootstrap(
            ConnectionContext(name, Directory("c")), ("a", "b", "c"), store, "v1"
        ), store

    (first, data), (other, others) = replica("a", "a"), replica("b", "b")
    assert not first.begun and first.disk != other.disk
    others.close()
    assert replica("b", "b")[0].disk == other.disk  # although it has not begun
    assert first.record_peer_disk("b", other.disk) == (first.disk, True, "v1")
    commit(data, Tick(1))
    data.close()
    again, _ = replica("a", "a")
    assert again.begun and again.disk == first.disk
    assert again.record_peer_disk("b", other.disk) == (first.disk, True, "v1")
    without_disk, _ = replica("b", "another")
    assert again.record_peer_disk("b", without_disk.disk) == (first.disk, False, "v1")
    assert again.record_peer_disk("c", "") == (first.disk, False, "v1")


@in_virtual_time
async def test_who_loses_its_disk_after_the_others_have_begun_is_no_founder() -> None:
    node = made(Desk)
    node.founding = LogBootstrap(node.transport.context, ("x-0", "y-0"), None, "v1")
    caller = Caller(node)
    for number, (disk, fits) in enumerate((("old", True), ("new", False), ("old", True))):
        caller.ask(number, "introduce", "y-0", disk)
        assert await caller.answers() == [(number, None, (node.founding.disk, fits, "v1"))]
        assert bool(node.why_not_ready()) == (not number)
        if not number:
            node.begin()
    await node.close()


def together(monkeypatch: pytest.MonkeyPatch, **versions: str) -> dict[str, LogBootstrap]:
    """Return replicas that run these versions, and can reach each other."""
    founders = {
        name: LogBootstrap(ConnectionContext(name, Directory("c")), tuple(versions), None, version)
        for name, version in versions.items()
    }

    @asynccontextmanager
    async def dialled(
        context: ConnectionContext, name: str, *_: float
    ) -> AsyncIterator[SimpleNamespace]:
        async def introduce(replica: str, disk: str) -> tuple[str, bool, str]:
            return founders[name].record_peer_disk(replica, disk)

        async def status() -> dict:
            return {"logs": [{"members": [*versions]}]}

        origin = founders[name]._context.origin
        yield SimpleNamespace(
            introduce=introduce, status=status, identity=origin.identity, origin=origin
        )

    for module in ("log_bootstrap", "peer_requests"):
        monkeypatch.setattr(f"bloomish.runtime.node.replica.{module}.connect_to_peer", dialled)
    return founders


@in_virtual_time
async def test_who_asks_last_is_a_founder_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others have begun by then.  They know its disk from its own answer."""
    for one in together(monkeypatch, a="v1", b="v1").values():
        assert await one.is_founder()
        one.begun = True


@pytest.mark.parametrize("version", ["v1", "v2"])
@in_virtual_time
async def test_who_is_a_stranger_to_a_replica_that_has_begun_is_no_founder(
    version: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another version is no reason to wait then: the log has been founded without it."""
    replicas = together(monkeypatch, a="v1", b=version, c="v1")
    assert replicas["a"].waiting_reason().endswith("missing: b, c")
    replicas["b"].begun, replicas["b"]._context.identity = True, "restored"
    assert not await replicas["a"].is_founder()
    assert replicas["a"]._context.identity == "restored"


@in_virtual_time
async def test_founders_wait_until_all_run_the_same_version(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    replicas = together(monkeypatch, a="v1", b="v2")
    one = replicas["a"]
    asking = asyncio.ensure_future(one.is_founder())

    async def told() -> bool:
        return "b (it runs version v2 of the program, not v1)" in one.waiting_reason()

    await until(told)
    assert not asking.done()
    replicas["b"] = together(monkeypatch, a="v1", b="v1")["b"]  # it has been upgraded
    assert await asking
