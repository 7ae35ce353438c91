"""The route `-/tables`: the first rows of all tables at each replica, after each change."""

import asyncio
from collections.abc import Sequence

from bloomish.ir.errors import BloomishError, Message
from bloomish.runtime.evaluate.row_selection import Selection
from bloomish.runtime.web.api.server_sent_events import Emit, format_event
from bloomish.runtime.web.console.node_reader import NodeReader, format_cells

ROWS = 100
PAUSE = 0.3


async def send_changes(reader: NodeReader, replicas: Sequence[str], emit: Emit) -> None:
    """Send an event for each replica, and another one after each change."""
    last: list[bytes] = []
    while True:
        events = await asyncio.gather(*(_tables_event(reader, name) for name in replicas))
        for encoded_event in events:
            if encoded_event not in last:
                await emit(encoded_event)
        last = events
        await asyncio.sleep(PAUSE)


async def _tables_event(reader: NodeReader, replica: str) -> bytes:
    try:
        async with reader.open_row_source(replica) as source:
            tables = [
                collection for collection in source.user_collections() if collection.kind == "table"
            ]
            found = await source.rows([Selection(table.name, (), ROWS + 1) for table in tables])
    except BloomishError as fault:
        return format_event({"replica": replica, "problem": Message.of(fault).headline})
    shown = {
        table.name: {
            "rows": [format_cells(row, table.columns) for row in rows[:ROWS]],
            "more": len(rows) > ROWS,
        }
        for table, rows in zip(tables, found, strict=True)
    }
    return format_event({"replica": replica, "tables": shown})
