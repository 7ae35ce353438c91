"""A large set grows by one element without being copied, and behaves like any other set."""

import random
from typing import Any

import pytest

from bloomish import (
    Address,
    Key,
    ORSet,
    Program,
    SetUnion,
    _,
    channel,
    input,
    output,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine is not built")
key, other, s, t, tag, x = variables("key other s t tag x")


class Sets(Program):
    add = input(key=int, x=str)
    tag_it = input(key=int, x=str, tag=int)
    drop = input(key=int, x=str)
    ask = input(x=str)
    sets = table(key=Key(int), s=SetUnion(str))
    carts = table(key=Key(int), s=ORSet(str))
    tell = channel(to=Address, key=int, s=SetUnion(str), cart=ORSet(str))
    sizes = output(key=int, of_set=int, of_cart=int, tags=int)
    has = output(key=int, x=str, in_set=bool, in_cart=bool)

    sets(key, {x}) <= add(key, x)
    sets(key, s | {x}) < +ask(x) & sets(key, s)
    sets(key, s.add(x)) < +drop(key, x) & sets(key, s)
    carts(key, ({(x, tag)}, set())) <= tag_it(key, x, tag)
    carts(key, (set(), s.tags(x))) < +drop(key, x) & carts(key, s)
    tell("peer", key, s, t) < ~sets(key, s) & carts(key, t)
    sizes(key, s.size(), t.size(), t.adds().size()) <= sets(key, s) & carts(key, t)
    has(key, x, s.contains(x), t.contains(x)) <= ask(x) & sets(key, s) & carts(key, t)


class WholeSets(Program):
    add = input(key=int, x=int)
    sets = table(key=Key(int), s=SetUnion(float), durable=True)
    ints = table(key=Key(int), s=SetUnion(int))
    carts = table(key=Key(int), s=ORSet(int))
    same = output(key=int, other=int)
    shown = output(key=int, s=SetUnion(int))

    ints(key, {x}) <= add(key, x)
    sets(key, s) <= ints(key, s)
    carts(key, ({(x // 2, x)}, {(x // 3, x)})) <= add(key, x)
    same(key, other) <= ints(key, s) & ints(other, t) & (s == t)
    shown(key, s.elements()) <= carts(key, s) & add(_, 7)


def started(program: type[Program], which: str) -> Any:
    made = compile(program)
    node = make_evaluator(made.program, made.externals, which=which)
    node.set_absorbed("peer", {one.wire for one in made.program.collections if one.wire}, True)
    return node


def step(node: Any, rows: dict[str, list[tuple[object, ...]]]) -> object:
    for name, some in rows.items():
        node.insert(name, some)
    return node.tick(), node.frames()


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("seed", range(3))
def test_both_evaluators_agree_while_large_sets_grow(seed: int) -> None:
    chance = random.Random(seed)
    engine, reference = started(Sets, "engine"), started(Sets, "reference")

    def word() -> str:
        return f"a long word {chance.randrange(700)}"

    for number in range(90):
        count = chance.choice([1, 1, 2, 3, 12]) if number % 40 else 300
        rows: dict[str, list[tuple[object, ...]]] = {
            "add": [(chance.randrange(2), word()) for _ in range(count)],
            "tag_it": [(chance.randrange(2), word(), number % 3) for _ in range(count)],
            "drop": [(chance.randrange(2), word()) for _ in range(count // 2)],
            "ask": [(word(),)],
        }
        assert step(engine, rows) == step(reference, rows)
        if number % 7 == 0:
            engine.save_memory(0, True)  # values are freed, and their words get other meanings
    for name in ("sets", "carts"):
        assert engine.contents(name) == reference.contents(name)


@pytest.mark.slow
def test_equal_sets_are_equal_however_they_have_grown() -> None:
    engine, reference = started(WholeSets, "engine"), started(WholeSets, "reference")
    chance = random.Random(0)
    orders = [chance.sample(range(300), 300) for _ in range(2)]
    batches = [
        [(0, n) for n in range(300)],
        *([(k + 1, n) for n in orders[k][:260]] for k in (0, 1)),
    ]
    batches += (
        [(1, one), (2, two)] for one, two in zip(*(one[260:] for one in orders), strict=True)
    )
    batches += [[(key, 300 + n)] for n in range(3) for key in range(3)] + [[(0, 7)]]
    for rows in batches:
        assert step(engine, {"add": [*rows]}) == step(reference, {"add": [*rows]})
    assert len(engine.contents("same")) == 9
    assert len(engine.contents("shown")) == 3


def work_of_changes(elements: int) -> int:
    """Return how much the engine builds for 200 single changes of sets of this size."""
    node = started(Sets, "engine")
    words = [f"word {number}" for number in range(elements)]
    step(node, {"add": [(0, x) for x in words], "tag_it": [(0, x, 0) for x in words]})
    step(node, {"drop": [(0, x) for x in words[::50]]})
    step(node, {})
    before = node.engine.created
    for number in range(200):
        new = f"word {number} more"
        changes: dict[str, list[tuple[object, ...]]] = {
            "add": [(0, new)],
            "tag_it": [(0, new, 0)],
            "drop": [(0, words[number])],
            "ask": [(new,)],
        }
        assert sum(len(frame) for _, frame in step(node, changes)[1]) < 200  # type: ignore[index]
    return int(node.engine.created - before)


@pytest.mark.slow(quick=True)
def test_one_more_element_takes_the_same_work_at_ten_times_the_size() -> None:
    assert work_of_changes(20_000) <= 1.2 * work_of_changes(2_000)
