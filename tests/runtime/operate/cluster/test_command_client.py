"""A command connects once more if a restarting node drops its first connection."""

import asyncio
import socket
import struct

import pytest

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from tests.operations import guests
from tests.runtime.node.support import async_test


@pytest.mark.parametrize("resets", [False, True])
@pytest.mark.parametrize(("drops", "said"), [(1, "its port is open"), (9, "lost the connection")])
@async_test
async def test_status_waits_for_a_node_that_restarts(tmp_path, resets, drops, said):
    accepted = []

    async def serve(reader, writer):
        """Drop some connections.  Then be silent, like a node that loads its store."""
        accepted.append(writer)
        if len(accepted) <= drops:
            await reader.read(1 << 16)
            linger = struct.pack("ii", resets, 0)
            writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        else:
            await reader.read()
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        ports = {"replica-0": server.sockets[0].getsockname()[1]}
        file = ClusterFile.read(guests.cluster_file(tmp_path / "cluster.toml", ports))
        (answer,) = (await fetch_statuses(file, timeout=0.3 if drops == 1 else 30)).values()
        for writer in accepted:
            writer.close()
    assert said in answer and answer.fix
    assert drops == 1 or len(accepted) == 2
