"""The tables and views that exist after some scripts have run, one after the other.

Migrations replace views, rename tables and drop keys. A verdict is about the schema at the end. A
statement that has read an older definition keeps reading that definition, which is renamed to
include its line number.

- A view that is replaced gets one verdict, for its last definition.  A dropped view gets none, and
  the report lists it.
- ALTER TABLE adds, drops and renames columns and keys, also in a later file.
- If a statement has read a view `v` before `v` was replaced, it is judged with the older
  definition.  The report gives that definition a name such as `v at line 3`.
"""

import re
from collections import defaultdict
from collections.abc import Callable
from dataclasses import replace

from sqlglot import exp

from bloomish.readers.generated_names import unique_name
from bloomish.readers.sql.script_statements import SqlStatement, normalized_table_name
from bloomish.readers.sql.table_definitions import (
    IF,
    TableDefinition,
    UniqueKey,
    split_alter_table,
    with_added_definitions,
)
from bloomish.readers.sql.token_tree import (
    Words,
    keyword_index,
    skip_phrases,
    split_at_commas,
    split_leading_name,
    words_after,
)

_NO_KEY = re.compile(r"(^|_)(fk|fkey|foreign|ck|chk|check|df|default|not_null|idx|ix)(\d*$|_)")
"""Names of constraints and indexes that are no keys."""


class QualifiedNames:
    """Names with dots. `shop.orders` and `orders` mean the same, if no other schema has one."""

    def __init__(self) -> None:
        self._by_last: defaultdict[str, set[str]] = defaultdict(set)

    def add(self, name: str) -> None:
        """Add a name."""
        self._by_last[name.split(".")[-1]].add(name)

    def suffix_matches(self, name: str) -> set[str]:
        """Return the names that end in this one, or that this one ends in."""
        same = self._by_last[name.split(".")[-1]]
        return {
            other_name
            for other_name in same
            if f".{other_name}".endswith(f".{name}") or name.endswith(f".{other_name}")
        }

    def resolve_name(self, name: str) -> str:
        """Return the known name that a name stands for, or the name itself."""
        alike = self.suffix_matches(name)
        return alike.pop() if len(alike) == 1 else name


