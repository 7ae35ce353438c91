"""A client tells a pulled cable from a node that does not read, and leaves TCP's long pauses."""

import asyncio
import socket
import subprocess
import sys
from contextlib import suppress

import pytest

from benchmarks import namespaces
from bloomish import connect
from bloomish.runtime.client import keepalive
from bloomish.runtime.network.reachability import is_cut_off
from tests.runtime.client.test_clients import desk
from tests.runtime.node.support import async_test
from tests.waiting import until

DEAF = "import socket; s = socket.create_server(('', 7000)); print(flush=True); input()"


@pytest.mark.slow
@pytest.mark.skipif(not namespaces.possible(), reason="no right to create network namespaces")
def test_only_a_pulled_cable_cuts_a_socket_off() -> None:
    command, place = [*namespaces.inside(1), sys.executable, "-c", DEAF], namespaces.address(1)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with namespaces.machines(1), subprocess.Popen(command, **pipes) as server:
        server.stdout.readline()
        with (
            socket.create_connection((place, 7000), 1.5) as full,
            socket.create_connection((place, 7000)) as cut,
        ):
            with suppress(TimeoutError):
                full.sendall(bytes(1 << 26))
            assert not is_cut_off(full) and not is_cut_off(cut)
            namespaces.cut_off(1, True)
            cut.send(b"lost")
            until(lambda: is_cut_off(cut))


@async_test
async def test_a_client_that_is_cut_off_connects_anew(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(keepalive, "CHECK", 0.1)
    async with desk(tmp_path), connect("desk-0", cluster=tmp_path / "cluster.toml") as client:
        first = client._session._connection.transport
        stuck = first.get_extra_info("socket")
        monkeypatch.setattr(keepalive, "is_cut_off", lambda one: one is stuck)
        first.pause_reading()
        answers = await asyncio.gather(client.ask("draw", timeout=50), client.gone())
        assert answers[0].number == 1 and "does not answer" in answers[1]
        assert (await client.ask("draw")).number == 2
