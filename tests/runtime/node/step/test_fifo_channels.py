"""A FIFO channel delivers each tick of a sender once, whole, alone and in order."""
# fmt: off

import asyncio
import itertools
import random
from dataclasses import replace
from functools import partial

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    compile,
    input,
    ir,
    launch,
    scratch,
    table,
    tick_number,
    variables,
)
from bloomish.runtime.evaluate.evaluator import FRAME_LIMIT
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import MessageKind, pack, rows_in_frame
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.durable_delivery import DurableDelivery
from tests.runtime.node.kills import going_on, insert_rows, killed
from tests.runtime.node.support import HERE, async_test

NODES = ("a", "b", "c")
COLUMNS = ir.Column("to", ir.Plain("Address")), ir.Column("item", ir.Plain("int"))


class End:
    """The delivery of one node, with a disk."""

    more_channels = ()
    pace = 1

    def __init__(self, name, fifo=True):
        self.name, self.disk, self.clock = name, {}, itertools.count(1)
        self.start(fifo)

    def start(self, fifo=True):
        channels = (
            ir.Collection("down", "channel", COLUMNS, durable=True, fifo=fifo),
            ir.Collection("aside", "channel", COLUMNS, durable=True),
            *self.more_channels,
        )
        time = next(self.clock)
        self.delivery = DurableDelivery(ir.Program("P", channels, ()), self.name, NODES, str(time))
        self.delivery.load({name: [*rows] for name, rows in self.disk.items()}, time * self.pace)

    def commit(self, has_writes=False):
        for name, (removed, added) in self.delivery.changes(has_writes).items():
            self.disk[name] = self.disk.get(name, set()).difference(removed).union(added)

    def send(self, *items, wire="down"):
        for item in items:
            self.delivery.keep([("b", pack([MessageKind.ROWS, self.name, {wire: [["b", item]]}]))])
        self.commit()
        return [frame for _, frame in self.delivery.due()]

    def receive(self, sender, frames):
        for frame in frames:
            self.delivery.receive(sender, frame)

    def tick(self, wire="down"):
        frames = (rows_in_frame(frame) for _, frame in self.delivery.take())
        return [item for rows in frames for _, item in rows.get(wire, ())]

    def ticks(self):
        found = []
        while self.delivery.waiting:
            found.append(self.tick())
        self.commit()
        return found


