"""The functions and constants of the language: `notin`, `each`, `size`, `here` and others."""

import keyword
from typing import Any

from bloomish import ir
from bloomish.checks.caller_identity import CALLER
from bloomish.ir.text import expr_text
from bloomish.lattices.plain_value_methods import ENUMERATED
from bloomish.notation.body_literals import Atom, Body, as_body
from bloomish.notation.class_body_records import Reference
from bloomish.notation.collections import Collection
from bloomish.notation.column_types import column_type, is_record, lattice_classes
from bloomish.notation.source_locations import expression_span, fail, user_frame
from bloomish.notation.terms import (
    NOTHING,
    Condition,
    Expression,
    Term,
    Var,
    Variables,
    Wild,
    binary_term,
    lift,
    may_name_a_variable,
    require_value,
)

_: Wild = Wild()
here: Expression = Expression(ir.Here())


def variables(*names: str) -> Any:
    """Declare variables: `x, y = variables("x y")`, or a single `x = variables("x")`."""
    declared: list[Var] = []
    for text in names:
        if not isinstance(text, str):
            fail("VAR05", f"{text!r} is not a variable's name", 'write `x, y = variables("x y")`')
        for name in text.replace(",", " ").split():
            if not name.isidentifier() or keyword.iskeyword(name):
                fail("VAR05", f"{name!r} cannot name a variable", "use a plain Python name")
            if name == "_":
                fail(
                    "VAR05",
                    '`_` cannot name a variable: it means "any value"',
                    "import it: `from bloomish import _`",
                )
            declared.append(Var(name))
    if not declared:
        fail("VAR05", "`variables` needs names", 'write `x, y = variables("x y")`')
    return declared[0] if len(declared) == 1 else Variables(declared)


# -------------------------------------------------------------------- values


def div(left: Any, right: Any) -> Term:
    """Divide ints and truncate towards zero, as Dedalus does (`//` rounds down)."""
    return binary_term("div", left, right)


def now() -> Term:
    """Return the clock of the tick: seconds since the epoch, the same for the whole tick."""
    return Expression(ir.Now())


class CallerReference(Reference):
    """Tells `caller()` from an ordinary variable of the same name, which compiled services have."""

    __slots__ = ()


def caller() -> Term:
    """Return the name of the user who makes the current call of a service."""
    return Expression(CALLER, frozenset({CallerReference()}))


def tick_number() -> Term:
    """Return the number of the tick at this node, from 1."""
    return Expression(ir.TickNumber())


def random() -> Term:
    """Return a float in [0, 1), determined by seed, node, tick, rule and the body's rows."""
    return Expression(ir.Random())


@may_name_a_variable
def size(of: Any) -> Term:
    """Return the length of a text or a tuple, or the size of a lattice value or a roster."""
    if isinstance(of, Collection):
        if of.kind != "roster":
            fail(
                "TYP10",
                f"`size({of.name})`: of all collections, only a roster has a size",
                f"count rows in a head: `n(count()) <= {of.name}(...)`",
            )
        return Expression(ir.Size(of.name), frozenset({of}))
    term = require_value(of, "`size()`")
    return Expression(ir.Size(term._expr), term._uses)


class LatticeReferences(Reference):
    """Users' lattices that an expression names."""

    __slots__ = ("classes",)

    def __init__(self, classes: frozenset[Any]) -> None:
        self.classes = classes


@may_name_a_variable
def field(value: Any, place: int, type: Any) -> Term:
    """Return an item of a tuple, counted from 0, with its type: `field(command, 1, int)`."""
    term = require_value(value, "`field()`")
    shown = expr_text(term._expr)
    if isinstance(place, Term) or not isinstance(place, int) or isinstance(place, bool):
        fail(
            "TYP11",
            f"`field({shown}, {place!r}, ...)`: the position must be a number, not `{place!r}`",
            f"write a number: `field({shown}, 0, int)`; `each(item, {shown})` ranges over items",
        )
    if place < 0:
        fail(
            "TYP11",
            f"`field({shown}, {place}, ...)`: there is no item {place}",
            "items are counted from 0",
        )
    expr = ir.Field(term._expr, int(place), column_type(type))
    lattices = lattice_classes(type)
    return Expression(expr, term._uses | ({LatticeReferences(lattices)} if lattices else NOTHING))


