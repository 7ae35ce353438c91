"""Prepares the rules with `first`, so that an index has the value by which they sort.

A scratch that joins or computes is inlined.  A value that is computed from one row gets a view,
which serves as an expression index:

    keyed(id, start, end, end - start) <= stays(id, start, end)
    longest.answer(id, nights) <= keyed(id, start, end, nights) & (nights != None)
    longest.answer(id, end - start) <= keyed(id, start, end, None)

The view has None in place of a value that fails.  The last rule computes these values again.  So a
call fails only if such a row is a match, and no write fails.

No index serves a value that needs several rows, a user's function, an argument or `now()`, nor an
aggregate of the `answer` rule.  Nor does one serve a scratch that has several rules which join, or
that computes from another scratch.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import replace
from itertools import count, takewhile

from bloomish import ir
from bloomish.analysis.services.compiler.aggregate_inlining import inline_computing_view
from bloomish.analysis.services.compiler.index_selection import (
    SORTABLE,
    argument_variables,
    inline_view,
    is_indexed_view,
    key_determined_variables,
    with_view_body,
)
from bloomish.analysis.services.compiler.multi_column_sort import VALUES
from bloomish.analysis.services.compiler.program_builder import fresh_variables, make_comparison
from bloomish.analysis.services.compiler.query_rewriting import (
    Parts,
    rewrite_operations,
    with_rewritten_query,
)
from bloomish.analysis.services.compiler.union_of_lookups import with_unions
from bloomish.analysis.services.compiler.view_materialization import (
    ViewProperties,
    has_fallible_computation,
)
from bloomish.ir.expression_rewriting import transform_head_arg, transform_literal
from bloomish.ir.service_structure import ANSWER, SORT_KEY, Written, part_name, sort_columns
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import generated_variables, is_positive, possible_assignments
from bloomish.ir.walk import LEAVES, aggregate_kinds, atoms_of, mentions, variables_of
from bloomish.lattices.builtin_lattice_types import has_any, is_optional

_KEY = ir.Var(SORT_KEY)
_NONE = ir.Const(None)


def with_sort_keys(service: Written) -> Written:
    """Return a service with the same answers, in which more rules sort by a column of an atom."""
    for rewrite in (with_rewritten_query, _with_inlining, with_unions, _with_expression_indexes):
        service = rewrite_operations(service, rewrite)
    return service


def _with_inlining(service: Written, views: ViewProperties, operation: ir.Operation) -> Parts:
    own = {rule.name: rule for rule in service.operation_rules(operation.name)}
    for rule in _sorted_rules(service, operation, own.values()):
        if not aggregate_kinds(rule):
            while opened := _without_own_scratch(service, views, operation, rule, own.values()):
                rule, unused = opened
                own[rule.name] = rule
                del own[unused.name]
            own[rule.name] = _with_inlined_views(service, views, operation, rule)
    yield from own.values()


def _with_expression_indexes(
    service: Written, views: ViewProperties, operation: ir.Operation
) -> Parts:
    own = service.operation_rules(operation.name)
    sorted_rules = _sorted_rules(service, operation, own)
    made: dict[object, str] = {}
    for rule in own:
        found = rule in sorted_rules and _indexed_by_expression(
            service, views, operation, rule, made
        )
        yield from found or [rule]


def _sorted_rules(
    service: Written, operation: ir.Operation, rules: Collection[ir.Rule]
) -> list[ir.Rule]:
    """Return the `answer` rules that an index could sort.  The rules of an `or_zero` must stay."""
    answers = [rule for rule in rules if rule.head == part_name(operation.name, ANSWER)]
    has_row = [kind.always_has_row for rule in answers for kind in aggregate_kinds(rule)]
    if not operation.first or (has_row and (answers[1:] or not all(has_row))):
        return []
    return [rule for rule in answers if _sort_arguments(service, operation, rule)]


def _without_own_scratch(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    rule: ir.Rule,
    own: Collection[ir.Rule],
) -> tuple[ir.Rule, ir.Rule] | None:
    """Inline a scratch of the call that only this rule reads.  Also return the scratch's rule."""
    read = Counter(atom.collection for other in own for atom in atoms_of(other))
    by = _sort_arguments(service, operation, rule)[0][1]
    for place, atom in enumerate(rule.body):
        if not is_positive(atom) or read[atom.collection] > 1 or by not in atom.args:
            continue
        if not all(isinstance(arg, (ir.Var, ir.Wild)) for arg in atom.args):
            continue
        match [other for other in own if other.head == atom.collection]:
            case [maker] if operation.kind == "query" and views.only_copies(maker):
                return with_view_body(rule, place, maker, maker.head), maker
    return None


def _with_inlined_views(
    service: Written, views: ViewProperties, operation: ir.Operation, rule: ir.Rule
) -> ir.Rule:
    """Inline the views that join or compute.  In a kept join, a write may change many rows."""

    def inlined(place: int, suffix: str) -> ir.Rule | None:
        atom = rule.body[place]
        if not is_positive(atom) or views.is_selection(atom.collection):
            return None
        found = inline_view(service, views, rule, place, suffix)
        if found is None and operation.kind == "query":  # no other call may skip a failure
            return inline_computing_view(service, views, rule, place, suffix)
        return found

    for number in count():
        opened = (inlined(place, f"view{number}") for place in range(len(rule.body)))
        if (found := next(filter(None, opened), None)) is None:
            break
        rule = found
    return rule


