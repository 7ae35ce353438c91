"""Finds the keys of a view without computing its rows, so that a call computes only those it needs.

    liked(post, count()) <= posts(post, _) & or_zero(likes(post, _))

`liked` has a row for each post.  So `posts(post, _)` can stand in for `liked(post, _)` while a
call looks for the rows of a page, or for the keys in a range.  The call then asks the view for
these keys alone: see `magic_sets.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace
from itertools import count

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import (
    key_determined_variables,
)
from bloomish.analysis.services.compiler.program_builder import WILD, make_comparison
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.expression_rewriting import transform_expr, transform_literal
from bloomish.ir.service_structure import Written
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import LEAVES, atoms_of, mentions, variables_of, walk_expressions
from bloomish.lattices.builtin_lattice_types import has_any, is_optional


def key_bodies(
    service: Written, views: ViewProperties, atom: ir.Atom, suffix: str
) -> list[list[ir.Literal]]:
    """Return bodies of which one matches exactly if an atom over a view does; none if unknown.

    The atom must have `_` for each aggregate.  The new variables get a `suffix`.
    """
    name = atom.collection
    rules = views.rules(name)
    places = [place for place, arg in enumerate(atom.args) if arg != WILD]
    if (
        views.recursive_component(name)
        or any(facts.collection == name for facts in service.program.facts)
        or not {*places} <= {*views.selectable_columns(name)}
        or not all(isinstance(arg, LEAVES) for arg in atom.args)
        or not all(has_row_for_each_match(service, views, rule) for rule in rules)
    ):
        return []
    if len(rules) == 2:
        for main, default in (rules, rules[::-1]):
            if groups := _all_groups(views, main, default, places):
                rules = [groups] if {*groups.body} <= {*main.body} else [main, groups]
    return [_body_for(atom, rule, places, suffix) for rule in rules]


def has_row_for_each_match(service: Written, views: ViewProperties, rule: ir.Rule) -> bool:
    """Return whether no match of a rule gets lost because a value is None, or an empty lattice."""
    names = (rule.head, *(atom.collection for atom in atoms_of(rule)))
    if any(map(service.has_lattice_columns, names)):
        return False

    def is_present(value: ir.Expr | None) -> bool:
        if value is None:
            return True
        type_ = views.type_in_matches(rule, value)
        return not (is_optional(type_) or has_any(type_) or mentions(value, ir.Field))

    def gives_row(arg: ir.HeadArg, column: ir.Column) -> bool:
        if not isinstance(arg, ir.Aggregate):
            return is_optional(column.type) or is_present(arg)
        has_values = is_present(arg.value) and is_present(arg.by)
        return arg.kind.always_has_row or (has_values and (arg.kind.picks or arg.kind.adds))

    return all(map(gives_row, rule.args, service.collections[rule.head].columns))


def _all_groups(
    views: ViewProperties, main: ir.Rule, default: ir.Rule, places: Sequence[int]
) -> ir.Rule | None:
    """Return the rule `default` without its `notin`, if `main` has the rows that this excludes.

    That is the shape of `or_zero`, and of an outer join.
    """
    keys = [default.args[place] for place in places]
    match [atom for atom in atoms_of(default) if atom.negated and atom not in main.body]:
        case [absent] if keys == [main.args[place] for place in places]:
            groups = tuple(literal for literal in default.body if literal != absent)
        case _:
            return None
    known = frozenset[str]().union(*map(variables_of, groups))
    matched = [(rule.args, rule.body) for rule in views.rules(absent.collection)]
    is_covered = matched == [(absent.args, main.body)] and {*keys} <= {*absent.args}
    match [literal for literal in main.body if literal not in groups]:
        case [ir.Atom(absent.collection, args, False)] if not is_covered:
            free = [arg for arg, other in zip(args, absent.args, strict=True) if arg != other]
            is_covered = len({*free}) == len(free) and all(
                arg == other
                or (other == WILD and isinstance(arg, ir.Var) and arg.name not in known)
                for arg, other in zip(args, absent.args, strict=True)
            )
    return replace(default, body=groups) if is_covered else None


def _body_for(atom: ir.Atom, rule: ir.Rule, places: Sequence[int], suffix: str) -> list[ir.Literal]:
    """Return the body of a rule, for the matches whose head agrees with an atom in some places."""
    names: dict[ir.Expr, ir.Expr] = {}
    equal: list[tuple[ir.Expr, ir.Expr]] = []
    for place in places:
        own, asked = rule.args[place], atom.args[place]
        assert not isinstance(own, ir.Aggregate)
        if isinstance(own, ir.Var) and isinstance(asked, ir.Var) and own not in names:
            names[own] = asked
        else:
            equal.append((asked, own))
    parts = (*rule.body, *(own for _, own in equal))
    uses = Counter(expr for part in parts for expr in walk_expressions(part))
    columns = {arg for other in filter(is_positive, rule.body) for arg in other.args}

    def rename(expr: ir.Expr) -> ir.Expr | None:
        if not isinstance(expr, ir.Var):
            return None
        is_unused = uses[expr] == 1 and expr in columns
        return names.get(expr, WILD if is_unused else ir.Var(f"{expr.name}__{suffix}"))

    return [
        *(transform_literal(literal, rename) for literal in rule.body),
        *(make_comparison("==", asked, transform_expr(own, rename)) for asked, own in equal),
    ]


def without_computed_views(
    service: Written, views: ViewProperties, rule: ir.Rule, by: ir.Var, given: Set[str]
) -> ir.Rule | None:
    """Return a rule with the same values of `by`, which reads no view that a call must compute.

    Return None if the rule reads no such view, or if it tests their values.  A view whose totals
    give the order stays, because the replica keeps it.  So does a view that only the variables
    `given` select, because a call computes it once.
    """
    start = rule
    for number in count():
        single = key_determined_variables(service, rule, given)
        computed = (
            atom
            for atom in atoms_of(rule)
            if _is_computed(service, views, atom) and not variables_of(atom) <= single
        )
        if (atom := next(computed, None)) is None:
            break
        place = rule.body.index(atom)
        before, after = rule.body[:place], rule.body[place + 1 :]
        tables = (other for other in atoms_of(rule) if other.collection in service.tables)
        if views.can_be_ranked(atom.collection) and by.name not in _variables(tables):
            return None
        needed = _variables((*before, *after)) | {by.name}
        args = (
            WILD
            if isinstance(arg, ir.Var) and arg.name not in needed and atom.args.count(arg) == 1
            else arg
            for arg in atom.args
        )
        bodies = key_bodies(service, views, replace(atom, args=tuple(args)), f"key{number}")
        if any(all(_follows(one, (*before, *after)) for one in body) for body in bodies):
            bodies = [[]]
        if atom.negated or len(bodies) != 1:
            return None
        rule = replace(rule, body=tuple(dict.fromkeys((*before, *bodies[0], *after))))
    return None if rule is start else rule


def _follows(literal: ir.Literal, body: Sequence[ir.Literal]) -> bool:
    """Return whether a literal holds in each match of a body, because that has its atom."""
    return is_positive(literal) and any(
        other.collection == literal.collection
        and all(arg in (WILD, given) for arg, given in zip(literal.args, other.args, strict=True))
        for other in filter(is_positive, body)
    )


def _is_computed(service: Written, views: ViewProperties, atom: ir.Atom) -> bool:
    """Return whether an atom reads a view that no replica keeps for a rule that stops early."""
    name = atom.collection
    return name in service.views and not (
        views.view_never_fails(name)
        and (views.is_worth_materializing(name) or views.has_linear_size(name))
    )


def _variables(literals: Iterable[ir.Literal]) -> frozenset[str]:
    return frozenset[str]().union(*map(variables_of, literals))
