"""Heads that name only some columns.

In the IR, every head is a whole row.  An insertion gets the defaults of the omitted columns.  A
deletion ("drop") and a `set` fetch those columns from the table:

    issues(n) <- erase(n)
    issues(n, old_title, old_state) <- erase(n) & issues(n, old_title, old_state)

    issues(n).set(state="closed") <+ close(n)
    issues(n, old_title, "closed") <+- close(n) & issues(n, old_title, _)
"""

from collections.abc import Container
from dataclasses import replace
from typing import NoReturn

from bloomish import ir
from bloomish.checks.range_restriction import order_body
from bloomish.ir.column_updates import row_lookup_atom
from bloomish.ir.errors import pluralize
from bloomish.ir.walk import variables_of
from bloomish.notation.class_body_records import DeclaredCollection, signature_text
from bloomish.notation.source_locations import fail


def key_size(collection: DeclaredCollection) -> int:
    """Return how many leading columns are the key.  Without a `Key`, all of them are."""
    return sum(column.key for column in collection.columns) or len(collection.columns)


def can_omit_columns_after(collection: DeclaredCollection, count: int) -> bool:
    """Return whether a head may give only its first `count` columns by position."""
    rest = collection.columns[count:]
    return count > 0 and (count == key_size(collection) or all(column.default for column in rest))


def reject_column_count(collection: DeclaredCollection, count: int) -> NoReturn:
    """Refuse a literal or a head that gives the wrong number of columns by position."""
    name = collection.name
    columns = collection.columns
    fail(
        "COL01",
        f"`{name}` has {pluralize(len(columns), 'column')}, but {count} "
        f"{'is' if count == 1 else 'are'} given",
        f"write `{signature_text(collection)}`; in a body you may also name only some columns: "
        f"`{name}({columns[0].name}=x)`",
    )


def head_args(
    head: DeclaredCollection, args: tuple[ir.HeadArg, ...], omitted: Container[str], op: ir.Operator
) -> tuple[ir.HeadArg, ...]:
    """Return the arguments of a head, with defaults for the omitted columns.

    Only a deletion (`<-`) may have `_`, and only outside the key.
    """
    needed = key_size(head) if op == "<-" else len(args)
    filled = tuple(
        head._column_default(column)
        if column.default and column.name in omitted and op != "<-"
        else arg
        for column, arg in zip(head.columns, args, strict=True)
    )
    lacking = [
        column.name
        for column, arg in zip(head.columns[:needed], filled, strict=False)
        if arg == ir.Wild()
    ]
    if left_out := ", ".join(f"`{name}`" for name in lacking if name in omitted):
        fix = "give the whole key" if op == "<-" else "give every column a value"
        fail("COL04", f"the head `{head.name}` leaves out {left_out}", fix)
    if lacking:
        call = signature_text(head)
        fail(
            "COL05",
            f"`_` in the head gives the column `{lacking[0]}` of `{head.name}` no value",
            f"`<-` needs the whole key, so bind it in the body: `{call} <- {call} & ...`"
            if op == "<-"
            else "give every column a value",
        )
    if ir.Wild() in filled and any(isinstance(arg, ir.Aggregate) for arg in filled):
        fail(
            "COL04",
            f"a drop with an aggregate leaves out columns of `{head.name}`",
            "compute the aggregate in a scratch, and read that here",
        )
    return filled


def check_set(
    table: DeclaredCollection, key: tuple[ir.HeadArg, ...], values: dict[str, ir.HeadArg]
) -> None:
    """Refuse a `set` unless it has exactly the key, and values for other columns."""
    size = key_size(table)
    names = [column.name for column in table.columns]
    rest = table.columns[size:]
    if table.kind != "table" or not rest:
        fail(
            "COL13",
            f"`set` changes a row of a table with a `Key` and other columns, unlike `{table.name}`",
            f"derive whole rows: `{signature_text(table)}`",
        )
    if any(isinstance(column.type, ir.Lattice) for column in rest):
        fail(
            "COL13",
            f"`set` cannot change `{table.name}`, whose columns are lattices",
            f"merge into them with `{signature_text(table)} <+ ...`, or replace the row with `<+-`",
        )
    row = f"{table.name}({', '.join(names[:size])})"
    if changes := ", ".join(f"{name}=..." for name in values if name in names[size:]):
        example = f"write `{row}.set({changes})`"
    elif values:
        example = "to change a key, delete the row with `<-`, and insert a new one with `<+`"
    else:
        example = f"name the columns to change: `{row}.set(...)`"
    has_key = not any(isinstance(arg, (ir.Wild, ir.Aggregate)) for arg in key[:size])
    if not has_key or any(arg != ir.Wild() for arg in key[size:]):
        fail("COL13", f"`set` follows the key of `{table.name}`, and no other column", example)
    if not values or ir.Wild() in values.values() or not values.keys().isdisjoint(names[:size]):
        fail("COL13", "`set` takes new values for columns outside the key", example)


def with_row_lookup(rule: ir.Rule, columns: tuple[ir.Column, ...]) -> ir.Rule:
    """Return a deletion or a `set` rule, extended to read the omitted columns from the table."""
    if not rule.sets and ir.Wild() not in rule.args:
        return rule
    # Check the body before the fetch is added.  Otherwise the fetch could bind a mistyped variable
    # of the head, which would then match all rows.
    order_body(rule)
    prefix = "old_"
    while any(name.startswith(prefix) for name in variables_of(rule)):
        prefix += "_"
    args = (
        ir.Var(prefix + column.name) if arg == ir.Wild() else arg
        for column, arg in zip(columns, rule.args, strict=True)
    )
    rule = replace(rule, args=tuple(args))
    return replace(rule, body=(*rule.body, replace(row_lookup_atom(rule), span=rule.span)))
