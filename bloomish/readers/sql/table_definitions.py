"""Reads the tables that statements declare, and how later statements change them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace

from sqlglot import exp

from bloomish.ir import Span
from bloomish.readers.sql.clause_positions import TokenizedSql
from bloomish.readers.sql.query_model import OTHERS
from bloomish.readers.sql.token_tree import (
    Words,
    keyword_index,
    skip_phrases,
    split_at_commas,
    split_leading_name,
    words_after,
)

_KEYS = ("PRIMARY KEY", "UNIQUE")
_NO_COLUMNS = (
    "CONSTRAINT", *_KEYS, "FOREIGN KEY", "CHECK (", "FULLTEXT", "SPATIAL", "EXCLUDE USING",
    "PERIOD FOR", "WATERMARK FOR", "SUPPLEMENTAL LOG", "DEFAULT", "PARTITION",
)  # fmt: skip
"""The first words of the items in CREATE TABLE that are not columns."""
_MODIFIERS = (
    "OR REPLACE", "OR ALTER", "OR REFRESH", "GLOBAL", "LOCAL", "PRIVATE", "TEMPORARY", "TEMP",
    "UNLOGGED", "FOREIGN", "EXTERNAL", "VIRTUAL", "TRANSIENT", "VOLATILE", "MULTISET", "SET",
)  # fmt: skip
IF = ("IF EXISTS", "IF NOT EXISTS", "ONLY", "CONCURRENTLY")


@dataclass(frozen=True)
class SqlColumn:
    """A declared column: its type as written, and whether it may be NULL."""

    name: str
    type: exp.DataType | None = None
    nullable: bool = True
    span: Span = field(default_factory=Span)
    computed: exp.Expr | None = None  # GENERATED ALWAYS AS (...)
    default: exp.Expr | None = None


@dataclass(frozen=True)
class UniqueKey:
    """Columns that identify a row, and the name of the constraint or index that says so."""

    columns: tuple[str, ...]
    primary: bool = False
    name: str = ""


@dataclass(frozen=True)
class TableDefinition:
    """A declared table."""

    name: str
    columns: tuple[SqlColumn, ...]
    keys: tuple[UniqueKey, ...] = ()
    said: str = ""
    span: Span = field(default_factory=Span)
    continuous: bool = False

    @property
    def key(self) -> tuple[str, ...]:
        """The columns of the PRIMARY KEY."""
        return next((key.columns for key in reversed(self.keys) if key.primary), ())


def split_create_table(found: Words) -> tuple[str, Words] | None:
    """Split a CREATE TABLE with a column list into the table's name and the remaining words.

    Return None for any other statement, such as CREATE TABLE ... AS SELECT.
    """
    rest = words_after(
        skip_phrases(words_after(found, "CREATE") or (), *_MODIFIERS), "TABLE", "SOURCE", "STREAM"
    )
    name, rest = split_leading_name(skip_phrases(rest or (), *IF))
    starts = ("AS WITH", "AS (", "AS VALUES", "AS FROM", "SELECT")
    queries = (words_after(rest[place : place + 2], *starts) for place in range(len(rest)))
    closed = rest and rest[0].inside and rest[0].end > rest[0].inside[-1].end
    if not name or not closed or any(query is not None for query in queries):
        return None
    return name, rest


def split_alter_table(found: Words) -> tuple[str, Words] | None:
    """Split ALTER TABLE or CREATE UNIQUE INDEX into the table's name and the words after it.

    Return None for other statements.
    """
    if (
        rest := words_after(found, "ALTER TABLE", "ALTER VIEW", "ALTER MATERIALIZED VIEW")
    ) is not None:
        return split_leading_name(skip_phrases(rest, *IF))
    if words_after(found, "CREATE UNIQUE") is not None and (on := keyword_index(found, "ON")):
        return split_leading_name(skip_phrases(found[on + 1 :], *IF))
    return None


def with_added_definitions(
    table: TableDefinition, tree: exp.Expr, found: Words, places: TokenizedSql
) -> TableDefinition:
    """Return a table with the columns and keys that a statement adds to it."""
    outermost = (
        definition
        for definition in tree.find_all(exp.ColumnDef)
        if not definition.find_ancestor(exp.ColumnDef)
    )
    typed = {definition.name.lower(): definition for definition in outermost}
    columns = {column.name: column for column in table.columns}
    keys = [*table.keys]
    for item in _added_definitions(found):
        if words_after(item, "LIKE", "INHERITS") is not None:
            columns[OTHERS] = SqlColumn(OTHERS)
        elif item[0].name and _is_column(item, typed):
            name = item[0].name
            columns[name] = _parse_column(name, typed.get(name), places)
        keys += _declared_keys(item)
    if words_after(found, "CREATE UNIQUE") is not None and keyword_index(found, "WHERE") is None:
        index, _ = split_leading_name(
            skip_phrases(found[(keyword_index(found, "INDEX") or 0) + 1 :], *IF)
        )
        keys.append(
            UniqueKey(
                _names_in_brackets(found[keyword_index(found, "ON") :]), name=index.split(".")[-1]
            )
        )
    # If an expression is unique, then so are the columns that it is computed from.
    keys = [
        replace(
            key, columns=tuple(column_name for column_name in key.columns if column_name in columns)
        )
        for key in keys
    ]
    table = replace(table, keys=tuple(key for key in keys if key.columns))
    checked = (
        replace(column, nullable=column.nullable and column.name not in table.key)
        for column in columns.values()
    )
    return replace(table, columns=tuple(checked))


def _added_definitions(found: Words) -> Iterator[Words]:
    """Yield the columns and constraints that CREATE TABLE declares, or that ALTER TABLE adds."""
    if (made := split_create_table(found)) is not None:
        _, rest = made
        yield from split_at_commas(rest[0].inside)
        for place, word in enumerate(rest):
            if word.key == "INHERITS" or words_after(rest[place:], "PRIMARY KEY (") is not None:
                yield rest[place : place + 3]
            elif (more := words_after(rest[place:], "PARTITIONED BY")) and more[0].inside:
                yield from (
                    item
                    for item in split_at_commas(more[0].inside)
                    if item[1:] and not item[1].inside
                )
    elif (
        words_after(found, "ALTER") is not None
        and (altered := split_alter_table(found)) is not None
    ):
        adding = False
        for action in split_at_commas(altered[1]):
            added = words_after(skip_phrases(action, "WITH CHECK", "WITH NOCHECK"), "ADD")
            others = ("DROP", "ALTER", "MODIFY", "CHANGE", "RENAME", "SET", "ALGORITHM", "LOCK")
            adding = added is not None or (adding and words_after(action, *others) is None)
            added = skip_phrases(added or action, "COLUMN", "COLUMNS", *IF) if adding else ()
            yield from split_at_commas(
                added[0].inside if words_after(added, "(") is not None else added
            )


def _is_column(item: Words, typed: Mapping[str, exp.ColumnDef]) -> bool:
    if words_after(item, "KEY", "INDEX") is not None:  # an index of MySQL, or a column of that name
        brackets = next((word.inside for word in item[1:3] if word.inside), None)
        return not brackets or brackets[0].key.isdigit()
    return item[0].name in typed or words_after(item, *_NO_COLUMNS) is None


def _parse_column(name: str, item: exp.ColumnDef | None, places: TokenizedSql) -> SqlColumn:
    """Return a column, with its type if sqlglot could parse its declaration."""
    if item is None:
        return SqlColumn(name, span=Span(places.filename, places.first_line))
    null = item.find(exp.NotNullColumnConstraint)
    nullable = null is None or bool(null.args.get("allow_null"))
    computed: exp.Expr | None = item.find(exp.ComputedColumnConstraint)
    generated = item.find(exp.GeneratedAsIdentityColumnConstraint)
    # Without an expression, it is a serial number.
    if generated is not None and generated.args.get("expression"):
        computed = generated
    default = item.find(exp.DefaultColumnConstraint)
    value = default.this if default is not None else None
    return SqlColumn(name, item.args.get("kind"), nullable, places.node_span(item), computed, value)


def _declared_keys(item: Words) -> Iterator[UniqueKey]:
    """Yield the keys that a column or a constraint declares."""
    alone = words_after(item, "CONSTRAINT", *_KEYS) is not None
    for place in range(len(item) if keyword_index(item, "DISABLE") is None else 0):
        if (rest := words_after(item[place:], *_KEYS)) is not None:
            name = item[place - 1].name if place > 1 and item[place - 2].key == "CONSTRAINT" else ""
            if index := words_after(rest, "KEY", "INDEX"):
                name = name or index[0].name
            columns = _names_in_brackets(rest) if alone else (item[0].name,)
            yield UniqueKey(columns, item[place].key == "PRIMARY", name)


def _names_in_brackets(found: Words) -> tuple[str, ...]:
    """Return the names in the first pair of brackets, at any depth."""
    pending = next((word.inside[::-1] for word in found if word.inside), [])
    names = []
    while pending:
        word = pending.pop()
        pending += word.inside[::-1]
        names += [word.name] if word.name and word.key not in ("ASC", "DESC") else []
    return tuple(dict.fromkeys(names))
