"""Splits a recursive join of three views in two, so that equal partial results count once.

In `alias(x, y) <= flow(z, x) & same(z, w) & flow(w, y)`, many values of `z` lead to the same pair
`(x, w)`.  Each of them would join the third atom again.  So the pairs get a view of their own.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import replace

from bloomish import ir
from bloomish.runtime.evaluate.plan.callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.data import RelationPlan, RelationRule

PART_OF = "part of "
"""The prefix of the name of the rule, and of the view, for the first two atoms."""


def split_chain(
    rule: RelationRule,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> list[RelationRule]:
    """Return the rules that take the place of a rule.  Add the view between them to `relations`."""
    if len(rule.body) != 3 or not _only_joins(rule, stratum, relations, callbacks):
        return [rule]
    first, second, third = (set(atom.args) for atom, _ in rule.body if isinstance(atom, ir.Atom))
    needed = (first | second) & (third | set(rule.args))
    if not needed & third or first & second <= needed:
        return [rule]
    columns = tuple(sorted((one for one in needed if isinstance(one, ir.Var)), key=repr))
    name, view, arity = PART_OF + rule.name, len(relations), len(columns)
    relations.append(RelationPlan(name, arity, arity, "view", [("any",)] * arity))
    callbacks.untyped.add(view)
    return [
        replace(rule, name=name, head=view, args=columns, body=rule.body[:2], raw=True),
        replace(rule, body=((ir.Atom(name, columns), view), rule.body[2]), raw=True),
    ]


def _only_joins(
    rule: RelationRule,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> bool:
    """Return whether a rule only joins keyless views of its own stratum, without conversions."""

    def is_plain(relation: int, args: tuple[ir.HeadArg, ...]) -> bool:
        spec = relations[relation]
        if relation not in stratum or spec.kind != "view" or spec.key < spec.arity:
            return False
        types = [rule.types.get(arg.name) if isinstance(arg, ir.Var) else None for arg in args]
        return relation not in callbacks.untyped and types == list(callbacks.columns[spec.name])

    return is_plain(rule.head, rule.args) and all(
        isinstance(atom, ir.Atom) and not atom.negated and is_plain(relation, atom.args)
        for atom, relation in rule.body
    )
