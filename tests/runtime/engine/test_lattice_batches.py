"""A batch of rows into one lattice value takes work in proportion to the batch."""

import functools
import random
import sys
import tracemalloc

import pytest

from bloomish import (
    Antichain,
    Bool,
    GCounter,
    Key,
    Lattice,
    Lex,
    LWWRegister,
    MapUnion,
    Max,
    Min,
    MVRegister,
    ORSet,
    Pair,
    PNCounter,
    Program,
    SetUnion,
    VectorClock,
    input,
    ir,
    output,
    scratch,
    table,
    variables,
)
from bloomish.checks.lattice_test_values import ElementGenerator
from bloomish.lattices.builtin_lattice_types import ARITY
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from tests.language.test_lattice_laws import SHIPPED

needs_engine = pytest.mark.skipif(not is_engine_built(), reason="the engine is not built")
BOTH = [pytest.param("engine", marks=needs_engine), "reference"]
number, value = variables("number value")
CALLS = [0]


class Counted(Lattice):
    """`Max(int)`, but it counts its merges."""

    carrier = int
    bottom = 0
    elements = (0, 1, 2)

    @staticmethod
    def merge(a: int, b: int) -> int:
        CALLS[0] += 1
        return max(a, b)


class Sorted(Lattice):
    """A set as a sorted tuple."""

    carrier = tuple[int, ...]
    bottom = ()
    elements = ((), (1,), (2,), (1, 2))

    @staticmethod
    def merge(a: tuple[int, ...], b: tuple[int, ...]) -> tuple[int, ...]:
        if -13 in (*a, *b):
            raise ValueError("unlucky")
        return tuple(sorted({*a, *b}))


COUNTS = MapUnion(int, Max(int))
CASES = {
    "Max": (Max(int), lambda n: n),
    "Min": (Min(int), lambda n: -n),
    "Bool": (Bool, lambda n: n % 2 == 1),
    "SetUnion": (SetUnion(int), lambda n: {n}),
    "MapUnion": (COUNTS, lambda n: {n: 1}),
    "Pair": (Pair(COUNTS, SetUnion(int)), lambda n: ({n: 1}, {n})),
    "Lex": (Lex(Max(int), SetUnion(int)), lambda n: (n % 2, {n})),
    "Antichain": (Antichain(Max(int), int), lambda n: {(n % 2, n)}),
    "VectorClock": (VectorClock, lambda n: {f"node-{n}": 1}),
    "GCounter": (GCounter, lambda n: {f"node-{n}": n}),
    "PNCounter": (PNCounter, lambda n: ({f"node-{n}": 2}, {f"node-{n}": 1})),
    "LWWRegister": (LWWRegister(int), lambda n: ((n, "node-0"), n)),
    "MVRegister": (MVRegister(int), lambda n: [({f"node-{n}": 1, "node-0": 1}, n)]),
    "ORSet": (ORSet(int), lambda n: ({(n, n)}, set())),
    "one writer": (MVRegister(int), lambda n: [({"node-0": n}, n)]),
    "falling versions": (Antichain(Min(int), int), lambda n: {(n, n)}),
    "sets as versions": (Antichain(SetUnion(int), int), lambda n: [({n}, n)]),
    "map of sets": (MapUnion(int, SetUnion(int)), lambda n: {n % 2: {n}}),
    "map of maps": (MapUnion(int, MapUnion(int, ORSet(int))), lambda n: {0: {0: ({(n, n)}, ())}}),
    "lex of maps": (Lex(Max(int), Pair(Bool, COUNTS)), lambda n: (1, (True, {n: 1}))),
    "a user's": (Sorted, lambda n: (n,)),
}
WAYS = ("table", "next tick", "view", "output", "arrival")


def program_for(lattice, way: str):
    class Merging(Program):
        if way == "arrival":
            given = input(number=Key(int), value=lattice)
        else:
            given = input(number=int, value=lattice)
        if way == "next tick":
            whole = table(one=Key(int), value=lattice)
            whole(0, value) <+ given(number, value)  # fmt: skip
        else:
            kind = {"view": scratch, "output": output}.get(way, table)
            whole = kind(one=Key(int), value=lattice)
            whole(0, value) <= given(number, value)

    return compile(Merging)


def python_work(run) -> tuple[int, int]:
    """Return how many calls `run` makes, and about how many bytes it allocates in all."""
    calls = allocated = before = 0

    def note(*_) -> None:
        nonlocal calls, allocated, before
        now, peak = tracemalloc.get_traced_memory()
        calls, allocated, before = calls + 1, allocated + peak - before, now
        tracemalloc.reset_peak()

    tracemalloc.start()
    sys.setprofile(note)
    try:
        run()
    finally:
        sys.setprofile(None)
        tracemalloc.stop()
    return calls, allocated


def work(which: str, case: str, way: str, rows: int) -> tuple[int, ...]:
    lattice, make = CASES[case]
    made = program_for(lattice, way)
    node = make_evaluator(made.program, made.externals, which=which)
    node.insert("given", [(n * (way != "arrival"), make(n)) for n in range(1, rows + 1)])
    if which == "reference":
        return python_work(node.tick)
    before = node.engine.created
    node.tick()
    return (node.engine.created - before,)