def as_record(value: Any, record: Any) -> Term:
    """Read a value of an `Any` column as a record: `as_record(command, Call).sender`."""
    if not is_record(record):
        shown = getattr(record, "__name__", repr(record))
        fail(
            "TYP17",
            f"`as_record` takes a NamedTuple class, not {shown}",
            "write `as_record(x, Line)`",
        )
    term = require_value(value, "`as_record()`")
    typed: Term = field(Expression(ir.TupleExpr((term._expr,)), term._uses), 0, record)
    return typed


# ------------------------------------------------------------------- literals


def notin(literal: Any) -> Atom:
    """Hold if no row of the collection matches."""
    if isinstance(literal, Condition):
        fail("NEG04", "`notin` takes a literal, not a condition", f"write `not_({literal!r})`")
    if not isinstance(literal, Atom):
        if isinstance(literal, Term):
            fail(
                "NEG07",
                f"`notin` takes a literal, not `{literal!r}`",
                "write `notin(link(x, y))`",
            )
        body = as_body(literal)
        if len(body._parts) > 1:
            fail(
                "NEG05",
                "`notin` takes one literal, not several",
                "derive their combination into a scratch, and negate that: `notin(both(x))`",
            )
        if body._mark:
            fail("TIM03", f"the mark `{body._mark}` is inside `notin`", "write it before `notin`")
        fail("NEG07", f"`notin` cannot negate `{body!r}`", "write `notin(link(x, y))`")
    if literal._negated:
        fail("NEG03", "double negation: `notin(notin(...))`", "remove both")
    return literal._copy_with(negated=True)


def each(*items_and_source: Any, position: Any = None) -> Body:
    """Range over a set or tuple, `each(x, values)`, or over a map, `each(k, v, counts)`.

    Equal items of a list match once.  With `position=i`, every item matches, and `i` counts from 0.
    """
    if len(items_and_source) not in (2, 3):
        fail(
            "TYP08",
            "`each` takes one or two variables, and the value that they range over",
            "write `each(x, values)`",
        )
    *items, source = items_and_source
    first = items[0]
    if (
        len(items) == 1
        and isinstance(first, tuple)
        and len(first) == 2
        and not is_record(type(first))
    ):
        items = list(first)  # each((k, v), counts)
    values = require_value(source, "`each`")
    if position is not None:
        items = [position, tuple(items) if items[1:] else items[0]]
        values = Expression(ir.Method(ENUMERATED, values._expr), values._uses)
    terms = [
        term if isinstance(term := lift(item), Wild) else require_value(term, "`each`")
        for item in items
    ]
    literal = ir.Each(
        tuple(argument._expr for argument in terms), values._expr, expression_span(user_frame())
    )
    return Body((literal,), values._uses.union(*(argument._uses for argument in terms)))


@may_name_a_variable
def at(tick: int, literal: Any) -> Any:
    """Limit a literal or facts to one tick, like Dedalus's `@N`.

    Write `at(1, crash(x))` in a body, and `at(3, link) <= [("a", "b")]` for facts.
    """
    if not isinstance(tick, int) or isinstance(tick, bool) or tick < 1:
        fail("TIM08", f"{tick!r} is not the number of a tick", "ticks are counted from 1")
    if isinstance(literal, Atom):
        return literal._copy_with(at=tick)
    if isinstance(literal, Collection):
        return literal.facts_at(tick)
    fail("TIM08", "`at` takes a literal or a collection", "write `at(1, link(x, y))`")
