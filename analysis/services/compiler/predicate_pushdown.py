"""Finds the tests that can narrow the rows which an invariant reads of a changed table.

    twice(a, b) <= users(a, mail) & users(b, other) & (mail.lower() == other.lower()) & (a != b)

After a call that writes the user `a`, this rule needs the table as it will be.  The compiler copies
the stored rows that stay.  With the tests in that copying rule, an index finds the few that matter.
"""

from __future__ import annotations

from collections.abc import Sequence, Set

from bloomish import ir
from bloomish.analysis.services.compiler.view_materialization import has_fallible_computation
from bloomish.ir import expression_rewriting
from bloomish.ir.variable_binding import generated_variables
from bloomish.ir.walk import LEAVES, variables_of

_INDEXED = ("==", "<", "<=", ">", ">=")
_TOTAL = ("lower", "upper", "casefold", "strip", "date")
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
    is_plain = len(named) == len(own) and all(isinstance(arg, LEAVES) for arg in literal.args)
    if not (is_plain and all(other in before or other in tests for other in others)):
        tests = [condition for condition in tests if _never_fails(condition.test)]
    joins = (condition.test for condition in tests if variables_of(condition) & known)
    return (
        tests if any(isinstance(expr, ir.Binary) and expr.op in _INDEXED for expr in joins) else []
    )


def _never_fails(test: ir.Expr) -> bool:
    def bare(expr: ir.Expr) -> ir.Expr | None:
        if isinstance(expr, ir.Method) and expr.name in _TOTAL and not expr.args:
            return expression_rewriting.transform_expr(expr.receiver, bare)
        return None

    is_comparison = isinstance(test, ir.Binary) and test.op in (*_INDEXED, "!=")
    return is_comparison and not has_fallible_computation(
        expression_rewriting.transform_expr(test, bare)
    )
