"""A durable channel delivers every message that a client knows to be sent, also after kills."""

import asyncio
import itertools
import random
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from bloomish import ir, launch
from bloomish.runtime.network.framing import (
    MalformedMessage,
    MessageKind,
    count_rows,
    pack,
    rows_in_frame,
    unpack_message,
)
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.node.step.durable_delivery import BACKLOG, WINDOW, DurableDelivery, StoredRow
from tests.runtime.network.test_lost_disks import started
from tests.runtime.node.kills import going_on, insert_rows, killed
from tests.runtime.node.support import HERE


async def kill_the_counting(folder: Path, times: int) -> None:
    """Kill one or two nodes again and again, while all of them tell each other about events."""
    told: list[Any] = []
    chance = random.Random(times)
    async with launch(
        f"{HERE.parent / 'simulation' / 'deliveries.py'}:cluster", coordinate=False, data=folder
    ) as cluster:
        names = list(cluster.members)

        async def check() -> None:
            pass

        loads = [
            partial(
                insert_rows, cluster, name, "event", ((n % 2,) for n in itertools.count()), told
            )
            for name in names
        ]
        async with going_on(loads):
            await killed(
                cluster,
                lambda: chance.sample(names, chance.choice((1, 2))),
                times,
                chance,
                lambda: len(told),
                check,
            )
        await cluster.quiet()
        numbers: dict[str, list[Any]] = {"sent": [], "received": []}
        for name, (table, found) in itertools.product(names, numbers.items()):
            async with cluster.connect(name) as client:
                ((_, number),) = await client.contents(table)
                found.append(number)
        assert sum(numbers["sent"]) >= len(told) >= 3 * times
        assert numbers["received"] == [sum(numbers["sent"])] * len(names)


@pytest.mark.slow
def test_each_event_counts_once_whoever_is_killed(tmp_path: Path) -> None:
    asyncio.run(kill_the_counting(tmp_path, 2))


@pytest.mark.campaign
def test_fifty_kills(tmp_path: Path) -> None:
    asyncio.run(kill_the_counting(tmp_path, 50))


