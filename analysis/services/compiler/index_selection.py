"""Finds the rules that a sorted index makes quick: `first`, `due` and extremes."""

from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import replace
from datetime import timedelta

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    NOW,
    WILD,
    fresh_variables,
    make_comparison,
)
from bloomish.analysis.services.compiler.view_materialization import (
    ViewProperties,
    ordered_comparisons,
)
from bloomish.analysis.services.key_determinism import has_one_match_per_key, key_closure
from bloomish.ir import expression_rewriting
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.service_structure import Written
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import is_positive, possible_assignments, ranges_over_rows
from bloomish.ir.walk import (
    aggregate_kinds,
    atoms_of,
    group_by_columns,
    mentions,
    variables_of,
)
from bloomish.lattices.builtin_lattice_types import is_optional

SORTABLE = tuple(map(ir.Plain, ("int", "float", "str", "Address", *BY_NAME)))


def is_sortable(type_: ir.Type) -> bool:
    """Return whether an index can sort a column.  None comes first, as it does in an answer."""
    return without_none(type_) in SORTABLE


def _sortable_atom_index(
    service: Written,
    rule: ir.Rule,
    by: ir.HeadArg,
    ranked_views: Sequence[str] = (),
) -> int | None:
    """Return the index of the first atom that has `by` in a column that an index can sort.

    It reads a table, or else one of the `ranked_views` views.
    """
    atoms = [(place, literal) for place, literal in enumerate(rule.body) if is_positive(literal)]
    for place, literal in sorted(atoms, key=lambda pair: pair[1].collection in ranked_views):
        if literal.collection in (*service.tables, *ranked_views) and by in literal.args:
            type_ = service.collections[literal.collection].columns[literal.args.index(by)].type
            if is_sortable(type_):
                return place
    return None


def _with_ordered_scan(
    service: Written,
    rule: ir.Rule,
    by: ir.HeadArg,
    advice: ir.InOrder,
    stop_after: ir.StopAfter | None = None,
    given: Set[str] = frozenset(),
    ranked_views: Sequence[str] = (),
) -> ir.Rule | None:
    """Return a rule that reads a table in the order of `by`, or None if no table has `by`.

    The rule first computes the bounds on `by` that do not depend on the table, and then reads the
    table.
    """
    if (place := _sortable_atom_index(service, rule, by, ranked_views)) is None:
        return None
    literal = rule.body[place]
    assert isinstance(literal, ir.Atom)
    bounds = bounding_variables(rule, by) - _connected_variables(service, rule, literal, given)
    after = (*advice.after, *sorted(bounds - {*advice.after} - variables_of(by)))
    ordered = replace(literal, order=replace(advice, column=literal.args.index(by), after=after))
    body = (*rule.body[:place], ordered, *rule.body[place + 1 :])
    return replace(rule, body=body, stop_after=stop_after)


def bounding_variables(rule: ir.Rule, value: ir.HeadArg) -> frozenset[str]:
    """Return the variables of the comparisons that have `value` on one side."""
    compared = (variables_of(test) for *sides, test in ordered_comparisons(rule) if value in sides)
    return frozenset[str]().union(*compared)


def key_determined_variables(service: Written, rule: ir.Rule, given: Set[str]) -> set[str]:
    """Return the variables whose values follow, through keys, from the variables `given`."""
    declared = (
        literal
        for literal in filter(ranges_over_rows, rule.body)
        if not isinstance(literal, ir.Atom) or literal.collection in service.collections
    )
    body = [*declared, *(literal for literal in rule.body if isinstance(literal, ir.Condition))]
    known, _ = key_closure(
        service, replace(rule, body=tuple(body)), {*given}, [*filter(ranges_over_rows, body)]
    )
    return known


def with_named_keys(service: Written, rule: ir.Rule) -> tuple[ir.Rule, frozenset[str]]:
    """Name each `_` in the key of a positive atom.  Also return the variables of these keys.

    Two matches of the rule differ in one of these variables.
    """
    body = [*rule.body]
    names = frozenset[str]()
    for place, literal in enumerate(body):
        if is_positive(literal):
            unnamed = fresh_variables(f"row__{place}_", service.key_size(literal.collection))
            key = [
                variable if arg == WILD else arg
                for variable, arg in zip(unnamed, literal.args, strict=False)
            ]
            body[place] = replace(literal, args=(*key, *literal.args[len(key) :]))
            names = names.union(*map(variables_of, key))
    return replace(rule, body=tuple(dict.fromkeys(body))), names


def _connected_variables(
    service: Written, rule: ir.Rule, literal: ir.Atom, given: Set[str]
) -> frozenset[str]:
    """Return the variables that are connected to `literal` by joins and equalities.

    Variables whose values follow from `given` are left out, and connect nothing.
    """
    known = key_determined_variables(service, rule, given)
    links = [
        variables_of(body_literal) - known
        for body_literal in rule.body
        if ranges_over_rows(body_literal)
        or (isinstance(body_literal, ir.Condition) and any(possible_assignments(body_literal.test)))
    ]
    tied = variables_of(literal) - known
    while (more := tied.union(*(link for link in links if link & tied))) != tied:
        tied = more
    return tied


