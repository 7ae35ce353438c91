"""The engine's copy of the durable channels decides as `DurableDelivery` does."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from bloomish import ir
from bloomish.runtime.evaluate.changes import join_changes, unpack_changes
from bloomish.runtime.network.framing import MalformedMessage, MessageKind, pack, rows_in_frame
from bloomish.runtime.node.step import durable_delivery
from bloomish.runtime.node.step.durable_delivery import DurableDelivery

NativeDelivery = pytest.importorskip("bloomish.runtime.node.step.native_delivery").NativeDelivery
NativeEvaluator = pytest.importorskip("bloomish.runtime.evaluate.native_evaluator").NativeEvaluator

NODES = ("a", "b", "c")


def channel(name, keys, durable, fifo=False):
    types = {"to": "Address", "item": "Any", "price": "int"}
    columns = (ir.Column(c, ir.Plain(types[c]), key=n < keys) for n, c in enumerate(types))
    return ir.Collection(name, "channel", tuple(columns), durable=durable, fifo=fifo)


CHANNELS = (
    channel("hint", 0, False),
    channel("offer", 2, True),
    channel("order", 0, True),
    channel("step", 0, True, fifo=True),
    replace(channel("look", 0, True, fifo=True), for_reads=True),
    replace(channel("beat", 0, False), loss="lossy"),
    replace(channel("news", 0, True, fifo=True), loss="bounded"),
)
PROGRAM = ir.Program("Shop", CHANNELS, ())


def rows_of_tick(evaluator):
    evaluator.tick()
    return {one.name: rows for one in CHANNELS if (rows := evaluator.contents(one.name))}


class Pair:
    """Both copies for one node.  Each call goes to both, and must have equal results."""

    def __init__(self, name, stream, disk, now):
        self.evaluators = [NativeEvaluator(PROGRAM, node=name) for _ in range(2)]
        self.both = (
            DurableDelivery(PROGRAM, name, NODES, stream, durable_delivery.usual_room()),
            NativeDelivery(
                PROGRAM, self.evaluators[1], NODES, stream, durable_delivery.usual_room()
            ),
        )
        self.disk = {table: set(rows) for table, rows in disk.items()}
        assert self.call("load", self.disk | {"own": [(1,)]}, now) == {"own": [(1,)]}
        self.reads = 0
        if now:
            self.call("reserve_numbers")

    def call(self, method, *arguments):
        python, native = (getattr(one, method)(*arguments) for one in self.both)
        if method in ("acknowledgements", "behind"):
            python, native = sorted(python), sorted(native)
        if method == "due":  # only the order for each receiver matters
            python, native = (sorted(found, key=lambda one: one[0]) for found in (python, native))
        assert python == native, method
        assert len({(bool(one.waiting), one.unfinished, one.sends) for one in self.both}) == 1
        assert len({(one.has_early, one.must_sync) for one in self.both}) == 1
        return python

    def tick(self):
        """Return how many messages the tick takes."""
        frames, irregular = (one.take() for one in self.both)
        assert not irregular
        for _, frame in frames:
            self.evaluators[0].receive(frame)
        python, native = map(rows_of_tick, self.evaluators)
        assert python == native
        return len(frames)

    def commit(self, has_writes=False):
        changes = self.call("packed_changes", has_writes)
        for table, (removed, added) in unpack_changes(join_changes(changes)):
            rows = self.disk.setdefault(table, set())
            assert rows >= {*removed}
            self.disk[table] = rows.difference(removed).union(added)
        for receiver, after in self.call("wanted_from_disk").items():
            stored = sorted(row[1:] for row in self.disk["-outbox"] if row[0] == receiver)
            self.call("read_back", receiver, [row for row in stored if row[0] > after])
            self.reads += 1
        self.call("backlogs")
        self.call("last_numbers")
        return self.call("acknowledgements") + self.call("due")


def play(seed):
    chance, seen, flying = Random(seed), Counter(), []
    pairs = {name: Pair(name, "first", {}, 0.0) for name in NODES}

    def frame(sender):
        to = chance.choice([*NODES, "stranger"])
        items = (0, 300, "nut", b"x" * 300, (1, ("bolt", None)))
        rows = {
            one.name: [(to, chance.choice(items), chance.randrange(2))]
            for one in CHANNELS
            if chance.random() < (0.3 if one.fifo else 0.6)
        }
        if chance.random() < 0.6:
            wires = chance.choices(["look", "beat", "beat", "news"], k=chance.choice([1, 1, 2]))
            rows = {wire: [(to, chance.choice(items), 0)] for wire in wires}
        drops = pairs[sender].both[0]._may_drop(to, rows)
        seen["dropped " + ("news" if "news" in rows else "beat")] += drops
        return to, pack([MessageKind.ROWS, sender, rows])

    for step in range(600):
        name, leaving = chance.choice(NODES), []
        pair, event = pairs[name], chance.randrange(100)
        if event < 25:
            pair.call("keep", [frame(name) for _ in range(chance.randrange(4))])
            seen["unkept"] += any(one.unkept for one in pair.both[0]._outgoing.values())
            leaving = pair.commit()
        elif event < 55:
            mine = [one for one in flying if one[0] == name and chance.random() < 0.7]
            flying = [one for one in flying if one not in mine or chance.random() < 0.1]
            for _, sender, body in chance.sample(mine, len(mine) * 9 // 10):
                pair.call("receive", sender, body)
            seen["only removals"] += pair.both[0].unfinished and not pair.both[0].must_sync
            leaving = pair.call("due")
        elif event < 85:
            seen["shared tick"] += pair.tick() > 1
            seen["next tick"] += bool(pair.both[0].waiting)
            seen["early"] += pair.both[0].has_early
            leaving = pair.commit(chance.random() < 0.3) if chance.random() < 0.7 else []
        elif event < 93:
            pair.call("repeat", [*pair.call("unacknowledged"), "stranger"])
            seen["behind"] += len(pair.call("behind"))
            leaving = pair.call("due")
        elif event < 94:
            pair.call("drop", [chance.choice(NODES)])
        else:
            disk = pair.disk if chance.random() < 0.5 else {}
            pairs[name] = Pair(name, f"stream {step}", disk, chance.choice([0.0, float(step)]))
        seen["read back"] += pair.reads
        pair.reads = 0
        flying += [(to, name, body) for to, body in leaving]
    return seen


@pytest.fixture
def small_limits(monkeypatch):
    for name, limit in {"WINDOW": 4, "BACKLOG": 5, "STREAMS": 2, "LARGEST": 600}.items():
        monkeypatch.setattr(durable_delivery, name, limit)
    monkeypatch.setattr(durable_delivery, "RESERVE", 3)
    monkeypatch.setattr(durable_delivery, "RESIDENT", 4)
    monkeypatch.setattr(durable_delivery, "RESIDENT_BYTES", 900)


@pytest.mark.slow
def test_both_copies_decide_the_same(small_limits):
    seen = sum(map(play, range(10)), Counter())
    assert min(seen["shared tick"], seen["next tick"], seen["behind"], seen["early"]) > 5, seen
    assert min(seen["only removals"], seen["read back"]) > 5, seen
    assert min(seen["unkept"], seen["dropped beat"], seen["dropped news"]) > 5, seen


@pytest.mark.campaign
def test_both_copies_decide_the_same_with_many_seeds(small_limits, many_seeds):
    assert sum(map(play, many_seeds), Counter())["next tick"]


@pytest.fixture
def evaluator():
    return NativeEvaluator(PROGRAM, node="a")


@pytest.fixture
def native(evaluator):
    return NativeDelivery(PROGRAM, evaluator, NODES, "first")


def test_a_message_of_another_program_has_a_tick_of_its_own(native, evaluator):
    wires = ["order", "unknown", "offer", "hint"]
    for number, wire in enumerate(wires, start=1):
        native.receive(
            "b", pack((MessageKind.KEPT, "first", 1, number, pack({wire: [("a", 1, 1)]})))
        )
    for left, taken in [([], ["order"]), ([["unknown"]], []), ([], ["hint", "offer"])]:
        assert [[*rows_in_frame(frame)] for _, frame in native.take()] == left
        assert [*rows_of_tick(evaluator)] == taken


@pytest.mark.parametrize(
    "message",
    [
        (MessageKind.KEPT, "first", 1, 1, b"\xc1"),
        (MessageKind.KEPT, "first", 1, 1, pack([])),
        (MessageKind.KEPT, "first", 1, 1 << 63, pack({})),
        (MessageKind.KEPT, 7, 1, 1, pack({})),
        (MessageKind.COMMITTED, "first", 1),
        (MessageKind.COMMITTED, "first", 1, ("2",)),
    ],
)
def test_nonsense_is_refused_and_changes_nothing(native, message):
    with pytest.raises(MalformedMessage):
        native.receive("b", pack(message))
    assert not (native.waiting or native.unfinished)
