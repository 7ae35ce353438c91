"""The IR's toolkit reaches every part of every node, and orders bodies so that they can run."""

import typing
from dataclasses import fields
from itertools import count
from typing import Any

import pytest

from bloomish import ir
from bloomish.ir import expression_rewriting, nodes
from bloomish.ir.text import expr_text
from bloomish.ir.variable_binding import UnboundVariables, evaluation_order
from bloomish.ir.walk import child_expressions, variables_of, walk_expressions

EXPRESSIONS = typing.get_args(ir.Expr)
LITERALS = typing.get_args(ir.Literal)


def sample(kind: type) -> tuple[Any, set[str]]:
    """Return a node with a variable in each place for an expression, and these variables."""
    names = (f"v{number}" for number in count())
    used: set[str] = set()

    def value(hint: Any) -> Any:
        options = typing.get_args(hint)
        if ir.Var in options:
            used.add(next_name := next(names))
            return ir.Var(next_name)
        if typing.get_origin(hint) is tuple:
            inside = options[:1] * 2 if options[-1] is ... else options
            return tuple(map(value, inside))
        if typing.get_origin(hint) is typing.Literal:
            return options[0]
        if ir.Plain in options:
            return ir.Plain("int")
        return {int: 0, str: "name", object: 1, bool: False, ir.Span: ir.Span()}.get(hint)

    hints = typing.get_type_hints(kind, vars(nodes))
    if kind is ir.Var:
        return ir.Var("v0"), {"v0"}
    return kind(*(value(hints[field.name]) for field in fields(kind))), used


@pytest.mark.parametrize("kind", (*EXPRESSIONS, *LITERALS, ir.Aggregate))
def test_every_part_of_every_node_is_reached(kind: type) -> None:
    node, used = sample(kind)
    assert variables_of(node) == used
    assert {part.name for part in walk_expressions(node) if isinstance(part, ir.Var)} == used
    if kind is not ir.Var:
        assert set(child_expressions(node)) == {ir.Var(name) for name in used}


@pytest.mark.parametrize("kind", (*EXPRESSIONS, *LITERALS, ir.Aggregate))
def test_every_part_of_every_node_can_be_replaced(kind: type) -> None:
    node, used = sample(kind)

    def renamed(part: ir.Expr) -> ir.Expr | None:
        return ir.Var(f"new_{part.name}") if isinstance(part, ir.Var) else None

    change = (
        expression_rewriting.transform_literal
        if kind in LITERALS
        else expression_rewriting.transform_head_arg
    )
    new = change(node, renamed)
    assert type(new) is kind
    assert variables_of(new) == {f"new_{name}" for name in used}


@pytest.mark.parametrize("kind", EXPRESSIONS)
def test_every_expression_can_be_written(kind: type) -> None:
    node, used = sample(kind)
    assert all(name in expr_text(node) for name in used)


def test_expressions_are_walked_in_the_order_of_the_text() -> None:
    inner = ir.Binary("+", ir.Var("b"), ir.Var("c"))
    outer = ir.TupleExpr((ir.Var("a"), inner, ir.Var("d")))
    assert [expr_text(part) for part in walk_expressions(outer)] == [
        "(a, b + c, d)", "a", "b + c", "b", "c", "d",
    ]  # fmt: skip


x, y, z = ir.Var("x"), ir.Var("y"), ir.Var("z")


def test_random_values_wait_for_all_rows_of_the_body() -> None:
    chance = ir.Condition(ir.Binary("==", y, ir.Random()))
    assert evaluation_order((chance, ir.Atom("a", (x,)), ir.Each((z,), x))) == [1, 2, 0]


def test_a_preference_chooses_among_the_literals_that_can_run() -> None:
    body = (
        ir.Atom("a", (x,)),
        ir.Atom("b", (y,)),
        ir.Atom("c", (ir.Binary("+", z, ir.Const(1)),)),
        ir.Condition(ir.Binary("<", x, y)),
        ir.Each((z,), x),
    )
    assert evaluation_order(body) == [0, 1, 3, 4, 2]
    assert evaluation_order(body, prefer=lambda place, bound: place) == [1, 0, 3, 4, 2]
    assert evaluation_order(body, bound={"x"}, done=(0,)) == [1, 3, 4, 2]


def test_an_order_that_does_not_exist_says_what_waits() -> None:
    body = (ir.Atom("a", (x,)), ir.Condition(ir.Binary("<", x, y)))
    with pytest.raises(UnboundVariables) as stuck:
        evaluation_order(body)
    assert stuck.value.waiting == [body[1]]
    assert stuck.value.bound == {"x"}
