"""Checks whether the rows of an old table fit a new table, and converts them to its columns."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import chain
from operator import itemgetter

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.service_structure import SERVING
from bloomish.ir.text import type_text, value_text
from bloomish.ir.type_compatibility import (
    converts_ints_differently,
    former_names,
    is_widening,
    reinterpretation_errors,
    without_none,
)
from bloomish.ir.version_diff import columns_text
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.lazy_table_loading import rearrange_columns
from bloomish.runtime.store.sql_tables import row_key


class UpgradeRefused(StoreError):
    """The new program cannot hold the data of the old one; the text says what to do."""

    def __init__(self, text: str, problems: Iterable[str] = (), *, fix: str = "") -> None:
        super().__init__(text, fix=fix)
        self.problems = [*problems] or [Message.of(self)]
        """Each reason with its help, without the name of the file."""


def durable_tables(program: ir.Program) -> dict[str, ir.Collection]:
    """Return the tables that a store of a program has."""
    return {
        collection.name: collection
        for collection in program.collections
        if collection.kind == "table" and collection.durable
    }


def user_tables(program: ir.Program) -> dict[str, ir.Collection]:
    """Return the tables of a service, except for the tables of its protocol."""
    stored = durable_tables(program)
    return {
        name: collection
        for name, collection in stored.items()
        if not name.startswith(f"{SERVING}.")
    }


def reasons_without_help(problems: Iterable[str]) -> Iterator[str]:
    """Yield each reason of a refusal without its help."""
    return (Message.of(problem).headline for problem in problems)


def initial_rows(program: ir.Program, table: ir.Collection, values: Values) -> list[Row]:
    """Return the rows that a table has at a first start.  Facts with the same key merge."""
    key = row_key(table)
    merges = [
        values.lattice_operations(column.type).merge
        if isinstance(column.type, ir.Lattice)
        else None
        for column in table.columns
    ]
    given = [
        facts.rows for facts in program.facts if facts.collection == table.name and facts.at is None
    ]
    rows: dict[object, Row] = {}
    for row in chain.from_iterable(given):
        cells = zip(merges, rows.get(key(row), row), row, strict=True)
        rows[key(row)] = tuple(merge(old, new) if merge else new for merge, old, new in cells)
    return list(rows.values())


def former_table_name(table: ir.Collection, before: Collection[str]) -> str:
    """Return what the old program calls a table; a module's tables keep the module's path."""
    path, dot, _ = table.name.rpartition(".")
    return f"{path}{dot}{table.was}" if table.was and table.name not in before else table.name


def rename_conflicts(before: Mapping[str, ir.Collection], new: ir.Program) -> Iterator[str]:
    """Yield a problem for each renamed table whose old name is still in use, as in a swap."""
    after = durable_tables(new)
    for name, table in after.items():
        former = former_table_name(table, ())
        is_done = name in before and before[name].was == table.was
        if former != name and former in before and former in after and not is_done:
            yield Message(
                f'{name} has `renamed="{table.was}"`, but there is still a table {former}',
                f"use the name {former} again only in a later version; a swap needs a "
                f"third name in between{migration_help(before[former])}",
            )


def _source_columns(old: ir.Collection, new: ir.Collection) -> list[ir.Column | None]:
    """Return the old column that fills each new column, or None if there is none."""
    columns = {column.name: column for column in old.columns}
    return [columns.get(name) for name in former_names(old.columns, new.columns)]


def source_positions(old: ir.Collection, new: ir.Collection) -> list[int | None]:
    """Return for each new column the position of the old column that fills it, or None."""
    return [
        None if column is None else old.columns.index(column)
        for column in _source_columns(old, new)
    ]


def keeps_key(old: ir.Collection, new: ir.Collection) -> bool:
    """Return whether rows with different keys still have different keys."""
    pairs = zip(new.columns, _source_columns(old, new), strict=True)
    keys = {source for column, source in pairs if column.key}
    return not keys or keys >= {column for column in old.columns if column.key} != set()


def declaration_text(table: ir.Collection) -> str:
    """Return the declaration of a table, without defaults and former names."""
    return f"table({columns_text(table.columns, defaults=False)})"


def migration_help(table: ir.Collection) -> str:
    """Return the line of a refusal that names the migration for a stored table."""
    if "." in table.name:
        return ""
    return (
        "\n  help: a service can derive its new rows from "
        f"`migration({table.name}={declaration_text(table)})`"
    )


def find_incompatibilities(old: ir.Collection | None, new: ir.Collection) -> Iterator[str]:
    """Yield why the rows of a table do not fit its new columns."""
    if old is None:
        return
    sources = _source_columns(old, new)
    migrate = migration_help(old)
    for column, source in zip(new.columns, sources, strict=True):
        type_ = type_text(column.type)
        if source is None and not column.default:
            yield Message(
                f"{new.name} has a new column `{column.name}` without a default",
                f"write `{column.name}=Default({type_}, ...)` or, if it had another name, "
                f'`{column.name}=Renamed({type_}, "...")`{migrate}',
            )
        elif source is not None and not is_widening(source.type, column.type):
            yield Message(
                f"the column `{column.name}` of {new.name} was {type_text(source.type)}, and is "
                f"{type_}",
                f"declare a new column with another name and a default{migrate}",
            )
        elif source is not None:
            yield from (
                problem + migrate for problem in reinterpretation_errors(source.type, column.type)
            )
    for column in old.columns:
        if column in sources:
            continue
        name = column.name
        yield Message(
            f"the column `{name}` of {new.name} is gone",
            f"keep it, or export the data and import it without the column{migrate}",
        )


def common_tables(
    old: ir.Program, new: ir.Program
) -> Iterator[tuple[ir.Collection, ir.Collection]]:
    """Yield (old declaration, new declaration) for each table that both programs have."""
    before = durable_tables(old)
    for table in durable_tables(new).values():
        if (name := former_table_name(table, before)) in before:
            yield before[name], table


def widened_columns(old: ir.Collection, new: ir.Collection) -> Iterator[tuple[int, ir.Column]]:
    """Yield (old position, new column) for each column whose number type changes."""
    for column, source in zip(new.columns, _source_columns(old, new), strict=True):
        if (
            source
            and is_widening(source.type, column.type)
            and converts_ints_differently(source.type, column.type)
        ):
            yield old.columns.index(source), column


def rounded_cells(
    old: ir.Collection, new: ir.Collection, rows: Iterable[Row]
) -> Iterator[tuple[ir.Column, object]]:
    """Yield each new column whose type would change a stored value, with the first such value."""
    for place, column in widened_columns(old, new):
        conform = Values().conform(column.type)
        for value in map(itemgetter(place), rows):
            with suppress(ValueTypeError):
                if conform(value) == value:
                    continue
            yield column, value
            break


def rounding_losses(old: ir.Collection, new: ir.Collection, rows: Iterable[Row]) -> Iterator[str]:
    """Yield a problem for each column whose new type would change a stored value."""
    for column, value in rounded_cells(old, new, rows):
        yield Message(
            f"the column `{column.name}` of {new.name} has {value_text(value)}, which is "
            f"no value of {type_text(column.type)}",
            f"keep its type{migration_help(old)}",
        )


def _type_keeps_stored_values(old: ir.Type, new: ir.Type) -> bool:
    """Return whether `new` is the type `old`, apart from allowing None or more choices."""
    before, after = without_none(old), without_none(new)
    if isinstance(before, ir.Plain) and isinstance(after, ir.Plain) and before.choices:
        return before.name == after.name
    return before == after


def convert_rows(
    old: ir.Collection, new: ir.Collection, rows: Iterable[Row], values: Values
) -> Iterable[Row]:
    """Convert rows of the `old` table to the `new` columns.  Return `rows` if nothing changes."""
    sources = source_positions(old, new)
    if old.columns == new.columns and sources == list(range(len(sources))):
        return rows
    keys = [place for place, column in enumerate(new.columns) if column.key]
    retyped = {
        place: values.conform(column.type)
        for place, (column, source) in enumerate(zip(new.columns, sources, strict=True))
        if source is not None
        and not _type_keeps_stored_values(old.columns[source].type, column.type)
    }
    is_same_key = [sources[place] for place in keys] == [
        place for place, column in enumerate(old.columns) if column.key
    ] and retyped.keys().isdisjoint(keys)
    try:
        constants = tuple(
            values.conform(column.type)(column.default[0]) if source is None else None
            for column, source in zip(new.columns, sources, strict=True)
        )
        moved = rearrange_columns(rows, sources, constants)
        if is_same_key and not retyped:
            return moved
        result = [
            tuple(retyped[at](value) if at in retyped else value for at, value in enumerate(row))
            for row in moved
        ]
    except ValueTypeError as misfit:
        raise UpgradeRefused(
            f"a row of {new.name} does not fit its columns: {misfit}",
            fix="declare that column as `Any`",
        ) from None
    if keys and not is_same_key and len(set(map(itemgetter(*keys), result))) < len(result):
        raise UpgradeRefused(
            f"several rows of {new.name} have the same key now",
            fix="keep the old key, or let the old program delete rows first",
        )
    return result
