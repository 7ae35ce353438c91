"""Finds the tests that can narrow the rows which a call copies from a table, or computes of a view.

    twice(a, b) <= users(a, mail) & users(b, other) & (mail.lower() == other.lower()) & (a != b)

After a call that writes the user `a`, this rule needs the table as it will be.  The compiler copies
the stored rows that stay.  With the tests in that copying rule, an index finds the few that matter.
"""

from collections.abc import Container, Sequence, Set

from bloomish import ir
from bloomish.analysis.services.compiler.view_materialization import has_fallible_computation
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import LEAVES, conjuncts, variables_of

_INDEXED = ("==", "<", "<=", ">", ">=")
TOTAL = ("lower", "upper", "casefold", "strip", "date", "startswith")
"""Methods that never fail."""


def pushdown_conditions(
    literal: ir.Atom, others: Sequence[ir.Literal], before: Sequence[ir.Literal], known: Set[str]
) -> list[ir.Condition]:
    """Return the tests on an atom's rows that may run early; none, unless an index serves one.

    `others` are all other literals of the rule.  Those `before` the atom bind the variables
    `known`.  A test that can fail runs early only together with the whole rule.  Otherwise it could
    fail on a row which another literal excludes.
    """
    own = generated_variables(literal) - known
    tests = [
        other
        for other in others
        if isinstance(other, ir.Condition) and variables_of(other) & own
        if variables_of(other) <= own | known
    ]
    named = [arg for arg in literal.args if isinstance(arg, ir.Var) and arg.name in own]
    is_plain = len(named) == len(own) and _is_plain(literal)
    if not (is_plain and all(other in before or other in tests for other in others)):
        tests = [condition for condition in tests if _never_fails(condition.test)]
    joins = (condition.test for condition in tests if variables_of(condition) & known)
    return (
        tests if any(isinstance(expr, ir.Binary) and expr.op in _INDEXED for expr in joins) else []
    )


def range_literals(
    keys: ir.Atom, others: Sequence[ir.Literal], known: Set[str]
) -> tuple[list[ir.Literal], list[ir.Expr]]:
    """Return the literals that confine the keys of a view to a range, also through other tables.

    `keys` is the atom over the view, with `_` for all other columns.  Also return the parts of
    these literals that can fail.  They need only the variables `known`, as `today - 7` does.
    """
    tied = variables_of(keys) - known
    tables = [other for other in others if is_positive(other) and _is_plain(other)]
    while (more := tied.union(*(variables_of(one) - known for one in _with(tables, tied)))) != tied:
        tied = more
    tests: list[ir.Condition] = []
    bounds: list[ir.Expr] = []
    for other in _with(others, tied):
        if isinstance(other, ir.Condition) and variables_of(other) <= tied | known:
            rest, computed = _without_known_parts(other.test, known)
            if not can_fail(rest):
                tests.append(other)
                bounds += computed
    is_range = any(
        _bounds_a_variable(test, tied) for condition in tests for test in conjuncts(condition.test)
    )
    return ([*_with(tables, tied), *tests], bounds) if is_range else ([], [])


def _without_known_parts(test: ir.Expr, known: Set[str]) -> tuple[ir.Expr, list[ir.Expr]]:
    """Return a test without the computations that need only `known`, and these computations."""
    parts: list[ir.Expr] = []

    def removed(expr: ir.Expr) -> ir.Expr | None:
        if not (variables_of(expr) <= known and can_fail(expr)):
            return None
        parts.append(expr)
        return ir.Const(None)

    return expression_rewriting.transform_expr(test, removed), parts


def _with(literals: Sequence[ir.Literal], names: Set[str]) -> list[ir.Literal]:
    return [literal for literal in literals if variables_of(literal) & names]


def _is_plain(atom: ir.Atom) -> bool:
    return all(isinstance(arg, LEAVES) for arg in atom.args)


def _bounds_a_variable(test: ir.Expr, names: Set[str]) -> bool:
    """Return whether a test compares one of some variables with a value that needs none of them."""
    match test:
        case ir.Binary("<" | "<=" | ">" | ">=", left, right):
            sides = [(left, right), (right, left)]
        case ir.Method("startswith", left, (right,)):
            sides = [(left, right)]
        case _:
            return False
    return any(
        isinstance(value, ir.Var) and value.name in names and not variables_of(bound) & names
        for value, bound in sides
    )


def _never_fails(test: ir.Expr) -> bool:
    match test:
        case ir.Binary(op) if op in (*_INDEXED, "!="):
            return not can_fail(test)
    return False


def can_fail(test: ir.Expr, total: Container[str] = TOTAL) -> bool:
    """Return whether a test has a computation that can fail.  The methods `total` cannot."""

    def bare(expr: ir.Expr) -> ir.Expr | None:
        if isinstance(expr, ir.Method) and expr.name in total:
            parts = ir.TupleExpr((expr.receiver, *expr.args))
            return expression_rewriting.transform_expr(parts, bare)
        return None

    return has_fallible_computation(expression_rewriting.transform_expr(test, bare))
