"""Finds sets in columns of type `Any`.  A message turns such a set into a tuple."""

from collections.abc import Iterable, Sequence

from bloomish import ir
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import type_of_constant
from bloomish.ir.errors import ProgramError
from bloomish.ir.walk import atoms_of, walk_expressions
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, has_any, leaf_types


def may_store_set_in_any(
    checker: RuleChecker,
    columns: Sequence[ir.Type],
    rules: Iterable[ir.Rule],
    facts: Sequence[Sequence[object]],
) -> bool:
    """Return whether a rule or a fact may put a set where a column's type only says `Any`."""
    loose = [i for i, type_ in enumerate(columns) if has_any(type_)]
    given = [(i, type_of_constant(row[i])) for i in loose for row in facts]
    try:
        if loose:
            for rule in rules:
                types = checker.infer_variable_types(rule)
                parts = ((i, expr) for i in loose for expr in walk_expressions(rule.args[i]))
                given += (
                    (i, checker.type_of(arg, types)) for i, arg in parts if isinstance(arg, ir.Expr)
                )
    except ProgramError, TypeMismatch:
        return True
    return any(_count_set_types(type_) > _count_set_types(columns[i]) for i, type_ in given)


def set_flattening_sends(program: ir.Program) -> set[str]:
    """Return the names of the `<~` rules that may send a set in `Any`, which the program made."""
    checker = RuleChecker(program)
    types = {
        collection.name: [column.type for column in collection.columns]
        for collection in program.collections
    }
    rules = [rule for rule in program.rules if any(map(has_any, types[rule.head]))]
    hiding = {rule for rule in rules if may_store_set_in_any(checker, types[rule.head], [rule], ())}
    holding = {
        facts.collection
        for facts in program.facts
        if may_store_set_in_any(checker, types[facts.collection], (), facts.rows)
    }
    while True:
        holding |= {rule.head for rule in hiding if rule.op not in ("<~", "<-")}
        passing = {
            rule for rule in rules if any(atom.collection in holding for atom in atoms_of(rule))
        }
        if passing <= hiding:
            return {rule.name for rule in hiding if rule.op == "<~"}
        hiding |= passing


def _count_set_types(type_: ir.Type) -> int:
    """Count the sets in a type."""
    if isinstance(type_, ir.Lattice):
        core = expand_named_lattice(type_)
        return (core.name in ("SetUnion", "Antichain")) + sum(map(_count_set_types, core.args))
    return sum(_count_set_types(leaf) for leaf in leaf_types(type_) if isinstance(leaf, ir.Lattice))
