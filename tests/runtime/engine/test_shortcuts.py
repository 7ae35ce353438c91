"""The engine has shortcuts for usual cases.  Random programs seldom reach the edges of these."""
# fmt: off

import random
from collections.abc import Iterable, Sequence

import pytest

from bloomish import (
    Any,
    Key,
    Max,
    Program,
    _,
    collect,
    count,
    field,
    index,
    input,
    min_,
    notin,
    output,
    scratch,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.notation.terms import lift
from bloomish.runtime.evaluate.evaluator import Arrival, TickFailed
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
how, x, y, z = variables("how x y z")


def agree(program: type[Program], ticks: Iterable[Sequence[Arrival]]) -> None:
    """Compare the engine with the reference after each tick."""
    made = compile(program)
    nodes = [make_evaluator(made.program, which=which) for which in ("engine", "reference")]
    for arrivals in ticks:
        seen = []
        for node in nodes:
            node.set_arrivals(arrivals)
            tick = node.tick()
            seen.append([tick, *(node.contents(c.name) for c in made.program.collections)])
        assert seen[0] == seen[1]


class Contested(Program):
    """Every operator changes the same tables: once, or for as long as an order stands."""

    once = input(how=str, x=int, y=int)
    begin = input(how=str, x=int, y=int)
    end = input(how=str)
    stands = table(how=str, x=int, y=int)
    cell = table(x=Key(int), y=Max(int), durable=True)
    plain = table(x=int, y=int, durable=True)

    stands(how, x, y) <= begin(how, x, y)
    stands(how, x, y) <- stands(how, x, y) & end(how)

    cell(x, y) <= once("=", x, y)
    cell(x, y) <+ once("+", x, y)
    cell(x, y) <- once("-", x, y)
    cell(x, y) <+- once("+-", x, y)
    cell(x, y) <+ stands("+", x, y)
    cell(x, y) <- stands("-", x, y)
    cell(x, y) <+- stands("+-", x, y)
    plain(x, y) <= once("=", x, y)
    plain(x, y) <+ once("+", x, y)
    plain(x, y) <- once("-", x, y)
    plain(x, y) <= stands("=", x, y)
    plain(x, y) <+ stands("+", x, y)
    plain(x, y) <- stands("-", x, y)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_operators_meet_in_every_way(seed: int) -> None:
    chance = random.Random(seed)

    def arrival() -> Arrival:
        name = chance.choice(["once", "once", "begin", "end", "end"])
        row = (chance.choice(["=", "+", "-", "+-"]), chance.randrange(2), chance.randrange(2))
        return name, row[:1] if name == "end" else row

    agree(Contested, ([arrival() for _row in range(chance.randrange(4))] for _tick in range(1_000)))


class Large(Program):
    put = input(x=int, y=int)
    drop = input(below=int)
    edge = table(x=Key(int), y=int)
    onward = scratch(x=int, y=int, z=int)
    unreached = scratch(x=int)
    reached = scratch(y=Key(int), times=int)

    edge(x, y) <+- put(x, y)
    edge(x, y) <- drop(z) & edge(x, y) & (x < z)
    onward(x, y, z) <= edge(x, y) & edge(y, z)
    unreached(x) <= edge(x, _) & notin(edge(_, x))
    reached(y, count()) <= edge(_, y)


@pytest.mark.slow
def test_a_large_table_loses_its_oldest_rows() -> None:
    def puts(keys: range) -> list[Arrival]:
        return [("put", (key, key * len(keys) % 4_999)) for key in keys]

    first, second = ([("drop", (below,))] for below in (100, 3_000))
    agree(Large, [puts(range(4_500)), first, puts(range(0, 6_000, 50)), second, []])


def test_a_large_table_takes_its_first_row_back() -> None:
    rows: list[Arrival] = [("put", (key, 0)) for key in range(600)]
    agree(Large, [rows[:1], rows, [("drop", (1,))], [], rows[:1], []])


class Renewed(Program):
    """Aggregates over tables that often lose all their rows, and get others in the same tick."""

    put = input(how=str, x=int, y=int)
    clear = input(how=str)
    cell = table(x=int, y=int)
    other = table(x=int, y=int)
    least = output(x=int, y=int, times=int)
    paths = output(x=int, times=int)
    alone = output(x=int, y=Any)
    ranked = output(x=int, y=int, z=int)

    cell(x, y) <+ put("cell", x, y)
    cell(x, y) <- clear("cell") & cell(x, y)
    other(x, y) <+ put("other", x, y)
    other(x, y) <- clear("other") & other(x, y)
    least(x, min_(y), count()) <= cell(x, y) & other(_, _)
    paths(x, count()) <= cell(x, y) & cell(y, _)
    alone(x, collect(y)) <= cell(x, y) & notin(other(x, _))
    ranked(x, y, index(y)) <= cell(x, y)


@pytest.mark.slow
def test_aggregates_follow_tables_whose_rows_are_all_new() -> None:
    draw, tables = random.Random(0), ["cell", "other"]

    def tick() -> list[Arrival]:
        rows = [(draw.choice(tables), *draw.choices(range(4), k=2)) for _ in range(5)]
        cleared = draw.sample(tables, draw.randrange(3))
        return [*(("put", row) for row in rows), *(("clear", (how,)) for how in cleared)]

    agree(Renewed, (tick() for _ in range(300)))


class Dispatching(Program):
    """Several rules read one event, each for another name."""

    command = input(how=str, x=Any)
    seen = output(how=str, x=int)

    seen("a", field(x, 1, int)) <= command(_, x) & (field(x, 0, str) == "a")
    seen("b", field(x, 1, int)) <= command(_, x) & (field(x, 0, str) == "b")
    seen("c", field(x, 1, int)) <= command(_, x) & (field(x, 0, str) == "a longer name")
    seen("d", 0) <= command("d", _)
    seen("e", 0) <= command("e", _)
    seen("f", 0) <= command("f", _)


def test_each_name_finds_its_rules() -> None:
    draw, names = random.Random(0), ["a", "b", "a longer name", "d", "e", "f", "nobody's"]

    def command() -> Arrival:
        return "command", (draw.choice(names), (draw.choice(names), draw.randrange(3)))

    agree(Dispatching, ([command() for _ in range(draw.randrange(4))] for _ in range(100)))


@pytest.mark.parametrize("odd", [5, (), (5, 1)])
def test_a_command_without_a_name_fails_although_no_rule_is_for_it(odd: object) -> None:
    node = make_evaluator(compile(Dispatching).program, which="engine")
    node.tick()
    node.insert("command", [("nobody's", odd)])
    with pytest.raises(TickFailed, match="field"):
        node.tick()


class Mirrored(Program):
    """An output that only shows a table has no relation of its own."""

    put = input(how=str, x=int, y=int)
    cell = table(x=Key(int), y=int, durable=True)
    shown = output(x=int, y=int)

    cell(x, y) <+- put("replace", x, y)
    cell(x, y) <- put("drop", x, _) & cell(x, y)
    cell(9, 0) <= put("now", _, _)
    cell(9, 0) <- put("then", _, _)
    shown(x, y) <= cell(x, y)


def test_an_output_shares_the_rows_of_its_table() -> None:
    draw, hows = random.Random(0), ["replace", "drop", "now", "then"]

    def tick() -> list[Arrival]:
        return [("put", (how, *draw.choices(range(3), k=2))) for how in draw.sample(hows, 2)]

    agree(Mirrored, (tick() for _ in range(200)))
    node: Any = make_evaluator(compile(Mirrored).program, which="engine")
    assert dict(node.plan.contents)["shown"] == dict(node.plan.contents)["cell"]
    assert not node.fired()
    node.load({"cell": [(1, 2)]})
    assert node.tick().added == {"shown": [(1, 2)]}
    assert node.fired() == {"shown_1"}


class Queue(Program):
    """Views that show the key of a row, and all, some or none of its other columns."""

    put = input(x=int, y=Any, z=int)
    cut = input(x=int)
    cells = table(x=Key(int), y=Any, z=int, durable=True)
    limits = table(z=int, durable=True)
    least = scratch(z=Key(Any), y=Any)
    whole = output(x=int, y=Any, z=int)
    some = output(x=int, y=Any)
    keys = output(x=int)
    spared = scratch(x=int, y=Any, z=int)
    same = scratch(x=int)
    other = scratch(x=int)

    cells(x, y, z) <+- put(x, y, z)
    cells(x, y, z) <- cells(x, y, z) & cut(z)
    limits(z) <+ cut(z) & notin(limits(z))
    limits(z) <- cut(z)
    least(z, min_(y)) <= cells(_, y, z)
    whole(x, y, z) <= cells(x, y, z) & limits(how) & (z <= how)
    some(x, y) <= cells(x, y, z) & limits(z)
    keys(x) <= cells(x, _, z) & (z > 0)
    spared(x, y, z) <= put(x, y, z) & notin(cut(z))
    same(x) <= put(x, y, z) & cells(x, how, _) & ((how, z) == lift((y, 1)))
    other(x) <= put(x, y, z) & cells(x, how, _) & ((how, z) != lift((y, 1)))


@pytest.mark.slow
def test_lost_rows_copies_and_compared_tuples_need_no_search() -> None:
    chance = random.Random(0)

    def arrivals() -> list[Arrival]:
        keys = chance.sample(range(40), chance.choice([0, 2, 30]))
        rows = [(key, chance.choice([1, 1.0, "a", (1, 2)]), chance.randrange(3)) for key in keys]
        cuts = chance.sample(range(3), chance.randrange(2))
        return [*(("put", row) for row in rows), *(("cut", (cut,)) for cut in cuts)]

    agree(Queue, (arrivals() for _tick in range(100)))
