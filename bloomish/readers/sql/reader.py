"""Reads a SQL text as a program that runs: tables, views, and rows inserted into tables."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePath
from typing import TYPE_CHECKING

from sqlglot import exp

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic, filter_ignored_warnings
from bloomish.ir.python_references import Externals
from bloomish.readers.generated_names import program_name
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.create_table import declare_table, unenforced_constraints
from bloomish.readers.sql.expressions import translate_expression
from bloomish.readers.sql.from_clause import translate_values
from bloomish.readers.sql.literal_and_comment_scanning import has_jinja_tag
from bloomish.readers.sql.queries import translate_definition, translate_query
from bloomish.readers.sql.query_model import FromScope, QueryBranch, SqlRelation, SqlValue
from bloomish.readers.sql.rule_builder import RuleBuilder
from bloomish.readers.sql.scalar_evaluation import sql_value
from bloomish.readers.sql.script_statements import (
    SqlScript,
    SqlStatement,
    insert_columns,
    is_declaration_only,
    normalized_table_name,
    read_script,
)
from bloomish.readers.sql.size_limits import deep_recursion
from bloomish.readers.sql.table_definitions import (
    TableDefinition,
    split_alter_table,
    with_added_definitions,
)

if TYPE_CHECKING:
    from bloomish.notation.elaborate import Compiled

DIALECTS = ("duckdb", "postgres", "sqlite")
"""The dialects whose semantics the rules follow."""


def read_sql(text: str, filename: str = "", dialect: str = "") -> Compiled:
    """Return the program of a text.

    Raise a `ProgramError` for the first clause that cannot become rules.
    """
    return read_sql_with_errors(text, filename, dialect)[0]


@deep_recursion()
def read_sql_with_errors(
    text: str, filename: str = "", dialect: str = ""
) -> tuple[Compiled, tuple[Diagnostic, ...]]:
    """Do what `read_sql` does.  Also return an error for each constraint that no rule enforces."""
    from bloomish.notation.elaborate import Compiled  # the notation imports its readers

    reader = _SqlProgramReader(text, filename, dialect)
    for declared in reader.tables.values():
        reader.relations[declared.name] = declare_table(declared, reader.builder)
    for number, statement in enumerate(reader.script.statements):
        if statement.said != "ignore":
            reader.translate_statement(statement, number)
    if not reader.builder.collections:
        fix = "write CREATE TABLE, CREATE VIEW or SELECT"
        raise refusal(ir.Span(filename, 1), "this text has no table, view or query", fix)
    program = ir.Program(
        name=program_name(filename, "Views"),
        collections=tuple(reader.builder.collections),
        rules=tuple(reader.builder.rules),
        facts=tuple(reader.builder.facts),
        functions=(sql_value._decl,),
        notation="sql",
        span=ir.Span(filename, 1, 1),
    )
    errors = filter_ignored_warnings(unenforced_constraints(reader.script.statements))
    return Compiled(program, Externals({"sql_value": sql_value.__wrapped__})), errors


@deep_recursion()
def translate_embedded_views(
    text: str,
    known: Mapping[str, ir.Collection],
    taken: Iterable[str],
    outputs: frozenset[str],
    dialect: str,
    span: ir.Span,
) -> tuple[ir.Program, frozenset[str]]:
    """Return what `sql("CREATE VIEW ...")` adds to a program with known collections.

    Also return the names of the views.
    """
    reader = _SqlProgramReader(text, span.file, dialect, span.line)
    reader.builder.taken |= {*taken}
    reader.outputs = outputs
    reader.relations |= {
        name.lower(): _collection_as_relation(collection, reader.builder)
        for name, collection in known.items()
    }
    for statement in reader.script.statements:
        if not isinstance(statement.tree, exp.Create) or statement.tree.kind != "VIEW":
            fix = "declare tables in Python, and write CREATE VIEW name AS SELECT ..."
            raise refusal(statement.span, "`sql(...)` only accepts CREATE VIEW", fix)
        reader.translate_view(statement)
    for name in outputs - reader.views:
        raise refusal(span, f"`outputs` names {name}, but this text has no such view")
    made = reader.builder
    program = ir.Program("", tuple(made.collections), tuple(made.rules), tuple(made.facts))
    return program, frozenset(reader.views)


def _collection_as_relation(collection: ir.Collection, builder: RuleBuilder) -> SqlRelation:
    """Return a program's collection as a relation: a set of rows without NULL."""
    variables = tuple(builder.fresh_variable(column.name) for column in collection.columns)
    columns = list(zip(collection.columns, variables, strict=True))
    keys = tuple(variable for column, variable in columns if column.key)
    shown = {
        column.name.lower(): SqlValue(
            variable, "str" if column.type.name == "Address" else column.type.name
        )
        for column, variable in columns
        if isinstance(column.type, ir.Plain) and column.type.name != "Any"
    }
    row = QueryBranch(
        (ir.Atom(collection.name, variables),), tuple(shown.values()), keys or variables
    )
    return SqlRelation(tuple(shown), (row,))


