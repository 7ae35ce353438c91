"""`bloomish node`: nodes that nobody supervises."""

import json
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from benchmarks import namespaces
from bloomish import connect
from tests.runtime.node.replicas import (
    NODE,
    REPLICAS,
    Session,
    cluster_file,
    until_ready,
)
from tests.runtime.node.support import async_test


def refused(*arguments: str) -> str:
    """Run a node that cannot start, and return what it prints."""
    done = subprocess.run([*NODE, *arguments], capture_output=True, text=True, timeout=60)
    assert done.returncode == 2, done.stderr
    return done.stderr


@pytest.mark.slow
@pytest.mark.skipif(not namespaces.possible(), reason="no right to create network namespaces")
@async_test
async def test_three_machines_find_each_other_and_survive_their_starter(tmp_path: Path) -> None:
    def start(number: int) -> None:
        """Start a node in the background, from a shell that ends at once."""
        data, log = tmp_path / f"machine-{number}", tmp_path / f"{REPLICAS[number]}.log"
        words = [
            *namespaces.inside(number + 1), *NODE, REPLICAS[number],
            "--cluster", str(cluster), "--data", str(data), "--insecure",
        ]  # fmt: skip
        subprocess.run(f"{shlex.join(words)} 2>>{log} & echo $! >{log}.pid", shell=True, check=True)

    def process(number: int) -> psutil.Process:
        return psutil.Process(int((tmp_path / f"{REPLICAS[number]}.log.pid").read_text()))

    with namespaces.machines(3):
        hosts = [namespaces.address(number) for number in (1, 2, 3, 254)]
        cluster = cluster_file(tmp_path, hosts)
        client = subprocess.Popen([*NODE, "client-0", "--cluster", str(cluster), "--insecure"])
        try:
            for number in (2, 0, 1):
                start(number)
            await until_ready("client-0", cluster)
            async with connect("client-0", cluster=cluster) as node:
                session = Session(node)
                assert await session.call("put", "x", "begin") == "begin"
                for number in range(3):
                    killed = process(number)
                    killed.kill()
                    assert await session.call("append", "x", f" {number}")
                    killed.wait()
                    start(number)
                    await until_ready(REPLICAS[number], cluster)
                assert await session.call("get", "x") == "begin 0 1 2"
        finally:
            client.terminate()
            for number in range(3):
                process(number).terminate()
            assert client.wait() == 0


def test_sigterm_ends_a_node_cleanly(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, ["127.0.0.1"] * 4)
    words = [*NODE, "client-0", "--cluster", str(cluster), "--log-format=json"]
    node = subprocess.Popen(words, stderr=subprocess.PIPE, text=True)
    assert node.stderr is not None
    ready = json.loads(node.stderr.readline())
    assert (ready["node"], ready["level"]) == ("client-0", "info")
    assert ready["message"].startswith("ready on 127.0.0.1:")
    node.send_signal(signal.SIGTERM)
    node.communicate()
    assert node.returncode == 0


@pytest.mark.slow
def test_a_node_imports_nothing_that_it_does_not_need(tmp_path: Path) -> None:
    """Imports are most of what a node does until it is ready."""
    cluster = cluster_file(tmp_path, ["127.0.0.1"] * 4)
    words = [sys.executable, "-X", "importtime", *NODE[1:], "client-0", "--cluster", str(cluster)]
    node = subprocess.Popen(words, stderr=subprocess.PIPE, text=True)
    assert node.stderr is not None
    lines = []
    for line in node.stderr:
        lines.append(line)
        if "ready on" in line:
            break
    node.terminate()
    node.communicate()
    imported = {line.rpartition("|")[2].strip() for line in lines}
    assert "bloomish.runtime.node.node" in imported
    assert not imported & {
        "bloomish.analysis.dependency_graph_queries",
        "bloomish.runtime.client.client",
        "bloomish.runtime.operate.cluster.cluster",
        "bloomish.runtime.evaluate.reference.evaluator",
        "bloomish.runtime.simulation",
        "cryptography",
        "networkx",
        "prometheus_client",
        "psutil",
        "pyDatalog",
        "rich",
        "sqlglot",
    }


@pytest.mark.slow
def test_a_node_that_cannot_start_says_why(tmp_path: Path) -> None:
    cluster = str(cluster_file(tmp_path, ["127.0.0.1", "0.0.0.0", "192.0.2.1", "127.0.0.1"]))
    assert "has durable tables, and no folder" in refused("replica-0", "--cluster", cluster)
    assert "has no node replica-7; its nodes are: replica-0" in refused(
        "replica-7", "--cluster", cluster
    )
    assert "`--insecure`" in refused("replica-1", "--cluster", cluster, "--in-memory")
    assert "cannot listen on 192.0.2.1:" in refused("replica-2", "--cluster", cluster)
