"""Operators and aggregates on bottoms, floats, huge ints and values of the wrong kind.

Random programs compute with small ints only.
"""

import itertools
import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import pytest

from bloomish import ir
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, Row, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.runtime.evaluate.test_agreement import needs_engine

pytestmark = needs_engine

x, y, z = ir.Var("x"), ir.Var("y"), ir.Var("z")
ANY, INT = ir.Plain("Any"), ir.Plain("int")
INTS = (0, 3, -3, 7, 2**53 + 1, 2**60 - 1, 2**60 + 256, 2**63 - 1, -(2**63))
"""A float is exact up to 2**53.  The engine interns 2**60 + 256, both as an int and as a float."""
FLOATS = (0.0, 3.0, -2.5, 0.1, 4.3, 2.0**60 + 256, math.inf)
OTHERS = (None, True, "a", "a long text", b"b", (1, 2), ((1, 2), (3.0, 3)), frozenset({1}))
VALUES = (*INTS, *FLOATS, *OTHERS, frozenset({(1, 2, 3)}))


def collection(name: str, kind: Any, *types: ir.Type) -> ir.Collection:
    columns = (ir.Column(f"c{place}", type_) for place, type_ in enumerate(types))
    return ir.Collection(name, kind, tuple(columns))


def outcome(node: Evaluator, arrivals: Sequence[Arrival]) -> object:
    """Run a tick.  Return its results in a form that tells 1, 1.0 and True apart."""
    node.set_arrivals(arrivals)
    try:
        node.tick()
    except TickFailed:
        return "failed"
    return order_key(tuple(node.contents("result")))


def agree(program: ir.Program, ticks: Iterable[Sequence[Arrival]]) -> None:
    engine, reference = (make_evaluator(program, which=one) for one in ("engine", "reference"))
    for arrivals in ticks:
        assert outcome(engine, arrivals) == outcome(reference, arrivals), arrivals


def computing(value: ir.Expr, *literals: ir.Literal, type_: ir.Type = ANY) -> ir.Program:
    """Return a program that derives a value from each given x and y."""
    rule = ir.Rule("result_1", "result", (value,), "<=", (ir.Atom("given", (x, y)), *literals))
    declared = collection("given", "input", ANY, ANY), collection("result", "scratch", type_)
    return ir.Program("Computing", declared, (rule,))


def with_neighbors(pairs: Iterable[Row], *usual: Row) -> Iterator[list[Arrival]]:
    """Give each pair alone, and beside usual ones: the engine computes several matches at once."""
    for pair in pairs:
        yield [("given", pair)]
        yield from ([("given", pair), ("given", other)] for other in usual)


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("op", "+ - * / // % div | == != < <= > >=".split())
def test_an_operator_on_any_two_values(op: Any) -> None:
    pairs = itertools.product(VALUES, repeat=2)
    agree(computing(ir.Binary(op, x, y)), with_neighbors(pairs, (11, 2)))


THREE = ir.Const(3)
PROGRAMS = {
    "minus": computing(ir.Unary("-", x)),
    "not": computing(ir.Unary("not", x)),
    "and": computing(ir.Binary("and", ir.Binary("==", y, THREE), x)),
    "size": computing(ir.Size(x)),
    "set": computing(ir.SetExpr((x, ir.Const("b"), x))),
    "map": computing(ir.MapExpr(((x, y), (y, x)))),
    "long tuple": computing(ir.TupleExpr((x, y) * 5)),
    "field": computing(ir.Field(x, 1, ANY)),
    "int field": computing(ir.Field(x, 1, INT)),
    "named field": computing(z, ir.Condition(ir.Binary("==", z, ir.Field(x, 1, INT)))),
    "field in a tuple": computing(ir.TupleExpr((ir.Field(x, 0, INT), ir.TupleExpr((y,))))),
    "int column": computing(x, type_=INT),
    "float column": computing(ir.Binary("+", x, y), type_=ir.Plain("float")),
    "new tuple in a column": computing(ir.TupleExpr((x,)), type_=ir.TupleOf((ir.Plain("float"),))),
    "tuple column": computing(x, type_=ir.TupleOf((INT,))),
    "flag column": computing(x, type_=ir.Lattice("Bool", ())),
    "each": computing(z, ir.Each((z,), x)),
    "each pair": computing(z, ir.Each((z, ir.Wild()), x)),
    "each pair of equals": computing(z, ir.Each((z, z), x)),
    "each pair with a constant": computing(z, ir.Each((THREE, z), x)),
    "each pair with a variable": computing(z, ir.Each((z, y), x)),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_any_value_in_other_places(name: str) -> None:
    agree(PROGRAMS[name], with_neighbors(((value, 3) for value in VALUES), (11, 2), ((8, 9), 2)))


MEMBERS = (None, 0, 5, -5, 0.5, 2**53 + 1, 2**63 - 1, math.inf, -math.inf, "a")


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("name", ["sum", "avg", "min", "max", "count", "collect"])
@pytest.mark.parametrize("lasting", [False, True], ids=["new group", "old group"])
def test_an_aggregate_of_any_two_values_that_come_and_go(name: Any, lasting: bool) -> None:
    """A row that stays in the table makes the engine update results from changes."""
    row = (x, y, z)
    program = ir.Program(
        "Aggregating",
        (
            *(collection(one, "input", INT, INT, ANY) for one in ("put", "drop")),
            collection("kept", "table", INT, INT, ANY),
            collection("result", "scratch", INT, ANY),
        ),
        (
            ir.Rule("kept_1", "kept", row, "<=", (ir.Atom("put", row),)),
            ir.Rule("kept_2", "kept", row, "<-", (ir.Atom("drop", row),)),
            ir.Rule(
                "result_1", "result", (x, ir.Aggregate(name, z)), "<=", (ir.Atom("kept", row),)
            ),
        ),
    )
    ticks: list[list[Arrival]] = [[("put", (0 if lasting else 1, 0, 0))]]
    for one, other in itertools.product(MEMBERS, repeat=2):
        first, second = (0, 1, one), (0, 2, other)
        ticks += [[("put", first), ("put", second), ("drop", first)], [("drop", second)], []]
    agree(program, ticks)
