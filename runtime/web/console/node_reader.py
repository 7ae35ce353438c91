"""Reads the program and the rows of single nodes, and explains rows."""

import asyncio
import json
import shlex
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.ir.errors import BloomishError, location_text
from bloomish.ir.python_references import Externals
from bloomish.ir.text import value_text
from bloomish.runtime.client.client import NodeUnavailable, connect
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.row_selection import LIMIT, Selection
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.inspect.query.prepared_query import parse_comparison
from bloomish.runtime.inspect.query.row_source import RowSource, target_externals
from bloomish.runtime.inspect.why.explanation_builder import RowExplainer
from bloomish.runtime.inspect.why.explanation_tree import render_lines
from bloomish.runtime.inspect.why.live_state import read_live_state
from bloomish.runtime.inspect.why.node_state import DerivableState
from bloomish.runtime.inspect.why.question_parsing import answer_question, parse_question
from bloomish.runtime.inspect.why.rule_formatting import format_rule
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.targets.program_loading import load

ROWS = 50
"""How many rows of a table are shown at once."""
CHARACTERS = 200
"""How many characters of a cell are shown at once."""
READ_TIMEOUT = 5.0
"""Seconds that a node may take to answer, and that a view may take to be computed."""
EXPLAINING = 30.0
"""Seconds that an explanation may take."""


class NodeReader:
    """Keeps a connection to each node that somebody has read."""

    def __init__(self, file: Callable[[], ClusterFile]) -> None:
        self._file = file
        self._sources: dict[str, RowSource] = {}
        self._locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._loaded_for: dict[str, tuple[object, ...]] = {}
        """By program: the functions that it declared when its Python code was first needed."""

    @asynccontextmanager
    async def open_row_source(
        self, node: str, seconds: float = READ_TIMEOUT
    ) -> AsyncIterator[RowSource]:
        """Read a node during a block.  Raise NodeUnavailable if that takes too long."""
        if node not in self._file().nodes:
            raise BloomishError(f"the cluster has no node {node!r}")
        try:
            async with asyncio.timeout(seconds):
                async with self._locks[node]:
                    source = await self._open_source(node)
                yield source
        except TimeoutError:
            await self._drop_connection(node)
            raise NodeUnavailable(f"{node} has not answered within {seconds:g} s") from None
        except NodeUnavailable:
            await self._drop_connection(node)
            raise

    async def _open_source(self, name: str) -> RowSource:
        if (source := self._sources.get(name)) and source.remote and not source.remote.closed:
            await source.remote.why_not_ready()
            if source.held is source.remote.collections:  # no reconnect, so the same version
                return source
        await self._drop_connection(name)
        file = self._file()
        node = await connect(name, cluster=file.directory, tls=file.tls, wait=False, timeout=1)
        try:
            opened: RowSource = await RowSource.of_node(
                node, lambda: self._externals(opened.program)
            )
        except BaseException:
            await node.close()
            raise
        self._sources[name] = opened
        return opened

    def _externals(self, program: ir.Program) -> Externals:
        declared = (*program.functions, *program.lattices)
        if self._loaded_for.setdefault(program.name, declared) != declared:
            raise BloomishError(
                "the functions of the program have changed since the console has loaded them",
                fix="start the console again",
            )
        return target_externals(load(self._file().spec.text), program.name)

    async def _drop_connection(self, name: str) -> None:
        if (source := self._sources.pop(name, None)) and source.remote:
            await source.remote.close()

    async def close(self) -> None:
        """Close all connections."""
        for name in tuple(self._sources):
            await self._drop_connection(name)

    async def table_page(
        self, node: str, table: str, filters: Mapping[str, str], start: int
    ) -> dict[str, Any]:
        """Return some rows of a table.  A filter is a value, or a comparison such as `>= 10`."""
        if start + ROWS >= LIMIT:
            raise BloomishError(f"only the first {LIMIT:,} rows are shown", fix="filter them")
        async with self.open_row_source(node) as source:
            columns = source.find_collection(table).columns
            tests = tuple(
                parse_comparison(source, table, f"{name}{'=' * (text[0] not in '=!<>')}{text}", "")
                for name, given in filters.items()
                if (text := given.strip())
            )
            (rows,) = await source.rows([Selection(table, tests, start + ROWS + 1)], READ_TIMEOUT)
        shown = [
            {"cells": format_cells(row, columns), "question": _why_question(table, row, columns)}
            for row in rows[start : start + ROWS]
        ]
        return {"rows": shown, "more": len(rows) > start + ROWS, "size": ROWS}

    async def explain_row_or_call(self, node: str, text: str) -> dict[str, Any]:
        """Return what `bloomish why` says about a row or a call."""
        loop = asyncio.get_running_loop()
        async with self.open_row_source(node, EXPLAINING) as source:

            def explain() -> dict[str, Any]:
                state = read_live_state(
                    source, lambda work: asyncio.run_coroutine_threadsafe(work, loop).result()
                )
                asked = parse_question(text, state.rules)
                found = answer_question(asked, [state], RowExplainer())
                lines = [*map(str, render_lines(found.steps))]
                if found.holds and not asked.call and state.rules.kind(asked.name) == "table":
                    lines += _possible_writers(state, asked.name, text)
                return {"holds": found.holds, "lines": lines}

            return await asyncio.to_thread(explain)


def _possible_writers(state: DerivableState, table: str, question: str) -> Iterator[str]:
    """Yield the rules that can write a stored row.  A node does not remember which one has."""
    writers = [matcher for matcher, _ in state.candidate_writers(table, [state])]
    yield ""
    yield f"These rules can write {table}:" if writers else f"No rule writes {table}."
    for matcher in writers:
        place = location_text(replace(matcher.rule.span, column=0)) or matcher.rule.name
        yield f"  {place}: {format_rule(matcher)}"
    if writers:
        yield "A trace shows which one did. Record the run with `--trace run.jsonl`, and then ask:"
        yield f"  bloomish why --trace run.jsonl --node {state.node} {shlex.quote(question)}"


def format_cells(row: Row, columns: Sequence[ir.Column]) -> list[str | None]:
    """Return the cells of a row as text, because JavaScript rounds long numbers."""
    return [
        _format_cell(json_value(value, column.type))
        for value, column in zip(row, columns, strict=True)
    ]


def _format_cell(value: object) -> str | None:
    if value is None:
        return None
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= CHARACTERS else f"{text[:CHARACTERS]}…"


def _why_question(table: str, row: Row, columns: Sequence[ir.Column]) -> str:
    """Return the question for `why` about a row.  It has only the key, as other cells change."""
    has_key = any(column.key for column in columns)
    texts = (
        value_text(value)
        if column.key or not (has_key or isinstance(column.type, ir.Lattice))
        else "_"
        for value, column in zip(row, columns, strict=True)
    )
    return f"{table}({', '.join(text if len(text) <= CHARACTERS else '_' for text in texts)})"
