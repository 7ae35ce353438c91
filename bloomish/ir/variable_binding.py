"""The variables that a literal needs and binds, and an order in which a body can run.

A positive atom binds the variables among its arguments, and `each` those among its items.
`Var == expr` binds its variable once the expression is known.  Everything else only tests.

See Ullman, "Principles of Database and Knowledge-Base Systems", 1988, section 3.2.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, NamedTuple, TypeGuard, assert_never

from bloomish import ir
from bloomish.ir.memoization import once_per_node
from bloomish.ir.walk import LEAVES, mentions, variables_of

Names = AbstractSet[str]


class Binding(NamedTuple):
    """One way to run a literal: the variables that it needs, and those that it binds."""

    needs: frozenset[str]
    binds: frozenset[str]


class UnboundVariables(ValueError):
    """None of the `waiting` literals can run with the variables that are `bound`."""

    def __init__(self, waiting: Sequence[ir.Literal], bound: Names) -> None:
        super().__init__("the body does not bind all of its variables")
        self.waiting = waiting
        self.bound = bound


def is_positive(literal: ir.Literal) -> TypeGuard[ir.Atom]:
    """Return whether the literal is an atom that is not negated."""
    return isinstance(literal, ir.Atom) and not literal.negated


def ranges_over_rows(literal: ir.Literal) -> bool:
    """Return whether the literal ranges over rows or elements; the others only test or assign."""
    return isinstance(literal, ir.Each) or is_positive(literal)


@once_per_node
def generated_variables(literal: ir.Literal) -> frozenset[str]:
    """Return the variables that the literal binds by ranging over rows or elements."""
    match literal:
        case ir.Atom(_, args, negated):
            return frozenset() if negated else _plain_variable_names(args)
        case ir.Each(items):
            return _plain_variable_names(items)
        case ir.Condition():
            return frozenset()
        case _:
            assert_never(literal)


def possible_assignments(test: ir.Expr) -> Iterator[tuple[str, ir.Expr]]:
    """Yield (variable, value) for each side of an equality that could be bound by the other."""
    if isinstance(test, ir.Binary) and test.op == "==":
        for side, value in ((test.left, test.right), (test.right, test.left)):
            if isinstance(side, ir.Var):
                yield side.name, value


@once_per_node  # planning a rule asks for the same ones several times
def binding_patterns(literal: ir.Literal) -> tuple[Binding, ...]:
    """Return all ways to run the literal.

    An equality tests if both of its sides are known, else it binds the variable on one side.
    An argument that is an expression is compared with its column.
    """
    match literal:
        case ir.Atom(_, args, negated):
            if negated:
                return (Binding(_variables_of_all(args), frozenset()),)
            own = _plain_variable_names(args)
            return (Binding(_variables_of_all(args) - own, own),)
        case ir.Each(items, source):
            own = _plain_variable_names(items)
            return (Binding(_variables_of_all(items) - own | variables_of(source), own),)
        case ir.Condition(test):
            assigning = (
                Binding(variables_of(value), frozenset((name,)))
                for name, value in possible_assignments(test)
            )
            return (Binding(variables_of(test), frozenset()), *assigning)
        case _:
            assert_never(literal)


def as_assignment(literal: ir.Literal, bound: Names) -> tuple[str, ir.Expr] | None:
    """Return the variable and the value of `Var == value` if the literal binds the variable now."""
    if isinstance(literal, ir.Condition):
        for name, value in possible_assignments(literal.test):
            if name not in bound and variables_of(value) <= bound:
                return name, value
    return None


def binding_priority(value: ir.Expr) -> tuple[bool, str]:
    """Rank the values that equalities may give to one variable; the greatest is taken.

    A value that cannot fail ranks highest.  So whether a rule fails does not depend on the order in
    which it names the equalities.
    """
    return not mentions(value, ir.Binary, ir.Call, ir.Method), repr(value)


def evaluation_order(
    body: Sequence[ir.Literal],
    prefer: Callable[[int, Names], Any] = lambda place, bound: 0,
    bound: Iterable[str] = (),
    done: Collection[int] = (),
) -> list[int]:
    """Return the indices of the body's literals in an order in which each can run.

    Tests run as soon as they can.  Of the other literals that can run, the one with the greatest
    `prefer(place, bound)` goes first, and the earliest among equals.  The literals at the places
    `done` have run already and have bound `bound`.  Raises UnboundVariables.
    """
    known = set(bound)
    waiting = {
        place: binding_patterns(body[place]) for place in range(len(body)) if place not in done
    }
    last = {place for place in waiting if _depends_on_random(body[place])}
    ordered = []
    while waiting:
        if last and not any(ranges_over_rows(body[place]) for place in waiting):
            last.clear()
        ready: dict[int, frozenset[str]] = {}
        chosen = None
        for place, options in waiting.items():
            if place in last:
                continue
            for needs, binds in options:
                if needs <= known:
                    ready[place] = binds
                    break
            if place in ready and not ready[place] and not ranges_over_rows(body[place]):
                chosen = place  # a test
                break
        if not ready:
            raise UnboundVariables([body[place] for place in waiting], known)
        if chosen is None:
            chosen = (
                max(ready, key=lambda index: prefer(index, known)) if len(ready) > 1 else min(ready)
            )
        known |= ready[chosen]
        del waiting[chosen]
        ordered.append(chosen)
    return ordered


@once_per_node
def _depends_on_random(literal: ir.Literal) -> bool:
    """Return whether the literal depends on `random()`, which depends on all rows of the body."""
    match literal:
        case ir.Atom(negated=negated):
            return negated and mentions(literal, ir.Random)
        case ir.Each(_, source):
            return mentions(source, ir.Random)
        case ir.Condition(test):
            return mentions(test, ir.Random)
        case _:
            assert_never(literal)


def _plain_variable_names(exprs: tuple[ir.Expr, ...]) -> frozenset[str]:
    return frozenset([expr.name for expr in exprs if isinstance(expr, ir.Var)])


def _variables_of_all(exprs: tuple[ir.Expr, ...]) -> frozenset[str]:
    inner = [variables_of(expr) for expr in exprs if not isinstance(expr, LEAVES)]
    return _plain_variable_names(exprs).union(*inner)
