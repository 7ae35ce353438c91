"""Finds the values by which one `answer` rule must sort its rows.

The first n rows of a union are among the first n rows of each of its rules.  So each rule has an
order of its own.  That order leaves out each column in which the rule's rows cannot differ:

    listing = query(folder=int).returns(kind=int, name=str).first(20, by=("kind", "name"))
    listing.answer(0, name) <= listing(folder) & folders(_, folder, name)
    listing.answer(1, name) <= listing(folder) & files(_, folder, name)

Both rules sort by `name` alone.  If rows can tie in `by`, the answer's other columns follow.
"""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.multi_column_sort import SortKey, has_few_values
from bloomish.analysis.services.key_determinism import has_one_row_per_key
from bloomish.ir.service_structure import (
    ANSWER,
    Written,
    part_name,
    sort_columns,
    sort_positions_and_directions,
)
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import is_positive
from bloomish.lattices.builtin_lattice_types import has_any, is_optional, is_rarely_equal
from bloomish.programs.serving.functions import compared_places

Order = tuple[tuple[int, bool], ...]
"""For each column that sorts an answer: its position, and whether it descends."""


def order_of_rule(service: Written, operation: ir.Operation, rule: ir.Rule) -> Order:
    """Return the columns of `by`, and those that must break the ties of a rule."""
    order = _declared_order(service, operation)
    return (
        _with_tie_breakers(service, operation, rule)
        if _has_many_ties(service, operation)
        else order
    )


def sort_keys_of_rule(
    service: Written, operation: ir.Operation, rule: ir.Rule, order: Order
) -> Iterator[SortKey]:
    """Yield the variables that sort a rule's rows, up to the first computed value of an order."""
    columns = service.collections[rule.head].columns
    fixed = [
        (arg, without_none(column.type))
        for call in filter(is_positive, rule.body)
        if call.collection == operation.name
        for arg, column in zip(call.args, service.collections[operation.name].columns, strict=True)
    ]
    earlier: tuple[ir.Expr, ...] = ()
    for place, descending in order:
        arg, type_ = rule.args[place], without_none(columns[place].type)
        # A page compares these values with those of an answer, so no column may convert them.
        if isinstance(arg, ir.Const) and _is_kept_as_it_is(arg.value, type_):
            pass
        elif not isinstance(arg, ir.Var):
            return
        elif (arg, type_) not in fixed or has_any(type_):
            yield SortKey(arg, descending, earlier)
            fixed.append((arg, type_))
        earlier = (*earlier, arg)


def may_sort_by_none(service: Written, operation: ir.Operation) -> bool:
    """Return whether a column of `by`, or one that breaks its ties, may have None."""
    types = _sort_types(service, operation)
    return _has_many_ties(service, operation) or any(map(is_optional, types))


def _is_kept_as_it_is(value: object, type_: ir.Type) -> bool:
    is_plain = isinstance(value, (int, float, str)) and isinstance(type_, ir.Plain)
    return value is None or (is_plain and type(value).__name__ == getattr(type_, "name", ""))


def _declared_order(service: Written, operation: ir.Operation) -> Order:
    columns = service.collections[part_name(operation.name, ANSWER)].columns
    return sort_positions_and_directions(
        sort_columns(operation), [column.name for column in columns]
    )


def _sort_types(service: Written, operation: ir.Operation) -> list[ir.Type]:
    columns = service.collections[part_name(operation.name, ANSWER)].columns
    return [columns[place].type for place, _ in _declared_order(service, operation)]


def _has_many_ties(service: Written, operation: ir.Operation) -> bool:
    """Return whether further columns must narrow the rows that agree in all columns of `by`."""
    types = _sort_types(service, operation)
    return all(is_optional(type_) or has_few_values(type_) for type_ in types) or any(
        _can_break_ties(service, operation, rule)
        for rule in service.operation_rules(operation.name)
        if rule.head == part_name(operation.name, ANSWER)
    )


def _can_break_ties(service: Written, operation: ir.Operation, rule: ir.Rule) -> bool:
    """Return whether rows often tie in `by`, and one atom also has the column that sorts them."""
    types = _sort_types(service, operation)
    values = set()
    for key in sort_keys_of_rule(
        service, operation, rule, _with_tie_breakers(service, operation, rule)
    ):
        values.add(key.value)
        if len(key.earlier) >= len(types):
            return any(values <= {*atom.args} for atom in filter(is_positive, rule.body))
        if is_rarely_equal(types[len(key.earlier)]):
            break  # a view that breaks their ties would not pay
    return False


def _with_tie_breakers(service: Written, operation: ir.Operation, rule: ir.Rule) -> Order:
    """Extend `by` by the further columns that sort an answer, until no rows of a rule tie."""
    declared = _declared_order(service, operation)
    whole, size = tuple(compared_places(declared, len(rule.args))), len(declared)
    for *_, earlier in sort_keys_of_rule(service, operation, rule, whole):
        if len(earlier) >= size:
            if has_one_row_per_key(
                service, replace(rule, args=(*earlier, *rule.args)), len(earlier)
            ):
                break
            size = len(earlier) + 1
    return whole[:size]
