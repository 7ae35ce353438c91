"""Watching a cluster: `bloomish status`, and what a node answers over HTTP."""

import asyncio
import json
import re
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from bloomish import launch
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.programs.multipaxos import Replica
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.status import http_endpoints
from tests.runtime.node.support import HERE, async_test

PAGE = HERE.parents[2] / "docs" / "reference" / "metrics.md"


async def get(server: http_endpoints.HttpServer, path: str) -> tuple[int, str]:
    """Return the status and the text of an answer."""

    def request() -> tuple[int, str]:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{server.port}{path}") as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as fault:
            return fault.code, fault.read().decode()

    return await asyncio.to_thread(request)


@async_test
async def test_http_tells_health_readiness_and_metrics(monkeypatch: pytest.MonkeyPatch) -> None:
    compiled = compile(Replica)
    program = compiled.program
    replicas = ("replica-0", "replica-1", "replica-2")
    evaluator = make_evaluator(
        program, compiled.externals, node="replica-0", rosters={"replica": replicas}
    )
    directory = Directory("c", dict.fromkeys(replicas, ("127.0.0.1", 1)))
    node = Node(
        program,
        evaluator,
        Transport(ConnectionContext("replica-0", directory)),
        values=Values(),
    )
    node.begin()
    server = http_endpoints.HttpServer(node, "127.0.0.1", 0)
    try:
        assert await get(server, "/health") == (200, "healthy\n")
        assert (await get(server, "/elsewhere"))[0] == 404
        while (await get(server, "/ready"))[0] == 200:  # until the others are suspected
            await asyncio.sleep(0.05)
        assert await get(server, "/ready") == (
            503,
            "a majority of the replicas is missing: replica-1, replica-2\n",
        )
        code, metrics = await get(server, "/metrics")
        assert code == 200 and 'bloomish_unreachable{peer="replica-1"} 1.0' in metrics
        names = set(re.findall(r"^# TYPE (bloomish_\w+)", metrics, re.MULTILINE))
        # This node has no disk, no certificate, and no service whose memory it watches.
        names |= {"bloomish_disk_free_bytes", "bloomish_certificate_days", "bloomish_memory_share"}
        names.add("bloomish_backup_age_seconds")  # nobody follows it
        names.add("bloomish_primary")  # it is no member of a group
        assert names == set(re.findall(r"`(bloomish_\w+)`", PAGE.read_text()))
        monkeypatch.setattr(http_endpoints, "EVENT_LOOP_TIMEOUT", 0.05)
        hanging = asyncio.ensure_future(get(server, "/health"))
        await asyncio.sleep(0)
        time.sleep(0.5)  # a node that hangs
        assert await hanging == (503, "the node has not answered for 0.05 s\n")
    finally:
        server.close()
        await node.close()


@pytest.mark.slow
@async_test
async def test_status_names_what_is_wrong(tmp_path: Path) -> None:
    file = tmp_path / "cluster.toml"

    async def status(*options: str) -> tuple[int | None, str]:
        words = [sys.executable, "-m", "bloomish", "status", "--cluster", str(file), *options]
        process = await asyncio.create_subprocess_exec(*words, stdout=asyncio.subprocess.PIPE)
        output, _ = await process.communicate()
        return process.returncode, output.decode()

    program = "bloomish.programs.multipaxos"
    async with launch(
        program, coordinate=False, data=tmp_path, cluster_file=file, check=False
    ) as cluster:
        code, text = await status()
        while code:  # until a leader is established
            code, text = await status()
        assert re.search(r"replica-0 +leads +\d+ +0 ", text) and text.endswith("healthy\n")
        cluster.kill("replica-0")
        cluster.kill("replica-1")
        await cluster.wait_for("dead", "replica-0", "replica-1")
        while "has no majority" not in text:  # until both are suspected
            code, text = await status("--format=json")
        assert code == 1
        problems = json.loads(text)["problems"]
        assert [one.split(":")[0] for one in problems[:2]] == ["replica-0", "replica-1"]
