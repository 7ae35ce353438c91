"""Nodes that run inside another program."""

import asyncio
import gc
import os
import signal
import socket
import threading
import urllib.request
import weakref
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
import uvloop

from bloomish import BloomishError, NodeUnavailable, RemoteNode, connect, join
from bloomish.checks.snapshot_coverage import LogDependents
from bloomish.programs.maelstrom import lin_kv
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.reachability import accepts_connections
from bloomish.runtime.network.transport import open_listener
from bloomish.runtime.node.embedded_node import JoinedNode
from bloomish.runtime.node.replica.log_bootstrap import LogBootstrap
from bloomish.runtime.node.startup import NodeOptions, serve_node
from bloomish.runtime.trace.trace import EventRecord, read
from tests.releases.scenarios import PROGRAMS
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import HERE, async_test
from tests.waiting import until


def cluster_file(folder: Path, program: str, *nodes: str) -> Path:
    """Write a cluster file for nodes on this machine."""
    path = folder / "cluster.toml"
    lines = [f'program = "{program}"', "coordinate = true", "[nodes]"]
    path.write_text("\n".join([*lines, *(f'{one} = "127.0.0.1:{free_port()}"' for one in nodes)]))
    return path


async def three_replicas(
    stack: AsyncExitStack, folder: Path, program: str = "bloomish.programs.maelstrom.lin_kv"
) -> tuple[Path, list[JoinedNode]]:
    """Run three replicas of a store in this program.  Return their cluster file, too."""
    names = [f"node-{number}" for number in range(3)]
    cluster = cluster_file(folder, program, *names)
    joining = (join(cluster, name=name, data=folder) for name in names)
    return cluster, await asyncio.gather(*map(stack.enter_async_context, joining))


async def share_a_log(tmp_path: Path) -> None:
    """Let three replicas in programs share a log.  One of them stops, and starts again."""
    async with AsyncExitStack() as stack:
        cluster, (first, second, third) = await three_replicas(stack, tmp_path)
        written = await second.watch("write_ok")
        await second.insert("write", [("me", 1, "key", "value")])
        assert await written.take(1) == [("me", 1)]

        async def all_say_the_same() -> bool:
            logs = [(await one.status())["logs"][0] for one in (first, second, third)]
            leaders = [log["leader"] for log in logs if log["leads"]]
            says = [(one["leader"], one["slot"], one["behind"], one["quorum"]) for one in logs]
            assert all(
                one["members"] == ("node-0", "node-1", "node-2") and not one["demanded"]
                for one in logs
            )
            assert [one["path"] for one in logs] == ["order.log"] * 3
            return len(leaders) == 1 and says == [(leaders[0], logs[0]["slot"], 0, True)] * 3

        await until(all_say_the_same)
        await first.close()
        read = await third.watch("read_ok")
        await third.insert("read", [("me", 2, "key")])
        assert await read.take(1) == [("me", 2, "value")]
        async with connect("node-2", cluster=cluster) as node:
            assert await node.contents("store") == [("key", "value")]
        with pytest.raises(NodeUnavailable, match="closed"):
            await first.status()
        again = await stack.enter_async_context(join(cluster, name="node-0", data=tmp_path))
        slot = (await third.status())["logs"][0]["slot"]

        async def has_caught_up() -> bool:  # a snapshot would bring the write without its event
            return (await again.status())["logs"][0]["slot"] >= slot

        await until(has_caught_up)
        written = await again.watch("write_ok")
        await again.insert("write", [("me", 3, "key", "new")])
        assert await written.take(1) == [("me", 3)]
        await third.insert("read", [("me", 4, "key")])
        assert await read.take(1) == [("me", 4, "new")]


test_three_replicas_in_programs_share_a_log = pytest.mark.campaign(async_test(share_a_log))
test_replicas_also_run_on_the_event_loop_of_many_web_servers = pytest.mark.slow(
    async_test(share_a_log, uvloop.run)
)


