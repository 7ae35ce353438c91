"""A key-value store whose nodes are started one by one, as an operator does it."""

import sys
from collections.abc import Sequence
from pathlib import Path

from benchmarks.embedded import free_port
from bloomish import connect
from bloomish.runtime.client.client import RemoteNode
from tests.runtime.node.support import PATIENCE

NODE = [sys.executable, "-m", "bloomish", "node"]
REPLICAS = [f"replica-{number}" for number in range(3)]


def cluster_file(folder: Path, hosts: Sequence[str]) -> Path:
    """Write the cluster file of a key-value store with three replicas and a client."""
    nodes = dict(zip([*REPLICAS, "client-0"], hosts, strict=True))
    lines = ['program = "bloomish.programs.multipaxos"', "[nodes]"]
    lines += [f'{name} = "{host}:{free_port()}"' for name, host in nodes.items()]
    path = folder / "cluster.toml"
    path.write_text("\n".join(lines))
    return path


PROGRAM = """
from bloomish import Cluster, Key, table, variables
from bloomish.programs.multipaxos import Client, Log, Replica

command, number = variables("command number")

class Counted(Replica):
    "Each replica notes which version has applied the latest commands."
    applied_by = table(number=Key(int), version=str, durable=True)
    applied_by(number % KEPT, "VERSION") <+- Log.apply(number, command)

cluster = Cluster(replica=Counted * 3, client=Client)
"""


def install(cluster: Path, version: str, kept: int = 1_000_000) -> None:
    """Write a version of the program `counted.py` beside the cluster file."""
    text = PROGRAM.replace("VERSION", version).replace("KEPT", str(kept))
    (cluster.parent / "counted.py").write_text(text)


def counted_cluster(folder: Path, hosts: Sequence[str]) -> Path:
    """Write the cluster file of a key-value store whose rules can be replaced."""
    cluster = cluster_file(folder, hosts)
    text = cluster.read_text().replace("bloomish.programs.multipaxos", "counted.py:cluster")
    cluster.write_text(text)
    return cluster


async def until_ready(name: str, cluster: Path) -> None:
    """Wait until a node answers."""
    async with connect(name, cluster=cluster, timeout=PATIENCE):
        return


class Session:
    """A session of the key-value store, whose calls are answered one after the other."""

    def __init__(self, node: RemoteNode, session: int = 1) -> None:
        self._node = node
        self._session = session
        self._answers = node.watch("answer")
        self._number = 0

    async def call(self, op: str, key: str, a: str = "") -> str:
        """Return the value that answers a call."""
        self._number += 1
        await self._node.insert("invoke", [(self._session, self._number, op, key, a, "")])
        while True:
            ((session, number, ok, value),) = await self._answers.take(1)
            if (session, number) == (self._session, self._number):
                assert ok
                return str(value)
