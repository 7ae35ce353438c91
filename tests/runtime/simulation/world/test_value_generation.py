"""Rows are made up so that the rules of the program fire."""
# fmt: off

from itertools import pairwise
from pathlib import Path

import pytest

from bloomish import (
    Address,
    Any,
    Bool,
    Cluster,
    GCounter,
    Key,
    LWWRegister,
    MapUnion,
    Max,
    Min,
    Program,
    SetUnion,
    _,
    channel,
    count,
    each,
    here,
    input,
    invariant,
    max_,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.runtime.simulation.world.program_slicing import Dependencies, slice_cluster
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import (
    inserts_from_feeds,
    overlapping_inserts,
    random_inserts,
)
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.evaluate.randomprograms import Highest

item, n, node, what, who, words = variables("item n node what who words")


class Wire(Program):
    order = channel(to=Address, what=str, item=str, n=int)


class Client(Wire):
    shops = roster("shop")
    ask = input(what=str, item=str, n=int)

    Wire.order(node, what, item, n) <~ ask(what, item, n) & shops(node)


class Shop(Wire):
    bought = table(item=str, n=int)
    sold = table(item=str)
    many = table(item=str)
    few = table(item=str)
    wrong = invariant(n=int)

    bought(item, n) <= Wire.order(_, what, item, n) & (what == "buy")
    sold(item) <= Wire.order(_, "sell", item, _)
    many(item) <= bought(item, n) & (n > 100)
    few(item) <= bought(item, n) & (5 >= n)
    wrong(n) <= bought(_, n) & (n == -7)


class Typed(Program):
    told = channel(
        to=Address,
        who=Address,
        raw=bytes,
        any=Any,
        top=Max(int),
        words=SetUnion(str),
        last=LWWRegister(int),
        c=GCounter,
        on=Bool,
        rates=MapUnion(str, Min(float)),
    )
    golden = table(who=Address)
    rare = scratch(who=Address)

    golden(who) <= told(_, who, _, _, _, words, _, _, _, _) & words.contains("gold")
    rare(who) <= told(_, who, _, _, _, words, _, _, _, _) & each(what, words) & (what == "rare")


market = Cluster(client=Client * 1, shop=Shop * 1)
typed = Cluster(typed=Typed * 2)


def simulated(name: str) -> SimulatedCluster:
    return cluster_of_target(load(f"{__file__}:{name}"))


@pytest.mark.slow
def test_constants_reach_the_input_through_other_rules_and_nodes() -> None:
    rows = [one.rows[0] for one in overlapping_inserts(simulated("market"), 2)]
    assert [row[0] for row in rows] == ["buy", "sell"]
    drawn = {row for seed in range(30) for one in random_inserts(simulated("market"), seed, 3, 100)
             for row in one.rows}  # fmt: skip
    assert {"buy", "sell"} < {what for what, _, _ in drawn}
    numbers = {n for _, _, n in drawn}
    assert {101, 100, 5, 6} < numbers
    assert -7 not in numbers, "a row that violates a property by itself proves nothing"


def test_a_question_about_one_collection_needs_only_what_it_depends_on() -> None:
    whole = simulated("market")
    dependencies = Dependencies(whole)
    causes = dependencies.transitive_dependencies([("shop-0", "many"), ("shop-0", "sold")])
    assert dependencies.count_rules(causes) == 3
    client, shop = slice_cluster(whole, causes).members
    assert [c.name for c in client.program.collections] == ["order", "shops", "ask"]
    assert [c.name for c in shop.program.collections] == ["order", "bought", "sold", "many"]
    assert [rule.head for rule in shop.program.rules] == ["bought", "sold", "many"]
    _, nothing = slice_cluster(
        whole, dependencies.transitive_dependencies([("client-0", "ask")])
    ).members
    assert not nothing.program.collections


@pytest.mark.slow
def test_every_type_has_values() -> None:
    made = overlapping_inserts(simulated("typed"), 2)
    assert len(made) == 4
    for one in made:
        _to, who, raw, _some, top, words, (_stamp, last), counts, on, rates = one.rows[0]
        assert who in simulated("typed").nodes
        assert isinstance(top, int) and isinstance(last, int)
        assert words <= {"gold", "rare"}
        assert dict(counts).keys() <= {*simulated("typed").nodes, "stranger-1", "stranger-2"}
        ((name, rate),) = rates
        assert list(map(type, (on, name, rate, raw))) == [bool, str, float, bytes]
    assert all(one.rows != other.rows for one, other in pairwise(made))
    drawn = [one.rows[0] for one in random_inserts(simulated("typed"), 0, 50, 100)]
    assert len(drawn) == 100
    # A few different values of each type, so that rows meet.
    different = [len({row[column] for row in drawn}) for column in range(len(drawn[0]))]
    assert different[:2] == [2, 2] and all(1 < one for one in different)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("seed", range(3))
def test_the_same_seed_makes_the_same_rows(seed: int) -> None:
    assert random_inserts(simulated("market"), seed, 3, 100) == random_inserts(
        simulated("market"), seed, 3, 100
    )


class Shapes(Program):
    """Inputs of several shapes."""

    keyed = input(item=Key(str), n=int, what=str)
    merged = input(item=Key(str), n=Max(int))
    plain = input(n=int, item=str, rate=float)
    flag = input(on=bool)
    raw = input(data=bytes)
    greet = input(who=Address)
    command = input(what=str, item=str, n=int)
    known = table(what=str, item=str)

    known <= [("old", "old")]
    known("", "") <= command("put", "a", _)
    known("", "") <= command(what, item, n) & (what == "get") & (item == "b") & (n != 7)
    known(what, what) <= keyed(_, _, what) & known(what, _)


def made(name: str, collection: str, rows: int, all_numbers: bool = False) -> list[object]:
    inserts = overlapping_inserts(simulated(name), rows, all_numbers)
    return [row for one in inserts if one.collection == collection for row in one.rows]


@pytest.mark.slow
def test_few_rows_agree_in_as_many_columns_as_they_can() -> None:
    assert made("Shapes", "keyed", 2) == [("item 1", 1, "old"), ("item 2", 1, "old")]
    assert made("Shapes", "merged", 2) == [("item 1", 1), ("item 1", 2)]
    assert made("Shapes", "plain", 2) == [(1, "item 1", 1), (1, "item 1", 2)]
    assert made("Shapes", "plain", 5, True)[2:] == [(n, "item 1", n) for n in (3, 6, 7)]
    assert {type(row[2]) for row in made("Shapes", "plain", 5)[3:]} == {float}
    assert made("Shapes", "flag", 3) == [(True,), (False,), (True,)]
    assert made("Shapes", "raw", 4) == [(b"data %d" % n,) for n in (1, 2, 3, 1)]
    assert made("Shapes", "greet", 2) == [("shapes-0",), ("stranger-1",)]
    assert made("Shapes", "command", 5) == [
        ("put", "a", 7), ("get", "a", 7), ("put", "b", 7), ("get", "b", 7), ("put", "a", 8),
    ]


def test_random_rows_keep_the_promise_of_a_key_and_have_few_values() -> None:
    inserts = random_inserts(simulated("Shapes"), 0, 60, 1000)
    times = [one.time for one in inserts]
    assert times == sorted(times) and 0 <= times[0] < 50 and 950 < times[-1] < 1000

    def column(name: str, position: int) -> list[object]:
        return [one.rows[0][position] for one in inserts if one.collection == name]

    assert sorted(column("keyed", 0)) == ["item 1", "item 2", "item 3"]
    assert len(column("merged", 0)) == 60
    assert set(column("plain", 2)) == {0, 1, 2} and set(column("flag", 0)) == {True, False}
    numbers = column("plain", 0)
    assert 20 < sum(number in (0, 1, 2) for number in numbers) < 45 and max(numbers) > 50
    assert 30 < column("command", 2).count(7) < 55
    assert inserts != random_inserts(simulated("Shapes"), 1, 60, 1000)


class Measured(Program):
    """A maximum is one of the values, and a count is not."""

    counted = input(n=int)
    compared = input(n=int)
    many = scratch(n=int)
    most = scratch(n=int)
    found = table(n=int)

    many(count(n)) <= counted(n)
    most(max_(n)) <= compared(n)
    found(0) <= many(50)
    found(0) <= most(n) & (n < 20) & (n >= 10)


def test_constants_pass_through_a_maximum_but_not_through_a_count() -> None:
    assert made("Measured", "counted", 1) == [(1,)]
    assert made("Measured", "compared", 4) == [(19,), (20,), (10,), (9,)]


class Mixed(Program):
    """Compares its inputs with constants of several types."""

    text = input(what=str)
    raw = input(data=bytes)
    anything = input(value=Any)
    own = input(top=Highest)
    pair = input(both=tuple[int, int])
    shifted = input(n=int)
    bounded = input(n=int, last=int)
    huge = input(n=int)
    last = input(n=int, what=str)
    found = table(n=int)

    found(0) <= text(what) & (what < "m") & (here == "nobody")
    found(0) <= raw(b"key")
    found(0) <= anything("word")
    found(0) <= shifted(n) & (n % 1000 != n) & (n > 2.5)
    found(0) <= bounded(n, _) & (n > 100)
    found(0) <= huge(n) & (n > 9_223_372_036_854_775_807)
    found(0) <= last(_, "on") & last(_, "off")


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize(
    ("collection", "rows"),
    [
        ("text", [("m",), ("what 1",)]),
        ("raw", [(b"key",), (b"data 1",)]),
        ("anything", [("word",), (1,)]),
        ("own", [(1,), (2,)]),
        ("pair", [((1, 1),), ((2, 2),)]),
        ("shifted", [(1,), (2,)]),
        ("bounded", [(101, 1), (101, 2)]),
        ("last", [(1, "on"), (1, "off"), (1, "what 1")]),
    ],
)
def test_a_column_gets_the_constants_of_its_type_that_it_is_compared_with(
    collection: str, rows: list[object]
) -> None:
    assert made("Mixed", collection, len(rows)) == rows


def test_a_value_that_its_column_cannot_hold_is_left_out() -> None:
    assert made("Mixed", "huge", 2) == [(2**63 - 1,)]
    drawn = random_inserts(simulated("Mixed"), 0, 20, 100)
    assert max(one.rows[0] for one in drawn if one.collection == "huge") == (2**63 - 1,)


def test_the_rows_of_a_file_are_spread_over_time_and_nodes(tmp_path: Path) -> None:
    file = tmp_path / "flags.jsonl"
    file.write_text("[true]\n[false]\n[true]\n")
    for target, nodes in (("s:flag", "010"), ("s-1:flag", "111")):
        inserts = inserts_from_feeds([f"{target}={file}"], 400, simulated("shapes"))
        assert [(one.time, one.node, one.rows) for one in inserts] == [
            (time, f"s-{number}", ((on,),))
            for time, number, on in zip((100, 200, 300), nodes, (True, False, True), strict=True)
        ]


shapes = Cluster(s=Shapes * 2)


BANK = """
from bloomish import *
a, b, n, node, r, t = variables("a b n node r t")
class Bank(Program):
    peers = roster("bank")
    open = input(request=str, account=str, owner=str)
    move = input(request=str, source=str, target=str, note=str)
    opened = channel(to=Address, request=str, account=str, owner=str)
    accounts = table(account=Key(str), owner=str)
    moved = output(pair=(str, str))
    opened(node, r, a, b) <~ open(r, a, b) & peers(node) & (b != "nobody")
    accounts(a, b) <+ opened(_, _, a, b) & notin(accounts(a, _))
    moved((a, t)) <= move(_, a, b, t) & accounts(a, _) & accounts(b, _)
cluster = Cluster(bank=Bank * 3)
"""


@pytest.mark.parametrize("coordinate", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_texts_are_named_after_their_columns_and_none_comes_from_a_protocol(tmp_path, coordinate):
    (tmp_path / "bank.py").write_text(BANK)
    cluster = load_cluster(TargetSpec(str(tmp_path / "bank.py"), coordinate))
    inserts = random_inserts(cluster, 1, 20, 1_000)

    def nouns(collection: str, column: int) -> set[str]:
        rows = (one.rows[0] for one in inserts if one.collection == collection)
        return {row[column].rstrip(" 0123456789") for row in rows}

    accounts = (nouns("open", 1), nouns("move", 1), nouns("move", 2))
    assert all(some - {"nobody"} == {"account"} for some in accounts)
    assert nouns("open", 2) == {"owner", "nobody"} and nouns("move", 3) - {"nobody"} == {"note"}
    assert len({one.rows[0][0] for one in inserts}) == len(inserts) == 120
