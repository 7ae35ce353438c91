"""The file system gets an expert's plan, and keeps its files under faults."""

import asyncio

import pytest

from bloomish import launch, simulate
from bloomish.analysis.load_with_coordination import coordinate_and_share
from bloomish.programs.file_system.client import CHUNK_BYTES, FileSystemClient, FileSystemError
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.node.support import async_test

pytestmark = pytest.mark.slow
TARGET = "bloomish.programs.file_system"
SOFT = {"Wire.heartbeat", "Wire.report", "Wire.received"}


def test_one_log_has_the_names_and_none_of_the_reports():
    made = coordinate_and_share(load(TARGET), TargetSpec(TARGET, coordinate=True))
    (log,) = (one for one in made.plan.insertions if one.has_log)
    assert made.status == 0 and log.role == "name"
    assert {"Wire.make", "Wire.acquire", "Wire.publish"} <= {*log.entries}
    assert SOFT.isdisjoint(log.entries)
    assert all(one.mechanism != "atomic commit" for one in made.plan.insertions)
    assert SOFT <= {one.subject for one in made.plan.ledger if one.mechanism == "lossy"}


def reply(run, gateway, request, *values):
    """Return the one row that answers a request."""
    id = f"{request} {run.now}"
    run.insert(gateway, request, (id, *values))
    for _ in range(100):
        run.go(0.2)
        outputs = ("answer", "listing", "write_to", "read_from")
        rows = [row for name in outputs for row in run.outputs(gateway, name) if row.request == id]
        if rows:
            (row,) = rows
            return row
    raise AssertionError(f"{id} has no answer")


@simulate(TARGET, coordinate=True, seeds=1, faults="network", ticks=60_000)
def test_one_of_two_writers_gets_a_file_and_its_chunk_gets_a_second_copy(run):
    assert reply(run, "gateway-0", "create", "/a").word == "ok"
    run.insert("gateway-0", "lock", ("0", "/a", "gateway-0"))
    run.insert("gateway-1", "lock", ("1", "/a", "gateway-1"))
    run.go(6)
    words = {
        gateway: row.word
        for gateway in ("gateway-0", "gateway-1")
        for row in run.outputs(gateway, "answer")
        if row.request in ("0", "1")
    }
    assert sorted(words.values()) == ["busy", "ok"]
    writer = max(words, key=words.get)
    targets = reply(run, writer, "add_chunk", "/a", writer)
    run.insert(targets.nodes[0], "put", ("put", targets.chunk, b"text"))
    assert reply(run, writer, "commit", "/a", writer, [targets.chunk]).word == "ok"
    run.go(10)
    found = reply(run, "gateway-1", "find", "/a")
    assert found.chunks == (targets.chunk,) and len(found.copies) >= 2
    assert all(run.rows(node, "blob") == [(chunk, b"text")] for chunk, node in found.copies)


@pytest.mark.campaign
@async_test
async def test_a_file_outlasts_a_name_node_and_a_data_node(tmp_path):
    data = bytes(range(256)) * (CHUNK_BYTES // 100)
    file = tmp_path / "cluster.toml"
    async with launch(TARGET, coordinate=True, cluster_file=file) as cluster:
        client = FileSystemClient(file)
        await client.call("create", "/a")
        with pytest.raises(FileSystemError, match="exists"):
            await client.call("create", "/a")
        await client.write("/a", data)
        await asyncio.gather(cluster.kill("name-0"), cluster.kill("data-0"))
        assert await client.read("/a") == data
        await client.close()
