"""Splits a SQL text into statements, and reads what it declares.

Remarks stand on the line before a statement, or inside it. `-- bloomish: const` and `-- bloomish:
changing` say how a table behaves; otherwise it only gains rows. `-- bloomish: ignore` leaves out a
statement. `-- bloomish: dialect=postgres` may stand anywhere.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from sqlglot import Dialect, exp
from sqlglot.dialects.dialect import Dialects
from sqlglot.errors import TokenError
from sqlglot.tokenizer_core import Token

from bloomish.ir import Span
from bloomish.ir.errors import BloomishError, ProgramError
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.clause_positions import TokenizedSql
from bloomish.readers.sql.dbt.rendered_model import DbtModel
from bloomish.readers.sql.dialect_extensions import is_streaming_table
from bloomish.readers.sql.dump_preprocessing import guess_dialect, keep_only_statements
from bloomish.readers.sql.literal_and_comment_scanning import replace_dollar_variables
from bloomish.readers.sql.parsing import defining_query_index, object_kind_index, parse_statement
from bloomish.readers.sql.table_definitions import (
    TableDefinition,
    split_create_table,
    with_added_definitions,
)
from bloomish.readers.sql.token_tree import Words, keyword_index, parse_words

DEFAULT_DIALECT = "duckdb"
OTHER_DIALECTS = ("postgres", "snowflake", "bigquery", "spark", "mysql", "tsql", "clickhouse")
"""Tried for a statement that the default dialect cannot read, if nobody names a dialect."""
HARMLESS = (
    exp.Set, exp.Pragma, exp.Use, exp.Transaction, exp.Commit, exp.Rollback, exp.Comment,
    exp.Analyze, exp.Copy, exp.Describe, exp.Grant, exp.Revoke, exp.Semicolon, exp.Attach,
    exp.Detach, exp.Refresh, exp.Cache, exp.Uncache, exp.Declare, exp.Show, exp.Drop,
)  # fmt: skip
"""Statements that neither read nor change rows."""
_WITHOUT_ROWS = re.compile(
    r"(ANALYZE|CHANGE (MASTER|REPLICATION)|CHECKPOINT|CLUSTER|COMMENT|COMMIT|DBCC|DENY|DESC|DO|DROP"
    r"|(DIS|EN)ABLE TRIGGER|EXPLAIN|FLUSH|GRANT|LOCK|OPTIMIZE|PRINT|PURGE|RAISERROR|REFRESH|REINDEX"
    r"|RENAME|RESET|REVOKE|SECURITY LABEL|SET|START TRANSACTION|SUBSCRIBE|UNLOCK|USE|VACUUM)\b"
    r"|EXEC(UTE)? (DBMS_STATS\.|\S*\bsp_(\w+extendedproperty|addrole|db_|fulltext|refresh))",
    re.I,
)
"""The first words of further statements that change no rows."""
_DECLARING = ("CREATE", "ALTER", "DROP", "RENAME")
SAYINGS = ("const", "changing", "ignore")


@dataclass(frozen=True)
class SqlStatement:
    """One statement, with a remark that belongs to it. A statement that is not SQL has an error.

    A statement that declares something has its `words`, and CREATE TABLE has its `table`.
    """

    tree: exp.Expr
    span: Span
    places: TokenizedSql
    said: str = ""
    error: ProgramError | None = None
    words: Words = ()
    table: TableDefinition | None = None


@dataclass
class SqlScript:
    """A whole text, which a template may have made."""

    dialect: str
    places: TokenizedSql
    model: DbtModel | None = None
    statements: list[SqlStatement] = field(default_factory=list)


def validate_dialect(name: str) -> str:
    """Return the name of a dialect, or raise an error that lists all of them."""
    known = sorted(dialect.value for dialect in Dialects if dialect.value)
    if name not in known:
        raise BloomishError(
            f"there is no SQL dialect {name!r}; the dialects are {', '.join(known)}"
        )
    return name


def read_script(
    text: str, filename: str = "", dialect: str = "", first_line: int = 1,
    model: DbtModel | None = None, runs: bool = False,
) -> SqlScript:  # fmt: skip
    """Read a SQL text, or the rendered SQL of `model` if the text is a template.

    A statement that is not SQL gets an error, and the others are still read. `runs` says that the
    script will be run, and not only checked. Then long lists of rows are kept, and the dialect is
    not guessed.
    """
    if model is not None and model.error:
        raise refusal(Span(filename, first_line + model.error_line - 1), model.error, model.fix)
    text = text if model is None else model.sql
    named = re.search(r"(--|/\*)\s*bloomish:\s*dialect=\s*(\w+)", text, re.I)
    dialects = [validate_dialect(dialect or (named[2].lower() if named else DEFAULT_DIALECT))]
    if not dialect and not named:
        likely = "" if runs else model.dialect if model else guess_dialect(text)
        first = [likely] if likely and likely in {member.value for member in Dialects} else []
        dialects = [*dict.fromkeys((*first, *dialects, *OTHER_DIALECTS))]
    text = replace_dollar_variables(text, dialects[0])
    if model is None or not model.in_project:
        text = keep_only_statements(text, dialects[0], runs)
    places = TokenizedSql(text, filename, first_line, origins=model.lines if model else ())
    places = replace(places, tokens=_tokenize(places, dialects))
    statements = [
        _read_statement(chunk, places, dialects) for chunk in _tokens_by_statement(places)
    ]
    return SqlScript(dialects[0], places, model, statements)


def _read_statement(
    chunk: Sequence[Token], places: TokenizedSql, dialects: Sequence[str]
) -> SqlStatement:
    start, end = chunk[0].start, chunk[-1].end + 1
    span = places.span_between(start, end)
    said = _read_directive(chunk, places)
    declaring = chunk[0].text.upper() in _DECLARING
    found = parse_words(places.text[start:end], dialects[0]) if declaring else ()
    tree, error = parse_statement(span, chunk, found, places, dialects)
    table = None
    if (made := split_create_table(found)) is not None:
        table = TableDefinition(
            made[0], (), said=said, span=span, continuous=is_streaming_table(span.text)
        )
        table = with_added_definitions(table, tree, found, places)
    elif said in ("const", "changing"):
        fix = "put it on the line before a CREATE TABLE, or inside it"
        raise refusal(span, f"`bloomish: {said}` is about a table, and this is none", fix)
    return SqlStatement(tree, span, places, said, error, found, table)


def _tokenize(places: TokenizedSql, dialects: Sequence[str]) -> tuple[Token, ...]:
    errors = []
    for dialect in dialects:
        try:
            return tuple(Dialect.get_or_raise(dialect).tokenize(places.text))
        except TokenError as error:
            errors.append(error)
    what = f"this is not SQL ({dialects[0]}): {errors[0]}"
    raise refusal(Span(places.filename, places.first_line, 1), what) from errors[0]


def _tokens_by_statement(places: TokenizedSql) -> Iterator[tuple[Token, ...]]:
    """Yield the tokens of each statement."""
    chunk: list[Token] = []
    for token in places.tokens:
        if token.token_type.name != "SEMICOLON":
            chunk.append(token)
            continue
        if _read_directive([token], places):
            fix = "put it on the line before a statement, or inside it"
            raise refusal(
                places.span_between(token.start, token.end), "no statement follows a remark", fix
            )
        if chunk:
            yield tuple(chunk)
        chunk = []
    if chunk:
        yield tuple(chunk)


def _read_directive(tokens: Sequence[Token], places: TokenizedSql) -> str:
    """Return what a remark says about a statement."""
    for token in tokens:
        for comment in token.comments:
            word, colon, said = comment.strip().lower().partition("bloomish:")
            if word or not colon or said.strip().startswith(("dialect=", "ignore[")):
                continue
            if said.strip() not in SAYINGS:
                fix = f"write one of {', '.join(SAYINGS)}"
                span = places.span_between(token.start, token.end + 1)
                raise refusal(span, f"`bloomish: {said.strip()}` means nothing", fix)
            return said.strip()
    return ""


def column_name(node: exp.Expr | None) -> str:
    """Return the name of a column that is declared or filled, perhaps with an order or a type."""
    return normalized_identifier(node.find(exp.Identifier)) if node is not None else ""


def insert_columns(tree: exp.Insert) -> tuple[str, ...]:
    """Return the columns that an INSERT names."""
    named = tree.this.expressions if isinstance(tree.this, exp.Schema) else ()
    return tuple(map(normalized_identifier, named))


def normalized_table_name(node: exp.Expr | None) -> str:
    """Return a table's name in the form in which SQL compares names: lower case unless quoted."""
    if isinstance(node, exp.Schema):
        node = node.this
    parts = node.parts if isinstance(node, exp.Table) else ()
    return ".".join(
        normalized_identifier(part) for part in parts if isinstance(part, exp.Identifier)
    )


