"""How throughput, memory and start-up grow with rows, clients, replicas and rules.

Each figure stands beside that of the smallest size. Where a line must not bend, the ratio has a
limit. `docs/reference/growth.md` has the figures.
"""

import asyncio
from collections.abc import Iterable

from benchmarks.growth import changes, clients, commands, rows, rules
from benchmarks.row import Row


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    yield from rows.figures(quick)
    yield from asyncio.run(clients.figures(quick))
    yield from changes.figures()
    yield from rules.figures(quick)
    yield from asyncio.run(commands.figures(quick))
