"""Keeps the sets in columns of type `Any`.  A message turns a set into a tuple.

A free call that writes such a set goes through the log.  A commit marks the sets in the rows and
writes that it carries to another group.  Pages sort such a set as the tuple that a cursor holds.
"""

from collections.abc import Sequence

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import ANY, tuple_fields
from bloomish.ir.memoization import once_per_program
from bloomish.ir.walk import aggregate_kinds, mentions
from bloomish.lattices.builtin_lattice_types import leaf_types
from bloomish.programs.serving.functions import has_an_untyped_set

# Functions of the log, which every replica has.
_MARK = "with_set_marks"
_UNMARK = "without_set_marks"
AS_SENT = "as_log_receives"


@once_per_program
def may_store_untyped_sets(program: ir.Program) -> bool:
    """Return whether a service can produce a set, and has a table with a column of type `Any`."""
    tables = (collection for collection in program.collections if collection.kind == "table")
    return may_have_sets(program) and any(
        ANY in leaf_types(column.type) for table in tables for column in table.columns
    )


@once_per_program
def may_have_sets(program: ir.Program) -> bool:
    """Return whether a service can produce a set anywhere."""
    types = [column.type for collection in program.collections for column in collection.columns]
    return bool(
        any(isinstance(leaf, ir.Lattice) for type_ in types for leaf in leaf_types(type_))
        or any(kind.result == "any" for rule in program.rules for kind in aggregate_kinds(rule))
        or any(mentions(rule, ir.SetExpr) for rule in program.rules)
        or any(has_an_untyped_set.__wrapped__(facts.rows) for facts in program.facts)
        or program.functions
    )


def with_sets_as_tuples(
    row: Sequence[ir.Expr], columns: Sequence[ir.Column]
) -> tuple[ir.Expr, ...]:
    """Return a row as a client gets it: sets in columns of `Any` become sorted tuples."""
    return tuple(
        _cast_to(ir.Call(AS_SENT, (value,)), column.type)
        if ANY in leaf_types(column.type)
        else value
        for value, column in zip(row, columns, strict=True)
    )


def with_set_marks(row: Sequence[ir.Expr], columns: Sequence[ir.Column]) -> tuple[ir.Expr, ...]:
    """Return a row with marks for the sets in its columns of `Any`."""
    return tuple(
        ir.Call(_MARK, (value,)) if ANY in leaf_types(column.type) else value
        for value, column in zip(row, columns, strict=True)
    )


def without_set_marks(
    row_value: ir.Expr, columns: Sequence[ir.Column], start: int
) -> tuple[ir.Expr, ...]:
    """Undo `with_set_marks`: return the row in the tuple `row_value`, from index `start` on."""

    def restored(item: ir.Field) -> ir.Expr:
        return _cast_to(ir.Call(_UNMARK, (ir.Field(row_value, item.place, ANY),)), item.type)

    items = tuple_fields(row_value, columns, start)
    return tuple(restored(item) if ANY in leaf_types(item.type) else item for item in items)


def _cast_to(value: ir.Expr, type_: ir.Type) -> ir.Expr:
    return ir.Field(ir.TupleExpr((value,)), 0, type_)