class SqlSchema:
    """The definitions so far."""

    def __init__(self) -> None:
        self.tables: dict[str, TableDefinition] = {}
        self.views: dict[str, SqlStatement] = {}
        """The statements that define views, models, and tables by a query."""
        self.names = QualifiedNames()
        self.remade: set[str] = set()
        """The names of the tables and views that a script drops at some point."""
        self.dropped: set[str] = set()
        """The names of the tables and views that are dropped, and not created again."""
        self.replaced: set[int] = set()
        """The ids of the statements that define a view which a later statement has replaced."""
        self._readers: defaultdict[str, list[tuple[exp.Table, str]]] = defaultdict(list)
        """Maps the last part of a name to its occurrences, each with the name of the view that it
        stands in, or ""."""
        self._older: set[str] = set()

    def apply(self, statement: SqlStatement, model: str = "") -> None:
        """Let a statement change the schema. A query that is a model defines a view."""
        tree = statement.tree
        found = statement.words
        defines = isinstance(tree, exp.Create) and isinstance(tree.expression, exp.Query)
        name = model or (
            self.names.resolve_name(normalized_table_name(tree.this)) if defines else ""
        )
        if name or not found:
            self._note_readers(tree, name if model or tree.args.get("kind") == "VIEW" else "")
        if statement.table is not None:
            self._create_table(statement.table, any(word.key == "EXISTS" for word in found[:8]))
        elif name:
            self._define_view(name, statement)
        elif (altered := split_alter_table(found)) is not None:
            self._apply_alter(self.names.resolve_name(altered[0]), altered[1], statement)
        elif (dropped := words_after(found, "DROP")) is not None:
            self._apply_drop(
                skip_phrases(dropped, "MATERIALIZED", "TEMPORARY", "FOREIGN", "EXTERNAL")
            )
        for pair in split_at_commas(words_after(found, "RENAME TABLE") or ()):
            old, rest = split_leading_name(pair)
            self._apply_rename(self.names.resolve_name(old), split_leading_name(rest[1:])[0])

    def is_used_outside_views(self, name: str) -> bool:
        """Return whether `name` has been used by any statement other than a view's definition."""
        return any(not view for _, view in self._references_to(name))

    # ------------------------------------------------------------- definitions

    def _create_table(self, table: TableDefinition, if_missing: bool) -> None:
        exists = table.name in self.tables and table.name not in self.dropped
        if not (exists and if_missing):
            self._retire_definition(table.name, replaces=True)
            self.tables[table.name] = table
            self.names.add(table.name)

    def _define_view(self, name: str, statement: SqlStatement) -> None:
        args = statement.tree.args
        exists = name in self.views and name not in self.dropped
        if exists and args.get("exists"):
            self.replaced.add(id(statement))
            return
        self._retire_definition(
            name, replaces=not exists or bool(args.get("replace") or args.get("refresh"))
        )
        self.views[name] = statement
        self.names.add(name)

    def _retire_definition(self, name: str, replaces: bool) -> None:
        """Remove or rename the present definition of `name`, to make room for a new one.

        If `replaces` is set, the views that read `name` read the new definition.
        """
        old = self.views.get(name) or self.tables.get(name)
        self.dropped.discard(name)
        if old is None:
            return
        is_view = isinstance(old, SqlStatement) and old.tree.args.get("kind") == "VIEW"
        if replaces and is_view and not self.is_used_outside_views(name):
            self.replaced.add(id(self.views.pop(name)))
        else:
            self._rename_with_uses(
                name, unique_name(f"{name} at line {old.span.line}", self._older), not replaces
            )

    def _apply_rename(self, old: str, new: str) -> None:
        if old != new and (old in self.tables or old in self.views):
            schema, dot, _ = old.rpartition(".")
            new = new if "." in new else f"{schema}{dot}{new}"
            self._retire_definition(new, replaces=True)
            self._rename_with_uses(old, new, with_views=True)

    def _rename_with_uses(self, old: str, new: str, with_views: bool) -> None:
        """Give a definition another name, also where it has been used."""
        if old in self.views:
            self.views[new] = self.views.pop(old)
        if old in self.tables:
            self.tables[new] = replace(self.tables.pop(old), name=new)
        for node, view in self._references_to(old):
            if with_views or not view:
                node.set("alias", node.args.get("alias") or exp.TableAlias(this=node.this.copy()))
                node.set("db", None)
                node.set("catalog", None)
                node.this.set("this", new)
                self._readers[new.split(".")[-1]].append((node, view))
        self.names.add(new)

    def _note_readers(self, tree: exp.Expr, view: str) -> None:
        own = {cte.alias.lower() for cte in tree.find_all(exp.CTE)}
        for node in (tree.expression if isinstance(tree, exp.Create) else tree).find_all(exp.Table):
            if (
                isinstance(node.this, exp.Identifier)
                and (name := normalized_table_name(node)) not in own
            ):
                self._readers[name.split(".")[-1]].append((node, view))

    def _references_to(self, name: str) -> list[tuple[exp.Table, str]]:
        found = self._readers[name.split(".")[-1]]
        return [
            candidate
            for candidate in found
            if self.names.resolve_name(normalized_table_name(candidate[0])) == name
        ]

    def _apply_drop(self, found: Words) -> None:
        names = [
            split_leading_name(item)[0] for item in split_at_commas(skip_phrases(found[1:], *IF))
        ]
        if words_after(found, "INDEX") is not None:
            on = keyword_index(found, "ON")
            tables = (
                [self.names.resolve_name(split_leading_name(found[on + 1 :])[0])]
                if on
                else [*self.tables]
            )
            for table in filter(self.tables.__contains__, tables):
                for name in names:
                    self._drop_key(table, name.split(".")[-1], guess=bool(on))
        elif words_after(found, "TABLE", "VIEW") is not None:
            names = [*map(self.names.resolve_name, names)]
            for name in names:
                self.remade.add(name)
                if name not in self.dropped and keyword_index(found, "CASCADE"):
                    names += [view for _, view in self._references_to(name) if view]
                self.dropped.add(name)

    # ------------------------------------------------------------- ALTER TABLE

    def _apply_alter(self, name: str, found: Words, statement: SqlStatement) -> None:
        for action in split_at_commas(
            found if words_after(statement.words, "ALTER") is not None else ()
        ):
            if new := words_after(action, "RENAME TO", "RENAME AS"):
                self._apply_rename(name, split_leading_name(new)[0])
            elif name not in self.tables:
                continue
            elif gone := words_after(
                action, "DROP CONSTRAINT", "DISABLE CONSTRAINT", "DROP INDEX", "DROP KEY"
            ):
                self._drop_key(name, split_leading_name(skip_phrases(gone, *IF))[0], guess=True)
            elif words_after(action, "DROP PRIMARY KEY", "DROP UNIQUE") is not None:
                primary = action[1].key == "PRIMARY"
                self._filter_keys(name, lambda key, primary=primary: key.primary != primary)  # type: ignore[misc]
            elif gone := words_after(action, "DROP COLUMN", "DROP"):
                self._rename_or_drop_column(
                    name, split_leading_name(skip_phrases(gone, *IF))[0], ""
                )
            elif (both := words_after(action, "RENAME COLUMN", "RENAME")) and both[2:]:
                self._rename_or_drop_column(name, both[0].name, both[2].name)
            elif (both := words_after(action, "CHANGE COLUMN", "CHANGE")) and both[1:]:
                self._rename_or_drop_column(name, both[0].name, both[1].name)
        if (table := self.tables.get(name)) is not None:
            self.tables[name] = with_added_definitions(
                table, statement.tree, statement.words, statement.places
            )

    def _filter_keys(self, name: str, stays: Callable[[UniqueKey], bool]) -> None:
        table = self.tables[name]
        self.tables[name] = replace(table, keys=tuple(filter(stays, table.keys)))

    def _drop_key(self, table: str, name: str, guess: bool) -> None:
        """Drop a key by its name.

        A database invents a name for an unnamed key, so with `guess`, all unnamed keys that could
        have this name are dropped.
        """
        keys = self.tables[table].keys
        if not guess or any(key.name == name for key in keys) or _NO_KEY.search(name):
            self._filter_keys(table, lambda key: key.name != name)
            return
        unnamed = [key for key in keys if not key.name]
        primary = re.search(r"^pk|pkey|^primary$", name) is not None
        fitting = [
            key for key in unnamed
            if key.primary == primary and (primary or key.columns[0] in name)
        ]  # fmt: skip
        self._filter_keys(table, lambda key: key not in (fitting or unnamed))

    def _rename_or_drop_column(self, name: str, old: str, new: str) -> None:
        """Rename a column, or drop it if it gets no name.

        Earlier statements that read the column keep it.
        """
        table = self.tables[name]
        column = next((other for other in table.columns if other.name == old), None)
        if column is None or old == new:
            return
        mentioned = (
            identifier
            for node, _ in self._references_to(name)
            for identifier in node.root().find_all(exp.Identifier)
        )
        stays = any(identifier.name.lower() == old for identifier in mentioned)
        columns = [
            replace(other, name=new) if other is column else other for other in table.columns
        ]
        columns = [other for other in columns if other.name] + [column] * stays
        keys = [
            replace(
                key,
                columns=tuple(
                    new if column_name == old else column_name for column_name in key.columns
                ),
            )
            for key in table.keys
        ]
        keys = [key for key in keys if "" not in key.columns]
        keys += [
            replace(key, primary=False)
            for key in table.keys
            if stays and new and old in key.columns
        ]
        self.tables[name] = replace(table, columns=tuple(columns), keys=tuple(keys))
