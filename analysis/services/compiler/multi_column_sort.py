"""Lets a rule with `first` stop early although it sorts by several columns.

An index sorts by one column, and many rows may tie in it.  So the replica keeps a view with the
distinct values of each sort column but the last.  For `by=("state", "-at")`, the rule

    page.answer(state, at, id) <= page(project) & issues(id, project, state, at)

goes through the values of `state` in order, and reads the first rows by `at` for each of them:

    values(project, state) <= issues(_, project, state, _)
    page.answer(state, at, id) <= (
        page(project) & values(project, state) & issues(id, project, state, at)
    )

The views only repeat what the table says, so they change no result.

If a later column of `by` is a second computed value, or comes from another table, the call reads
all rows that tie before it.  It also reads all ties of a `float` or a `datetime` that is not
optional.  An operation reads up to n rows for each of the first n values.
"""

from collections.abc import Callable, Sequence, Set
from dataclasses import replace
from itertools import takewhile
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import (
    bounding_variables,
    call_variables,
    is_sortable,
)
from bloomish.analysis.services.compiler.program_builder import (
    WILD,
    fresh_variables,
    make_atom,
    make_comparison,
    protocol_collection_name,
    without_keys,
)
from bloomish.ir.service_structure import Written
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import binding_patterns, is_positive
from bloomish.ir.walk import mentions, variables_of

VALUES = protocol_collection_name("values.")
"""The name prefix of the views with distinct values."""
Start = Callable[[Sequence[ir.Expr]], ir.Expr]
"""Returns the value at which a page begins among the rows with these first sort values."""


class SortKey(NamedTuple):
    """A variable by which the rows of a rule are sorted."""

    value: ir.Var
    descending: bool
    earlier: tuple[ir.Expr, ...]
    """What the rule has in all columns of the answer that sort before this one."""


def multi_column_top_k_rules(
    service: Written,
    rule: ir.Rule,
    keys: Sequence[SortKey],
    given: Set[str],
    rows: int,
    start: Start | None,
    ranked_views: Sequence[str],
) -> list[ir.Rule]:
    """Return a rule that stops after `rows` rows, followed by the rules of its views.

    The list is empty unless one table has at least the first two `keys`, in columns that fit.
    One of the `ranked_views` may stand in for that table.
    """
    for place, literal in enumerate(rule.body):
        if is_positive(literal) and literal.collection in (*service.tables, *ranked_views):
            others = [*rule.body[:place], *rule.body[place + 1 :]]
            known = _known_before_scan(service, literal, others, given, is_query=start is not None)
            if start is not None:  # a query may read the table before a join that gives a key
                known -= {key.value.name for key in keys} - given
            if len(usable := _usable_sort_keys(service, literal, keys, known)) > 1:
                return _nested_scan_rules(service, rule, place, usable, known, rows, start)
    return []


def distinct_values_scratch(service: Written, view: ir.Rule) -> ir.Collection:
    """Return the scratch that a rule of distinct values derives."""
    (source,) = filter(is_positive, view.body)
    columns = without_keys(service.collections[source.collection].columns)
    retained = (column for column, arg in zip(columns, source.args, strict=True) if arg != WILD)
    return ir.Collection(view.head, "scratch", tuple(retained))


def _known_before_scan(
    service: Written, table: ir.Atom, others: Sequence[ir.Literal], given: Set[str], is_query: bool
) -> set[str]:
    """Return the variables that the `others` bind before `table` is read, starting from `given`.

    The views get these columns, or else the rule would go through all values for each match.
    In a query, a lookup that may match most rows does not count: see `page_order.py`.
    """

    def runs_first(atom: ir.Atom) -> bool:
        name = atom.collection
        if name not in (*service.views, *service.tables) and not _is_const(service, name):
            return True  # it has rows of the call
        key = atom.args[: service.key_size(name)]
        if all(arg != WILD and variables_of(arg) <= known for arg in key):
            return True
        if is_query and name in service.tables:
            return bool(variables_of(atom) & known - (variables_of(table) & given))
        return bool(variables_of(atom) & known) or (not is_query and mentions(atom, ir.Const))

    known = {*given}
    for _ in others:
        for literal in others:
            if not is_positive(literal) or runs_first(literal):
                known.update(
                    *(way.binds for way in binding_patterns(literal) if way.needs <= known)
                )
    return known


