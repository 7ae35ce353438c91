"""Inserted rows: the engine takes and refuses the same ones as the reference, in the same form."""

from typing import Any, NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish import (
    Address,
    Antichain,
    Bool,
    Key,
    Lex,
    MapUnion,
    Max,
    Min,
    Pair,
    Program,
    SetUnion,
    input,
    table,
    variables,
)
from bloomish.ir.value_order import order_key
from bloomish.notation.elaborate import Compiled
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import RowRefused, TickFailed
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.evaluate.native_evaluator import EngineCallbacks
from tests.runtime.evaluate.randomprograms import Highest

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")


place, value = variables("place value")


class Text(str):
    """A class that derives from a type of the language."""


class Named(NamedTuple):
    """Another one."""

    first: int
    second: str


def nested(depth: int, kind: type[tuple[Any]] | type[frozenset[Any]] = tuple) -> object:
    """Return a tuple in a tuple in a tuple, or sets."""
    value: object = 1
    for _ in range(depth):
        value = kind((value,))
    return value


def hashable(value: object) -> bool:
    """Return whether a set can hold the value."""
    try:
        hash(value)
    except TypeError:
        return False
    return True


INTS = st.integers(-3, 3)
TEXTS = st.text("aé", max_size=2)
MAYBE = st.none() | INTS
PAIRS = st.tuples(INTS, TEXTS)
FITTING: dict[Any, st.SearchStrategy[Any]] = {
    Any: st.nothing(),
    int: INTS,
    float: st.floats(),
    str: TEXTS,
    Address: TEXTS,
    bytes: st.binary(max_size=2),
    bool: st.booleans(),
    (int, str): PAIRS,
    ((int, str), float): st.tuples(PAIRS, st.floats()),
    SetUnion(int): st.frozensets(INTS),
    SetUnion((int, str)): st.frozensets(PAIRS),
    MapUnion(str, Max(int)): st.frozensets(st.tuples(TEXTS, MAYBE)),
    MapUnion(str, Highest): st.frozensets(st.tuples(st.just("a"), INTS)),
    Max(int): MAYBE,
    Min(float): st.none() | st.floats(),
    Bool: st.booleans(),
    Pair(Max(int), SetUnion(int)): st.tuples(MAYBE, st.frozensets(INTS)),
    Lex(Max(int), SetUnion(int)): st.tuples(MAYBE, st.frozensets(INTS)),
    Antichain(MapUnion(str, Max(int)), str): st.frozensets(
        st.tuples(st.frozensets(st.tuples(TEXTS, INTS)), TEXTS)
    ),
}
"""Types, each with values of it, or nearly."""

ODD = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(1 << 64), 1 << 64)
    | st.floats()
    | st.text(st.characters(), max_size=2)  # some have no UTF-8 encoding
    | st.binary(max_size=2)
    | st.builds(Text, TEXTS)
    | st.builds(Named, INTS, TEXTS)
    | st.integers(5, 70).map(nested)
    | st.just(object),
    lambda inner: (
        st.lists(inner, max_size=2)
        | st.lists(inner, max_size=2).map(tuple)
        | st.dictionaries(TEXTS, inner, max_size=2)
        | st.frozensets(inner.filter(hashable), max_size=2)
    ),
    max_leaves=5,
)


def outcome(made: Compiled, which: str, times: list[list[Any]]) -> list[object]:
    """Insert rows several times.  Return what is refused, what arrives, and what is kept."""
    node = make_evaluator(made.program, made.externals, which=which)
    found: list[object] = []
    for rows in times:
        try:
            node.insert("given", rows)
        except RowRefused as refused:
            found.append(str(refused))
        found += [row for _, row in node.arrivals()]
        try:
            node.tick()
        except TickFailed as failed:
            found.append(str(failed))
        found += node.contents("kept")
    return list(map(order_key, found))


def keeping(type_: Any) -> Compiled:
    """Return a program that keeps what it is given."""

    class Rows(Program):
        given = input(place=Key(int), value=type_)
        kept = table(place=Key(int), value=type_)
        kept(place, value) <= given(place, value)

    return compile(Rows)


PLAIN: list[tuple[Any, Any]] = [
    (int, 1),
    (str, "é"),
    (bytes, b"a"),
    (bool, True),
    (float, 1.5),
    (Max(int), None),
    (Any, (1, ("a", b"a", True), frozenset({1.5}), None)),
    (SetUnion((int, str)), frozenset({(1, "a")})),
]


@pytest.mark.parametrize(("type_", "value"), PLAIN, ids=str)
def test_rows_of_plain_form_cost_no_call_into_python(
    type_: Any, value: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(EngineCallbacks, "conform", pytest.fail)
    made = keeping(type_)
    node = make_evaluator(made.program, made.externals, which="engine")
    node.insert("given", [(1, value)])
    assert node.arrivals() == [("given", (1, value))]


NEARLY = (
    True, 1, 1.0, "a", b"a", None, (), Text("a"), Named(1, "a"), (Text("a"), 1), (1, Text("a")),
    frozenset({Text("a")}), frozenset({Named(1, "a")}), {1}, [1, "a"], nested(8), nested(70),
    nested(70, frozenset),
)  # fmt: skip
"""Values that some types take as they are, others in another form, and others not at all."""


@pytest.mark.parametrize("type_", FITTING, ids=str)
def test_rows_of_nearly_the_right_form(type_: Any) -> None:
    made = keeping(type_)
    for value in NEARLY:
        times = [[(1, value)]]
        assert outcome(made, "engine", times) == outcome(made, "reference", times), value


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("type_", FITTING, ids=str)
def test_rows_of_any_form(type_: Any) -> None:
    made = keeping(type_)
    row = st.tuples(st.integers(0, 3), FITTING[type_] | ODD)

    @settings(max_examples=25, deadline=None)
    @given(times=st.lists(st.lists(row, max_size=2) | st.lists(ODD, max_size=1), max_size=3))
    def test(times: list[list[Any]]) -> None:
        assert outcome(made, "engine", times) == outcome(made, "reference", times)

    test()
