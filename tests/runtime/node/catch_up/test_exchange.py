"""The exchange between evaluators, without nodes: what travels, and when a node waits."""

import random

import pytest

import bloomish
from bloomish import Address, Key, Program, SetUnion, _, channel, converged, input, table, variables
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import MalformedMessage, MessageKind, pack
from bloomish.runtime.node.catch_up import hash_ranges
from bloomish.runtime.node.catch_up.exchange import CatchUp, Timing
from bloomish.runtime.node.catch_up.merge_rules import add_merge_rules, sharing_of
from tests.runtime.evaluate.test_increases import LATTICES

k, v = variables("k v")
TIMING = Timing(period=30.0, patience=1.0)
EVALUATORS = ("engine", "reference")


def program_with(lattice):
    class Replica(Program):
        put = input(k=Key(int), v=lattice)
        tell = channel(to=Address, k=int, v=lattice)
        store = table(k=Key(int), v=lattice)
        store <= put
        store(k, v) <= tell(_, k, v)
        converged(store)

    return bloomish.compile(Replica).program


class Replicas:
    """Nodes whose rules send nothing, so that only the exchange can bring rows."""

    def __init__(self, lattice=None, which=("auto", "auto")):
        program = program_with(lattice or SetUnion(int))
        rosters = {"replica": [*"abc"[: len(which)]]}
        self.nodes, self.exchanges = {}, {}
        for name, kind in zip(rosters["replica"], which, strict=True):
            sharing = sharing_of(program, name, rosters, ())
            node = make_evaluator(add_merge_rules(program, sharing), node=name, which=kind)
            self.nodes[name], self.exchanges[name] = node, CatchUp(node, sharing, name)
        self.now, self.sizes = 0.0, []
        self.copies = lambda frame: 1
        self.merges = True

    def put(self, name, rows):
        self.nodes[name].insert("put", rows)
        self.nodes[name].tick()

    def start(self, *names):
        for name, exchange in self.exchanges.items():
            exchange.start(self.now, TIMING, 2.0 if name in names else None)

    def run(self, seconds=0.0):
        end = self.now + seconds
        while (due := min(one.next_step() for one in self.exchanges.values())) <= end:
            self.now = max(self.now, due)
            for name, exchange in self.exchanges.items():
                for to, frame in exchange.advance(self.now):
                    self.sizes.append(len(frame))
                    for _copy in range(self.copies(frame)):
                        self.exchanges[to].receive(name, frame, self.now)
                if exchange.piece is not None:
                    exchange.merge_piece(is_alone=True)
                    if not self.merges:
                        self.nodes[name].set_arrivals([])
                    self.nodes[name].tick()
        self.now = end

    def stores(self):
        return [order_key(tuple(node.contents("store"))) for node in self.nodes.values()]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("name", LATTICES)
def test_both_evaluators_end_with_the_merge_however_the_values_are_cut(name, monkeypatch):
    lattice, make = LATTICES[name]
    monkeypatch.setattr(hash_ranges, "FEW", 2)
    for seed in range(6):
        chance = random.Random(seed)
        monkeypatch.setattr(hash_ranges, "STEP", chance.choice([1, 3, 100]))
        monkeypatch.setattr(hash_ranges, "PIECE", chance.choice([1, 40, 1000]))
        replicas = Replicas(lattice, (*EVALUATORS, EVALUATORS[seed % 2]))
        whole = Replicas(lattice)
        for _row in range(40):
            rows = [(chance.randrange(4), make(chance))]
            whole.put("a", rows)
            for node in chance.sample("abc", chance.randint(1, 3)):
                replicas.put(node, rows)
        replicas.start(chance.choice("abc"))
        replicas.run()
        assert replicas.stores() == whole.stores()[:1] * 3
        replicas.sizes.clear()
        replicas.run(TIMING.period)
        assert len(replicas.sizes) == 12, "equal tables have other digests in the two evaluators"


