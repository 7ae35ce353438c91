"""Runs a node inside another Python program, such as a web service.

    async with join("cluster.toml", name="replica-0", data="state/") as node:
        await node.insert("want", [(1, "key", "value")])

It is the same node that `bloomish node` runs.  It has a thread of its own, and its ordinary steps
need no interpreter lock.  So the node and the program hardly delay each other.  The `async` tasks
of a service run in the event loop of the program.

After a fork, the node stays in the first process, and the forked processes become its clients.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from bloomish.runtime.client.connect_context_manager import Opening

# The node is imported at the first use, so that `from bloomish import *` stays quick.
if TYPE_CHECKING:
    from bloomish.runtime.node.embedded_node import JoinedNode


class join(Opening["JoinedNode"]):
    """Run a node of a cluster inside this program: `async with join(FILE, name=NAME) as node`.

    Like `connect`, it also works with `with` and with `await`.

    It does not wait for other nodes.  But a new cluster answers only when all its replicas have
    been started once.

    - `cluster` is the cluster file, which all machines have, and `name` is this node's name in it.
    - `data` is the folder of the durable tables.  With `in_memory`, they are lost at the end.
    - `listen` is the address to listen at, if it is not the one in the cluster file.
    - `insecure` allows connections from other machines without certificates.
    - `http` is the address that answers /health, /ready and /metrics.
    """

    def __init__(
        self,
        cluster: str | Path,
        *,
        name: str,
        data: str | Path | None = None,
        in_memory: bool = False,
        listen: str | None = None,
        tls: str | Path | None = None,
        insecure: bool = False,
        http: str | None = None,
    ) -> None:
        from bloomish.runtime.network.node_directory import parse_host_port
        from bloomish.runtime.node.startup import NodeOptions

        super().__init__()
        self._cluster = cluster
        self._name = name
        self._listen = listen
        self._tls = tls
        self._insecure = insecure
        self._options = NodeOptions(
            data=Path(data) if data is not None else None,
            in_memory=in_memory,
            http=parse_host_port(http) if http is not None else None,
        )

    async def _open(self) -> JoinedNode:
        from bloomish.runtime.network.cluster_file import ClusterFile
        from bloomish.runtime.node.embedded_node import JoinedNode
        from bloomish.runtime.node.listener import node_listener

        file = ClusterFile.read(self._cluster)
        if self._tls is not None:
            file = replace(file, tls=str(self._tls))
        listener = node_listener(file, self._name, self._listen, self._insecure)
        node = JoinedNode(file, self._name, self._options, listener)
        try:
            await node.open()
        except BaseException:
            await node.close()
            raise
        return node
