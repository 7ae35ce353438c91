"""Parses one statement with sqlglot, in the first dialect and the first form that it can read."""

import logging
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from sqlglot import Dialect, exp
from sqlglot.errors import ParseError, SqlglotError
from sqlglot.tokenizer_core import Token

from bloomish.ir import Span
from bloomish.ir.errors import ProgramError
from bloomish.readers.source_positions import sql_refusal as refusal
from bloomish.readers.sql.clause_positions import TokenizedSql
from bloomish.readers.sql.dialect_extensions import strip_extensions
from bloomish.readers.sql.size_limits import BRACKETS, DEPTH
from bloomish.readers.sql.token_tree import (
    Words,
    keyword_index,
    skip_phrases,
    split_at_commas,
    split_leading_name,
    words_after,
)

_OPTIONS = re.compile(
    r"\bWITH\s+(?:(?:CASCADED\s+|LOCAL\s+)?CHECK\s+OPTION|READ\s+ONLY|NO\s+SCHEMA\s+BINDING)"
    r"(?:\s+CONSTRAINT\s+\S+)?\s*$",
    re.I,
)
"""What may follow the query of a view."""
_KINDS = ("VIEW", "TABLE", "STREAM", "SINK")
_SHORT_CHAIN = 16
_SPLIT = "move a part of it into a query of WITH"


def parse_statement(
    span: Span, chunk: Sequence[Token], found: Words, places: TokenizedSql, dialects: Sequence[str]
) -> tuple[exp.Expr, ProgramError | None]:
    """Return the syntax tree of a statement, and None.

    If the statement cannot be parsed, return an opaque `exp.Command`, and perhaps an error.
    """
    start = chunk[0].start
    text = places.text[chunk[0].start : chunk[-1].end + 1]
    command = exp.Command(this=chunk[0].text.upper(), expression=span.text)
    if _bracket_depth(chunk) > BRACKETS:
        what = f"this statement exceeds the limit of {BRACKETS} brackets inside each other"
        return command, refusal(span, what, _SPLIT)
    errors: list[Exception] = []
    for form, offset, finished in _simplified_texts(text, found):
        for dialect in dialects:
            try:
                tree = finished(_parse(form, dialect))
            except Exception as error:  # sqlglot lets errors of Python escape from odd input
                errors.append(error)
                continue
            if tree is not None and _prepare_tree(tree, start + offset, dialect) <= DEPTH:
                if isinstance(tree, exp.Insert) and chunk[0].text.upper() == "REPLACE":
                    tree.set("alternative", "REPLACE")
                return tree, None
            if tree is not None:
                errors.insert(0, RecursionError())
                break
    if errors and (isinstance(errors[0], RecursionError) or "recursion depth" in str(errors[0])):
        what = f"this statement exceeds the limit of {DEPTH} levels of expressions and queries"
        return command, refusal(span, what, _SPLIT)
    details = errors[0].errors if errors and isinstance(errors[0], ParseError) else ()
    if not details or chunk[0].text.upper() != "CREATE" and chunk[0].token_type.name == "VAR":
        return command, None
    what = str(details[0].get("description")).split(" but got <Token")[0].rstrip(".")
    line = min(
        places.line_number_at(start) + int(details[0].get("line") or 1) - 1, len(places.lines)
    )
    column = int(details[0].get("col") or 0)
    shown = places.lines[line - 1].strip()
    place = Span(places.filename, places.original_line(line), column, shown)
    return command, refusal(place, f"this is not SQL: {what}")


def _bracket_depth(chunk: Sequence[Token]) -> int:
    depth = deepest = 0
    for token in chunk:
        depth += {"L_PAREN": 1, "R_PAREN": -1}.get(token.token_type.name, 0)
        deepest = max(deepest, depth)
    return deepest


def _parse(text: str, dialect: str) -> exp.Expr:
    logger = logging.getLogger("sqlglot")
    level = logger.level
    logger.setLevel(logging.ERROR)  # a statement that sqlglot cannot parse gets a gap in the report
    try:
        engine = Dialect.get_or_raise(dialect)
        (tree, *_) = engine.parser().parse(engine.tokenize(text), text)
    finally:
        logger.setLevel(level)
    if tree is None:
        raise SqlglotError
    return tree