def _indexed_by_expression(
    service: Written,
    views: ViewProperties,
    operation: ir.Operation,
    rule: ir.Rule,
    made: dict[object, str],
) -> list[ir.Collection | ir.Rule] | None:
    """Return the view and the three rules at the top of this file, if they fit a rule.

    The rules of a query share equal views.  `made` has the names of the views so far.
    """
    if operation.kind != "query" or service.has_lattice_columns(rule.head):
        return None
    if (computed := _computed_sort_value(service, operation, rule)) is None:
        return None
    column, arg, value = computed
    type_ = views.head_value_type(rule, value)
    if not is_optional(column.type):  # the checks have shown that no match gives None
        type_ = without_none(type_)
    if type_ not in (*SORTABLE, ir.Plain("bool")) or type_ != without_none(column.type):
        return None
    if (table := _table_of_value(service, views, operation, rule, value)) is None:
        return None

    def key(expr: ir.Expr) -> ir.Expr | None:
        # Compare the texts, because the constant 2 equals 2.0.
        return _KEY if repr(expr) in (repr(arg), repr(value)) else None

    others = [transform_literal(other, key) for other in rule.body if other is not table]
    others = [other for other in others if other != make_comparison("==", _KEY, _KEY)]
    scratch, view = _keyed_view(service, rule, table, value, type_)
    name = made.setdefault((repr(view.args), view.body), view.head)
    keyed, failed = (ir.Atom(name, (*table.args, last)) for last in (_KEY, _NONE))
    place = rule.body.index(table)
    sorting = replace(
        rule,
        args=tuple(transform_head_arg(head_arg, key) for head_arg in rule.args),
        body=(*others[:place], keyed, make_comparison("!=", _KEY, _NONE), *others[place:]),
    )
    body = (*rule.body[:place], failed, *rule.body[place + 1 :])
    failing = replace(rule, name=f"{rule.name}.failing", body=body)
    return [scratch, view, sorting, failing] if name == view.head else [sorting, failing]


def _computed_sort_value(
    service: Written, operation: ir.Operation, rule: ir.Rule
) -> tuple[ir.Column, ir.Expr, ir.Expr] | None:
    """Return the first computed column of `by`, its argument in the head, and its expression."""
    read = frozenset[str]().union(*map(generated_variables, rule.body))
    assigned: dict[ir.Expr, ir.Expr] = {
        ir.Var(name): value
        for literal in rule.body
        if isinstance(literal, ir.Condition)
        for name, value in possible_assignments(literal.test)
        if name not in read
    }
    for column, arg in _sort_arguments(service, operation, rule):
        if not isinstance(value := assigned.get(arg, arg), LEAVES):
            return column, arg, value
    return None


def _sort_arguments(
    service: Written, operation: ir.Operation, rule: ir.Rule
) -> list[tuple[ir.Column, ir.Expr]]:
    """Return the columns of `by` up to the first aggregate, each with its argument.

    Leave out the constants, which sort nothing.
    """
    head = {
        column.name: (column, arg)
        for column, arg in zip(service.collections[rule.head].columns, rule.args, strict=True)
        if not isinstance(arg, ir.Aggregate)
    }
    names = (name.removeprefix("-") for name in sort_columns(operation))
    pairs = (head[name] for name in takewhile(head.__contains__, names))
    return [pair for pair in pairs if not isinstance(pair[1], ir.Const)]


def _table_of_value(
    service: Written, views: ViewProperties, operation: ir.Operation, rule: ir.Rule, value: ir.Expr
) -> ir.Atom | None:
    """Return the atom whose stored row alone gives a value.

    A function of the user does not count, because a view runs without a time limit.
    """
    names = variables_of(value)
    single = key_determined_variables(service, rule, argument_variables(operation.name, rule))
    if names <= single or mentions(value, ir.Call, ir.Now):
        return None
    for atom in filter(is_positive, rule.body):
        name = atom.collection
        is_stored = name in service.tables or is_indexed_view(views, rule, atom)
        if not is_stored or service.has_lattice_columns(name):
            continue
        usable = {
            arg.name
            for arg, column in zip(atom.args, service.collections[name].columns, strict=True)
            if isinstance(arg, ir.Var) and not has_any(column.type)
        }
        if names <= usable:
            return atom
    return None


def _keyed_view(
    service: Written, rule: ir.Rule, table: ir.Atom, value: ir.Expr, type_: ir.Type
) -> tuple[ir.Collection, ir.Rule]:
    """Return a view with the rows of a table and their values, and the rule of that view.

    The view applies the rule's tests of the value's operands, such as `views != 0`.
    """
    name = f"{VALUES}{rule.name}.{SORT_KEY}"
    size = service.key_size(table.collection)
    columns = [
        ir.Column(column.name, column.type, key=place < size)
        for place, column in enumerate(service.collections[table.collection].columns)
    ]
    columns.append(ir.Column(SORT_KEY, ir.Plain("Optional", type_)))
    row = fresh_variables("v", len(table.args))
    pairs = zip(table.args, row, strict=True)
    renamed: dict[ir.Expr, ir.Expr] = {old: new for old, new in pairs if isinstance(old, ir.Var)}
    tests = (
        transform_literal(literal, renamed.get)
        for literal in rule.body
        if isinstance(literal, ir.Condition) and variables_of(literal) <= variables_of(value)
        if not (has_fallible_computation(literal) or mentions(literal, ir.Now))
    )
    args = (*row, transform_head_arg(value, renamed.get))
    body = (ir.Atom(table.collection, row), *tests)
    view = ir.Rule(name, name, args, "<=", body, span=rule.span)
    return ir.Collection(name, "scratch", tuple(columns)), view
