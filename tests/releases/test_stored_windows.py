"""A stream that release 0.9.0 has stored keeps its rows, until a line asks for partial results."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from bloomish.runtime.store.upgrade import saved_program
from tests.analysis.streams.test_windows import PROGRAM
from tests.releases.test_data import eventually
from tests.releases.test_stored_plans import PATIENCE, file_for, new_nodes, processes

RULES = (
    "total = table(key=Key(int), n=int); total <= [(0, 0)]; "
    "total(0, n + k) <+- given(_, k, _) & total(0, n); "
    "sums = table(n=int, time=int); sums(n + k, t) <= given(_, k, t) & total(0, n); "
    "result(t // 100, sum_(n)) <= sums(n, t)"
)
SOURCE = PROGRAM.format(rules=RULES, assume='assume("ends", watermark, below="time")')
NODE = "node-0"


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_an_open_window_goes_on_with_its_rows_and_then_with_partial_results(nodes_of, tmp_path):
    asyncio.run(update(nodes_of("27b28356"), tmp_path))


async def step(nodes, rows, mark, **expected):
    """Insert rows and a watermark, and wait until some collections have the expected rows."""

    async def is_done():
        assert {name: await nodes[NODE].contents(name) for name in expected} == expected

    await nodes[NODE].insert("given", rows)
    await nodes[NODE].insert("watermark", [(mark,)])
    await eventually(is_done, PATIENCE)


def stored_rules(folder):
    rules = saved_program(folder / f"{NODE}.sqlite").rules
    return {(rule.head, rule.op, rule.args, rule.body) for rule in rules}


async def update(released, folder):
    file = file_for(SOURCE, [NODE], folder)
    async with processes(file, [NODE], released) as nodes:
        await step(nodes, [(1, 1, 5), (2, 10, 8), (3, 100, 20)], 10, sums=[(1, 5), (11, 8)])
    old = stored_rules(folder)
    async with AsyncExitStack() as stack:
        nodes = await new_nodes(stack, file, [NODE])
        await step(nodes, [(4, 1000, 40)], 30, sums=[(1, 5), (11, 8), (111, 20)])
    assert stored_rules(folder) == old
    file = file_for(SOURCE.replace(RULES, f'{RULES}; assume("unread", sums)'), [NODE], folder)
    async with AsyncExitStack() as stack:
        nodes = await new_nodes(stack, file, [NODE])
        await step(nodes, [(5, 5, 35)], 50, sums=[], result=[])
        await step(nodes, [(6, 0, 60)], 100, result=[(0, 1 + 11 + 111 + 116 + 1116 + 1116)])
