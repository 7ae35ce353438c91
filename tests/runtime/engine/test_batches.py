"""The engine runs up to 64 matches of a rule together.  Random programs seldom have that many."""
# ruff: noqa: B015 -- rules are expressions that stand alone
# fmt: off

import random

import pytest

from bloomish import (
    Address,
    Any,
    Key,
    MapUnion,
    Max,
    Program,
    SetUnion,
    _,
    channel,
    count,
    each,
    field,
    function,
    here,
    input,
    notin,
    scratch,
    table,
    variables,
)
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Evaluator, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan.planner import plan_program
from bloomish.runtime.evaluate.reference.frame_codec import encode_frames
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.evaluate.test_agreement_cases import differs

pytestmark = needs_engine
items, w, x, y, z = variables("items w x y z")
SIZES = (63, 64, 65, 150)


def engine(program: type[Program]) -> Evaluator:
    made = compile(program)
    return make_evaluator(made.program, made.externals, which="engine")


class Joins(Program):
    """Steps that drop matches, keep them, and multiply them follow each other."""

    add = input(x=int, y=int)
    drop = input(x=int, y=int)
    edge = table(x=int, y=int)
    walk = scratch(x=int, z=int, half=int)
    walks = scratch(x=int, count=int)
    spread = scratch(x=int, y=int, z=int)
    picked = scratch(x=int, y=int)

    edge <= add
    edge(x, y) <- drop(x, y)
    walk(x, z, w) <= edge(x, y) & (x != y) & edge(y, z) & notin(edge(z, x)) & (w == (x + z) // 2)
    walks(x, count()) <= edge(x, y) & edge(y, _)
    spread(x, w, z) <= add(x, y) & each(w, (x, y, x + y, y)) & edge(w, z) & edge(z, _)
    picked(x, count()) <= add(x, y) & each(w, (x, y, y)) & each(z, (w, 1)) & (w >= z)


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES)
def test_many_matches_agree_with_the_reference(size: int) -> None:
    chance = random.Random(size)
    pairs = chance.sample([(a, b) for a in range(25) for b in range(25)], 2 * size)
    first, second = pairs[:size], pairs[size:]
    assert differs(Joins, {"add": first}, {"add": second, "drop": first[::2]}, {}, {}) == ""


class Divides(Program):
    put = input(x=int, items=Any)
    factor = table(x=int, y=int)
    wanted = table(y=int)
    ratio = scratch(x=int, y=int, z=int)

    factor <= [(a, b) for a in range(200) for b in (a, a + 1000)]
    wanted <= [(a + 1000,) for a in range(0, 200, 2)]
    ratio(x, y, z) <= (
        put(x, items) & each(w, items) & factor(x, y) & (z == 10 // field(w, 0, int))
        & notin(wanted(y - 1000)) & wanted(y)
    )


@pytest.mark.parametrize("bad", [((0,),), 5], ids=["division", "each"])
@pytest.mark.parametrize("place", [0, 62, 64, 130])
def test_a_failure_among_many_matches_names_its_own_rows(place: int, bad: object) -> None:
    def rows(at: int) -> list[tuple[int, object]]:
        return [(n, bad if n == at else ((1,), (2,), (n + 3,))) for n in range(150)]

    node = engine(Divides)
    node.insert("put", rows(place))
    with pytest.raises(TickFailed) as failed:
        node.tick()
    assert failed.value.rows == (
        ("put", (place, bad)), ("factor", (place, place + 1000)), ("wanted", (place + 1000,)),
    )
    # The next row matches nothing, so its failure does not count.  The others are not disturbed.
    assert differs(Divides, {"put": rows(place + 1)}) == ""


class Aliases(Program):
    add = input(x=int, y=int)
    drop = input(x=int, y=int)
    edge = table(x=int, y=int)
    odd = scratch(x=int, y=int)
    back = scratch(x=int, y=int)

    edge <= add
    edge(x, y) <- drop(x, y)
    odd(x, y) <= edge(x, y)
    back(y, x) <= odd(x, y) & edge(_, x)
    odd(x, y) <= odd(x, z) & back(z, w) & odd(w, y)


def test_a_long_recursive_join_keeps_its_partial_results_once() -> None:
    made = compile(Aliases)
    planned, _callbacks = plan_program(made.program, made.externals, {})
    assert [one.arity for one in planned.relations if one.name.startswith("part of")] == [2]


@pytest.mark.parametrize("seed", range(5))
def test_partial_results_follow_insertions_and_deletions(seed: int) -> None:
    chance = random.Random(seed)

    def edges(number: int) -> list[tuple[int, int]]:
        return [(chance.randrange(7), chance.randrange(7)) for _ in range(number)]

    assert differs(Aliases, *({"add": edges(2), "drop": edges(12)} for _ in range(15))) == ""


def test_a_partial_result_does_not_count_as_a_firing_of_its_rule() -> None:
    node = engine(Aliases)
    node.insert("add", [(0, 1), (1, 2), (3, 4)])
    node.tick()
    assert node.fired() <= {rule.name for rule in compile(Aliases).program.rules}


@pytest.mark.slow
def test_a_function_gets_a_large_map_with_only_the_changed_entries_converted() -> None:
    seen: list[Any] = []

    @function
    def look(entries: MapUnion(str, Max(int)), members: SetUnion(str)) -> int:
        seen[:] = [*seen[-1:], (entries, members)]
        return 0

    class Looks(Program):
        put = input(x=str, y=int)
        kept = table(x=MapUnion(str, Max(int)), y=SetUnion(str))
        looked = scratch(x=int)

        kept({x: y}, {x}) <= put(x, y)
        looked(look(x, y)) <= kept(x, y)

    node, expected = engine(Looks), {f"a long name {n}": 0 for n in range(100)}
    node.insert("put", list(expected.items()))
    node.tick()
    for number in range(1, 6000):  # enough changes to reuse the places of freed entries
        name = f"a long name {number % 100}"
        expected[name] = number
        node.insert("put", [(name, number)])
        node.tick()
        (before, _members), (after, members) = seen
        assert dict(after) == expected and members == expected.keys()
        assert sum(old is not new for old, new in zip(before, after, strict=True)) == 1


class Tuples(Program):
    put = input(x=int, y=Any)
    carried = channel(to=Address, items=Any)
    nested = scratch(x=Any)
    voters = table(x=Key(int), y=SetUnion(Any))

    nested((x, (y, here, 7), ())) <= put(x, y)
    nested((y, (x, here))) <= put(x, y)
    voters(x // 2, {y}) <= put(x, y)


@pytest.mark.parametrize("size", SIZES)
def test_many_tuples_and_sets_agree_with_the_reference(size: int) -> None:
    ticks = [{"put": [(n, f"voter {n // step}") for n in range(size)]} for step in (999, 1, 10)]
    assert differs(Tuples, *ticks) == ""


@pytest.mark.parametrize("size", (15, 16, *SIZES))
def test_a_frame_carries_many_tuples_between_other_values(size: int) -> None:
    items = tuple(n if n == 20 else tuple((n, (m,)) for m in range(n % 18)) for n in range(size))
    node, wire = engine(Tuples), compile(Tuples).program.collections[1].wire
    (frame,) = encode_frames("other-0", [(wire, ("node-0", (items, items[:3], "end")))], 1 << 20)
    assert node.receive(frame).rows == 1
    assert node.arrivals() == [("carried", ("node-0", (items, items[:3], "end")))]
