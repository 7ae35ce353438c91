"""A lossy row may be lost, but keeps its place.  It needs no write, and waits for no dead node."""

import asyncio
import random
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import compile, ir, launch, simulate
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.node.group.rebuilt_peers import message_gaps, progress_with
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.operate.mechanism_changes import mechanism_changes
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from tests.runtime.node.step.test_fifo_channels import COLUMNS, EndWithReads
from tests.runtime.node.support import async_test
from tests.runtime.simulation import heartbeats
from tests.waiting import until

IN_MEMORY, STORING = (f"{heartbeats.__file__}:{name}" for name in ("cluster", "storing"))


class End(EndWithReads):
    more_channels = (
        *EndWithReads.more_channels,
        ir.Collection("beat", "channel", COLUMNS, loss="lossy"),
        ir.Collection("news", "channel", COLUMNS, durable=True, fifo=True, loss="bounded"),
    )

    def take(self):
        """Return the item of the next tick, in a list."""
        frames = [rows_in_frame(frame) for _, frame in self.delivery.take()]
        assert len(frames) <= 1
        return [item for frame in frames for rows in frame.values() for _, item in rows]


def exchange(a, b):
    """Repeat the outbox once, over a network without faults.  Return the items that are taken."""
    taken = []
    a.delivery.repeat(["b"])
    while frames := a.delivery.due():
        b.receive("a", (frame for _, frame in frames))
        while b.delivery.waiting:
            taken += b.take()
        b.commit()
        a.receive("b", (frame for _, frame in b.delivery.acknowledgements()))
    return taken


