"""All texts of a check as one program, in which each view is a collection.

A view may read tables and views of other files, in any order. A table that no file declares has one
column, its whole row; the columns that a query names are computed from it.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass, replace
from functools import partial, reduce
from pathlib import PurePath
from typing import Literal as OneOf

from sqlglot import exp

from bloomish import ir
from bloomish.analysis.sql.dbt_incremental import judge_incremental_model
from bloomish.analysis.sql.schema_from_scripts import SqlSchema
from bloomish.analysis.sql.write_statements import (
    CALLS,
    WriteAnalysis,
    changed_table,
    fill_parameters,
    full_refresh_deletions,
    judge_full_refresh,
    judge_key_conflicts,
    parse_upsert,
)
from bloomish.ir.errors import ProgramError
from bloomish.readers.sql.clause_effects import BlamedClause
from bloomish.readers.sql.clause_positions import TokenizedSql
from bloomish.readers.sql.create_table import declare_table
from bloomish.readers.sql.dbt.rendered_model import DbtModel
from bloomish.readers.sql.queries import translate_definition, translate_query
from bloomish.readers.sql.query_model import OTHERS, SqlRelation
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.script_statements import (
    SqlScript,
    SqlStatement,
    insert_columns,
    is_declaration_only,
    normalized_table_name,
)
from bloomish.readers.sql.table_definitions import SqlColumn, TableDefinition

_CHANGES = (exp.Delete, exp.Update, exp.TruncateTable)
StatementKind = OneOf["view", "query", "table", "insert", "merge", "delete", "update", "statement"]


@dataclass(frozen=True)
class JudgedStatement:
    """Something that gets a verdict: a view, a query, or a statement that fills a table."""

    name: str
    what: StatementKind
    span: ir.Span
    collection: str = ""
    write: WriteAnalysis | None = None
    gaps: tuple[BlamedClause, ...] = ()
    target: str = ""
    """The collection that a statement fills."""
    reads: tuple[str, ...] = ()
    shown: bool = True
    """If false, the item matters only to the statements that read it."""


class SqlProject:
    """The program of some texts, and the items in it that get a verdict."""

    def __init__(self, scripts: Sequence[SqlScript], unasked: Container[str] = ()) -> None:
        """Read some scripts.

        The scripts of the files in `unasked` get no verdicts of their own.
        """
        self.schema = SqlSchema()
        self.tables = self.schema.tables
        self.tables[CALLS.name] = CALLS
        self.items: list[JudgedStatement] = []
        self.assumed: dict[str, ir.Span] = {}
        """Tables that no file declares, and where they are read first."""
        self.collections: dict[str, str] = {}
        """Maps the name of each table to the name of its collection."""
        self.builder = RuleBuilder(TokenizedSql(""), False, translate_query, self.find_relation)
        self.dropped: list[str] = []
        """Views that get no verdict, because a later statement drops them."""
        self._relations: dict[str, SqlRelation] = {}
        self._filled: set[str] = set()
        self._several = len(scripts) > 1
        self._unasked = unasked
        self._changing: dict[str, BlamedClause] = {}
        """The tables that also lose rows, each with the clause that shows it."""
        self._deletions: dict[int, exp.Expr] = {}
        self._incremental: dict[int, DbtModel] = {}
        """Maps the `id()` of a statement to the incremental dbt model whose table it fills."""
        models = [script.model for script in scripts if script.model]
        self._keys = {name: keys for model in models for name, keys in model.keys.items() if keys}
        self._models = {model.name for model in models}
        self._sources = {name for model in models for name in model.sources}
        statements = [statement for script in scripts for statement in script.statements]
        for script in scripts:
            self._add_definitions(script)
        for script in scripts:
            self._deletions |= full_refresh_deletions(script.statements)
        self._refreshing = {*map(id, self._deletions.values())}
        for statement in statements:
            self._record_written_table(statement)
        self._views = dict(self.schema.views)
        """The views that are not translated yet."""
        names = {id(statement): name for name, statement in self._views.items()}
        for statement in statements:
            if id(statement) in names:
                self._translate_with_dependencies(names[id(statement)])
            elif not is_declaration_only(statement) and id(statement) not in self.schema.replaced:
                self._judge_catching_errors("", statement, self._judge_statement)

    def _add_definitions(self, script: SqlScript) -> None:
        """Add the definitions of a script. The only query of a file is a model with its name."""
        queries = [
            statement for statement in script.statements if isinstance(statement.tree, exp.Query)
        ]
        model = script.model
        name = model.name if model else PurePath(script.places.filename).stem.lower()
        for statement in script.statements:
            is_model = (
                len(queries) == 1 and statement is queries[0] and bool(model or self._several)
            )
            if is_model and model is not None and model.storage.strategy:
                self._incremental[id(statement)] = model
                self._filled.add(name)
                self.schema.names.add(name)
            else:
                self.schema.apply(
                    statement, name if is_model and not is_declaration_only(statement) else ""
                )

    def _record_written_table(self, statement: SqlStatement) -> None:
        """Note which table a statement fills or changes."""
        tree = statement.tree
        if isinstance(tree, exp.Insert | exp.Merge):
            self._filled.add(self._resolve_name(normalized_table_name(tree.this)))
            self.schema.names.add(self._resolve_name(normalized_table_name(tree.this)))
        elif isinstance(tree, _CHANGES) and not self._is_full_refresh(tree):
            name = self._resolve_name(changed_table(tree))
            what = f"{tree.key.upper()[:8]} changes rows of {name}"
            self._changing[name] = BlamedClause("changing table", what, statement.span)
            self.schema.names.add(name)

    def _is_full_refresh(self, tree: exp.Expr) -> bool:
        """Return whether an INSERT refills a table that a DELETE or TRUNCATE has just cleared."""
        return id(tree) in self._refreshing

    # --------------------------------------------------------------- relations

    def _resolve_name(self, name: str) -> str:
        """Return the known name that `name` stands for.

        A dbt source never stands for a model with the same name.
        """
        meant = self.schema.names.resolve_name(name)
        return name if name in self._sources and meant in self._models else meant

    def find_relation(self, name: str, node: exp.Expr, builder: RuleBuilder) -> SqlRelation:
        """Return a table or view. A table that no file declares is assumed to only gain rows."""
        written = name
        name = self._resolve_name(name)
        self._translate_with_dependencies(name)
        if name not in self._relations:
            declared = self.tables.get(name)
            if declared is None:
                declared = TableDefinition(
                    name, (SqlColumn(OTHERS),), said="const" * (name == "dual")
                )
                if name not in self._filled and name != "dual":
                    self.assumed.setdefault(name, builder.places.node_span(node))
            found = declare_table(declared, builder, self._changing.get(name))
            keys = self._keys.get(name) or self._keys.get(written, [])
            self._relations[name] = reduce(builder.with_key, keys, found)
            if name not in self._sources:
                self.schema.names.add(name)
            self.collections[name] = found.rows[0].body[0].collection  # type: ignore[union-attr]
        return self._relations[name]

    def _target_collection(self, name: str, node: exp.Expr, builder: RuleBuilder) -> str:
        """Return the collection for the target table `name`, or "" if the table has none."""
        body = self.find_relation(name, node, builder).rows[0].body
        return next((literal.collection for literal in body if isinstance(literal, ir.Atom)), "")

    # -------------------------------------------------------------- statements

    def _translate_with_dependencies(self, name: str) -> None:
        """Translate a view after the views that it reads.

        This uses a loop, because the chain may be too long for recursion.
        """
        pending: list[tuple[str, SqlStatement | None]] = [(name, None)]
        while pending:
            name, statement = pending.pop()
            if statement is not None:
                self._judge_catching_errors(name, statement, partial(self._judge_view, name))
            elif name in self._views:
                statement = self._views.pop(name)
                pending.append((name, statement))
                pending += [
                    (read_name, None) for read_name in self._relations_read_by(statement)[::-1]
                ]

    def _relations_read_by(self, statement: SqlStatement) -> list[str]:
        """Return the tables and views that a statement names."""
        tree = statement.tree
        tree = tree.expression or tree if isinstance(tree, exp.Create) else tree
        names = (
            normalized_table_name(table_node) for table_node in tree.find_all(exp.Table, bfs=False)
        )
        return [*dict.fromkeys(map(self._resolve_name, names))]

    def _judge_catching_errors(
        self, name: str, statement: SqlStatement, judge: Callable[[SqlStatement], None]
    ) -> None:
        """Judge a statement.

        If it is not SQL, or exceeds a limit, only this statement goes unanalysed.
        """
        try:
            if statement.error is not None:
                raise statement.error
            judge(statement)
        except ProgramError as error:
            gap = BlamedClause("not analysed", error.what, error.span, error.fix)
            self._add_item(
                statement, JudgedStatement(name, "statement", statement.span, gaps=(gap,))
            )

    def _judge_view(self, name: str, statement: SqlStatement) -> None:
        tree = statement.tree
        builder = self.builder.for_statement(statement, name or "query")
        what: StatementKind = "view"
        if isinstance(tree, exp.Create):
            what = "table" if tree.kind == "TABLE" else "view"
            found = translate_definition(tree, builder)
        else:
            what = "query"
            found = translate_query(tree, None, builder)
        stored = builder.materialize(found, builder.view)
        anew = name.split(" at line ")[0] in self.schema.remade
        anew = anew or bool(tree.args.get("replace") or tree.args.get("refresh"))
        made = WriteAnalysis("once") if what == "table" and not anew else None
        if not builder.gaps:  # otherwise it is a table about which nothing is known
            found = stored if what == "table" else found
            self._relations[name] = reduce(builder.with_key, self._keys.get(name, ()), found)
        gone = (
            what == "view"
            and name in self.schema.dropped
            and not self.schema.is_used_outside_views(name)
        )
        self.dropped += [name] * gone
        item = JudgedStatement(name, what, statement.span, builder.view, made, tuple(builder.gaps))
        self._add_item(statement, replace(item, shown=not gone))

    def _judge_statement(self, statement: SqlStatement) -> None:
        """Judge a statement that is no view."""
        tree = statement.tree
        span = statement.span
        if isinstance(tree, exp.Insert):
            fill_parameters(tree)
        if self._is_full_refresh(tree):
            return
        if id(statement) in self._incremental:
            self._judge_incremental(statement, self._incremental[id(statement)])
        elif isinstance(tree, exp.Query):
            of = f" of {PurePath(span.file).name}" if self._several else ""
            self._judge_view(f"query at line {span.line}{of}", statement)
        elif isinstance(tree, exp.Merge) or (
            isinstance(tree, exp.Insert) and isinstance(tree.expression, exp.Query)
        ):
            self._judge_write(statement, self._deletions.get(id(tree)))
        elif isinstance(tree, _CHANGES):
            name = changed_table(tree)
            verb: StatementKind = "update" if isinstance(tree, exp.Update) else "delete"
            what = f"{verb.upper()} only sees the rows that are there when it runs"
            moment = WriteAnalysis("append", (BlamedClause("moment", what, span),))
            target = self._target_collection(
                name, tree, self.builder.for_statement(statement, name)
            )
            self._add_item(
                statement, JudgedStatement(name, verb, span, write=moment, target=target)
            )
        elif not isinstance(tree, exp.Insert):
            words = " ".join(span.text.split()[:2]).upper()
            gap = BlamedClause("not analysed", f"{words} is not supported, or not SQL", span)
            self._add_item(statement, JudgedStatement("", "statement", span, gaps=(gap,)))

    def _judge_write(self, statement: SqlStatement, deletion: exp.Expr | None) -> None:
        """Judge INSERT ... SELECT and MERGE."""
        tree = statement.tree
        assert isinstance(tree, exp.Insert | exp.Merge)
        name = normalized_table_name(tree.this)
        table = self.tables.get(self._resolve_name(name))
        builder = self.builder.for_statement(statement, f"insert_{name}")
        made = parse_upsert(tree, table.key if table is not None else ())
        if table is not None and table.said == "const":
            builder.record_unsupported_clause(
                tree.this, f"{name} is declared `bloomish: const`, but this fills it"
            )
        target = self._target_collection(name, tree.this, builder)
        found = translate_query(made.query, None, builder)
        if isinstance(tree, exp.Insert) and OTHERS not in found.names:
            declared = (
                [column.name for column in table.columns if column.name != OTHERS] if table else ()
            )
            found = found.with_column_names(insert_columns(tree) or declared)
        if table is not None and table.continuous:
            # A continuous table also loses the rows that the query takes back.
            write = WriteAnalysis("refresh")
        elif deletion is not None or tree.args.get("overwrite"):
            write = judge_full_refresh(deletion or tree, statement.span)
        else:
            found, write = judge_key_conflicts(found, made, target, statement.span, builder)
        builder.materialize(found, builder.view)
        what: StatementKind = "merge" if isinstance(tree, exp.Merge) else "insert"
        gaps = tuple(builder.gaps)
        self._add_item(
            statement,
            JudgedStatement(name, what, statement.span, builder.view, write, gaps, target),
        )

    def _judge_incremental(self, statement: SqlStatement, model: DbtModel) -> None:
        """Judge an incremental model of dbt, or a snapshot."""
        name = model.name
        span = statement.span
        builder = self.builder.for_statement(statement, f"insert_{name}")
        target = self._target_collection(name, statement.tree, builder)
        found = translate_query(statement.tree, None, builder)
        found, write = judge_incremental_model(found, model, statement, target, builder)
        builder.materialize(found, builder.view)
        gaps = tuple(builder.gaps)
        self._add_item(
            statement, JudgedStatement(name, "insert", span, builder.view, write, gaps, target)
        )

    def _add_item(self, statement: SqlStatement, item: JudgedStatement) -> None:
        if statement.said != "ignore":
            # The verdicts of the table's readers will list what they assume about it.
            if item.gaps and item.target:
                self.assumed.setdefault(self._resolve_name(item.name), item.span)
            known = (name for name in self._relations_read_by(statement) if name in self._relations)
            shown = item.shown and item.span.file not in self._unasked
            self.items.append(replace(item, reads=tuple(sorted(known)), shown=shown))