def _simplified_texts(
    text: str, found: Words
) -> Iterator[tuple[str, int, Callable[[exp.Expr], exp.Expr | None]]]:
    """Yield ever simpler texts of a statement.

    Each comes with its offset, and a function that completes its tree.
    """
    begins = defining_query_index(found)

    def whole(tree: exp.Expr) -> exp.Expr | None:
        if isinstance(tree, exp.Create) and isinstance(tree.expression, exp.Values):
            tree.set("expression", exp.select("*").from_(tree.expression))
        if begins is not None:
            return tree if isinstance(tree, exp.Create) and tree.expression is not None else None
        return None if isinstance(tree, exp.Command | exp.Condition | exp.Alias) else tree

    yield text, 0, whole
    if (simpler := strip_extensions(text)) != text:
        yield simpler, 0, whole
    if begins is not None:  # the options before the query only say how its rows are stored
        query = _OPTIONS.sub("", text[found[begins].start :])
        for form in dict.fromkeys((query, strip_extensions(query))):
            yield form, found[begins].start, partial(_plain_create_statement, found)


def object_kind_index(found: Words) -> int | None:
    """Return the position of the word that shows that a CREATE or ALTER is about rows.

    An example is VIEW.
    """
    if words_after(found, "CREATE", "ALTER") is None:
        return None
    head = found[
        : keyword_index(found, "(", "AS", "ON", "FOR", "IN", "ADD", "DROP", "SET", "GRANT")
    ]
    return keyword_index(head, *_KINDS)


def defining_query_index(found: Words) -> int | None:
    """Return the index of the query by which a statement defines a view or a table, or None."""
    kind = object_kind_index(found)
    if kind is None or (found[0].key == "ALTER" and found[kind].key != "VIEW"):
        return None
    starts = ("AS SELECT", "AS WITH", "AS (")
    places = range(kind, len(found))
    return next(
        (
            place + 1
            for place in places
            if words_after(found[place : place + 2], *starts) is not None
        ),
        None,
    )


def _plain_create_statement(found: Words, query: exp.Expr) -> exp.Expr | None:
    """Return a CREATE for the statement in `found`, with `query` and without its options.

    ALTER becomes CREATE OR REPLACE.  Return None if the statement is no plain definition.
    """
    kind = object_kind_index(found) or 0
    head = {word.key for word in found[:kind]}
    if (
        not isinstance(query, exp.Query)
        or "RECURSIVE" in head
        or keyword_index(found[1:], "CREATE")
    ):
        return None
    name, rest = split_leading_name(skip_phrases(found[kind + 1 :], "IF NOT EXISTS"))
    columns = [exp.to_identifier(item[0].name) for item in split_at_commas(rest[0].inside)]
    table = exp.Table(this=exp.to_identifier(name, quoted=True))
    return exp.Create(
        this=exp.Schema(this=table, expressions=columns),
        kind="TABLE" if found[kind].key == "TABLE" else "VIEW",
        replace=bool(head & {"REPLACE", "ALTER"}),
        expression=query,
    )


def _prepare_tree(tree: exp.Expr, offset: int, dialect: str) -> int:
    """Prepare a tree, and return its depth.

    Its positions then refer to the whole text, and its long chains are balanced.
    """
    deepest = 0
    pending = [(tree, 1)]
    while pending:
        node, depth = pending.pop()
        deepest = max(deepest, depth)
        if node.meta.get("end") is not None:
            node.meta.update({edge: node.meta[edge] + offset for edge in ("start", "end")})
        if isinstance(node, exp.And | exp.Or | exp.DPipe | exp.Union):
            _balance_operator_chain(node)
        elif dialect == "oracle" and isinstance(node, exp.Column) and node.name.lower() == "rownum":
            called = node.replace(exp.Anonymous(this="ROWNUM"))
            called.meta.update(node.this.meta)
            pending.append((called, depth))
        pending += [(expr, depth + 1) for expr in node.iter_expressions()]
    return deepest


def _balance_operator_chain(top: exp.Expr) -> None:
    """Turn a long chain such as `a OR b OR c ...` into a tree of the same meaning."""

    def options(node: exp.Expr) -> dict[str, object]:
        return {
            key: value
            for key, value in node.args.items()
            if value and key not in ("this", "expression")
        }

    own = {name: top.args[name] for name in ("distinct", "safe") if name in top.args}
    parts = [top.expression]
    node = top.this
    while type(node) is type(top) and options(node) == {
        key: value for key, value in own.items() if value
    }:
        parts.append(node.expression)
        node = node.this
    if len(parts) <= _SHORT_CHAIN or top.args.get("by_name"):
        return
    parts = [node, *reversed(parts)]
    while len(parts) > 2:
        pairs = zip(parts[::2], parts[1::2], strict=False)
        joined = [type(top)(this=left, expression=right, **own) for left, right in pairs]
        parts = [*joined, *parts[2 * len(joined) :]]
    top.set("this", parts[0])
    top.set("expression", parts[1])
