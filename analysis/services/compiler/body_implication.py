"""Decides whether one body has a match whenever another one has.

    users(id, name) & runs(_, id, _)      implies      users(u, _) & runs(_, u, at)

The test looks for a renaming that turns each wanted literal into a known one.  It may miss an
implication, but never claims a false one.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import WILD
from bloomish.ir.expression_rewriting import transform_head_arg, transform_literal
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import walk_expressions

Renaming = dict[ir.HeadArg, ir.HeadArg]
"""For variables of the wanted body: the variables of the known body that give their values."""
Pairs = Sequence[tuple[ir.HeadArg, ir.HeadArg]]
"""Each pair has a value of the wanted body, and one of the known body."""
Bodies = Callable[[ir.Atom, str], list[list[ir.Literal]]]
"""Returns bodies of which one matches exactly if an atom does.  New variables get the suffix."""


def implies(
    known: Sequence[ir.Literal],
    wanted: Sequence[ir.Literal],
    equal: Pairs,
    bodies: Bodies,
) -> bool:
    """Return whether each match of `known` gives a match of `wanted`.

    The two matches must agree in the values that `equal` pairs.
    """
    fresh = map("implied__{}".format, count())

    def named(part: ir.Expr) -> ir.Expr | None:
        return ir.Var(next(fresh)) if part == WILD else None

    facts = [transform_literal(fact, named) if is_positive(fact) else fact for fact in known]

    def search(literals: Sequence[ir.Literal], names: Renaming) -> bool:
        if not literals:
            return True
        first, *rest = literals
        for fact in facts:
            more = _extended(names, _paired_values(first, fact))
            if more is not None and search(rest, more):
                return True
        if not is_positive(first):
            return False
        uses = Counter(expr for literal in literals for expr in walk_expressions(literal))
        args = (
            WILD if isinstance(arg, ir.Var) and arg not in names and uses[arg] == 1 else arg
            for arg in first.args
        )
        found = bodies(replace(first, args=tuple(args)), next(fresh))
        return any(search([*body, *rest], names) for body in found)

    start = _extended({}, equal)
    return start is not None and search(wanted, start)


def _paired_values(wanted: ir.Literal, known: ir.Literal) -> Pairs | None:
    """Return the values in which two literals must agree, or None if they differ in kind."""
    match wanted, known:
        case ir.Atom(name, args, negated), ir.Atom() if (
            known.collection == name and known.negated == negated
        ):
            pairs = zip(args, known.args, strict=True)
            return [pair for pair in pairs if negated or pair[0] != WILD]
        case ir.Condition(), ir.Condition():
            return [(wanted.test, known.test)]
        case ir.Each(), ir.Each():
            return [
                (wanted.source, known.source),
                (ir.TupleExpr(wanted.items), ir.TupleExpr(known.items)),
            ]
    return None


def _extended(names: Renaming, pairs: Pairs | None) -> Renaming | None:
    """Extend a renaming so that it turns the first value of each pair into the second, if any."""
    if pairs is None or any(_shape(wanted) != _shape(known) for wanted, known in pairs):
        return None
    names = {**names}
    for wanted, known in pairs:
        for old, new in zip(walk_expressions(wanted), walk_expressions(known), strict=True):
            if isinstance(old, ir.Var) and names.setdefault(old, new) != new:
                return None
    return names


def _shape(value: ir.HeadArg) -> str:
    """Return a value without the names of its variables.  It is a text, because 2 equals 2.0."""
    return repr(
        transform_head_arg(value, lambda part: ir.Var("") if isinstance(part, ir.Var) else None)
    )