def test_each_built_in_lattice_has_a_case() -> None:
    assert ARITY.keys() <= CASES.keys()


def assert_linear(which: str, case: str, way: str) -> None:
    rows = 400 if which == "engine" else 20
    small, large = work(which, case, way, rows), work(which, case, way, 10 * rows)
    # Merging in halves adds a logarithm.  Merging row by row gives a far greater factor.
    assert all(much <= 18 * little + 10 for little, much in zip(small, large, strict=True))


@pytest.mark.slow(quick=["MapUnion-engine", "ORSet-engine"])
@pytest.mark.parametrize("which", BOTH)
@pytest.mark.parametrize("case", CASES)
def test_ten_times_the_rows_take_ten_times_the_work(case: str, which: str) -> None:
    assert_linear(which, case, "table")


@pytest.mark.slow
@pytest.mark.parametrize("which", BOTH)
@pytest.mark.parametrize("way", WAYS[1:])
def test_it_is_so_for_each_way_into_a_collection(way: str, which: str) -> None:
    assert_linear(which, "MapUnion", way)


@needs_engine
@pytest.mark.slow
def test_a_batch_that_fills_many_buffers_copies_its_map_only_a_few_times() -> None:
    rows = 100_000
    (created,) = work("engine", "MapUnion", "table", rows)
    assert created < 6 * rows / 16  # 16 entries of a map count as one value


@pytest.mark.parametrize("which", BOTH)
@pytest.mark.parametrize("version", [lambda n: {n: 1, 0: 1}, lambda n: {0: n}], ids=["own", "one"])
def test_an_antichain_does_not_compare_all_pairs(which: str, version) -> None:
    made = program_for(Antichain(MapUnion(int, Counted), int), "table")
    node = make_evaluator(made.program, made.externals, which=which)
    node.insert("given", [(n, [(version(n), n)]) for n in range(1, 129)])
    CALLS[0] = 0
    node.tick()
    assert 0 < CALLS[0] < 128 * 20
    assert len(node.contents("whole")[0][1]) == (128 if len(version(1)) == 2 else 1)


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("which", BOTH)
@pytest.mark.parametrize("type_", SHIPPED, ids=str)
def test_a_batch_gives_what_its_rows_give_one_by_one(type_: ir.Lattice, which: str) -> None:
    values = Values()
    chance, elements = random.Random(2), ElementGenerator(values)
    operations = values.lattice_operations(type_)
    groups = [
        [operations.bottom, *(elements.random_element(type_, chance) for _ in range(size))]
        for size in (0, 1, 2, 3, 5, 9, 20)
    ]
    columns = (ir.Column("key", ir.Plain("int"), key=True), ir.Column("value", type_))
    numbered = (ir.Column("number", ir.Plain("int"), key=True), *columns)
    row = (ir.Var("key"), ir.Var("value"))
    body = (ir.Atom("given", (ir.Wild(), *row)),)
    tables = [ir.Collection(name, "table", columns) for name in ("now", "later")]
    rules = ir.Rule("a", "now", row, "<=", body), ir.Rule("b", "later", row, "<+", body)
    program = ir.Program("Cells", (ir.Collection("given", "input", numbered), *tables), rules)
    node = make_evaluator(program, which=which)
    node.insert(
        "given",
        [(n, key, one) for key, group in enumerate(groups) for n, one in enumerate(group)],
    )
    node.tick()
    node.tick()
    expected = [*enumerate(functools.reduce(operations.merge, group) for group in groups)]
    assert node.contents("now") == node.contents("later") == expected


@pytest.mark.slow
@pytest.mark.parametrize("which", BOTH)
def test_an_antichain_keeps_just_the_versions_that_none_covers(which: str) -> None:
    made = program_for(Antichain(Pair(SetUnion(int), COUNTS), int), "table")
    chance = random.Random(3)
    for _ in range(10):
        versions = [
            (
                frozenset(chance.sample(range(4), chance.randrange(3))),
                {key: chance.randint(1, 3) for key in chance.sample(range(3), chance.randrange(3))},
            )
            for _ in range(25)
        ]

        def covers(a, b) -> bool:
            return a != b and a[0] >= b[0] and all(a[1].get(k, 0) >= n for k, n in b[1].items())

        node = make_evaluator(made.program, made.externals, which=which)
        node.insert("given", [(n, [(version, n)]) for n, version in enumerate(versions)])
        node.tick()
        kept = {n for _, n in node.contents("whole")[0][1]}
        assert kept == {
            n for n, b in enumerate(versions) if not any(covers(a, b) for a in versions)
        }


@pytest.mark.parametrize("which", BOTH)
@pytest.mark.parametrize("way", ["table", "next tick", "arrival"])
def test_a_merge_that_fails_in_a_batch_names_its_row(way: str, which: str) -> None:
    made = program_for(Sorted, way)
    node = make_evaluator(made.program, made.externals, which=which)
    node.insert("given", [(n * (way != "arrival"), (n,)) for n in range(-20, 0)])
    with pytest.raises(TickFailed, match="unlucky") as failure:
        node.tick()
    assert any(row[-1] == (-13,) for _, row in failure.value.rows) or "-13" in str(failure.value)
