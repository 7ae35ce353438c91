"""Shortens generated rules, so that they look as if a person had written them.

If two variables must be equal, they become one. So an evaluator can join through an index, and the
analysis sees which rows belong together. A variable that occurs only once becomes `_`.
"""

from collections import Counter
from collections.abc import Set
from dataclasses import replace

from bloomish import ir
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import conjuncts, variables_of, walk_expressions

Args = tuple[ir.HeadArg, ...]
Body = tuple[ir.Literal, ...]


def simplify_rule(args: Args, body: Body, lookups: Set[str]) -> tuple[Args, Body] | None:
    """Return the same rule in a shorter form, or None if it never derives anything.

    `lookups` are collections that have a row for every row that reads them. So an atom on one can
    be dropped if its value is not used.
    """
    literals: list[ir.Literal] = []
    for literal in dict.fromkeys(body):
        if isinstance(literal, ir.Condition):
            literals += [ir.Condition(test, literal.span) for test in conjuncts(literal.test)]
        else:
            literals.append(literal)
    if ir.Condition(ir.Const(False)) in literals or _requires_null_equality(literals):
        return None
    same: dict[str, ir.Expr] = {}

    def rename_variable(expr: ir.Expr) -> ir.Expr | None:
        while isinstance(expr, ir.Var) and expr.name in same:
            expr = same[expr.name]
        return expr if isinstance(expr, ir.Var) else None

    retained: list[ir.Literal] = []
    for literal in literals:
        match literal:
            case ir.Condition(ir.Const(True)):
                continue
            case ir.Condition(ir.Binary("==", ir.Var() as left, ir.Var() as right)):
                first, second = rename_variable(left), rename_variable(right)
                if first != second and isinstance(second, ir.Var) and first is not None:
                    same[second.name] = first
                continue
        retained.append(literal)
    retained = list(
        dict.fromkeys(
            expression_rewriting.transform_literal(literal, rename_variable) for literal in retained
        )
    )
    args = tuple(expression_rewriting.transform_head_arg(arg, rename_variable) for arg in args)
    return args, tuple(
        _wildcard_singleton_variables(args, _drop_unused_lookups(args, retained, lookups))
    )


def _requires_null_equality(body: list[ir.Literal]) -> bool:
    """Return whether the body requires a value to be NULL and also equal to another value.

    In SQL, that is never true.
    """
    tests = [literal.test for literal in body if isinstance(literal, ir.Condition)]
    equations = [
        {test.left, test.right} for test in tests if isinstance(test, ir.Binary) and test.op == "=="
    ]
    nothing = frozenset().union(*(pair for pair in equations if ir.Const(None) in pair))
    return any(pair & nothing for pair in equations if ir.Const(None) not in pair)


def _drop_unused_lookups(args: Args, body: list[ir.Literal], lookups: Set[str]) -> list[ir.Literal]:
    """Leave out lookups whose value nothing uses."""
    for literal in reversed(body):
        if isinstance(literal, ir.Atom) and not literal.negated and literal.collection in lookups:
            rest = [other for other in body if other is not literal]
            value = variables_of(literal.args[-1])
            if not value & frozenset().union(*map(variables_of, (*args, *rest))):
                return _drop_unused_lookups(args, rest, lookups)
    return body


def _wildcard_singleton_variables(args: Args, body: list[ir.Literal]) -> list[ir.Literal]:
    uses = Counter(
        part.name
        for node in (*args, *body)
        for part in walk_expressions(node)
        if isinstance(part, ir.Var)
    )
    result = []
    for literal in body:
        if isinstance(literal, ir.Atom) and not literal.negated:
            once = [isinstance(arg, ir.Var) and uses[arg.name] == 1 for arg in literal.args]
            shown = [
                ir.Wild() if blank else arg for arg, blank in zip(literal.args, once, strict=True)
            ]
            literal = replace(literal, args=tuple(shown))
        result.append(literal)
    return result