@pytest.mark.parametrize("seed", range(20))
def test_each_message_takes_effect_once_on_any_network(seed: int) -> None:
    """Frames get lost, overtaken and repeated, and both ends crash."""
    chance = random.Random(seed)
    disks: dict[str, dict[str, set[StoredRow]]] = {"shop": {}, "stock": {}}
    ends = {name: started(name, "first") for name in disks}
    frames: list[tuple[str, str, bytes]] = []
    clock = itertools.count()
    sent: list[int] = []
    taken: list[object] = []

    def commit(name: str) -> None:
        for table, (removed, added) in ends[name].changes().items():
            rows = disks[name].setdefault(table, set())
            assert rows.issuperset(removed) and rows.isdisjoint(added)
            disks[name][table] = rows.difference(removed).union(added)

    def crash(name: str) -> None:
        ends[name] = started(name, str(chance.random()))
        ends[name].load({table: list(rows) for table, rows in disks[name].items()}, next(clock))

    def send() -> None:
        ends["shop"].keep([("stock", pack([1, "shop", {"order": [["stock", len(sent)]]}]))])
        if chance.random() < 0.2:
            crash("shop")
            return
        commit("shop")
        sent.append(len(sent))

    def take() -> None:
        items = [
            row[1] for _, frame in ends["stock"].take() for row in rows_in_frame(frame)["order"]
        ]
        if chance.random() < 0.2:
            crash("stock")
            return
        commit("stock")
        taken.extend(items)
        frames.extend(("stock", *frame) for frame in ends["stock"].acknowledgements())

    def carry() -> None:
        frames.extend(("shop", *frame) for frame in ends["shop"].due())
        chance.shuffle(frames)
        for sender, receiver, frame in frames[: len(frames) // 2]:
            ends[receiver].receive(sender, frame)
        del frames[: chance.randrange(len(frames) + 1)]

    for _step in range(100):
        chance.choice((send, take, carry, carry, lambda: ends["shop"].repeat(["stock"])))()
    while ends["shop"].unacknowledged():
        ends["shop"].repeat(["stock"])
        carry()
        take()
    commit("shop")
    assert sorted(taken) == sent  # type: ignore[type-var]
    assert not disks["shop"]["-outbox"]


def test_messages_go_out_and_tick_in_bounded_portions() -> None:
    """Equal rows are two messages, so they need two ticks."""
    shop, stock = started("shop", "first"), started("stock")
    order = pack([1, "shop", {"order": [["stock", 7]]}])
    assert shop.keep([("stock", order)] * BACKLOG) == [] and shop.behind() == []
    shop.keep([("stock", order)])
    assert shop.behind() == ["stock"] and shop.unacknowledged() == {"stock": 1}
    shop.changes()
    due = shop.due()
    assert (len(due), shop.due()) == (WINDOW, [])
    for _, frame in due[2:5]:
        stock.receive("shop", frame)
        stock.receive("shop", frame)
    assert [len(stock.take()) for _tick in range(4)] == [1, 1, 1, 0]
    stock.changes()
    ((_, told),) = stock.acknowledgements()
    assert unpack_message(told)[2:] == (0, (3, 4, 5))
    shop.receive("stock", told)
    assert shop.due() == []  # the first one is still missing
    for _, frame in due[:2]:
        stock.receive("shop", frame)
    assert stock.take() and stock.take()
    stock.changes()
    shop.receive("stock", stock.acknowledgements()[0][1])
    assert [unpack_message(frame)[2:4] for _, frame in shop.due()] == [
        (6, WINDOW + number) for number in range(1, 6)
    ]


def test_only_durable_rows_for_known_nodes_are_kept() -> None:
    shop = started("shop", "first")
    mixed = pack([1, "shop", {"order": [["stock", 7]], "hint": [["stock", 8]]}])
    for_nobody = pack([1, "shop", {"order": [["nobody", 7]]}])
    hint = ("stock", pack([1, "shop", {"hint": [["stock", 8]]}]))
    assert (shop.keep([hint]), shop.due()) == ([hint], [])
    plain, stranger = shop.keep([("stock", mixed), ("nobody", for_nobody)])
    assert (plain[0], rows_in_frame(plain[1])) == ("stock", {"hint": (("stock", 8),)})
    assert stranger == ("nobody", for_nobody)
    shop.changes()
    ((receiver, kept),) = shop.due()
    assert (receiver, rows_in_frame(kept)) == ("stock", {"order": (("stock", 7),)})
    assert (count_rows(plain[1]), count_rows(kept)) == (1, 0)  # lost with the frame
    rows = pack({"order": [["shop", 7]]})
    for wrong in (("1", 1, rows), (1, "1", rows), (1, 1, "rows")):
        with pytest.raises(MalformedMessage, match="not a message of a durable channel"):
            shop.receive("stock", pack((MessageKind.KEPT, "stream", *wrong)))


def test_a_frame_that_leaves_no_room_for_its_number_is_not_kept(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It could never be delivered, and would hold up all later messages."""
    order = pack([1, "shop", {"order": [["stock", 7]]}])
    for largest, kept in ((len(order), True), (len(order) - 1, False)):
        monkeypatch.setattr(durable_delivery, "LARGEST", largest)
        shop = started("shop", "first")
        assert shop.keep([("stock", order)]) == ([] if kept else [("stock", order)])
        shop.changes()
        assert len(shop.due()) == kept


def test_messages_with_the_same_key_go_into_different_ticks() -> None:
    """In one tick they would conflict, and one of them would be rejected."""
    keys = [
        ir.Column(name, ir.Plain("Any"), key=name != "price") for name in ("to", "item", "price")
    ]
    program = ir.Program(
        "Shop", (ir.Collection("offer", "channel", tuple(keys), durable=True),), ()
    )
    stock = DurableDelivery(program, "stock", ("shop", "stock"), "")
    for number, offer in enumerate((("nut", 1), ("bolt", 1), ("nut", 2)), start=1):
        stock.receive(
            "shop",
            pack((MessageKind.KEPT, "first", 1, number, pack({"offer": [("stock", *offer)]}))),
        )
    assert [len(stock.take()) for _tick in range(2)] == [2, 1]