@pytest.mark.slow
@async_test
async def test_a_replica_that_has_lost_its_disk_has_no_vote(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    is_founder = LogBootstrap.is_founder

    async def begin_with_a_read(founding: LogBootstrap) -> bool:
        """Let the read come before the first tick, because a snapshot soon brings the rows."""
        while not is_read.is_set():
            await asyncio.sleep(0.01)
        return await is_founder(founding)

    is_read = threading.Event()
    async with AsyncExitStack() as stack:
        cluster, (first, _, third) = await three_replicas(stack, tmp_path)
        written = await first.watch("write_ok")
        await first.insert("write", [("me", 1, "key", "value")])
        await written.take(1)
        await third.close()
        assert "has no vote" not in caplog.text
        monkeypatch.setattr(LogBootstrap, "is_founder", begin_with_a_read)
        lost = await stack.enter_async_context(join(cluster, name="node-2", in_memory=True))
        reading = asyncio.create_task(lost.contents("store"))
        await asyncio.create_task(lost.why_not_ready())  # the read now waits for the first tick
        is_read.set()
        assert await reading == []
        assert "an empty disk, so it has no vote until it is a member of the log" in caplog.text
        await first.insert("write", [("me", 2, "key", "new")])
        await written.take(1)


@pytest.mark.slow
@async_test
async def test_a_watch_says_that_a_snapshot_may_have_taken_its_events(
    tmp_path, caplog, monkeypatch
) -> None:
    monkeypatch.setattr(LogDependents, "needs_every_command", ())  # or this log would wait instead
    # A process remembers the rules of each program, so this test needs a program of its own.
    (own := tmp_path / "gaps.py").write_text(
        Path(lin_kv.__file__).read_text().replace("KeyValue", "Gaps")
    )
    async with AsyncExitStack() as stack:
        cluster, (first, second, third) = await three_replicas(stack, tmp_path, str(own))
        await asyncio.gather(first.status(), second.status(), third.status())  # they have begun
        await third.close()
        written = await first.watch("write_ok")
        await first.insert("write", [("me", 1, "key", "value")])
        await written.take(1)

        async def logs_are_empty() -> bool:
            return not any([await one.contents("order.log.log") for one in (first, second)])

        await until(logs_are_empty)
        is_watched = threading.Event()
        stack.callback(is_watched.set)
        for giver in (first, second):
            giver._thread.loop.call_soon_threadsafe(is_watched.wait)
        late = await stack.enter_async_context(join(cluster, name="node-2", data=tmp_path))
        watch = await late.watch("write_ok").tolerate_gaps()
        assert watch.gaps == 0
        is_watched.set()
        await until(lambda: late.contents("store"))
        assert watch.gaps and "the watch of write_ok may have missed events" in caplog.text
        await late.insert("write", [("me", 2, "key", "new")])
        assert await watch.take(1) == [("me", 2)]


@pytest.mark.slow
@async_test
async def test_a_node_that_changes_its_version_keeps_its_clients(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    async with join(cluster, name="desk-0", data=tmp_path) as client:
        assert (await client.ask("draw")).number == 1
        old = client._node
        assert old is not None
        old.next_version = "new"
        client._thread.loop.call_soon_threadsafe(old.stop)
        while client._node is old:
            await asyncio.sleep(0.01)
        assert (await client.ask("draw", repeatable=True)).number == 2


@pytest.mark.slow
@async_test
async def test_a_replica_answers_before_it_writes_what_the_log_can_tell_it_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bloomish.runtime.node.step.commit_schedule.COMMIT_DELAY", 60)
    async with AsyncExitStack() as stack:
        _, (first, *_) = await three_replicas(stack, tmp_path)
        written = await first.watch("write_ok")
        node = first._node
        assert node is not None and node.upkeep.store is not None

        async def has_unwritten() -> bool:
            return bool(node.core.unsaved().writes)

        for number in range(10):  # a beat may cause a commit just after an answer
            await first.insert("write", [("me", number, "key", number)])
            await written.take(1)
            # Only the node's thread can tell: the engine has the writes during a run.
            if await asyncio.wrap_future(first._thread.start(has_unwritten())):
                break
        else:
            pytest.fail("each answer has waited for a commit")
        (log,) = (await first.status())["logs"]
        assert log["version"] == log["newest"] != ""  # the runtime has told the log


@pytest.mark.slow
@async_test
async def test_a_replica_does_not_wait_for_the_others_and_its_errors_name_them(
    tmp_path: Path,
) -> None:
    """Otherwise a web server could not be stopped meanwhile, and no notebook could start three."""
    names = [f"replica-{number}" for number in range(3)]
    cluster = cluster_file(tmp_path, "bloomish.programs.state", *names)

    async def missing(node: RemoteNode) -> str:
        """Return the end of the error that the node's clients get."""
        with pytest.raises(NodeUnavailable) as failed:
            await node.ask("map.read", "flags", (), timeout=0.2, read_only=True)
        return str(failed.value).partition("\n")[0].partition("have been started; missing: ")[2]

    async with AsyncExitStack() as stack:
        first, second = [
            await stack.enter_async_context(join(cluster, name=name, data=tmp_path))
            for name in names[:2]
        ]
        while (still := await missing(first)) != "replica-2":
            assert still == "replica-1, replica-2"
        await second.close()
        await first.close()
        first = await stack.enter_async_context(join(cluster, name=names[0], data=tmp_path))
        assert await missing(first) == "replica-1, replica-2"
        for name in names[1:]:
            await stack.enter_async_context(join(cluster, name=name, data=tmp_path))
        await first.map("flags").put("dark-mode", "on")


@pytest.mark.slow
@async_test
async def test_the_file_of_a_node_is_loaded_in_the_thread_of_the_program(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(
        "import signal\n"
        "signal.signal(signal.SIGUSR2, signal.getsignal(signal.SIGUSR2))\n"
        "from tests.runtime.node.desk import Desk\n"
    )
    cluster = cluster_file(tmp_path, "app.py:Desk", "desk-0")
    async with join(cluster, name="desk-0", in_memory=True) as node:
        assert (await node.ask("draw")).number == 1


@async_test
async def test_a_close_that_is_cancelled_still_frees_the_address(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    node = await join(cluster, name="desk-0", data=tmp_path)
    closing = asyncio.ensure_future(node.close())
    await asyncio.sleep(0)
    closing.cancel()
    await asyncio.wait({node._running}, timeout=10)
    async with join(cluster, name="desk-0", data=tmp_path) as again:
        assert (await again.ask("draw")).number == 1


@async_test
async def test_a_node_that_cannot_start_says_why(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with pytest.raises(BloomishError, match="no folder to keep them in"):
        await join(cluster, name="desk-0")
    with pytest.raises(BloomishError, match="no node desk-1; its nodes are: desk-0"):
        await join(cluster, name="desk-1")
    async with join(cluster, name="desk-0", data=tmp_path) as node:
        assert (await node.ask("draw")).number == 1
        with pytest.raises(
            BloomishError, match="on 127.0.0.1:.*in use.*\n  help: only one process can run a node"
        ):
            await join(cluster, name="desk-0", data=tmp_path)
        with pytest.raises(
            BloomishError, match="invalid:7400: .*not known\n  help: `--listen HOST:PORT`"
        ):
            await join(cluster, name="desk-0", data=tmp_path, listen="nowhere.invalid:7400")
        with pytest.raises(
            BloomishError, match=r"0\.0\.0\.0 can be reached .*\n  help: create some"
        ):
            await join(cluster, name="desk-0", data=tmp_path, listen=f"0.0.0.0:{free_port()}")
        with pytest.raises(BloomishError, match="cannot listen on fd:x"):
            await join(cluster, name="desk-0", data=tmp_path, listen="fd:x")
    (tmp_path / "desk-0.sqlite").write_text("no store")
    with pytest.raises(BloomishError, match=r"desk-0\.sqlite"):
        await join(cluster, name="desk-0", data=tmp_path)


@needs_engine
@async_test
async def test_a_node_stops_if_its_native_loop_cannot_begin(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("bloomish.runtime.node.step.native_loop.NativeLoop", None)
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with pytest.raises(BloomishError):
        async with join(cluster, name="desk-0", data=tmp_path) as node:
            while True:  # it may answer before the loop is due
                await node.status()
    assert "the native loop ended in a bug" in caplog.text
    monkeypatch.undo()
    async with join(cluster, name="desk-0", data=tmp_path) as node:  # the store is free again
        assert (await node.ask("draw")).number == 1


@async_test
async def test_a_node_that_has_failed_closes_its_port_while_the_program_goes_on(tmp_path):
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    address = ClusterFile.read(cluster).nodes["desk-0"]
    async with join(cluster, name="desk-0", data=tmp_path) as node:
        assert await accepts_connections(*address, 10)
        node._thread.loop.call_soon_threadsafe(node._node.stop, "the disk is full")
        assert await node._running == "the disk is full"
        assert not await accepts_connections(*address, 10)


def test_a_node_leaves_the_garbage_collector_of_its_program_alone(tmp_path):
    class Document:
        pass

    document = Document()
    document.parent, reference = document, weakref.ref(document)
    settings = gc.isenabled(), gc.get_threshold()
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    with join(cluster, name="desk-0", data=tmp_path) as node:
        assert node.ask("draw").number == 1
        del document
        gc.collect()
        assert reference() is None
    assert (gc.isenabled(), gc.get_threshold()) == settings


@pytest.mark.slow
def test_a_replica_that_has_stopped_is_freed(tmp_path):
    cluster = cluster_file(tmp_path, str(PROGRAMS / "kiosk.py"), "kiosk-0")
    with join(cluster, name="kiosk-0", data=tmp_path) as node:
        assert node.status()["logs"]
        references = weakref.ref(node._node), weakref.ref(node._node.evaluator)
    del node
    gc.collect()
    assert [reference() for reference in references] == [None, None]


@async_test
async def test_with_certificates_others_may_reach_a_node(tmp_path: Path) -> None:
    cluster, port = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0"), free_port()
    add_certificates(tmp_path, ["desk-0", "client"])
    place = f"0.0.0.0:{port}"
    async with (
        join(cluster, name="desk-0", in_memory=True, listen=place, tls=tmp_path) as node,
        connect(f"127.0.0.1:{port}", tls=tmp_path) as client,
    ):
        assert [(await one.ask("draw")).number for one in (node, client)] == [1, 2]


@async_test
async def test_a_node_listens_where_it_is_told_to(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    cluster = cluster_file(tmp_path, str(HERE / "desk.py"), "desk-0")
    port = free_port()
    with socket.create_server(("0.0.0.0", 0)) as opened:
        place = f"127.0.0.1:{opened.getsockname()[1]}"
        async with (
            join(
                cluster, name="desk-0", in_memory=True, insecure=True,
                listen=f"fd:{os.dup(opened.fileno())}", http=f"127.0.0.1:{port}",
            ) as node,
            connect(place) as client,
        ):  # fmt: skip
            assert [(await one.ask("draw")).number for one in (node, client)] == [1, 2]
            url = f"http://127.0.0.1:{port}/ready"
            with await asyncio.to_thread(urllib.request.urlopen, url) as answer:
                assert answer.read() == b"ready\n"
    with pytest.raises(OSError):
        await asyncio.to_thread(urllib.request.urlopen, url)
    assert f"ready on 0.0.0.0:{place.rpartition(':')[2]}" in caplog.messages


@pytest.mark.parametrize("end", ["SIGTERM", "SIGINT", "a failure"])
@async_test
async def test_a_node_with_a_process_of_its_own_runs_with_its_options_until_the_end(
    end: str, tmp_path: Path
) -> None:
    path = cluster_file(tmp_path, f"{HERE}/failing.py:Hopeless", "hopeless-0")
    path.write_text(path.read_text().replace("coordinate = true", "coordinate = false"))
    file, trace = ClusterFile.read(path), tmp_path / "trace.jsonl"
    listener = open_listener(*file.nodes["hopeless-0"])
    options = NodeOptions(evaluator="reference", trace=str(trace))
    serving = asyncio.ensure_future(serve_node(file, "hopeless-0", options, lambda: listener))
    async with connect("hopeless-0", cluster=path) as client:
        assert (await client.status())["evaluator"] == "reference" and gc.isenabled()
        if end == "a failure":
            await client.insert("arm", [(0,)])
        else:
            signal.raise_signal(getattr(signal, end))
        assert await serving == (end == "a failure")
    events = [one for one in read(trace.read_text().splitlines()) if isinstance(one, EventRecord)]
    assert [(one.what, bool(one.text)) for one in events] == [
        ("start", False),
        ("stop", end == "a failure"),
    ]