def normalized_identifier(node: exp.Expr | str | None) -> str:
    """Return an identifier's name in lower case, because most dialects ignore the case."""
    return node.name.lower() if isinstance(node, exp.Expr) else str(node or "").lower()


def is_declaration_only(statement: SqlStatement) -> bool:
    """Return whether a statement only declares something, such as a constraint or an owner.

    Dumps of a database are full of them.
    """
    tree = statement.tree
    found = statement.words
    if (
        defining_query_index(found) is not None
        or keyword_index(found, "SELECT")
        and object_kind_index(found)
    ):
        return False
    match tree:
        case _ if isinstance(tree, HARMLESS) or statement.table is not None:
            return True
        case exp.Create():
            return tree.kind not in ("VIEW", "TABLE") or tree.expression is None
        case exp.Alter():
            return True
        case exp.Command(name="CREATE"):  # such as CREATE CONNECTION
            kind = object_kind_index(found)
            copies = keyword_index(found, "FROM", "LIKE", "OF", "CLONE", "LOG", "USING")
            return kind is None or (copies is not None and keyword_index(found, "AS") is None)
        case _ if tree.key in ("command", "execute"):
            # A statement without a semicolon may have absorbed the next statement.
            text = statement.span.text
            harmless = tree.name == "ALTER" or _WITHOUT_ROWS.match(text) is not None
            return harmless and not re.search(r"\bVIEW \S+ AS \(?(SELECT|WITH)\b", text, re.I)
        case exp.Select() if not tree.args.get("from_"):
            called = (expression.unalias() for expression in tree.expressions)
            called = (call.expression if isinstance(call, exp.Dot) else call for call in called)
            return all(isinstance(call, exp.Anonymous) for call in called)
    return False
