"""What `bloomish query` asks: a collection with filters, a rule body, or a SQL SELECT."""

import ast
import asyncio
import re
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import partial
from itertools import repeat
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.errors import BloomishError
from bloomish.ir.walk import atoms_of
from bloomish.lattices.values import Values
from bloomish.readers.generated_names import unique_name
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import Comparison, Selection
from bloomish.runtime.input.cell_parsing import NumberParser, cell_parser
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.inspect.query.row_source import RowSource
from bloomish.runtime.inspect.query.view_evaluation import require_within_limit

SECONDS = 30.0
"""How long the process that asks may compute one answer."""
PAUSE = 0.2
"""The least number of seconds between two computations of an answer that is followed."""
SQL = re.compile(
    r"(?>(\s|--.*|/\*(?s:.*?)\*/)*)(select|with|insert|update|delete|drop|create|alter)[\s*]", re.I
)
_FILTER = re.compile(r"\s*(\w+)\s*(==|!=|<>|<=|>=|=|<|>)\s*(.*?)\s*", re.DOTALL)
_SECOND_FILTER = re.compile(r"(?:\s(?:and|or)\s|[&,])\s*(\w+)\s*[=!<>]", re.IGNORECASE)


@dataclass(frozen=True)
class QueryResult:
    """The rows of an answer.  Each cell is a JSON value or a Decimal.

    `more` says that a limit has cut off further rows.  An answer of SQL has no `declared` columns.
    """

    columns: Sequence[str]
    rows: Sequence[Sequence[Any]]
    more: bool = False
    declared: Sequence[ir.Column] = field(default=(), compare=False)
    types: Sequence[ir.Type | None] = field(default=(), compare=False)
    """The type of each column, or None where it is not known."""

    @staticmethod
    def from_rows(
        columns: Sequence[ir.Column], rows: Sequence[Sequence[Any]], tagged: bool = False
    ) -> QueryResult:
        """Return rows of the language as an answer.  See `json_value` for `tagged`."""
        types = [column.nullable or column.type for column in columns]
        if not all(getattr(type_, "name", "") in ("int", "str", "bool") for type_ in types):
            rows = [tuple(map(_json_cell, row, types, repeat(tagged))) for row in rows]
        return QueryResult([column.name for column in columns], rows, declared=columns, types=types)


def _json_cell(value: Any, type_: ir.Type | None = None, tagged: bool = False) -> Any:
    cell = json_value(value, type_, tagged=tagged)
    return value if isinstance(value, Decimal) and isinstance(cell, str) else cell


