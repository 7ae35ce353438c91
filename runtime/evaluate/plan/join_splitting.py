"""Splits a long recursive join, so that equal partial results count once.

In `points(x, w) <= load(x, y) & points(y, z) & points(z, w)`, many values of `y` lead to the same
pair `(x, z)`.  Each of them would join the third atom again.  So the pairs get a view of their own.

That pays if a rule reads its own recursion twice, because such a rule joins most rows many times.
Only a rule that cannot fail is split, so no error shows the rows of a part.
"""

from collections.abc import Container, Iterator
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import LEAVES, variables_of
from bloomish.runtime.evaluate.plan.plan_types import RelationPlan, RelationRule
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable

PART_OF = "part of "
"""The prefix of the name of the rule, and of the view, for a part of a rule."""
LONG = 3
"""A rule with fewer atoms than this is not split."""


class _AtomPair(NamedTuple):
    """Two atoms of a body, and those of their variables that the rest of the rule needs."""

    places: tuple[int, int]
    columns: tuple[ir.Var, ...]


def split_chain(
    rule: RelationRule,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> list[RelationRule]:
    """Return the rules that replace a rule.  Add the views of its parts to `relations`."""
    recursive = {relation for _, relation in rule.body if relation in stratum}
    if not recursive or not _is_pure_join(rule, stratum, relations, callbacks):
        return [rule]
    parts = []
    while part := min(
        _candidate_pairs(rule, recursive),
        key=lambda candidate: _rank_atom_pair(rule, recursive, candidate),
        default=None,
    ):
        name = PART_OF + rule.name
        view = len(relations)
        arity = len(part.columns)
        relations.append(RelationPlan(name, arity, arity, "view", [("any",)] * arity))
        callbacks.untyped.add(view)
        recursive.add(view)
        pair = tuple(rule.body[place] for place in part.places)
        rest = (
            body_entry for place, body_entry in enumerate(rule.body) if place not in part.places
        )
        parts.append(replace(rule, name=name, head=view, args=part.columns, body=pair, raw=True))
        rule = replace(rule, body=((ir.Atom(name, part.columns), view), *rest), raw=True)
    return [*parts, rule]


def _candidate_pairs(rule: RelationRule, recursive: Container[int]) -> Iterator[_AtomPair]:
    """Yield the pairs of atoms that are joined by a variable which nothing else needs."""
    names = [variables_of(literal) for literal, _ in rule.body]
    atoms = [place for place, (literal, _) in enumerate(rule.body) if is_positive(literal)]
    inner = {place for place in atoms if rule.body[place][1] in recursive}
    if len(atoms) < LONG or len(inner) <= 1:
        return
    for first, second in combinations(atoms, 2):
        others = (
            variables for place, variables in enumerate(names) if place not in (first, second)
        )
        joined = (names[first] | names[second]) & frozenset[str]().union(*others)
        needed = joined | (names[first] | names[second]) & _head_names(rule).keys()
        is_narrow = len(needed) <= max(len(names[first]), len(names[second]))
        if (
            joined
            and names[first] & names[second] - needed
            and is_narrow
            and inner & {first, second}
        ):
            yield _AtomPair((first, second), tuple(map(ir.Var, sorted(needed))))


def _rank_atom_pair(
    rule: RelationRule, recursive: Container[int], part: _AtomPair
) -> tuple[object, ...]:
    """Rank a part, whatever the order of the literals is; the least rank is the best.

    A part with an atom from outside the recursion tends to be the smaller one.
    """
    inner = sum(rule.body[place][1] in recursive for place in part.places)
    head = _head_names(rule)
    earliest = min(head.get(column.name, len(rule.args)) for column in part.columns)
    return inner, earliest, [column.name for column in part.columns]


def _head_names(rule: RelationRule) -> dict[str, int]:
    return {arg.name: place for place, arg in enumerate(rule.args) if isinstance(arg, ir.Var)}


def _is_pure_join(
    rule: RelationRule,
    stratum: Container[int],
    relations: list[RelationPlan],
    callbacks: CallbackTable,
) -> bool:
    """Return whether a rule fills a keyless view from stored rows, and computes nothing."""

    def is_plain(relation: int, args: tuple[ir.HeadArg, ...]) -> bool:
        spec = relations[relation]
        if relation in callbacks.untyped or spec.merges or spec.ephemeral:
            return False
        if relation in stratum and (spec.kind != "view" or spec.key < spec.arity):
            return False
        return all(
            rule.types.get(arg.name) == type_
            if isinstance(arg, ir.Var)
            else isinstance(arg, LEAVES)
            for arg, type_ in zip(args, callbacks.columns[spec.name], strict=True)
        )

    def never_fails(literal: ir.Literal, relation: int) -> bool:
        match literal:
            case ir.Atom(args=args, at=None):
                return is_plain(relation, args)
            case ir.Condition(ir.Binary("!=", ir.Var() | ir.Const(), ir.Var() | ir.Const())):
                return True
        return False

    return (
        all(isinstance(arg, ir.Var) for arg in rule.args)
        and is_plain(rule.head, rule.args)
        and all(never_fails(*body_entry) for body_entry in rule.body)
    )