def through_crashes(chance):
    """Return the channel of each message, and the messages whose effects have survived."""
    ends = {name: End(name) for name in "ab"}
    a, b = ends.values()
    flying, sent, stored, in_memory = [], [], [], []

    def send():
        sent.append(chance.choice(["down", "beat", "beat", "beat"]))
        flying.extend(("a", "b", frame) for frame in a.send(len(sent) - 1, wire=sent[-1]))

    def take():
        items = b.take()
        in_memory.extend(items)
        has_writes = any(sent[item] == "down" for item in items) or chance.random() < 0.2
        b.commit(has_writes)
        if has_writes:  # a write may depend on all that the node has taken
            stored.extend(in_memory)
            in_memory.clear()
        flying.extend(("b", *frame) for frame in b.delivery.acknowledgements())

    def carry():
        some = chance.sample(flying, (len(flying) + 1) // 2)
        for sender, receiver, frame in some:
            ends[receiver].delivery.receive(sender, frame)
        flying[:] = [one for one in flying if chance.random() < 0.6]

    def repeat():
        a.delivery.repeat(["b"])
        flying.extend(("a", *frame) for frame in a.delivery.due())

    def crash():
        in_memory.clear()
        b.start()

    for _step in range(300):
        chance.choice((*(send, take, carry) * 4, repeat, a.start, crash))()
    for _round in range(100):
        for step in (repeat, carry, take):
            step()
    assert not a.delivery.unacknowledged()
    return sent, stored + in_memory


@pytest.mark.slow
@pytest.mark.parametrize("reserve", [2, 1_000])
def test_no_row_is_taken_twice_or_late_and_no_kept_row_is_lost(monkeypatch, reserve):
    monkeypatch.setattr(durable_delivery, "RESERVE", reserve)
    beats = Counter()
    for seed in range(25):
        sent, taken = through_crashes(random.Random(seed))
        assert taken == sorted({*taken})
        assert {item for item, wire in enumerate(sent) if wire == "down"} <= {*taken}
        beats.update(item in taken for item, wire in enumerate(sent) if wire == "beat")
    assert min(beats[True], beats[False]) > 100


def test_a_lost_row_holds_up_nothing_and_is_ignored_if_it_comes_late():
    a, b = End("a"), End("b")
    late, second = a.send(0, 1, wire="beat")
    b.receive("a", [second, *a.send(2), late])
    assert [b.take(), b.take(), b.take()] == [[1], [2], []]


def test_lossy_rows_cost_no_write_and_no_acknowledgement():
    a, b = End("a"), End("b")
    before = {**a.disk}, {**b.disk}
    b.receive("a", a.send(*range(50), wire="beat"))
    assert [b.take() for _ in range(50)] == [[item] for item in range(50)]
    assert not (a.delivery.unfinished or b.delivery.unfinished or a.delivery.unacknowledged())
    assert (a.disk, b.disk) == before


def test_lossy_rows_leave_no_gap_for_the_rebuild_of_their_receiver():
    a, b = End("a"), End("b")
    a.send(0)
    assert exchange(a, b) == [0]
    a.send(1, 2, wire="beat")
    a.commit()
    assert message_gaps(progress_with("b", a.disk), progress_with("a", b.disk)) == (0, 0)


def test_after_a_long_outage_one_repetition_brings_all_kept_rows():
    a, b = End("a"), End("b")
    for item in range(20):
        a.send(-1, -1, wire="beat")
        a.send(item)
        a.send(-1, wire="beat")
        a.start()  # each start leaves a gap
    assert [item for item in exchange(a, b) if item >= 0] == [*range(20)]
    assert not (a.delivery.unacknowledged() or b.delivery.has_early)


def test_only_kept_rows_pile_up_for_a_silent_node(monkeypatch):
    monkeypatch.setattr(durable_delivery, "BACKLOG", 5)
    a, b = End("a"), End("b")
    a.send(0)
    a.delivery.repeat(["b"])
    a.send(*range(100, 200), wire="beat")
    a.send(*range(1, 100), wire="news")
    a.send(5)
    assert exchange(a, b) == [0, 1, 2, 3, 4, 5]
    a.send(*range(10), wire="news")  # a node that answers loses nothing
    assert exchange(a, b) == [*range(10)]


@pytest.mark.slow
@pytest.mark.parametrize("target", [IN_MEMORY, STORING])
def test_simulated_heartbeats_keep_their_order_through_restarts(target):
    @simulate(
        target, coordinate=False, seeds=12, faults="network,delay=0.2,duplicate=0.2,restart=6"
    )
    def rising(run):
        for level in range(60):
            run.insert("source-0", "level", (level,))
            run.go(0.04)
            assert not run.world.nodes["sink-0"].up or run.rows("sink-0", "fell") == []
        run.quiet()
        run.insert("source-0", "level", (60,))
        run.quiet()
        assert run.rows("sink-0", "latest") == [(0, 60)]

    rising()


@pytest.mark.slow
def test_simulated_nodes_repeat_a_standing_row_ever_less_often_and_write_nothing(monkeypatch):
    @simulate(STORING, coordinate=False, seeds=1, faults="none")
    def standing(run):
        run.insert("source-0", "add", (7,))
        run.go(30)
        assert run.rows("sink-0", "waiting") == [(7,)] and run.world.messages < 30
        run.insert("sink-0", "begin", (True,))
        run.quiet()
        assert run.rows("sink-0", "got") == [(7,)]
        assert "offer" in run.why("sink-0", "got(7)")
        written = []
        monkeypatch.setattr(SimulatedDisk, "write", lambda _, writes: written.extend(writes))
        run.insert("source-0", "level", (1,))
        run.go(10)
        assert run.world.messages > 400 and written == []

    standing()


def test_a_channel_may_become_lossy_one_node_after_the_other():
    new = compile(heartbeats.Sink).program
    old = replace(new, collections=tuple(replace(one, loss="") for one in new.collections))
    changes = {one.what: one.can_roll for one in mechanism_changes("sink", old, new, new)}
    assert changes == {f"+ lossy delivery of Wire.{name}": True for name in ("beat", "offer")}


async def until_it_holds(node, table, rows):
    async def has_the_rows():
        return await node.contents(table) == rows

    await until(has_the_rows)


@pytest.mark.slow
@async_test
async def test_processes_repeat_lossy_rows_without_a_commit_or_a_backlog(tmp_path: Path):
    async with (
        launch(STORING, coordinate=False, data=tmp_path) as cluster,
        cluster.connect("source-0") as source,
    ):
        async with cluster.connect("sink-0") as sink:
            await source.insert("add", [(7,)])
            await until_it_holds(sink, "waiting", [(7,)])
            await sink.insert("begin", [(True,)])
            await until_it_holds(sink, "got", [(7,)])
            before = await cluster.quiet()
            for level in range(20):
                await source.insert("level", [(level,)])
                await until_it_holds(sink, "latest", [(0, level)])
            for name, status in (await cluster.status()).items():
                assert status["counters"]["commits"] == before[name]["counters"]["commits"]
        cluster.kill("sink-0")
        await cluster.wait_for("dead", "sink-0")
        sent = (await source.status())["counters"]["rows_out"]
        while (status := await source.status())["counters"]["rows_out"] < sent + 20:
            await asyncio.sleep(0.05)
        assert not status["unacknowledged"]
        await cluster.restart("sink-0")
        async with cluster.connect("sink-0") as sink:
            await until_it_holds(sink, "waiting", [(7,)])
            await until_it_holds(sink, "latest", [(0, 19)])
