"""The pipelined inserts of one connection keep their order, and share what they can."""

import asyncio
from random import Random

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    channel,
    compile,
    connect,
    count,
    here,
    input,
    notin,
    output,
    scratch,
    table,
    variables,
)
from bloomish.runtime.node.clients import request_handlers
from bloomish.runtime.node.clients.insert_conflicts import InsertConflicts
from tests.runtime.node.clients.test_requests import Caller, started, stored
from tests.runtime.node.step.test_native_loop import cluster_of, joined
from tests.runtime.node.support import async_test, in_virtual_time

key, other, total, value = variables("key other total value")


class Shop(Program):
    put = input(key=int, value=int)
    drop = input(key=int)
    prices = table(key=Key(int), value=int, durable=True)
    shown = output(key=int, value=int)
    prices(key, value) < +-put(key, value)
    prices(key, value) < -drop(key) & prices(key, value)
    shown <= prices

    add = input(key=int, value=int)
    folded = table(one=Key(int), total=int, durable=True)
    folded <= [(0, 0)]
    folded(0, (3 * total + value) % 1_000_003) < +-add(_, value) & folded(0, total)

    note = input(key=int)
    look = input(key=int)
    notes = table(key=int, durable=True)
    size = output(notes=int)
    found = output(key=int)
    notes <= note
    size(count()) <= notes(_)
    found(key) <= look(key) & notes(key)

    order = input(key=int)
    cancel = input(key=int)
    orders = table(key=int)
    cancelled = table(key=int)
    due = scratch(key=int)
    shipped = table(key=int)
    orders <= order
    cancelled <= cancel
    due(key) <= orders(key) & notin(cancelled(key))
    shipped <= due

    move = input(key=int, other=int)
    places = table(key=Key(int), value=int)
    places(other, value) < +-move(key, other) & places(key, value)

    tell = input(key=int)
    shout = input(key=int)
    told = channel(to=Address, key=int, fifo=True)
    shouted = channel(to=Address, key=int)
    told(here, key) < ~tell(key)
    shouted(here, key) < ~shout(key)


ALWAYS, NEVER = None, ()


@pytest.mark.parametrize(
    ("first", "second", "sharing"),
    [
        ("put", "put", (0,)),
        ("put", "drop", NEVER),
        ("put", "note", ALWAYS),
        ("add", "add", NEVER),
        ("note", "note", ALWAYS),
        ("look", "look", ALWAYS),
        ("look", "note", NEVER),
        ("order", "cancel", NEVER),
        ("move", "move", NEVER),
        ("tell", "tell", NEVER),
        ("shout", "shout", ALWAYS),
    ],
)
def test_inserts_share_a_tick_only_if_their_order_cannot_show(first, second, sharing):
    conflicts = InsertConflicts(compile(Shop).program, ())
    assert conflicts.sharing(first, second) == conflicts.sharing(second, first) == sharing


@in_virtual_time
async def test_conflicting_inserts_get_ticks_of_their_own_and_share_a_commit(tmp_path, monkeypatch):
    monkeypatch.setattr(request_handlers, "GATHERING", 1e6)
    node = started(Shop, tmp_path)
    client = Caller(node)
    await client.answers()
    commits = node.counters.commits
    for number, price in enumerate((3, 2, 1)):
        client.ask(number, "insert", "put", ((7, price),))
    assert not client.got, "no answer may leave before the commit"
    assert await client.answers() == [(number, None, (0, ())) for number in range(3)]
    assert node.evaluator.contents("prices") == [(7, 1)]
    assert node.counters.commits == commits + 1
    node.upkeep.store.close()
    assert [*stored(Shop, tmp_path).rows()["prices"]] == [(7, 1)]


@in_virtual_time
async def test_other_keys_and_other_clients_need_no_further_tick():
    node = started(Shop)
    one, another = Caller(node), Caller(node)
    await one.answers()
    before = node.core.tick_number
    for number in range(20):
        one.ask(number, "insert", "put", ((number, 0),))
    one.ask(20, "insert", "add", ((0, 1),))
    another.ask(0, "insert", "add", ((0, 1),))
    assert node.core.tick_number == before
    assert len(await one.answers()) == 21


@pytest.mark.slow
@async_test
async def test_a_burst_on_a_real_connection_acts_like_one_insert_after_the_other(tmp_path):
    program = cluster_of(tmp_path, f"from {__name__} import Shop\ncluster = Cluster(node=Shop)")
    chance, prices, folded = Random(5), {}, 0
    async with joined(tmp_path, program) as (_node, port), connect(f"127.0.0.1:{port}") as client:
        for burst in range(30):
            sent = []
            for _number in range(chance.choice((2, 5, 40))):
                input_ = chance.choice(("put", "add", "drop") if burst % 3 == 0 else ("put",))
                item, price = chance.randrange(12), chance.randrange(100)
                sent.append(client.insert(input_, [(item,) if input_ == "drop" else (item, price)]))
                if input_ == "put":
                    prices[item] = price
                elif input_ == "drop":
                    prices.pop(item, None)
                else:
                    folded = (3 * folded + price) % 1_000_003
            await asyncio.gather(*sent)
            assert dict(await client.contents("prices")) == prices
        assert await client.contents("folded") == [(0, folded)]