@pytest.mark.slow
def test_the_traffic_follows_the_difference_and_not_the_table():
    replicas = Replicas()
    rows = [(key, {key}) for key in range(50_000)]
    replicas.put("a", rows)
    replicas.put("b", rows[10:])
    replicas.start("b")
    replicas.run()
    assert replicas.nodes["b"].count("store") == len(rows)
    assert sum(replicas.sizes) < 6_000


@pytest.mark.slow
def test_a_large_value_travels_in_pieces_under_a_megabyte():
    replicas = Replicas(SetUnion(str))
    replicas.put("a", [(0, {f"{item:0>1000}" for item in range(3_000)})])
    replicas.start("b")
    replicas.run()
    assert replicas.nodes["b"].contents("store") == replicas.nodes["a"].contents("store")
    assert max(replicas.sizes) < 1_000_000 and sum(replicas.sizes) < 3_050_000


@pytest.mark.parametrize("seed", range(5))
def test_lost_and_repeated_messages_only_delay_it(seed):
    chance = random.Random(seed)
    replicas = Replicas()
    replicas.copies = lambda frame: chance.choice([0, 1, 1, 1, 1, 2])
    replicas.put("a", [(key, {1}) for key in range(200)])
    replicas.put("b", [(key, {2}) for key in range(100, 300)])
    replicas.start("b")
    replicas.run(10 * TIMING.period)
    merged = [(key, frozenset([1] * (key < 200) + [2] * (key >= 100))) for key in range(300)]
    assert [node.contents("store") for node in replicas.nodes.values()] == [merged, merged]


def test_a_row_that_changes_during_the_comparison_is_given_all_the_same():
    replicas = Replicas(bloomish.Max(int))
    replicas.put("a", [(0, 1)])

    def change(frame):
        if b"rows" in frame:
            replicas.put("a", [(0, 2)])
        return 1

    replicas.copies = change
    replicas.start("b")
    replicas.run()
    assert replicas.nodes["b"].contents("store") == [(0, 2)]


def test_a_silent_peer_holds_the_inputs_briefly_unless_the_disk_was_lost():
    replicas = Replicas()
    replicas.copies = lambda frame: 0
    replicas.start("b")
    exchange = replicas.exchanges["b"]
    replicas.run(1)
    assert exchange.waits_for(replicas.now) == ["a"]
    replicas.run(1)
    assert exchange.waits_for(replicas.now) == []
    exchange.has_lost_disk = lambda: True
    assert exchange.waits_for(replicas.now) == ["a"]
    replicas.copies = lambda frame: 1
    replicas.run(TIMING.patience)
    assert exchange.waits_for(replicas.now) == []


def test_a_difference_is_reported_after_two_rounds_without_change_and_until_it_ends():
    replicas = Replicas()
    replicas.merges = False
    replicas.put("a", [(0, {1})])
    replicas.start("b")
    exchange = replicas.exchanges["b"]
    replicas.run()
    replicas.put("a", [(0, {2})])
    replicas.run(TIMING.period)
    assert exchange.differences() == {}
    replicas.run(TIMING.period)
    assert exchange.differences() == {"store": ["a"]}
    replicas.merges = True
    replicas.run(TIMING.period)
    assert exchange.differences() == {}


@pytest.mark.parametrize(
    "message",
    [
        [None, "other", None],
        [["s", 1], "ranges", None],
        [["s", 1], "ranges", ["no table", [[0, 64, True, b""]]]],
        [["b", 0], "answer", {"store": 1}],
    ],
)
def test_a_malformed_message_ends_only_its_own_exchange(message):
    replicas = Replicas()
    replicas.put("a", [(0, {1})])
    exchange = replicas.exchanges["b"]
    with pytest.raises(MalformedMessage):
        exchange.receive("a", pack([MessageKind.COMPARE, *message]), 0.0)
        exchange.advance(0.0)
    replicas.start("b")
    replicas.run()
    assert replicas.nodes["b"].count("store") == 1
