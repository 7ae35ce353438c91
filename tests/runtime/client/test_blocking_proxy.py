"""Programs without an event loop use the same objects, and wait."""

import asyncio
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from bloomish import NodeUnavailable, connect, join
from bloomish.runtime.client.blocking_proxy import BackgroundLoop, BlockingProxy
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import HERE
from tests.runtime.node.test_join import cluster_file
from tests.waiting import until


def test_a_script_joins_connects_asks_and_watches(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with join(cluster, name="desk-0", data=tmp_path) as node:
        assert node.ask("draw").number == 1
        with connect("desk-0", cluster=cluster) as client:
            drawn = client.watch("drawn")
            asking = threading.Thread(target=node.ask, args=["draw"])
            asking.start()
            for row in drawn:
                assert row[1] == 2
                break
            asking.join()
            assert client.address == "desk-0"
    with pytest.raises(NodeUnavailable), connect("desk-0", cluster=cluster, wait=False):
        pass
    assert not [one for one in threading.enumerate() if one.name == "bloomish" and one.is_alive()]


def test_a_client_may_start_before_its_node(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")

    def draw(patience: float) -> int:
        with connect("desk-0", cluster=cluster, timeout=patience) as node:
            return int(node.ask("draw").number)

    with pytest.raises(NodeUnavailable, match=r"cannot reach desk-0: .*\n  help: start the node"):
        draw(1.0)
    assert "cannot reach desk-0" in caplog.text and "trying again for 1 s" in caplog.text
    with ThreadPoolExecutor() as pool:
        drawing = pool.submit(draw, 30.0)
        until(lambda: len(caplog.records) >= 2)
        with join(cluster, name="desk-0", data=tmp_path):
            assert drawing.result() == 1


def test_nobody_waits_for_a_node_that_has_refused_them(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    other = tmp_path / "other.toml"
    other.write_text('name = "library"\n' + cluster.read_text())
    with join(cluster, name="desk-0", data=tmp_path):
        with pytest.raises(NodeUnavailable, match=r"the node refuses this client: .*'library'"):
            connect("desk-0", cluster=other, timeout=600).open()
        with pytest.raises(NodeUnavailable, match="no node 'desk-1'; its nodes are: desk-0"):
            connect("desk-1", cluster=cluster, timeout=600).open()


def test_what_is_not_open_says_so(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    joining = join(cluster, name="desk-0", data=tmp_path)
    with pytest.raises(AttributeError, match=r"not open yet\n  help: write `with join\(...\)"):
        joining.ask("draw")  # type: ignore[attr-defined]
    with joining as node:
        ask = node.ask
    with pytest.raises(NodeUnavailable, match="closed"):
        ask("draw")


def test_a_fork_becomes_a_client_of_the_node(tmp_path: Path) -> None:
    """As under `gunicorn --preload`, the node was opened before."""
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with join(cluster, name="desk-0", data=tmp_path) as node, connect(cluster) as client:
        for number, used in ((1, node), (3, client)):
            child = os.fork()
            if child == 0:
                drawn = 0
                try:
                    drawn = used.ask("draw", timeout=50).number
                finally:
                    os._exit(drawn)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == number
            assert used.ask("draw").number == number + 1


@pytest.mark.slow
def test_without_a_block_it_is_open_until_the_program_ends(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    program = (
        "import os, sys, warnings, bloomish\n"
        "warnings.filterwarnings('ignore', '.*multi-threaded, use of fork')\n"
        f"node = bloomish.join({str(cluster)!r}, name='desk-0', data={str(tmp_path)!r}).open()\n"
        "child = os.fork()\n"
        "if child:\n"
        "    os.waitpid(child, 0)\n"
        "    print(node.ask('draw').number)\n"
    )
    for number in (1, 2):
        ended = subprocess.run(
            [sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=True
        )
        assert (ended.stdout, ended.stderr) == (f"{number}\n", "")


@pytest.mark.slow
def test_threads_that_share_a_lock_hold_it_one_after_the_other(tmp_path: Path) -> None:
    cluster = tmp_path / "cluster.toml"
    cluster.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_port()}"\n')
    with join(cluster, name="replica-0", data=tmp_path) as state:
        lock, inside, most = state.lock("nightly"), 0, []

        def work(number: int) -> None:
            nonlocal inside
            for _ in range(5):
                with lock:
                    inside += 1
                    time.sleep(0.001)
                    most.append(inside)
                    inside -= 1

        with ThreadPoolExecutor() as pool:
            list(pool.map(work, range(4)))
        assert most == [1] * 20


class Door:
    """A block that must be left by the task that has entered it, as `asyncio.timeout` must."""

    @asynccontextmanager
    async def passage(self, seconds: float) -> AsyncIterator[str]:
        async with asyncio.timeout(seconds):
            yield "inside"

    async def waiting(self) -> AsyncIterator[None]:
        """Interrupt the caller, who waits for the first item."""
        try:
            # A signal that comes just before a thread begins to wait does not wake it.
            await asyncio.sleep(0.2)
            os.kill(os.getpid(), signal.SIGINT)
            await asyncio.Event().wait()
            yield
        finally:
            await asyncio.sleep(0.01)
            self.closed = True


def test_a_block_is_entered_and_left_in_one_task() -> None:
    background = BackgroundLoop()
    door = BlockingProxy(Door(), background)
    with door.passage(5) as where:
        assert where == "inside"
    with pytest.raises(KeyError, match="mine"), door.passage(5):
        raise KeyError("mine")
    with pytest.raises(TimeoutError), door.passage(0.01):
        threading.Event().wait(0.1)
    background.stop()


def test_what_ends_the_program_does_not_end_the_event_loop() -> None:
    background, door = BackgroundLoop(), Door()
    blocking = BlockingProxy(door, background)
    for end in (SystemExit, KeyboardInterrupt):
        with pytest.raises(end), blocking.passage(5):
            raise end
    # A shell starts background jobs without this handler.
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            for _ in blocking.waiting():
                pass
    finally:
        signal.signal(signal.SIGINT, before)
    assert door.closed
    background.stop()


def test_a_loop_over_a_watch_may_end_after_its_connection(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with join(cluster, name="desk-0", data=tmp_path):
        with connect("desk-0", cluster=cluster) as client:
            drawn = iter(client.watch("drawn"))
            client.ask("draw")
            assert next(drawn)[1] == 1
        drawn.close()
