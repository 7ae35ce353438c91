"""Rewrites the rules of the calls, so that each reads only the rows that its answer needs.

The result is a service that gives the same answers.  In it, a query with `first` has two more
parameters: the value of `by` at which its page begins, and the `Boundary` at which it begins.  Both
are None for the first page.
"""

from __future__ import annotations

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
    distinct_values_scratch,
    has_few_values,
    multi_column_top_k_rules,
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
from bloomish.analysis.services.compiler.union_of_lookups import Lookups
from bloomish.analysis.services.compiler.view_keys import (
    has_row_for_each_match,
    without_computed_views,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.key_determinism import has_one_row_per_key
from bloomish.ir.early_termination import with_head
from bloomish.ir.service_structure import (
    ANSWER,
    Written,
    part_name,
    sort_columns,
    sort_positions_and_directions,
)
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds, atoms_of, variables_of
from bloomish.lattices.builtin_lattice_types import has_any, is_optional, is_rarely_equal
from bloomish.programs.serving.functions import (
    compared_places,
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


def _order_of(service: Written, operation: ir.Operation) -> tuple[tuple[int, bool], ...]:
    """Return the position of each column of `by` in the answer, and whether it descends."""
    columns = service.collections[part_name(operation.name, ANSWER)].columns
    return sort_positions_and_directions(
        sort_columns(operation), [column.name for column in columns]
    )


def _sort_types(service: Written, operation: ir.Operation) -> list[ir.Type]:
    columns = service.collections[part_name(operation.name, ANSWER)].columns
    return [columns[place].type for place, _ in _order_of(service, operation)]


def _has_many_ties(service: Written, operation: ir.Operation) -> bool:
    """Return whether further columns must narrow the rows that agree in all columns of `by`."""
    types = _sort_types(service, operation)
    if all(is_optional(type_) or has_few_values(type_) for type_ in types):
        return True
    if any(map(is_rarely_equal, types)):
        return False  # a view that breaks their ties would not pay
    return any(
        _can_break_ties(service, rule, _order_of(service, operation))
        for rule in service.operation_rules(operation.name)
        if rule.head == part_name(operation.name, ANSWER)
    )


def _can_break_ties(service: Written, rule: ir.Rule, order: tuple[tuple[int, bool], ...]) -> bool:
    """Return whether rows can tie in an order, and one atom also has the column that sorts them."""
    extended = _with_tie_breakers(service, rule, order)[: len(order) + 1]
    values = {rule.args[place] for place, _ in extended}
    return extended != order and any(
        values <= {*atom.args} for atom in filter(is_positive, rule.body)
    )


def may_start_at_none(service: Written, operation: ir.Operation) -> bool:
    """Return whether a page may begin at None, in a column of `by` or one that breaks its ties."""
    if not supports_pagination(operation):
        return False
    return _has_many_ties(service, operation) or any(
        map(is_optional, _sort_types(service, operation))
    )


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
        for rule in answers:
            if rules[rule.name] is rule:
                limited = _limit_answer_rule(service, views, operation, rule, collections)
                rules |= {limited_rule.name: limited_rule for limited_rule in limited}
    return [
        with_index_scan(service, views, rule, argument_variables(operation.name, rule))
        for rule in rules.values()
    ]


# --- the first rows


def _limit_answer_rule(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    rule: ir.Rule,
    collections: dict[str, ir.Collection],
) -> Iterator[ir.Rule]:
    """Yield rules that let an `answer` rule stop after its first rows, if that is possible.

    A rule cannot stop early if it aggregates, or reads a view that the call computes.  So a helper
    rule, the *window*, first finds the first values of the sort column `by`.
    """
    if operation.kind != "query" and views.can_fail(rule):
        # Only the Rust engine stops early, so it might skip a failing row that the Python evaluator
        # reaches.  But a call in the log must fail at all replicas or at none.
        return
    columns = service.collections[rule.head].columns
    order = _order_of(service, operation)
    if _has_many_ties(service, operation):
        order = _with_tie_breakers(service, rule, order)
    # A page may begin at a value of `Any` whose type differs from that of the index.
    places = takewhile(
        lambda place: (
            isinstance(rule.args[place], ir.Var)
            and not (supports_pagination(operation) and has_any(columns[place].type))
        ),
        dict(order),
    )
    if not (keys := [arg for place in places if isinstance(arg := rule.args[place], ir.Var)]):
        return
    by = keys[0]
    is_grouped = service.has_lattice_columns(rule.head) or bool(aggregate_kinds(rule))
    family, groups = [rule], rule
    if is_grouped:
        reads_lattices = any(
            service.has_lattice_columns(body_atom.collection)
            for body_atom in filter(is_positive, rule.body)
        )
        may_lack_row = not all(kind.always_has_row for kind in aggregate_kinds(rule))
        if reads_lattices or (may_lack_row and not has_row_for_each_match(service, views, rule)):
            return  # a group with matches may then have no row
        family, groups = _with_or_zero_rules(service, operation, rule, by)
        zeros = family[-1]  # it has `rule`'s variables in the same columns, or else other groups
        keys = [*takewhile(lambda key: zeros.args[rule.args.index(key)] == key, keys)]
    given = argument_variables(operation.name, rule)
    # No other call may skip the failure of a view.
    plain = operation.kind == "query" and without_computed_views(service, views, groups, by, given)
    if not (plain or is_grouped):
        yield from _early_stopping_rules(service, views, operation, rule, keys, order)
        return
    groups = plain or groups
    types = views.stored_types(groups)
    if not (keys := [*takewhile(lambda key: key.name in types, keys)]):
        return
    name = f"{rule.name}.window"
    window = replace(groups, name=name, head=name, args=tuple(keys))
    lookups = Lookups(service, views, window, given)
    windows = [
        _early_stopping_rules(service, views, operation, part, keys, order)
        for part in lookups.split(window)
    ]
    if any(has_ordered_scan(part) for part, *_ in windows):
        shown = (ir.Column(f"by{number}", types[key.name]) for number, key in enumerate(keys))
        collections[name] = ir.Collection(name, "scratch", tuple(shown))
        yield from chain(*windows)
        yield from (replace(other, body=(make_atom(name, *keys), *other.body)) for other in family)
    elif not is_grouped:
        yield from _early_stopping_rules(service, views, operation, rule, keys, order)


def _with_tie_breakers(
    service: Written, rule: ir.Rule, order: tuple[tuple[int, bool], ...]
) -> tuple[tuple[int, bool], ...]:
    """Extend an order by the further columns that sort an answer, until no rows tie."""
    for column in compared_places(order, len(rule.args))[len(order) :]:
        values = [rule.args[place] for place, _ in order]
        further = rule.args[column[0]]
        if further in values or not all(isinstance(value, ir.Var) for value in (*values, further)):
            break
        if has_one_row_per_key(service, replace(rule, args=(*values, *rule.args)), len(values)):
            break
        order = (*order, column)
    return order


def _early_stopping_rules(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    rule: ir.Rule,
    keys: Sequence[ir.Var],
    order: tuple[tuple[int, bool], ...],
) -> list[ir.Rule]:
    """Return a rule that stops after its first rows if it can, and then the rules of its views.

    `keys` are the variables in the first columns of `order`.
    """

    def start(values: Sequence[ir.Var]) -> ir.Expr:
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

    directed = [(key, descending) for key, (_, descending) in zip(keys, order, strict=False)]
    given = argument_variables(operation.name, rule)
    is_paged = supports_pagination(operation)
    ranked_views = [
        atom.collection
        for atom in atoms_of(rule)
        if views.can_be_ranked(atom.collection) or is_indexed_view(views, rule, atom)
    ]
    rows = count_needed_rows(operation)
    found = multi_column_top_k_rules(
        service, rule, directed, given, rows, start if is_paged else None, ranked_views
    )
    if found:
        return found
    if not may_start_at_none(service, operation):
        return [
            with_top_k_scan(service, ranked_views, operation, rule, keys[0], START.name * is_paged)
        ]
    begin = ir.Var("start0__")
    started = replace(rule, body=(*rule.body, make_comparison("==", begin, start(()))))
    started = with_top_k_scan(service, ranked_views, operation, started, keys[0], begin.name)
    return [started if has_ordered_scan(started) else rule]


def _with_or_zero_rules(
    service: Written, operation: ir.Operation, rule: ir.Rule, by: ir.Var
) -> tuple[list[ir.Rule], ir.Rule]:
    """Return a list of `rule` and the rules that its `or_zero` has added, if there are any.

    Also return a rule that matches every group of these rules, including the empty groups.
    """
    own = service.operation_rules(operation.name)
    for zeros in own:
        *groups, last = zeros.body
        if zeros.head == rule.head and isinstance(last, ir.Atom) and last.negated:
            name = last.collection
            matched = [own_rule for own_rule in own if own_rule.head == name]
            # If the matches need no argument of the call, they are a view.
            makers = matched or service.views.get(name, [])
            stored = rule.body if matched else tuple(_without_empty_calls(operation, rule))
            if (
                [(other.args, other.body) for other in makers] == [(last.args, stored)]
                and sum(
                    body_atom.collection == name for other in own for body_atom in atoms_of(other)
                )
                == 1
                and {*groups} <= {*rule.body}
                and by in last.args
                and zeros.args[rule.args.index(by)] == by
            ):
                return [rule, *matched, zeros], replace(zeros, body=tuple(groups))
    return [rule], rule


def _without_empty_calls(operation: ir.Operation, rule: ir.Rule) -> Iterator[ir.Literal]:
    """Yield the literals of a rule, but no atom that matches every call."""
    for literal in rule.body:
        if not (
            is_positive(literal)
            and literal.collection == operation.name
            and all(arg == WILD for arg in literal.args)
        ):
            yield literal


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
