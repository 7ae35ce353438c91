"""Rewrites the rules of the calls, so that each reads only the rows that its answer needs.

The result is a service that gives the same answers.  In it, a query with `first` has two more
parameters: the value of `by` at which its page begins, and the `Boundary` at which it begins.  Both
are None for the first page.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain, takewhile

from bloomish import ir
from bloomish.analysis.services.compiler.aggregate_inlining import inline_into_aggregate
from bloomish.analysis.services.compiler.index_selection import (
    argument_variables,
    count_needed_rows,
    has_ordered_scan,
    is_indexed_view,
    with_index_scan,
    with_top_k_scan,
)
from bloomish.analysis.services.compiler.multi_column_sort import (
    VALUES,
    SortKey,
    distinct_values_scratch,
    multi_column_top_k_rules,
)
from bloomish.analysis.services.compiler.outer_joins import (
    Family,
    merged_families,
    rules_within_window,
)
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    WILD,
    fresh_variables,
    make_atom,
    make_comparison,
    without_keys,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import (
    may_have_sets,
    with_sets_as_tuples,
)
from bloomish.analysis.services.compiler.sort_keys import with_sort_keys
from bloomish.analysis.services.compiler.sort_order import (
    Order,
    may_sort_by_none,
    order_of_rule,
    sort_keys_of_rule,
)
from bloomish.analysis.services.compiler.union_of_lookups import Lookups
from bloomish.analysis.services.compiler.view_keys import (
    has_row_for_each_match,
    without_computed_views,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.ir.early_termination import with_head
from bloomish.ir.service_structure import (
    ANSWER,
    WINDOW,
    Written,
    part_name,
    sort_columns,
    sort_positions_and_directions,
)
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds, atoms_of, variables_of
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.programs.serving.functions import (
    page_prefix_between,
    page_prefix_in_order,
    page_row_follows,
    page_row_is_after,
    page_row_is_beyond,
    page_start_among,
    page_start_in_index,
)

START = ir.Var("start__")
LAST = ir.Var("last__")
PAGE = (ir.Column(START.name, ANY), ir.Column(LAST.name, ANY))
"""The two parameters that are added to a paged query: see the top of this file."""
PAGING = (page_row_is_beyond, page_prefix_between, page_row_follows)
"""The functions that pages need.  `page_row_follows` is listed because a replica may still run
rules of an older version that call it."""
SORTING = (page_row_is_after, page_prefix_in_order, page_start_among)
"""The functions that an order of several columns needs."""


def supports_pagination(operation: ir.Operation) -> bool:
    """Return whether a call can ask for the rows that follow an earlier answer."""
    return operation.kind == "query" and bool(operation.first)


def may_start_at_none(service: Written, operation: ir.Operation) -> bool:
    """Return whether a page may begin at None, in a column of `by` or one that breaks its ties."""
    return supports_pagination(operation) and may_sort_by_none(service, operation)


def with_indexes(service: Written) -> Written:
    """Return a service whose rules use sorted indexes, and whose queries have pages."""
    service = with_sort_keys(service)
    views = ViewProperties(service)
    rules = [
        inline_into_aggregate(service, views, rule)
        for view_rules in service.views.values()
        for rule in view_rules
    ]
    collections = dict(service.collections)
    operations = []
    for operation in service.operations.values():
        own = indexed_rules(service, views, operation, collections)
        for rule in own:
            if rule.head.startswith(VALUES):
                collections[rule.head] = distinct_values_scratch(service, rule)
                rules.append(rule)
        own = [rule for rule in own if not rule.head.startswith(VALUES)]
        if supports_pagination(operation):
            own = _add_page_boundary_rules(
                operation, own, collections, may_have_sets(service.program)
            )
        rules += own
        operations.append(replace(operation, rules=tuple(rule.name for rule in own)))
    return service.with_parts(collections.values(), rules, operations)


def indexed_rules(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    collections: dict[str, ir.Collection],
) -> list[ir.Rule]:
    """Return the rules of an operation, and those of the windows and views that they need.

    The declarations of the windows go into `collections`.
    """
    rules = {rule.name: rule for rule in service.operation_rules(operation.name)}
    if not operation.first:
        rules = {
            name: inline_into_aggregate(service, views, rule, operation.name)
            for name, rule in rules.items()
        }
    answers = [rule for rule in rules.values() if rule.head == part_name(operation.name, ANSWER)]
    if operation.first:
        alone = (_family_of_rule(service, views, operation, rule) for rule in answers)
        for family in merged_families(service, views, operation, [*filter(None, alone)]):
            limited = _limited_rules(service, views, operation, family, collections)
            rules |= {rule.name: rule for rule in limited}
    return [
        with_index_scan(service, views, rule, argument_variables(operation.name, rule))
        for rule in rules.values()
    ]


# --- the first rows


def _family_of_rule(
    service: Written, views: ViewProperties, operation: ir.Operation, rule: ir.Rule
) -> Family | None:
    """Return an `answer` rule with its sort keys, if it needs only the matches with the first."""
    if operation.kind != "query" and views.can_fail(rule):
        # Only the Rust engine stops early, so it might skip a failing row that the Python evaluator
        # reaches.  But a call in the log must fail at all replicas or at none.
        return None
    if _is_grouped(service, rule):
        read = (atom.collection for atom in filter(is_positive, rule.body))
        may_lack_row = not all(kind.always_has_row for kind in aggregate_kinds(rule))
        if any(map(service.has_lattice_columns, read)) or (
            may_lack_row and not has_row_for_each_match(service, views, rule)
        ):
            return None  # a group with matches may then have no row
    columns = service.collections[rule.head].columns
    order = order_of_rule(service, operation, rule)
    # A page may begin at a value of `Any` whose type differs from that of the index.
    usable = takewhile(
        lambda pair: not (supports_pagination(operation) and has_any(columns[pair[0]].type)), order
    )
    keys = [*sort_keys_of_rule(service, operation, rule, tuple(usable))]
    return Family((rule,), rule, keys, order) if keys else None


def _is_grouped(service: Written, rule: ir.Rule) -> bool:
    return service.has_lattice_columns(rule.head) or bool(aggregate_kinds(rule))


def _limited_rules(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    family: Family,
    collections: dict[str, ir.Collection],
) -> Iterator[ir.Rule]:
    """Yield rules that let some `answer` rules stop after their first rows, if that is possible.

    A rule cannot stop early if it aggregates, or reads a view that the call computes.  So a helper
    rule, the *window*, first finds the first sort keys.  The rules of an outer join share a window.
    """
    (first, *others), whole, keys, order = family
    given = argument_variables(operation.name, whole)
    # No other call may skip the failure of a view.
    plain = operation.kind == "query" and without_computed_views(
        service, views, whole, keys[0].value, given
    )
    if plain or others or _is_grouped(service, first):
        whole = plain or whole
        types = views.stored_types(whole)
        stored = [*takewhile(lambda key: key.value.name in types, keys)]
        name = f"{first.name}.{WINDOW}"
        window = replace(whole, name=name, head=name, args=tuple(key.value for key in stored))
        parts = Lookups(service, views, window, given).split(window) if stored else []
        windows = [
            _early_stopping_rules(service, views, operation, part, stored, order) for part in parts
        ]
        if any(has_ordered_scan(part) for part, *_ in windows):
            shown = (ir.Column(f"by{n}", types[key.value.name]) for n, key in enumerate(stored))
            collections[name] = ir.Collection(name, "scratch", tuple(shown))
            yield from chain(*windows)
            family = family._replace(keys=stored)
            yield from rules_within_window(service, views, operation, family, name)
            return
    if not (others or _is_grouped(service, first)):
        yield from _early_stopping_rules(service, views, operation, first, keys, order)


def _early_stopping_rules(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    rule: ir.Rule,
    keys: Sequence[SortKey],
    order: Order,
) -> list[ir.Rule]:
    """Return a rule that stops after its first rows if it can, and then the rules of its views."""

    def start(values: Sequence[ir.Expr]) -> ir.Expr:
        among = (LAST, ir.Const(order), ir.TupleExpr(tuple(values)))
        if may_start_at_none(service, operation):
            answer = service.collections[part_name(operation.name, ANSWER)]
            width = 0 if operation.then else len(answer.columns)
            call = ir.Call(page_start_in_index._decl.name, (*among, ir.Const(width)))
        elif values:
            call = ir.Call(page_start_among._decl.name, among)
        else:
            return START
        # A first page would otherwise call Python for each value that it passes.
        return ir.When(ir.Binary("==", LAST, ir.Const(None)), LAST, call)

    given = argument_variables(operation.name, rule)
    is_paged = supports_pagination(operation)
    ranked_views = [
        atom.collection
        for atom in atoms_of(rule)
        if views.can_be_ranked(atom.collection) or is_indexed_view(views, rule, atom)
    ]
    rows = count_needed_rows(operation)
    found = multi_column_top_k_rules(
        service, rule, keys, given, rows, start if is_paged else None, ranked_views
    )
    if found:
        return found
    by, descending, earlier = keys[0]
    started, begin = rule, START.name * is_paged
    if is_paged and (value := start(earlier)) != START:
        begin = "start0__"
        started = replace(rule, body=(*rule.body, make_comparison("==", ir.Var(begin), value)))
    started = with_top_k_scan(service, ranked_views, operation, started, by, descending, begin)
    return [started if has_ordered_scan(started) else rule]


# --- later pages


def _add_page_boundary_rules(
    query: ir.Operation, rules: list[ir.Rule], collections: dict[str, ir.Collection], has_sets: bool
) -> list[ir.Rule]:
    """Return the rules of a query that answers only with rows after a given one.

    The new and the changed declarations go into `collections`.
    """
    call = collections[query.name]
    answer = collections[part_name(query.name, ANSWER)]
    found = replace(
        answer, name=part_name(query.name, "found"), columns=without_keys(answer.columns)
    )
    collections |= {found.name: found, call.name: replace(call, columns=(*call.columns, *PAGE))}

    def widen_rule(rule: ir.Rule) -> ir.Rule:
        more = (
            START if has_ordered_scan(rule) else WILD,
            LAST if LAST.name in variables_of(rule) else WILD,
        )
        body = (
            replace(literal, args=(*literal.args, *more))
            if isinstance(literal, ir.Atom) and literal.collection == query.name
            else literal
            for literal in rule.body
        )
        head = found.name if rule.head == answer.name else rule.head
        return replace(with_head(rule, head), body=tuple(body))

    row = fresh_variables("v", len(answer.columns))
    place = [column.name for column in answer.columns].index(query.by)
    given = (ir.TupleExpr(row), LAST, ir.Const(place), ir.Const(query.descending))
    follows = ir.Call(page_row_is_beyond._decl.name, given)
    if query.then:
        order = sort_positions_and_directions(
            sort_columns(query), [column.name for column in answer.columns]
        )
        follows = ir.Call(page_row_is_after._decl.name, (*given[:2], ir.Const(order)))
    is_wanted = ir.Binary("or", ir.Binary("==", LAST, ir.Const(None)), follows)
    body = (
        make_atom(query.name, *(WILD for _ in call.columns), WILD, LAST),
        make_atom(found.name, *row),
        ir.Condition(is_wanted),
    )
    paged = [*map(widen_rule, rules)]
    if any(rule.head == found.name for rule in paged):
        sent = with_sets_as_tuples(row, answer.columns) if has_sets else row
        paged.append(ir.Rule(f"{answer.name}.page", answer.name, sent, "<=", body))
    return paged
