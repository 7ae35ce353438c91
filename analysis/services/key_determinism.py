"""Does the key of a rule's head determine its match?  The test follows keys through the body."""

from bloomish import ir
from bloomish.ir.service_structure import Written
from bloomish.ir.variable_binding import (
    as_assignment,
    generated_variables,
    is_positive,
    ranges_over_rows,
)
from bloomish.ir.walk import variables_of
from bloomish.lattices.plain_value_methods import ENUMERATED


def has_one_row_per_key(written: Written, rule: ir.Rule, size: int) -> bool:
    """Return whether a rule derives at most one row for each value of its `size` first columns."""
    known, _ = _variables_determined_by_key(written, rule, size)
    return all(
        not arg.kind.ranks if isinstance(arg, ir.Aggregate) else variables_of(arg) <= known
        for arg in rule.args[size:]
    ) and not any(isinstance(arg, ir.Aggregate) for arg in rule.args[:size])


def has_one_match_per_key(written: Written, rule: ir.Rule, size: int) -> bool:
    """Return whether a rule has at most one match, or group, per value of its first columns.

    `size` is the number of these columns.
    """
    if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return has_one_row_per_key(written, rule, size)
    return not _variables_determined_by_key(written, rule, size)[1]


def count_unkeyed_joins(written: Written, rule: ir.Rule) -> int:
    """Return how many literals of a body multiply its matches, because no key determines them."""
    known, waiting = _variables_determined_by_key(written, rule, 0)
    count = 0
    while waiting:
        count += 1
        known, waiting = key_closure(
            written, rule, known | generated_variables(waiting[0]), waiting[1:]
        )
    return count


def _variables_determined_by_key(
    written: Written, rule: ir.Rule, size: int
) -> tuple[set[str], list[ir.Literal]]:
    """Return the variables that the key determines, and the literals that have several matches."""
    known = {arg.name for arg in rule.args[:size] if isinstance(arg, ir.Var)}
    return key_closure(
        written, rule, known, [literal for literal in rule.body if ranges_over_rows(literal)]
    )


def key_closure(
    written: Written, rule: ir.Rule, known: set[str], waiting: list[ir.Literal]
) -> tuple[set[str], list[ir.Literal]]:
    """Extend `known` by the variables that it determines through the keys of a rule's atoms.

    Return `known`, and the literals of `waiting` whose key is still not determined.
    """
    while True:
        before = len(known), len(waiting)
        for literal in rule.body:
            # `x == y` also holds for 1 and 1.0, so it determines only a variable that it binds.
            pair = as_assignment(literal, known)
            if pair and not any(pair[0] in generated_variables(other) for other in rule.body):
                known.add(pair[0])
            if literal in waiting and all(
                arg != ir.Wild() and variables_of(arg) <= known
                for arg in _determining_expressions(written, rule, literal)
            ):
                known |= generated_variables(literal)
                waiting.remove(literal)
        if before == (len(known), len(waiting)):
            return known, waiting


def _determining_expressions(
    written: Written, rule: ir.Rule, literal: ir.Literal
) -> tuple[ir.Expr, ...]:
    """Return the expressions that determine what a literal matches."""
    if isinstance(literal, ir.Each):
        is_map = isinstance(literal.source, ir.Method) and literal.source.name == ENUMERATED
        is_map |= any(
            arg == literal.source and getattr(column.type, "name", "") == "MapUnion"
            for atom in filter(is_positive, rule.body)
            for arg, column in zip(
                atom.args, written.collections[atom.collection].columns, strict=True
            )
        )
        return (literal.source, *literal.items[: 1 if is_map else None])
    assert isinstance(literal, ir.Atom)
    is_call = written.collections[literal.collection].kind == "input"
    return literal.args[: 0 if is_call else written.key_size(literal.collection)]
