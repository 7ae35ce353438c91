"""A program with more and more rules: how long it takes to start, and what a tick costs.

Each part of the program has a table, views of it, and five rules. An insert concerns one part.

A start reads, checks and plans every rule.  A tick visits only the rules that read something which
has changed.
"""

import asyncio
import importlib
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.growth.sizes import grown
from benchmarks.row import Row
from benchmarks.ticks import evaluator
from bloomish import launch

RULES = (10, 100, 1_000)
HEAD = """
from bloomish import Key, Program, _, count, input, output, scratch, table, variables

key, rows, value = variables("key rows value")


class Wide(Program):
"""
PART = """
    put{0} = input(key=int, value=int)
    drop{0} = input(key=int)
    kept{0} = table(key=Key(int), value=int)
    large{0} = scratch(key=int, value=int)
    many{0} = scratch(rows=int)
    seen{0} = output(key=int, rows=int)

    kept{0}(key, value) <+- put{0}(key, value)
    kept{0}(key, value) <- drop{0}(key) & kept{0}(key, value)
    large{0}(key, value) <= kept{0}(key, value) & (value > 10)
    many{0}(count()) <= large{0}(_, _)
    seen{0}(key, rows) <= put{0}(key, _) & many{0}(rows)
"""
RULES_EACH = 5


def figures(quick: bool) -> Iterator[Row]:
    """Yield the figures for each number of rules."""
    turns, ticks = (1, 5_000) if quick else (5, 50_000)
    starts, memory, cost = {}, {}, {}
    with TemporaryDirectory() as folder:
        sys.path.insert(0, folder)
        try:
            for rules in RULES:
                path = Path(folder) / f"wide_{rules}.py"
                path.write_text(HEAD + "".join(map(PART.format, range(rules // RULES_EACH))))
                started = [asyncio.run(_started(path)) for _ in range(turns)]
                starts[rules], memory[rules] = (median(each) for each in zip(*started, strict=True))
                cost[rules] = median(_cost(path.stem, ticks) for _ in range(turns))
        finally:
            sys.path.remove(folder)
    yield from grown("start", "s", starts, "rules")
    yield from grown("node's memory", "MiB", memory, "rules")
    yield from grown("tick", "µs", cost, "rules", at_most=4)


async def _started(path: Path) -> tuple[float, float]:
    """Return the seconds until the node was ready, and its memory in MiB."""
    started = time.perf_counter()
    async with launch(str(path), coordinate=False, check=False) as cluster:
        seconds = time.perf_counter() - started
        async with cluster.connect("wide-0") as node:
            return seconds, (await node.status())["memory_bytes"] / 2**20


def _cost(module: str, ticks: int) -> float:
    """Return the processor time of a tick that inserts one row, in microseconds."""
    node = evaluator(importlib.import_module(module).Wide)
    started = time.process_time()
    for number in range(ticks):
        node.insert("put0", [(number % 100, number)])
        node.tick()
    return (time.process_time() - started) / ticks * 1e6
