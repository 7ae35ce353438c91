"""Finds the keys of a view without computing its rows, so that a call computes only those it needs.

    liked(post, count()) <= posts(post, _) & or_zero(likes(post, _))

`liked` has a row for each post.  So `posts(post, _)` can stand in for `liked(post, _)` while a
call looks for the rows of a page, or for the keys in a range.  The call then asks the view for
these keys alone: see `magic_sets.py`.
"""

from collections import Counter
from collections.abc import Iterable, Sequence, Set
from dataclasses import replace
from functools import partial
from itertools import count

from bloomish import ir
from bloomish.analysis.services.compiler.body_implication import implies
from bloomish.analysis.services.compiler.index_selection import (
    key_determined_variables,
)
from bloomish.analysis.services.compiler.program_builder import ANY, WILD, make_comparison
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
        not _has_only_plain_rules(service, views, name)
        or not {*places} <= {*views.selectable_columns(name)}
        or not all(isinstance(arg, LEAVES) for arg in atom.args)
        or not all(has_row_for_each_match(service, views, rule) for rule in rules)
    ):
        return []
    if len(rules) == 2:
        for main, default in (rules, rules[::-1]):
            if whole := without_absence(service, views, main, default, places):
                rules = [whole] if is_within(service, views, main, whole, places) else [main, whole]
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
            return is_optional(column.type) or column.type == ANY or is_present(arg)
        has_values = is_present(arg.value) and is_present(arg.by)
        return arg.kind.always_has_row or (has_values and (arg.kind.picks or arg.kind.adds))

    return all(map(gives_row, rule.args, service.collections[rule.head].columns))


def without_absence(
    service: Written, views: ViewProperties, main: ir.Rule, default: ir.Rule, places: Sequence[int]
) -> ir.Rule | None:
    """Return the rule `default` without a `notin`, if `main` matches wherever that excludes a row.

    That is the shape of `or_zero`, and of an outer join.  The heads must agree in some `places`.
    """
    for absent in atoms_of(default):
        if absent.negated:
            rest = tuple(literal for literal in default.body if literal != absent)
            excluded = replace(default, body=(*rest, replace(absent, negated=False)))
            if is_within(service, views, excluded, main, places):
                return replace(default, body=rest)
    return None


def is_within(
    service: Written, views: ViewProperties, rule: ir.Rule, other: ir.Rule, places: Sequence[int]
) -> bool:
    """Return whether `other` has a match for each one of `rule`, with a head equal in `places`."""
    equal = [(other.args[place], rule.args[place]) for place in places]
    known = [*rule.body]
    for number, atom in enumerate(known):  # the list grows while it is read
        if is_positive(atom):
            known += _implied_body(service, views, atom, f"known{number}")
    return implies(known, other.body, equal, partial(key_bodies, service, views))


def _implied_body(
    service: Written, views: ViewProperties, atom: ir.Atom, suffix: str
) -> list[ir.Literal]:
    """Return literals that match whenever an atom over a scratch with one rule does."""
    name = atom.collection
    if len(views.rules(name)) != 1 or not _has_only_plain_rules(service, views, name):
        return []
    (rule,) = views.rules(name)
    places = [
        place
        for place, arg in enumerate(atom.args)
        if isinstance(arg, ir.Var) and views.stores_unchanged(rule, place)
    ]
    return _body_for(atom, rule, places, suffix)


def _has_only_plain_rules(service: Written, views: ViewProperties, name: str) -> bool:
    """Return whether all rows of a collection come from rules that are not recursive."""
    has_facts = any(facts.collection == name for facts in service.program.facts)
    return bool(views.rules(name)) and not (has_facts or views.recursive_component(name))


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
        same = [(ir.Var(name), ir.Var(name)) for name in needed]
        if any(implies((*before, *after), body, same, lambda *_: []) for body in bodies):
            bodies = [[]]
        if atom.negated or len(bodies) != 1:
            return None
        rule = replace(rule, body=tuple(dict.fromkeys((*before, *bodies[0], *after))))
    return None if rule is start else rule


def _is_computed(service: Written, views: ViewProperties, atom: ir.Atom) -> bool:
    """Return whether an atom reads a view that no replica keeps for a rule that stops early."""
    name = atom.collection
    return name in service.views and not (
        views.view_never_fails(name)
        and (views.is_worth_materializing(name) or views.has_linear_size(name))
    )


def _variables(literals: Iterable[ir.Literal]) -> frozenset[str]:
    return frozenset[str]().union(*map(variables_of, literals))