def _is_const(service: Written, name: str) -> bool:
    return name in service.collections and service.collections[name].kind == "const"


def has_few_values(type_: ir.Type) -> bool:
    """Return whether a type is a bool or has choices, with or without None."""
    type_ = without_none(type_)
    return isinstance(type_, ir.Plain) and (type_.name == "bool" or bool(type_.choices))


def _type_of(service: Written, table: ir.Atom, value: ir.Var) -> ir.Type:
    return service.collections[table.collection].columns[table.args.index(value)].type


def _usable_sort_keys(
    service: Written, table: ir.Atom, keys: Sequence[SortKey], known: Set[str]
) -> list[SortKey]:
    """Return the first keys by which a table can be read.

    An index cannot sort bools and choices.  But they have few values, so the rule tries them all.
    """

    def fits(key: SortKey) -> bool:
        if key.value not in table.args or key.value.name in known:
            return False
        type_ = _type_of(service, table, key.value)
        return has_few_values(type_) or is_sortable(type_)

    usable = [*takewhile(fits, keys)]
    while usable and not is_sortable(_type_of(service, table, usable[-1].value)):
        usable.pop()
    return usable if len({key.value for key in usable}) == len(usable) else []


def _nested_scan_rules(
    service: Written,
    rule: ir.Rule,
    place: int,
    keys: Sequence[SortKey],
    known: Set[str],
    rows: int,
    start: Start | None,
) -> list[ir.Rule]:
    table = rule.body[place]
    assert isinstance(table, ir.Atom)
    columns = service.collections[table.collection].columns
    row = fresh_variables("v", len(table.args))
    places = [
        position
        for position, arg in enumerate(table.args)
        if isinstance(arg, ir.Const) or (isinstance(arg, ir.Var) and arg.name in known)
        if not isinstance(columns[position].type, ir.Lattice)
    ]
    steps: list[ir.Literal] = []
    views = list[ir.Rule]()
    stop_after = None
    for level, (value, descending, earlier) in enumerate(keys):
        bound = {name for position in places for name in variables_of(table.args[position])}
        places = sorted([*places, table.args.index(value)])
        step = table
        is_sorted = is_sortable(_type_of(service, table, value))
        if level < len(keys) - 1:
            name = f"{VALUES}{rule.name}.{level}"
            # A rule can try all values of a bool before it knows any other column.
            shown = places if is_sorted else [table.args.index(value)]
            source = make_atom(
                table.collection,
                *(variable if position in shown else WILD for position, variable in enumerate(row)),
            )
            head = tuple(row[position] for position in shown)
            views.append(ir.Rule(name, name, head, "<=", (source,), span=rule.span))
            step = make_atom(name, *(table.args[position] for position in shown))
        if is_sorted:
            begin = f"start{level}__" if start else ""
            if start:
                steps.append(make_comparison("==", ir.Var(begin), start(earlier)))
            bound |= (bounding_variables(rule, value) & known) | {*filter(None, [begin])}
            order = ir.InOrder(step.args.index(value), call_variables(rule, bound), descending)
            if stop_after is None:
                stop_after = ir.StopAfter(rule.head, rows, begin)
            else:
                order = replace(order, breaks_ties=True, begin=begin)
            step = replace(step, order=order)
        steps.append(step)
    body = (*rule.body[:place], *steps, *rule.body[place + 1 :])
    return [replace(rule, body=body, stop_after=stop_after), *views]
