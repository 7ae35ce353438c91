"""Tells the log which keys a call touches, so that calls with different keys share a round.

For each table that operations write, one key column is chosen.  A call's values in that column
stand for all rows that it reads or writes in the table.  The leader must compute them from the call
alone: see `checks/call_footprints.py`.  A call that may touch any other row has no keys, and a
round of its own.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    STR,
    ProgramBuilder,
    make_atom,
    protocol_collection_name,
)
from bloomish.checks.call_footprints import (
    ARGUMENTS,
    EXACT,
    CallValue,
    RowAccess,
    exact_equality_type,
    invariant_check_accesses,
    table_accesses,
)
from bloomish.ir.service_structure import Written
from bloomish.programs.serving.records import BARRIER

_COMMAND = ir.Var("command")
_ENTIRE_TABLE = CallValue(ir.Const(0), STR)
"""The one key of a table without a key column."""


def add_conflict_key_rules(out: ProgramBuilder, service: Written) -> None:
    """Add the rules that tell the log which keys each call touches."""
    touched = {
        name: [*table_accesses(service, name), *invariant_check_accesses(service, name)]
        for name, operation in service.operations.items()
        if operation.kind != "query"
    }
    written = {
        access.table
        for call_accesses in touched.values()
        for access in call_accesses
        if access.writes
    }
    places = {
        table: _most_computable_key_column(service, table, touched.values())
        for table in sorted(written)
    }
    declare_touched_keys(out, BARRIER, ())
    for name, call_accesses in touched.items():
        keys = {
            table: _touched_key_values(service, table, place, call_accesses)
            for table, place in places.items()
        }
        if None not in keys.values():
            declare_touched_keys(
                out,
                name,
                (
                    _qualify_with_table(table, origin)
                    for table, found in keys.items()
                    for origin in found or ()
                ),
            )


def declare_touched_keys(out: ProgramBuilder, operation: str, keys: Iterable[CallValue]) -> None:
    """Tell the log that each call of an operation touches `keys`, and the call's own id."""
    entering = make_atom(
        protocol_collection_name("entering_call"), _COMMAND, CALL, ir.Const(operation), ARGUMENTS
    )
    values: dict[tuple[ir.Each, ...], list[ir.Expr]] = {(): [CALL]}
    for key in keys:
        values.setdefault(key.ranging, []).append(key.value)
    for ranging, items in values.items():
        head = make_atom(
            protocol_collection_name("order.touched"), _COMMAND, ir.TupleExpr(tuple(items))
        )
        out.add_rule(head, entering, *ranging)


def _most_computable_key_column(
    service: Written, table: str, calls: Iterable[Sequence[RowAccess]]
) -> int | None:
    """Return the key column whose values the most operations can compute from their calls.

    Return None if the table has no key column.
    """

    def knowing(place: int) -> int:
        return sum(
            _touched_key_values(service, table, place, call_accesses) is not None
            for call_accesses in calls
        )

    return max(range(service.key_size(table)), key=knowing, default=None)


def _touched_key_values(
    service: Written, table: str, place: int | None, touched: Sequence[RowAccess]
) -> list[CallValue] | None:
    """Return the values that the touched rows of a table have in a column, if that is known."""
    own = [access for access in touched if access.table == table]
    if place is None:
        return [_ENTIRE_TABLE] if own else []
    column = exact_equality_type(service.collections[table].columns[place].type, EXACT)
    found = list[CallValue]()
    for access in own:
        origins = access.columns[place]
        if (
            origins is None
            or not column
            or any(exact_equality_type(origin.type, EXACT) != column for origin in origins)
        ):
            return None
        found += origins
    return list(dict.fromkeys(found))


def _qualify_with_table(table: str, key: CallValue) -> CallValue:
    return replace(key, value=ir.TupleExpr((ir.Const(table), key.value)))