class PreparedQuery:
    """A parsed query that can be run many times.  An invalid text raises BloomishError."""

    def __init__(
        self,
        source: RowSource,
        text: str,
        filters: Sequence[str] = (),
        limit: int | None = None,
        seconds: float = SECONDS,
        tagged: bool = False,
        warn: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._answer_of = partial(QueryResult.from_rows, tagged=tagged)
        self._source = source
        self._limit = limit
        self._seconds = seconds
        self._asked = None if limit is None else limit + 1
        self._selection: Selection | None = None
        self._warn = warn
        self._ask: Callable[[], Awaitable[QueryResult]]
        if re.fullmatch(r"[\w.]+", name := text.strip()):
            self._check_holds_rows(name)
            tests = tuple(parse_comparison(source, name, filter_text) for filter_text in filters)
            self._selection = Selection(name, tests, self._asked)
            self._ask = self._prepare_collection(self._selection)
        elif filters:
            raise BloomishError(
                "`--where` filters a collection", fix="write the condition into the query"
            )
        else:
            self._ask = self._prepare_sql(text) if SQL.match(text) else self._prepare_rule(text)

    def _check_holds_rows(self, name: str) -> None:
        kind = self._source.find_collection(name).kind
        service = self._source.program.service
        if not service or kind != "input":
            return
        for operation in service.operations:
            if operation.name == name.partition(".")[0]:
                raise BloomishError(
                    f"{name} is no table and no view, but belongs to the {operation.kind} "
                    f"{operation.name}",
                    fix=f"`bloomish call {operation.name} ...` calls operations and queries",
                )

    def _prepare_collection(self, selection: Selection) -> Callable[[], Awaitable[QueryResult]]:
        async def ask() -> QueryResult:
            (rows,) = await self._source.rows([selection], self._seconds)
            return self._answer_of(
                self._source.find_collection(selection.collection).columns,
                require_within_limit(rows),
            )

        return ask

    def _prepare_rule(self, text: str) -> Callable[[], Awaitable[QueryResult]]:
        from bloomish.runtime.inspect.query.rule_parser import (
            ANSWER,
            add_query_rule,
            unwrap_lattices,
        )

        source = replace(self._source, program=add_query_rule(self._source.program, text))
        for rule in source.program.rules[len(self._source.program.rules) :]:
            for atom in atoms_of(rule):
                if atom.collection in self._source.collections:
                    self._check_holds_rows(atom.collection)

        async def ask() -> QueryResult:
            (rows,) = await source.rows([Selection(ANSWER, (), self._asked)], self._seconds)
            return self._answer_of(
                *unwrap_lattices(source.find_collection(ANSWER), require_within_limit(rows))
            )

        return ask

    def _prepare_sql(self, text: str) -> Callable[[], Awaitable[QueryResult]]:
        # sqlglot takes long to import.
        from bloomish.runtime.inspect.query.postgresql_idioms import refuse_postgresql
        from bloomish.runtime.inspect.query.sql_select import Select

        source = self._source
        refuse_postgresql(text, [text], source.collections)
        select = Select(text, source.collections, Values(source.program.lattices))
        for name in (*select.unknown, *select.tables):
            self._check_holds_rows(name)
        for warning in select.warnings:
            self._warn(warning)
        if select.ungrouped:
            self._warn(select.ungrouped)

        async def ask() -> QueryResult:
            if (
                select.counted_collection
                and (size := await source.count(select.counted_collection)) is not None
            ):
                names, _ = select.columns_and_rows([()], self._seconds)
                return QueryResult(names, [[size]])
            names, rows = select.columns_and_rows(
                await source.rows(select.needed, self._seconds), self._seconds, self._asked
            )
            taken: set[str] = set()
            cells = [
                [value if isinstance(value, (list, dict)) else _json_cell(value) for value in row]
                for row in rows
            ]
            types = select.result_types(names)
            return QueryResult([unique_name(name, taken) for name in names], cells, types=types)

        return ask

    async def current_rows(self) -> QueryResult:
        """Return the rows as they are now."""
        found = await self._ask()
        more = self._limit is not None and len(found.rows) > self._limit
        return replace(found, rows=found.rows[: self._limit], more=more)

    async def follow_changes(self) -> AsyncIterator[tuple[QueryResult, QueryResult]]:
        """Yield the rows that the answer has lost and gained; at first, all rows as gained.

        An output of events yields every event.  Any other answer is asked for again and again, so a
        row that comes and goes in between is not seen.
        """
        source = self._source
        selection = self._selection
        if source.remote is None:
            raise BloomishError("a stopped store never changes", fix="leave out `--follow`")
        if selection and source.program.service is None:
            if selection.collection in ephemeral_collections(source.program):
                async for added in self._watch_events(selection):
                    yield replace(added, rows=[]), added
                return
        before: Sequence[Sequence[Any]] | None = None
        while True:
            began = time.monotonic()
            now = await self.current_rows()
            lost = _multiset_difference(before or (), now.rows)
            gained = _multiset_difference(now.rows, before or ())
            if before is None or lost or gained:
                yield replace(now, rows=lost), replace(now, rows=gained)
            before = now.rows
            await asyncio.sleep(max(PAUSE, 2 * (time.monotonic() - began)))

    async def _watch_events(self, selection: Selection) -> AsyncIterator[QueryResult]:
        """Yield the events of an output, up to the limit."""
        node = self._source.remote
        name = selection.collection
        assert node is not None
        collection = self._source.find_collection(name)
        values = Values(self._source.program.lattices)
        if collection.kind not in ("output", "invariant"):
            raise BloomishError(
                f"the rows of {name} last for one tick, and it is no output",
                fix="follow an output or a table, or write a trace with `--trace`",
            )
        watch = node.watch(name).tolerate_gaps()
        left = self._limit
        await node.why_not_ready()  # this answer proves that the node has begun the watch
        yield QueryResult.from_rows(collection.columns, [])
        async for cells in watch:
            row: Row = tuple(
                map(values.conform_value, cells, (column.type for column in collection.columns))
            )
            if all(test.accepts_row(row) for test in selection.tests):
                if left == 0:
                    return
                yield self._answer_of(collection.columns, [row])
                if left is not None and (left := left - 1) == 0:
                    return


def _multiset_difference(
    rows: Sequence[Sequence[Any]], others: Sequence[Sequence[Any]]
) -> list[Sequence[Any]]:
    """Return `rows` minus `others`, counting repetitions, which an answer of SQL may have."""
    left = Counter(map(repr, others))
    found = []
    for row in rows:
        left[key := repr(row)] -= 1
        if left[key] < 0:
            found.append(row)
    return found


def parse_comparison(
    source: RowSource, collection: str, text: str, option: str = "--where "
) -> Comparison:
    """Return the test that `price>=10` stands for.  An error begins with the `option`."""
    found = _FILTER.fullmatch(text)
    if found is None:
        raise BloomishError(
            f"{option}{text}: this is no comparison",
            fix="write a column, one of = != < <= > >=, and a value: `--where 'price>=10'`",
        )
    name, op, cell = found.groups()
    op = {"=": "==", "<>": "!="}.get(op, op)
    _, column = source.find_column(collection, name)
    names = {declared_column.name for declared_column in source.find_collection(collection).columns}
    if (quoted := _strip_quotes(cell)) is None and not names.isdisjoint(
        _SECOND_FILTER.findall(cell)
    ):
        raise BloomishError(
            f"{option}{text}: this looks like several comparisons",
            fix="give each its own `--where`, or put quotes around the value",
        )
    if quoted is None and cell in ("None", "null", "NULL"):
        with suppress(BloomishError):
            return source.make_comparison(collection, name, op, None)
    if quoted is not None:
        with suppress(BloomishError):
            return source.make_comparison(collection, name, op, quoted)
    try:
        value = cell_parser(column, NumberParser())(cell if quoted is None else quoted)
    except ValueError as fault:
        raise BloomishError(f"{option}{text}: {fault}") from None
    return source.make_comparison(collection, name, op, value)


def _strip_quotes(cell: str) -> str | None:
    """Return the text inside quotes, if the cell is that."""
    if re.fullmatch(r"""(["']).*\1""", cell, re.DOTALL):
        with suppress(ValueError, SyntaxError):
            if isinstance(text := ast.literal_eval(cell), str):
                return text
    return None
