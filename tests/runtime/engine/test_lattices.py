"""The engine merges lattice values as the reference evaluator does."""

import itertools
import random

import pytest

from bloomish import (
    Any,
    Key,
    MapUnion,
    Max,
    Program,
    SetUnion,
    _,
    input,
    ir,
    scratch,
    size,
    table,
    variables,
)
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from tests.language.test_lattice_laws import SHIPPED

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine is not built")
VALUES = Values()
key, one, other = variables("key one other")


@pytest.mark.parametrize("type_", SHIPPED, ids=str)
def test_any_two_values_merge_alike(type_: ir.Lattice) -> None:
    """One of them may be the bottom: then the other one stays."""
    columns = (ir.Column("key", ir.Plain("int"), key=True), ir.Column("value", type_))
    row = (ir.Var("key"), ir.Var("value"))
    program = ir.Program(
        "Cells",
        (
            ir.Collection("left", "input", columns),
            ir.Collection("right", "input", columns),
            ir.Collection("cell", "table", columns),
        ),
        tuple(
            ir.Rule(f"cell_{side}", "cell", row, "<=", (ir.Atom(side, row),))
            for side in ("left", "right")
        ),
    )
    chance, elements = random.Random(1), ElementGenerator(VALUES)
    several = [
        VALUES.lattice_operations(type_).bottom,
        *(elements.random_element(type_, chance) for _ in range(12)),
    ]
    pairs = list(itertools.product(several, repeat=2))
    contents = []
    for which in ("engine", "reference"):
        evaluator = make_evaluator(program, which=which)
        for place, side in enumerate(("left", "right")):
            evaluator.insert(side, [(key, pair[place]) for key, pair in enumerate(pairs)])
        evaluator.tick()
        contents.append(evaluator.contents("cell"))
    assert contents[0] == contents[1]
    assert len(contents[0]) == len(pairs)


class Merged(Program):
    """Sets and maps that grow, and how many elements the engine counts in them."""

    sets = input(key=Key(int), value=SetUnion(int))
    maps = input(key=Key(int), value=MapUnion(int, Max(int)))
    all_sets = table(key=Key(int), value=SetUnion(int))
    all_maps = table(key=Key(int), value=MapUnion(int, Max(int)))
    sizes = scratch(key=Key(int), of_set=int, of_map=int)

    all_sets(key, one) <= sets(key, one)
    all_maps(key, one) <= maps(key, one)
    sizes(key, size(one), size(other)) <= all_sets(key, one) & all_maps(key, other)


def test_large_sets_and_maps_merge_as_in_python() -> None:
    chance = random.Random(1)
    made = compile(Merged)
    node = make_evaluator(made.program, made.externals, which="engine")
    expected: list[dict[int, int]] = [{} for _ in range(100)]
    for _round in range(4):
        for key, known in enumerate(expected):
            new = {place: chance.randrange(9) for place in chance.sample(range(60), 1 + key // 4)}
            node.insert("sets", [(key, frozenset(new))])
            node.insert("maps", [(key, frozenset(new.items()))])
            known |= {place: max(value, known.get(place, 0)) for place, value in new.items()}
        node.tick()
        assert node.contents("all_sets") == [(n, one.keys()) for n, one in enumerate(expected)]
        assert node.contents("all_maps") == [
            (n, tuple(sorted(one.items()))) for n, one in enumerate(expected)
        ]
        assert node.contents("sizes") == [(n, *2 * [len(one)]) for n, one in enumerate(expected)]


class LookedUp(Program):
    maps = input(key=Key(int), value=MapUnion(Any, SetUnion(int)))
    ask = input(key=Any, element=int)
    found = scratch(key=Key(Any), value=SetUnion(int))
    answers = scratch(ask=Any, keys=int, has_key=bool, has=bool, has_equal=bool)

    found(key, one.at(key)) <= maps(_, one) & ask(key, _)
    answers(
        (key, other), one.size(), one.contains_key(key), one.at(key).contains(other),
        one.at(key).contains(other * 1.0),
    ) <= maps(_, one) & ask(key, other)  # fmt: skip


@pytest.mark.parametrize("ask", [0, 1, 1.0, True, 7, 2.5, "", "a rather long key", (1, "a"), None])
def test_lookups_find_the_same(ask: object) -> None:
    keys = [1, 2.5, 9, "b", "a rather long key", (1, "a")]
    maps = [(n, {key: {0, n, n + 2} for key in keys[:n]}) for n in range(len(keys) + 1)]
    made, contents = compile(LookedUp), []
    for which in ("engine", "reference"):
        node = make_evaluator(made.program, made.externals, which=which)
        node.insert("maps", maps)
        node.insert("ask", [(ask, element) for element in range(10)])
        node.tick()
        contents.append((node.contents("answers"), node.contents("found")))
    assert contents[0] == contents[1]
    assert len(contents[0][0]) == 10 * len(maps)
