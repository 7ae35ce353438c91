"""Many clients that read ranges of one large object hold up neither each other nor anybody else."""

import asyncio
from functools import partial

import pytest

from bloomish import Key, Program, input, output, table, variables
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.local_connection import local_connection
from bloomish.runtime.node.clients import range_requests
from tests.runtime.node.clients.test_requests import started
from tests.runtime.node.support import async_test

key, name, value = variables("key name value")


class Maps(Program):
    put = input(name=str, key=int, value=int)
    items = table(name=Key(str), key=Key(int), value=int)
    item = output(name=str, key=int, value=int)

    items(name, key, value) <= put(name, key, value)
    item(name, key, value) <= items(name, key, value)


@async_test
async def test_a_crowd_waits_for_the_sorted_rows_and_lets_others_pass(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(range_requests, "SLOW", -1.0)
    monkeypatch.setattr(range_requests, "STEP", 10)  # so sorting takes 200 steps
    searched, search = list[object](), range_requests.RangeRequests._scan_range

    def noting(
        self: range_requests.RangeRequests,
        asked: range_requests.RequestedRange,
        limit: int | None = None,
    ) -> object:
        searched.append(asked.name)
        return search(self, asked, limit)

    monkeypatch.setattr(range_requests.RangeRequests, "_scan_range", noting)
    node = started(Maps)
    client = RemoteNode(partial(local_connection, node.transport), 1.0)  # type: ignore[arg-type]
    await client.open()
    await client.insert("put", [("small", 0, 0), *(("large", n, -n) for n in range(2000))])
    read = partial(client._session.rows, "range", "item")
    crowd = [asyncio.ensure_future(read("large", n, n + 1, None, False)) for n in range(100)]
    assert await asyncio.ensure_future(read("small", None, None, None, False)) == [(0, 0)]
    assert sum(one.done() for one in crowd) < 10
    assert await asyncio.gather(*crowd) == [[(n, -n)] for n in range(100)]
    assert searched.count("large") < 10
    await client.close()
    await node.close()