@pytest.mark.slow(quick=9)
@pytest.mark.parametrize("seed", range(30))
def test_the_order_holds_on_any_network_and_through_crashes(seed):
    chance, ends = random.Random(seed), {name: End(name) for name in "ab"}
    a, b = ends.values()
    flying, sent, taken = [], [], []

    def send():
        if chance.random() < 0.3:
            frames = a.send(-1, wire="aside")
        else:
            frames = a.send(len(sent))
            sent.append(len(sent))
        flying.extend(("a", "b", frame) for frame in frames)

    def take():
        items = b.tick()
        assert len(items) <= 1
        if chance.random() < 0.1:
            b.start()
            return
        b.commit()
        taken.extend(items)
        flying.extend(("b", *frame) for frame in b.delivery.acknowledgements())

    def carry():
        chance.shuffle(flying)
        for sender, receiver, frame in flying[: (len(flying) + 1) // 2]:
            ends[receiver].delivery.receive(sender, frame)
        del flying[: chance.randrange(len(flying) + 1)]

    def repeat():
        a.delivery.repeat(["b"])
        flying.extend(("a", *frame) for frame in a.delivery.due())

    for _step in range(200):
        chance.choice((send, send, take, take, carry, carry, repeat, a.start))()
    while a.delivery.unacknowledged():
        for step in (repeat, carry, take):
            step()
    assert taken == sent and not b.delivery.has_early


class EndWithReads(End):
    """Its clock stands still, so only the disk keeps a number from being used twice."""

    more_channels = (
        ir.Collection("look", "channel", COLUMNS, durable=True, fifo=True, for_reads=True),
    )
    pace = 0

    def start(self, fifo=True):
        super().start(fifo)
        self.delivery.reserve_numbers()
        self.commit()


def test_reads_write_nothing_at_either_end():
    a, b = EndWithReads("a"), EndWithReads("b")
    b.receive("a", a.send(0))
    b.ticks()
    a.receive("b", (frame for _, frame in b.delivery.acknowledgements()))
    a.commit()
    before = {**a.disk}, {**b.disk}
    b.receive("a", a.send(1, 2, wire="look"))
    assert (b.tick("look"), b.tick("look")) == ([1], [2])
    a.receive("b", (frame for _, frame in b.delivery.acknowledgements()))
    a.commit()
    b.commit()
    assert (a.disk, b.disk) == before and not a.delivery.unacknowledged()


def test_a_write_stores_the_reads_before_it_and_so_leaves_no_gap():
    a, b = EndWithReads("a"), EndWithReads("b")
    for item, wire in enumerate(["down", "look", "look", "down", "look"]):
        a.send(item, wire=wire)
    a.start()
    b.receive("a", (frame for _, frame in a.delivery.due()))
    assert [b.tick(wire) for wire in ("down", "look", "look", "down")] == [[0], [1], [2], [3]]
    assert not b.delivery.waiting


@pytest.mark.slow
def test_a_crash_may_lose_or_repeat_a_read_but_moves_none_past_a_write():
    repeated = lost = 0
    for seed in range(30):
        sent, taken = reads_and_writes_through_crashes(random.Random(seed))
        writes = [item for item, wire in enumerate(sent) if wire == "down"]
        assert [item for item in taken if sent[item] == "down"] == writes
        for write in writes:
            place = taken.index(write)
            assert max(taken[:place], default=-1) < write == min(taken[place:])
        repeated += len(taken) - len({*taken})
        lost += len(sent) - len({*taken})
    assert repeated and lost


def reads_and_writes_through_crashes(chance):
    """Return the channel of each message, and the places of the messages that were taken."""
    ends = {name: EndWithReads(name) for name in "ab"}
    a, b = ends.values()
    flying, sent, taken = [], [], []

    def send():
        sent.append(chance.choice(["down", "look", "look"]))
        flying.extend(("a", "b", frame) for frame in a.send(len(sent) - 1, wire=sent[-1]))

    def take():
        frames = [rows_in_frame(frame) for _, frame in b.delivery.take()]
        assert len(frames) <= 1
        taken.extend(item for frame in frames for rows in frame.values() for _, item in rows)
        b.commit()
        flying.extend(("b", *frame) for frame in b.delivery.acknowledgements())

    def carry():
        chance.shuffle(flying)
        for sender, receiver, frame in flying[: (len(flying) + 1) // 2]:
            ends[receiver].delivery.receive(sender, frame)
        del flying[: chance.randrange(len(flying) + 1)]

    def repeat():
        a.delivery.repeat(["b"])
        flying.extend(("a", *frame) for frame in a.delivery.due())

    for _step in range(200):
        chance.choice((send, send, *(take, carry) * 3, repeat, a.start, b.start))()
    while a.delivery.unacknowledged():
        for step in (repeat, carry, take):
            step()
    return sent, taken


def test_a_gap_holds_up_neither_other_senders_nor_other_channels():
    a, b, c = map(End, NODES)
    first, second = a.send(1, 2)
    b.receive("a", [second, *a.send(3, wire="aside")])
    assert b.tick("aside") == [3]
    b.receive("c", c.send(7, 8))
    assert b.ticks() == [[7], [8]] and b.delivery.has_early
    b.receive("a", [first])
    assert b.ticks() == [[1], [2]]


def test_a_channel_becomes_fifo_with_messages_under_way():
    a, b = End("a", fifo=False), End("b", fifo=False)
    frames = a.send(1, 2, 3, 4)
    b.receive("a", frames[1:2])
    assert b.ticks() == [[2]]
    b.start(fifo=True)
    b.receive("a", reversed(frames))
    assert b.ticks() == [[1], [3], [4]]


def test_a_channel_stops_being_fifo_with_messages_under_way():
    a, b = End("a"), End("b")
    frames = a.send(1, 2, 3, 4)
    b.receive("a", [frames[0], frames[3]])
    assert b.ticks() == [[1]]
    b.start(fifo=False)
    b.receive("a", reversed(frames))
    assert b.ticks() == [[4, 3, 2]]


def test_a_receiver_without_its_disk_goes_on_with_the_outbox():
    a, b = End("a"), End("b")
    b.receive("a", a.send(1, 2))
    assert b.ticks() == [[1], [2]]
    a.receive("b", [frame for _, frame in b.delivery.acknowledgements()])
    b = End("b")
    b.receive("a", reversed(a.send(3, 4)))
    assert b.ticks() == [[3], [4]]


to, n, text = variables("to n text")


class Relay(Program):
    burst = input(to=Address, n=int)
    write = input(text=str)
    left = scratch(to=Address, n=int)
    down = channel(to=Address, n=int, fifo=True)
    letter = channel(to=Address, text=str, fifo=True)
    got = table(tick=int, n=int, durable=True)

    left(to, n) <= burst(to, n)
    left(to, n - 1) <+ left(to, n) & (n > 0)
    down(to, n // 2) <~ left(to, n)
    letter("b", text) <~ write(text)
    got(tick_number(), 12 // (n - 1)) <= down(_, n)


relays = Cluster(node=Relay * 2)


def core_of(name, evaluator, is_lent, fifo=True):
    made = compile(Relay)
    collections = (replace(one, fifo=one.fifo and fifo) for one in made.program.collections)
    made = replace(made, program=replace(made.program, collections=tuple(collections)))
    running = make_evaluator(
        made.program, made.externals, node=name, which=evaluator
    )
    config = CoreConfig(NODES, "1", has_disk=True, send_early=print, is_lent=is_lent)
    core = Core(made.program, running, config)
    step(core)
    return core


def step(core):
    ready = core.tick(0.0, bool)
    core.writes(syncing=True)
    acknowledgements = core.mark_synced()
    return ready, [frame for _, frame in core.frames(ready)], acknowledgements


CORES = pytest.mark.parametrize("kind", [("reference", False), ("engine", False), ("engine", True)])


@CORES
def test_ticks_of_one_commit_stay_apart_and_share_a_commit_again(kind):
    a, b = core_of("a", *kind), core_of("b", *kind)
    a.evaluator.insert("burst", [("b", 9)])
    _, frames, _ = step(a)
    assert len(frames) == 10
    for frame in reversed(frames):
        b.receive_durable("a", frame)

    def got():
        return [quotient for _, quotient in b.evaluator.contents("got")]

    # The seventh message fails.  It must not count as taken before its tick has rejected it.
    ready, _, ((_, acknowledgement),) = step(b)
    assert got() == [4, 4, 6, 6, 12, 12] and ready.again and not ready.recovery
    a.receive_durable("b", acknowledgement)
    assert a.delivery.unacknowledged() == {"b": 7}
    for _twice in range(2):
        assert [one.row for one in step(b)[0].recovery.rejected] == [("b", 1)]
    step(b)
    assert got()[6:] == [-12, -12] and not b.delivery.waiting


@CORES
def test_equal_rows_of_two_ticks_are_two_messages_on_any_durable_channel(kind):
    a = core_of("a", *kind, fifo=False)
    a.evaluator.insert("burst", [("b", 9)])
    assert len(step(a)[1]) == 10


@CORES
def test_a_large_tick_is_one_message(kind):
    a = core_of("a", *kind)
    a.evaluator.insert("write", [(letter * (FRAME_LIMIT // 2),) for letter in "abcde"])
    assert len(step(a)[1]) == 1


@pytest.mark.slow
@async_test
async def test_a_failing_message_is_rejected_in_its_turn_on_real_nodes(tmp_path):
    async with (
        launch(f"{__file__}:relays", coordinate=False, data=tmp_path) as cluster,
        cluster.connect("node-0") as a,
        cluster.connect("node-1") as b,
    ):
        for _burst in range(20):
            await a.insert("burst", [("node-1", 9)])
        await cluster.quiet()
        got = [quotient for _, quotient in await b.contents("got")]
        assert got == [4, 4, 6, 6, 12, 12, -12, -12] * 20
        assert len(await b.rejected_rows()) == 2 * 20


async def kill_the_chain(folder, times):
    told, chance = [], random.Random(times)
    target = f"{HERE.parent}/simulation/chained.py:cluster"
    async with launch(target, coordinate=False, data=folder) as cluster:
        names, events = [*cluster.members], itertools.count()

        async def check():
            pass

        def victims():
            return chance.sample(names, chance.choice((1, 2)))

        load = partial(insert_rows, cluster, "head-0", "event", ((n,) for n in events), told)
        async with going_on([load]):
            await killed(cluster, victims, times, chance, lambda: len(told), check)
        async with cluster.connect("head-0") as head:
            await head.insert("event", [(next(events),) for _ in range(3000)])
        await cluster.quiet()
        latest = set()
        for name in names:
            async with cluster.connect(name) as node:
                latest.update(await node.contents("latest"))
                assert name == "head-0" or await node.contents("wrong") == []
        ((_, number),) = latest
        assert number >= len(told) + 3000


@pytest.mark.slow
def test_a_chain_of_processes_keeps_its_order_whoever_is_killed(tmp_path):
    asyncio.run(kill_the_chain(tmp_path, 3))


@pytest.mark.campaign
def test_fifty_kills_in_a_chain(tmp_path):
    asyncio.run(kill_the_chain(tmp_path, 50))
