"""Rewrites the rules of the calls, so that each reads only the rows that its answer needs.

The result is a service that gives the same answers.  In it, a query with `first` has two more
parameters: the value of `by` at which its page begins, and the `Boundary` at which it begins.  Both
are None for the first page.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from bloomish import ir
from bloomish.analysis.services.compiler.aggregate_inlining import inline_into_aggregate
from bloomish.analysis.services.compiler.index_selection import (
    count_needed_rows,
    has_ordered_scan,
    with_index_scan,
    with_top_k_scan,
)
from bloomish.analysis.services.compiler.multi_column_sort import (
    VALUES,
    distinct_values_scratch,
    multi_column_top_k_rules,
)
from bloomish.analysis.services.compiler.program_builder import (
    ANY,
    WILD,
    fresh_variables,
    make_atom,
    without_keys,
)
from bloomish.analysis.services.compiler.sets_in_any_columns import (
    may_have_sets,
    with_sets_as_tuples,
)
from bloomish.analysis.services.compiler.view_materialization import ViewProperties, aggregate_names
from bloomish.ir.early_termination import with_head
from bloomish.ir.service_structure import (
    ANSWER,
    Written,
    part_name,
    sort_columns,
    sort_positions_and_directions,
)
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.programs.serving.functions import (
    page_prefix_between,
    page_prefix_in_order,
    page_row_follows,
    page_row_is_after,
    page_row_is_beyond,
    page_start_among,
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


def with_indexes(service: Written) -> Written:
    """Return a service whose rules use sorted indexes, and whose queries have pages."""
    views = ViewProperties(service)
    rules = [
        inline_into_aggregate(service, views, rule)
        for view_rules in service.views.values()
        for rule in view_rules
    ]
    collections = dict(service.collections)
    operations = []
    for operation in service.operations.values():
        own = indexed_rules(service, views, operation)
        for rule in own:
            if rule.head.startswith(VALUES):
                collections[rule.head] = distinct_values_scratch(service, rule)
                rules.append(rule)
            elif rule.head not in collections:
                more = (ir.Column(f"by{number}", ANY) for number in range(1, len(rule.args)))
                collections[rule.head] = ir.Collection(rule.head, "scratch", (PAGE[0], *more))
        own = [rule for rule in own if not rule.head.startswith(VALUES)]
        if supports_pagination(operation):
            own = _add_page_boundary_rules(
                operation, own, collections, may_have_sets(service.program)
            )
        rules += own
        operations.append(replace(operation, rules=tuple(rule.name for rule in own)))
    declared = replace(service.service, operations=tuple(operations))
    program = replace(service.program, collections=tuple(collections.values()), rules=tuple(rules))
    return Written(replace(program, service=declared))


def indexed_rules(
    service: Written, views: ViewProperties, operation: ir.Operation
) -> list[ir.Rule]:
    """Return the rules of an operation, and those of the windows and views that they need."""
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
                rules |= {
                    limited_rule.name: limited_rule
                    for limited_rule in _limit_answer_rule(service, views, operation, rule)
                }
    return [
        with_index_scan(service, views, rule, argument_variables(operation.name, rule))
        for rule in rules.values()
    ]


def argument_variables(operation: str, rule: ir.Rule) -> frozenset[str]:
    """Return the variables of a rule that hold arguments of the call."""
    calls = (call for call in filter(is_positive, rule.body) if call.collection == operation)
    return frozenset(arg.name for call in calls for arg in call.args if isinstance(arg, ir.Var))


# --- the first rows


def _limit_answer_rule(
    service: Written, views: ViewProperties, operation: ir.Operation, rule: ir.Rule
) -> Iterator[ir.Rule]:
    """Yield rules that let an `answer` rule stop after its first rows, if that is possible.

    A rule that aggregates cannot stop early.  So a helper rule, the *window*, first finds the first
    values of the sort column `by`.
    """
    if operation.kind != "query" and views.can_fail(rule):
        # Only the Rust engine stops early, so it might skip a failing row that the Python evaluator
        # reaches.  But a call in the log must fail at all replicas or at none.
        return
    columns = service.collections[rule.head].columns
    order = sort_positions_and_directions(
        sort_columns(operation), [column.name for column in columns]
    )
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
    if not aggregate_names(rule) and not service.has_lattice_columns(rule.head):
        yield from _early_stopping_rules(service, views, operation, rule, keys, order)
        return
    reads_lattices = any(
        service.has_lattice_columns(body_atom.collection)
        for body_atom in filter(is_positive, rule.body)
    )
    if aggregate_names(rule) - {"count", "sum", "collect"} or reads_lattices:
        return  # a group with matches may then have no row
    family, groups = _with_or_zero_rules(service, operation, rule, by)
    name = f"{rule.name}.window"
    zeros = family[-1]  # it has `rule`'s variables in the same columns, or else other groups
    keys = [*takewhile(lambda key: zeros.args[rule.args.index(key)] == key, keys)]
    window = replace(groups, name=name, head=name, args=tuple(keys))
    window, *values = _early_stopping_rules(service, views, operation, window, keys, order)
    if has_ordered_scan(window):
        yield from (window, *values)
        yield from (replace(other, body=(make_atom(name, *keys), *other.body)) for other in family)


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
        return ir.Call(page_start_among._decl.name, among) if values else START

    directed = [(key, descending) for key, (_, descending) in zip(keys, order, strict=False)]
    given = argument_variables(operation.name, rule)
    is_paged = supports_pagination(operation)
    found = multi_column_top_k_rules(
        service, rule, directed, given, count_needed_rows(operation), start if is_paged else None
    )
    return found or [
        with_top_k_scan(service, views, operation, rule, keys[0], START.name * is_paged)
    ]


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
            if (
                [(other.args, other.body) for other in matched] == [(last.args, rule.body)]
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