def is_indexed_view(views: ViewProperties, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether a rule with `first` reads a view like a table, because the replica keeps it.

    A replica keeps a selection for that purpose.  It keeps any view that a call reads as a whole.
    """
    others = (other for other in filter(is_positive, rule.body) if other is not atom)
    is_whole = not mentions(atom, ir.Const) and not any(
        variables_of(other) & variables_of(atom) for other in others
    )
    if is_whole:
        return views.can_be_indexed(atom.collection)
    # To keep a selection, the replica must also keep the views that the selection negates.
    return views.is_selection(atom.collection) and views.joins_only_by_keys(atom.collection)


def with_top_k_scan(
    service: Written,
    ranked_views: Sequence[str],
    operation: ir.Operation,
    rule: ir.Rule,
    by: ir.Var,
    descending: bool,
    start: str,
) -> ir.Rule:
    """Rewrite `rule` to read rows in the order of `by`, and to stop once it has enough rows.

    Return the rule unchanged if no index fits.  `start` may name the variable that holds the value
    at which a page begins.
    """
    after = call_variables(rule, filter(None, [start]))
    advice = ir.InOrder(0, after, descending)
    stop_after = ir.StopAfter(rule.head, count_needed_rows(operation), start)
    return (
        _with_ordered_scan(service, rule, by, advice, stop_after, ranked_views=ranked_views) or rule
    )


def count_needed_rows(operation: ir.Operation) -> int:
    """Return how many rows a call with `first` must find.  A cursor depends on the next row."""
    return operation.first + (operation.kind == "query")


def argument_variables(operation: str, rule: ir.Rule) -> frozenset[str]:
    """Return the variables of a rule that hold arguments of the call."""
    calls = (call for call in filter(is_positive, rule.body) if call.collection == operation)
    return frozenset(arg.name for call in calls for arg in call.args if isinstance(arg, ir.Var))


def call_variables(rule: ir.Rule, names: Iterable[str]) -> tuple[str, ...]:
    """Return the variables to bind before a sorted atom: the call's own, and `names`."""
    return (CALL.name, *[NOW.name] * mentions(rule, ir.Now), *sorted(names))


def has_ordered_scan(rule: ir.Rule) -> bool:
    """Return whether a rule reads a table in order."""
    return any(atom.order for atom in atoms_of(rule))


def with_index_scan(
    service: Written, views: ViewProperties, rule: ir.Rule, given: Set[str]
) -> ir.Rule:
    """Return a rule that finds an extreme in an index, or whose ranges the planner can use.

    The call gives values to the variables `given`.
    """
    if has_ordered_scan(rule) or rule.head not in service.collections:
        return rule
    return _with_min_max_scan(service, views, rule, given) or _with_ranged_views_inlined(
        service, views, rule, given
    )


def _with_min_max_scan(
    service: Written, views: ViewProperties, rule: ir.Rule, given: Set[str]
) -> ir.Rule | None:
    """Return a rule that reads only one end of an index, if its aggregates need no other rows.

    An index reads all rows that tie, and totals do not.  So `argmin` and `argmax` use the index
    only within a range, which no total covers.
    """
    group = frozenset[str]().union(
        *(variables_of(rule.args[position]) for position in group_by_columns(rule.args))
    )
    aggregates = [arg for arg in rule.args if isinstance(arg, ir.Aggregate)]
    ends = {(aggregate.kind.extreme, aggregate.by or aggregate.value) for aggregate in aggregates}
    match [*ends]:
        case [(end, ir.Var() as value)] if end and group <= given:
            is_one_extreme = len(aggregates) == 1 and aggregates[0].kind.merges
            pays = is_one_extreme or bounding_variables(rule, value)
            if _may_be_none(service, rule, value):
                return None  # an extreme ignores None, so the engine keeps a total instead
            if pays and not views.can_fail(rule) and not service.has_lattice_columns(rule.head):
                advice = ir.InOrder(0, call_variables(rule, group), end == "max")
                return _with_ordered_scan(
                    service, rule, value, advice, ir.StopAfter(rule.head, 1), given
                )
    return None


def _may_be_none(service: Written, rule: ir.Rule, value: ir.Var) -> bool:
    """Return whether the column that an index would sort can be None in a match."""
    place = _sortable_atom_index(service, rule, value)
    if place is None or bounding_variables(rule, value):
        return False
    atom = rule.body[place]
    assert isinstance(atom, ir.Atom)
    return is_optional(service.collections[atom.collection].columns[atom.args.index(value)].type)


def _with_ranged_views_inlined(
    service: Written, views: ViewProperties, rule: ir.Rule, given: Set[str]
) -> ir.Rule:
    """Inline each view that has a column which the rule bounds, so that its table has the range."""
    single = key_determined_variables(service, rule, given)
    bounded = (
        value
        for low, high, _ in ordered_comparisons(rule)
        for value, bound in ((high, low), (low, high))
        if isinstance(value, ir.Var) and value.name not in single | variables_of(bound)
        if variables_of(bound) or mentions(bound, ir.Now)
    )
    for value in dict.fromkeys(bounded):
        for place, literal in enumerate(rule.body):
            if is_positive(literal) and value in literal.args:
                if opened := inline_view(service, views, rule, place, value.name):
                    rule = opened
                    break
    return rule


def with_deadline_scan(service: Written, rule: ir.Rule) -> ir.Rule:
    """Return a `due` rule that reads only the rows whose time has come, if it can."""
    for low, high, _ in ordered_comparisons(rule):
        for time, implied in _deadline_variables(low, high):
            found = _with_ordered_scan(service, rule, time, ir.InOrder(0, (CALL.name, NOW.name)))
            if found is not None:
                return replace(found, body=(*found.body, *implied))
    return rule


def _deadline_variables(low: ir.Expr, high: ir.Expr) -> Iterator[tuple[ir.Var, list[ir.Condition]]]:
    """Yield a variable that has the current time as its upper bound.

    If the bound is indirect, as in `time + 60 <= now()`, also yield a condition that states it
    directly.
    """
    match low, high:
        case ir.Var() as time, _ if mentions(high, ir.Now) and not variables_of(high):
            yield time, []
        case (ir.Binary("+", ir.Var() as time, ir.Const(int() | float() as age)), ir.Now()) | (
            ir.Const(int() | float() as age),
            ir.Binary("-", ir.Now(), ir.Var() as time),
        ):
            # The extra second is more than any rounding error.
            yield time, [make_comparison("<=", time, ir.Binary("-", ir.Now(), ir.Const(age - 1)))]
        case (ir.Binary("+", ir.Var() as time, ir.Const(timedelta()) as period), clock) | (
            ir.Const(timedelta()) as period,
            ir.Binary("-", clock, ir.Var() as time),
        ) if clock == ir.Method("to_datetime", ir.Now(), ()):
            yield time, [make_comparison("<=", time, ir.Binary("-", clock, period))]


def inline_view(
    service: Written, views: ViewProperties, rule: ir.Rule, place: int, suffix: str
) -> ir.Rule | None:
    """Replace an atom of `rule` by the body of its view, whose own variables get a `suffix`.

    The view may only select and join.  If `rule` counts its matches, each row of the view must also
    come from only one match.  Otherwise return None.
    """
    adds = (service.table_write_of_rule(rule) or ("", ""))[1] == "add"
    counts = adds or not all(kind.merges for kind in aggregate_kinds(rule))
    literal = rule.body[place]
    if not is_positive(literal) or not _is_select_join_view(service, views, literal):
        return None
    (view,) = views.rules(literal.collection)
    if counts and not has_one_match_per_key(service, view, len(view.args)):
        return None
    return with_view_body(rule, place, view, suffix)


def with_view_body(rule: ir.Rule, place: int, view: ir.Rule, suffix: str) -> ir.Rule:
    """Replace an atom by the body of a rule whose head has only distinct variables."""
    literal = rule.body[place]
    assert isinstance(literal, ir.Atom)
    names = {old: new for old, new in zip(view.args, literal.args, strict=True) if new != ir.Wild()}

    def rename_variable(expr: ir.Expr) -> ir.Expr | None:
        if isinstance(expr, ir.Var):
            return names.get(expr, ir.Var(f"{expr.name}__{suffix}"))
        return None

    body = (
        expression_rewriting.transform_literal(view_literal, rename_variable)
        for view_literal in view.body
    )
    return replace(rule, body=(*rule.body[:place], *body, *rule.body[place + 1 :]))


def _is_select_join_view(service: Written, views: ViewProperties, literal: ir.Atom) -> bool:
    """Return whether an atom with only variables reads a view that only selects and joins."""
    name = literal.collection
    if name not in service.collections:  # the window of a query with `first`
        return False
    if not views.is_view(name) or len(views.rules(name)) != 1 or views.recursive_component(name):
        return False
    (rule,) = views.rules(name)
    return (
        all(isinstance(arg, (ir.Var, ir.Wild)) for arg in literal.args)
        and all(isinstance(arg, ir.Var) for arg in rule.args)
        and len({*rule.args}) == len(views.selectable_columns(name)) == len(rule.args)
        and views.view_never_fails(name)
        and not service.has_lattice_columns(name)
        and all(facts.collection != name for facts in service.program.facts)
    )
