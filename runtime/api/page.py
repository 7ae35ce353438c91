"""The page of `bloomish run --api`: the classes, a form for each call, and all replicas' tables."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from importlib.resources import files

from jinja2 import Environment, StrictUndefined
from starlette.responses import Response

from bloomish.analysis.services.plan import plan_of
from bloomish.ir.errors import BloomishError
from bloomish.ir.service import Written
from bloomish.ir.text import type_text
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.api.calls import Call, Parameter
from bloomish.runtime.api.events import event
from bloomish.runtime.api.problems import HEADERS
from bloomish.runtime.cluster.cluster import RunningCluster
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.query.source import Source
from bloomish.runtime.selection import Selection
from bloomish.targets.roles import Role

ROWS, CHARACTERS = 100, 200
"""How much of a table and of a cell is shown."""
PAUSE, PATIENCE = 0.3, 3.0
"""Seconds between two looks at the replicas, and until one counts as silent."""
_FILES = {"-/page.css": "text/css", "-/page.js": "text/javascript"}
_HEADERS = HEADERS | {
    "Content-Security-Policy": "default-src 'self'; img-src data:; frame-ancestors 'none'"
}


class Page:
    """Shows the service of one role of a cluster."""

    def __init__(self, cluster: RunningCluster, role: Role) -> None:
        assert role.program.service is not None and role.program.service.source is not None
        self._cluster, self._role = cluster, role
        self._service = Written(role.program.service.source)
        self._following: set[asyncio.Task[None]] = set()
        self._decisions = plan_of(Compiled(self._service.program, role.externals)).decisions

    def reply(
        self, path: str, root: str, calls: Mapping[str, Call]
    ) -> Response | AsyncIterator[bytes] | None:
        """Return a part of the page; None if it has no such path."""
        if path == "":
            return Response(self._html(root, calls), 200, _HEADERS, "text/html")
        if path in _FILES:
            return Response(_file(path.removeprefix("-/")), 200, _HEADERS, _FILES[path])
        return self._changes() if path == "-/tables" else None

    def _html(self, root: str, calls: Mapping[str, Call]) -> str:
        templates = Environment(autoescape=True, undefined=StrictUndefined, trim_blocks=True)
        return templates.from_string(_file("page.html")).render(
            root=root,
            program=self._role.program,
            tables=self._places(),
            service=self._service,
            decisions=self._decisions,
            calls=calls,
            type_text=type_text,
            choices=_choices,
            hint=_hint,
        )

    def _places(self) -> Iterator[tuple[str, str, Sequence[str]]]:
        """Yield each table with its replicas: once for each group that has rows of it, if any."""
        assert self._role.program.service is not None
        partition = self._role.program.service.partition
        for name in self._service.tables:
            if partition is None:
                yield name, "", self._role.nodes
                continue
            for group in partition.roles if self._service.is_split(name) else partition.roles[:1]:
                yield name, group, self._cluster.roles.role(group).nodes

    async def _changes(self) -> AsyncIterator[bytes]:
        """Yield the tables of a replica whenever they have changed."""
        changes: asyncio.Queue[bytes] = asyncio.Queue(1)
        tasks = [asyncio.create_task(self._follow(name, changes)) for name in self._role.nodes]
        # A server may drop this generator without closing it.  Its tasks must outlive it, or the
        # garbage collector ends them before they can close their connections.
        self._following.update(tasks)
        for task in tasks:
            task.add_done_callback(self._following.discard)
        try:
            while True:
                yield await changes.get()
        finally:
            for task in tasks:
                task.cancel()

    async def _follow(self, replica: str, changes: asyncio.Queue[bytes]) -> None:
        last: dict[str, object] = {}

        async def tell(**news: object) -> None:
            nonlocal last
            if news != last:
                last = news
                await changes.put(event({"replica": replica, **news}))

        while True:
            try:
                async with self._cluster.connect(replica, PATIENCE, wait=False) as node:
                    reading = Source.of_node(node, lambda: self._role.externals)
                    source = await asyncio.wait_for(reading, PATIENCE)
                    while True:
                        tables = await asyncio.wait_for(self._tables(source), PATIENCE)
                        await tell(tables=tables)
                        await asyncio.sleep(PAUSE)
            except (BloomishError, TimeoutError) as fault:
                await tell(problem=str(fault).partition("\n")[0] or "it does not answer")
            await asyncio.sleep(PAUSE)

    async def _tables(self, source: Source) -> dict[str, object]:
        """Return the first rows of all tables as text, because JavaScript rounds long numbers."""
        names, tables = self._service.tables, dict[str, object]()
        found = await source.rows([Selection(name, (), ROWS + 1) for name in names])
        for name, rows in zip(names, found, strict=True):
            types = [column.type for column in source.collections[name].columns]
            shown = [[*map(_cell, map(json_value, row, types))] for row in rows[:ROWS]]
            tables[name] = {"rows": shown, "more": len(rows) > ROWS}
        return tables


def _cell(value: object) -> str | None:
    if value is None:
        return None
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text if len(text) <= CHARACTERS else f"{text[:CHARACTERS]}…"


def _choices(parameter: Parameter) -> list[str]:
    """Return the values of a parameter that has few, as a form writes them."""
    schemas = (parameter.schema, *parameter.schema.get("anyOf", ()))
    values = [value for one in schemas for value in one.get("enum", ()) if value is not None]
    values += [True, False] * any(one.get("type") == "boolean" for one in schemas)
    return [one if isinstance(one, str) else json.dumps(one) for one in values]


def _hint(parameter: Parameter) -> str:
    """Return how a value is written in a form."""
    schemas = (parameter.schema, *parameter.schema.get("anyOf", ()))
    hints = [f"like {example}" for one in schemas for example in one.get("examples", ())]
    hints += [f"a JSON {kind}" for kind in ("array", "object") if kind in parameter.kinds]
    return ", ".join(hints + ["optional"] * parameter.optional)


def _file(name: str) -> str:
    return files("bloomish.runtime.api").joinpath(name).read_text(encoding="utf-8")