class _SqlProgramReader:
    """The program of one text."""

    def __init__(self, text: str, filename: str, dialect: str, first_line: int = 1) -> None:
        model = None
        if has_jinja_tag(text, dialect):
            from bloomish.readers.sql.dbt.render_subprocess import render_templates

            name = f"{PurePath(filename).stem}.sql"
            model = render_templates([(name, text)], dialect)[name]
        self.script: SqlScript = read_script(text, filename, dialect, first_line, model, runs=True)
        if self.script.dialect not in DIALECTS:
            what = (
                f"SQL of the dialect {self.script.dialect} cannot run: its types and NULLs differ"
            )
            fix = f"use {', '.join(DIALECTS)}; `bloomish check` accepts all dialects"
            raise refusal(ir.Span(filename, first_line, 1), what, fix)
        self.tables: dict[str, TableDefinition] = {}
        self._latest: dict[str, SqlStatement] = {}
        """For each view that is not translated yet: the last statement that defines it."""
        self._done: set[int] = set()
        """The ids of the statements whose views are translated or replaced."""
        self._declare_tables()
        self.relations: dict[str, SqlRelation] = {}
        self.views: set[str] = set()
        self.outputs: frozenset[str] | None = None
        """The views that are outputs, if not all are."""
        self.builder = RuleBuilder(self.script.places, True, translate_query, self._find_relation)

    def _declare_tables(self) -> None:
        """Find the tables with their columns and keys, and the views that are replaced later."""
        for statement in self.script.statements:
            tree = statement.tree
            if statement.error is not None:
                raise statement.error
            if statement.table is not None:
                self.tables[statement.table.name] = statement.table
            elif (altered := split_alter_table(statement.words)) and (
                known := self.tables.get(altered[0])
            ):
                self.tables[known.name] = with_added_definitions(
                    known, tree, statement.words, statement.places
                )
            elif (
                isinstance(tree, exp.Create) and tree.kind == "VIEW" and statement.said != "ignore"
            ):
                name = normalized_table_name(tree.this)
                if tree.args.get("replace") and name in self._latest:
                    self._done.add(id(self._latest.pop(name)))
                self._latest.setdefault(name, statement)

    def _find_relation(self, name: str, node: exp.Expr, builder: RuleBuilder) -> SqlRelation:
        if name not in self.relations and name in self._latest:
            self.translate_view(self._latest[name])
        if name not in self.relations:
            fix = "declare it with CREATE TABLE before this statement"
            raise builder.error_at_node(node, f"there is no table or view {name}", fix)
        return self.relations[name]

    def translate_statement(self, statement: SqlStatement, number: int) -> None:
        """Translate a statement that declares no table."""
        match statement.tree:
            case exp.Create(kind="VIEW"):
                self.translate_view(statement)
            case exp.Insert() as tree:
                self._translate_insert(
                    tree, number, self.builder.for_statement(statement, "insert")
                )
            case exp.Query() as tree:
                builder = self.builder.for_statement(statement, f"query_{number + 1}")
                builder.materialize(
                    translate_query(tree, None, builder), builder.view, kind="output"
                )
            case tree if not is_declaration_only(statement) or _is_inline_copy(tree):
                words = " ".join(statement.span.text.split()[:2]).upper()
                fix = "use CREATE TABLE, CREATE VIEW, INSERT and SELECT"
                raise refusal(statement.span, f"{words} cannot be translated into rules", fix)

    def translate_view(self, statement: SqlStatement) -> None:
        """Translate CREATE VIEW into a collection of that name, unless it is replaced later."""
        tree = statement.tree
        name = normalized_table_name(statement.tree.this)
        if id(statement) in self._done:
            return
        self._done.add(id(statement))
        self._latest.pop(name, None)
        kind: ir.Kind = "output" if self.outputs is None or name in self.outputs else "scratch"
        if name in self.relations and not tree.args.get("replace"):
            fix = "choose another name, or write CREATE OR REPLACE VIEW"
            raise self.builder.error_at_node(
                tree.this, f"there is already a table or view {name}", fix
            )
        assert isinstance(tree, exp.Create)
        builder = self.builder.for_statement(statement, name)
        self.relations[name] = builder.materialize(
            translate_definition(tree, builder), builder.view, kind=kind
        )
        self.views.add(builder.view)

    def _translate_insert(self, tree: exp.Insert, number: int, builder: RuleBuilder) -> None:
        """Translate INSERT ... VALUES into facts, and INSERT ... SELECT into a rule."""
        name = normalized_table_name(tree.this)
        if name not in self.tables:
            raise builder.error_at_node(tree.this, f"there is no table {name}")
        for clause in ("conflict", "returning", "overwrite", "alternative", "by_name", "where"):
            if tree.args.get(clause):
                builder.reject_if_exact(tree.this, f"INSERT with {clause.upper()}", "INSERT")
        values = isinstance(tree.expression, exp.Values)
        found = translate_values(tree.expression, FromScope(), builder) if values else None
        rows = (found or translate_query(tree.expression, None, builder)).rows
        table = self.relations[name]
        facts = []
        named = insert_columns(tree) or table.names
        defaults = self._default_values(name, named, tree, builder)
        (target,) = table.rows
        (atom,) = target.body
        assert isinstance(atom, ir.Atom)
        for row in rows:
            if len(row.values) != len(named):
                what = f"there are {len(row.values)} values for {len(named)} columns"
                raise builder.error_at_node(tree, what)
            given = dict(zip(named, row.values, strict=True))
            new: dict[ir.HeadArg, ir.Expr] = {}
            for column, place in zip(table.names, target.values, strict=True):
                cell = given.get(column, defaults[column])
                new[place.expr] = self._coerce_to_column(column, place, cell, tree)
            new.setdefault(target.ids[0], ir.TupleExpr((ir.Const(number), *row.ids)))
            args = [new[arg] for arg in atom.args]
            if values:
                facts.append(tuple(map(_constant_value, args)))
            else:
                builder.add_rule(atom.collection, args, row.body)
        if facts:
            builder.facts.append(ir.Facts(atom.collection, tuple(facts), span=builder.span))

    def _default_values(
        self, table: str, given: Sequence[str], tree: exp.Insert, builder: RuleBuilder
    ) -> dict[str, SqlValue]:
        """Return what an INSERT stores in each column if it gives no value."""
        defaults: dict[str, SqlValue] = {}
        for column in self.tables[table].columns:
            default = exp.null() if column.name in given else column.default or exp.null()
            while isinstance(default, exp.Cast | exp.Paren):  # a dump has DEFAULT 'new'::text
                default = default.this
            number = default.this if isinstance(default, exp.Neg) else default
            if not isinstance(number, exp.Literal | exp.Boolean | exp.Null):
                what = f"{column.name} has the DEFAULT {default.sql()}, which is no constant"
                raise builder.error_at_node(tree, what, "write the value in this INSERT")
            defaults[column.name] = translate_expression(default, FromScope(), builder)
        return defaults

    def _coerce_to_column(
        self, column: str, place: SqlValue, new: SqlValue, tree: exp.Insert
    ) -> ir.Expr:
        """Return the value `new` for a column of a table. Raise an error if its type is wrong."""
        what = ""
        if new.null and not place.null:
            what = f"{column} is NOT NULL, but this INSERT can give NULL"
        elif new.type not in (place.type, "Any") and (new.type, place.type) != ("int", "float"):
            what = f"{column} is {place.type}, but this INSERT gives {new.type}"
        if what:
            raise self.builder.error_at_node(tree, what)
        return self.builder.widen_to_type(new, place.type)


def _is_inline_copy(tree: exp.Expr) -> bool:
    """Return whether a statement is COPY with rows in the text, which would be lost."""
    return isinstance(tree, exp.Copy) and "stdin" in (
        file.name.lower() for file in tree.args["files"]
    )


def _constant_value(expr: ir.Expr) -> object:
    if isinstance(expr, ir.TupleExpr):
        return tuple(map(_constant_value, expr.items))
    assert isinstance(expr, ir.Const)
    return expr.value
