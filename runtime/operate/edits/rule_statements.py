"""Turns rules that write tables into changed rows.  Rule bodies are as in `bloomish query`.

As in a call, all rules read the state before the first write.
"""

import ast
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from bloomish.ir.errors import BloomishError
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.input.cell_parsing import json_to_typed_value
from bloomish.runtime.inspect.query.rule_parser import (
    ANSWER,
    add_query_rule,
    evaluate_constant,
    unwrap_lattices,
)
from bloomish.runtime.operate.edits.edit_draft import EditDraft, duplicate_key_error

_OPERATOR = re.compile(r"<\+-|<\+|<-")
_HELP = (
    "help: write `t(k, v) <+ body` to put rows, `t(k, v) <+- body` to replace them, "
    "`t(k).set(v=x) <+ body` to change a column, or `t(k) <- body` to drop them"
)
Cells = dict[int, object]


class _Write(NamedTuple):
    """The rows that a rule derives for a table, each with the cells that its head names."""

    table: str
    operator: str
    rows: Sequence[Cells]


async def run_rules(draft: EditDraft, texts: Sequence[str]) -> None:
    """Add the changes of some rules to a draft."""
    writes = [await _derive_write(draft, text) for text in texts]
    stored = [await _stored_rows(draft, write) for write in writes]
    cells_of_sets: dict[tuple[str, object], tuple[Row, Cells]] = {}
    for (table, operator, rows), found in zip(writes, stored, strict=True):
        for cells, row in zip(rows, found, strict=True):
            if operator == "set":
                if row is None:
                    key = row_text(table, _row_key(draft, table, cells))
                    raise BloomishError(f"no row has the key of {key}", fix="put it with `<+`")
                _, known = cells_of_sets.setdefault((table, draft.row_key(table, row)), (row, {}))
                if not _has_cells({**cells, **known}, cells):
                    raise duplicate_key_error(
                        table, _with_cells(row, cells), _with_cells(row, known)
                    )
                known |= cells
            if row and operator != "<+" and (operator != "<-" or _has_cells(row, cells)):
                draft.remove_rows(table, [row])
    for (table, _), (row, cells) in cells_of_sets.items():  # a put wins over a drop of the same key
        draft.add(table, [_with_cells(row, cells)])
    for table, operator, rows in writes:
        if operator in ("<+", "<+-"):
            await draft.insert(table, [draft.row_with_defaults(table, cells) for cells in rows])


async def _stored_rows(draft: EditDraft, write: _Write) -> list[Row | None]:
    """Return, for each key of a write, the row that has this key now, or None."""
    keys = [_row_key(draft, write.table, cells) for cells in write.rows]
    present = await draft.rows_with_keys(write.table, keys)
    return [present.get(draft.row_key(write.table, key)) for key in keys]


def _row_key(draft: EditDraft, table: str, cells: Cells) -> Row:
    return tuple(cells[at] for at in range(draft.editor.service.key_size(table)))


def _with_cells(row: Row, cells: Cells) -> Row:
    return tuple(cells.get(at, cell) for at, cell in enumerate(row))


def _has_cells(row: Row | Cells, cells: Cells) -> bool:
    return all(order_key(row[at]) == order_key(value) for at, value in cells.items())


def _split_rule(text: str) -> tuple[ast.expr, str, str]:
    """Return the head, the operator and the body of a rule."""
    for found in _OPERATOR.finditer(text):
        with suppress(SyntaxError, ValueError, RecursionError, MemoryError):
            head = ast.parse(text[: found.start()].strip(), mode="eval").body
            return head, found[0], text[found.end() :]
    raise BloomishError(f"`{text[:60]}` is no INSERT, UPDATE or DELETE, and no rule\n  {_HELP}")


async def _derive_write(draft: EditDraft, text: str) -> _Write:
    head, operator, body = _split_rule(text)
    match head:
        case ast.Call(ast.Name(name), args, keywords):
            pass
        case ast.Call(ast.Attribute(ast.Call(ast.Name(name), args, keys), "set"), [], values) if (
            operator == "<+"
        ):
            keywords = [*keys, *values]
            operator = "set"
        case ast.Name(name):
            return _Write(
                table := draft.editor.resolve_table_name(name),
                operator,
                _literal_rows(draft, table, body),
            )
        case _:
            raise BloomishError(f"`{ast.unparse(head)}` is no head of a rule\n  {_HELP}")
    table = draft.editor.resolve_table_name(name)
    source = draft.editor.source
    given = dict(_head_arguments(draft, table, args, keywords))
    named = ", ".join(f"c{at}={ast.unparse(value)}" for at, value in given.items())
    rule = f"row__({named or 'holds=True'}) <= ({body}\n)"
    source = replace(source, program=add_query_rule(source.program, rule))
    (found,) = await source.rows([Selection(ANSWER)], draft.seconds)
    _, rows = unwrap_lattices(source.find_collection(ANSWER), found)
    cells = [_convert_cells(draft, table, dict(zip(given, row, strict=False))) for row in rows]
    return _Write(table, operator, cells)


def _head_arguments(
    draft: EditDraft, table: str, args: Sequence[ast.expr], keywords: Sequence[ast.keyword]
) -> Iterator[tuple[int, ast.expr]]:
    """Yield the arguments of a rule's head with their column positions, skipping `_`."""
    service = draft.editor.service
    given = [
        *enumerate(args),
        *((draft.place(table, keyword.arg or ""), keyword.value) for keyword in keywords),
    ]
    given = [
        (at, argument)
        for at, argument in given
        if not (isinstance(argument, ast.Name) and argument.id == "_")
    ]
    _check_head_columns(
        draft, table, [at for at, _ in given], len(service.collections[table].columns)
    )
    yield from given


def _check_head_columns(draft: EditDraft, table: str, places: Sequence[int], width: int) -> None:
    key = range(draft.editor.service.key_size(table))
    if len({*places}) < len(places) or not {*key} <= {*places} <= {*range(width)}:
        names = ", ".join(column.name for column in draft.editor.service.collections[table].columns)
        raise BloomishError(
            f"a head must give the key of {table}({names}), and each column at most once\n  {_HELP}"
        )


def _literal_rows(draft: EditDraft, table: str, body: str) -> list[Cells]:
    """Return the rows of a rule whose body is a literal list, as in `t <+ [(1, "a")]`."""
    try:
        rows = evaluate_constant(
            ast.parse(body.strip(), mode="eval").body, draft.editor.source.program
        )
    except SyntaxError, ValueError, RecursionError, MemoryError:
        rows = None
    if not isinstance(rows, tuple) or not all(isinstance(row, tuple) for row in rows):
        raise BloomishError(f"a head without columns takes a list of tuples\n  {_HELP}")
    width = len(draft.editor.service.collections[table].columns)
    for row in rows:
        _check_head_columns(draft, table, range(len(row)), width)
    return [_convert_cells(draft, table, dict(enumerate(row))) for row in rows]


def _convert_cells(draft: EditDraft, table: str, values: Cells) -> Cells:
    """Return values in the types of their columns.  A date or a Decimal may be written as text."""
    columns = draft.editor.service.collections[table].columns
    cells = {}
    for at, value in values.items():
        try:
            typed = (
                json_to_typed_value(value, columns[at].type) if isinstance(value, str) else value
            )
        except ValueError as fault:
            raise BloomishError(f"{table}.{columns[at].name}: {fault}") from None
        cells[at] = draft.convert_cell(table, at, typed)
    return cells
