"""Clusters of real processes: clients, views, restarts, timers, durable tables, TLS, traces."""

import asyncio
import contextlib
import json
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from bloomish import BloomishError, connect, launch
from bloomish.programs import chat
from bloomish.runtime.client.client import Change, NodeUnavailable
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.framing import MessageKind
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.operate.cluster.errors import StartFailed
from tests.runtime.node.support import (
    HERE,
    WEATHER,
    Peer,
    async_test,
    counted,
    counter,
    until_started,
)

EVALUATORS = ["reference", *(["engine"] if is_engine_built() else [])]
TIMERS = str(HERE / "timers.py")


async def say(cluster_node: object, *numbers: int, text: str = "fine") -> None:
    await cluster_node.insert("say", [("receiver-0", n, text) for n in numbers])  # type: ignore[attr-defined]


# ------------------------------------------------------------------ clients


@pytest.mark.slow
@async_test
async def test_every_reader_gets_all_and_a_late_reader_of_a_view_sees_it_whole() -> None:
    async with launch(WEATHER, coordinate=False) as cluster:
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            early = await receiver.changes("shown")
            events = await receiver.watch("heard")
            await say(sender, 1, 2)
            assert {one.row for one in await early.take(2)} == {(1, "fine"), (2, "fine")}
            await receiver.insert("forget", [(1,)])
            (gone,) = await early.take(1)
            assert (gone.row, gone.added, gone.first) == ((1, "fine"), False, False)
            async with cluster.connect("receiver-0") as another:
                late = await another.changes("shown")
                late_events = await another.watch("heard")
                assert [(c.row, c.added, c.first) for c in await late.take(1)] == [
                    ((2, "fine"), True, True)
                ]
                await say(sender, 3)
                for watch in (early, late):
                    (change,) = await watch.take(1)
                    assert change == Change((3, "fine"), True, change.tick, False)
                assert await late_events.take(1) == [("sender-0", 3, "fine")]
            assert sorted(await events.take(3))[2] == ("sender-0", 3, "fine")
            await early.close()
            assert [row async for row in early] == []


@pytest.mark.slow
@async_test
async def test_an_insert_larger_than_a_message_arrives_whole() -> None:
    async with launch(f"{HERE / 'failing.py'}:Failing", coordinate=False) as cluster:
        async with cluster.connect("failing-0") as node:
            await node.insert("note", [(n, "x" * 1000) for n in range(20_000)])
            rows = await node.contents("notes")
            assert len(rows) == 20_000
            watch = node.watch("shown")
            assert len(await watch.take(20_000)) == 20_000


@pytest.mark.slow
@async_test
async def test_connecting_where_nobody_is_says_so() -> None:
    with pytest.raises(NodeUnavailable, match="cannot reach"):
        await connect("127.0.0.1:1", wait=False)
    with pytest.raises(NodeUnavailable, match="host:port"):
        await connect("replica-0")
    async with launch(WEATHER, coordinate=False) as cluster:
        with pytest.raises(NodeUnavailable, match="no node 'mallory-0'"):
            await cluster.connect("mallory-0")


def test_a_program_needs_a_name_because_each_node_imports_it() -> None:
    with pytest.raises(BloomishError, match=r'help: write `launch\("path/to/file.py:Name"\)`'):
        launch(chat.cluster)  # type: ignore[arg-type]


# ------------------------------------------------------------- life and death


@pytest.mark.slow
@async_test
async def test_a_directory_file_tells_hosts_where_the_nodes_are(tmp_path: Path) -> None:
    file = tmp_path / "cluster.toml"
    async with launch(WEATHER, coordinate=False, cluster_file=file):
        async with connect("receiver-0", cluster=file) as node:
            assert node.address == "receiver-0"
            assert node.collections["heard"].kind == "output"
    assert not file.exists()


@pytest.mark.slow
@async_test
async def test_missing_coordination_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    async with launch(WEATHER, coordinate=False):
        (warning,) = caplog.messages
        assert "running without the coordination that these need: receiver." in warning


@pytest.mark.slow
@async_test
async def test_a_node_that_dies_is_restarted_when_asked_to() -> None:
    told: list[str] = []
    launching = launch(
        WEATHER, coordinate=False, restart="on-failure", report=told.append, check=False
    )
    async with launching as cluster:
        for time in range(1, 3):
            cluster.kill("receiver-0")
            await until_started(cluster, "receiver-0", time + 1)
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            heard = await receiver.watch("heard")
            await say(sender, 1)
            assert await heard.take(1) == [("sender-0", 1, "fine")]
    gone = "receiver-0 is gone (its process was killed by SIGKILL): restarting it"
    assert told == [gone, f"{gone} in 0.1 s"]


@async_test
async def test_a_target_that_does_not_load_is_a_failed_start(tmp_path: Path) -> None:
    program = tmp_path / "fragile.py"
    # It loads in this process, but not in the nodes' processes.
    program.write_text(
        "import multiprocessing, os\n"
        "from bloomish import Program, table\n"
        "if os.getpid() != int(os.environ['BLOOMISH_TEST_PID']):\n"
        "    raise RuntimeError('not here')\n"
        "class Fragile(Program):\n"
        "    kept = table(number=int)\n"
    )
    os.environ["BLOOMISH_TEST_PID"] = str(os.getpid())
    try:
        with pytest.raises(StartFailed, match="fragile-0 did not start.*not here"):
            async with launch(program, coordinate=False):
                raise AssertionError("it must not start")
    finally:
        del os.environ["BLOOMISH_TEST_PID"]


@pytest.mark.slow
def test_no_orphan_outlives_a_supervisor_that_is_killed() -> None:
    code = (
        "import asyncio, sys\n"
        "from bloomish import launch\n"
        "async def main():\n"
        f"    async with launch({WEATHER!r}) as cluster:\n"
        "        print(*(m.process.pid for m in cluster.members.values()), flush=True)\n"
        "        await asyncio.Event().wait()\n"
        "asyncio.run(main())\n"
    )
    supervisor = subprocess.Popen(
        [sys.executable, "-c", code], stdout=subprocess.PIPE, cwd=HERE.parents[2]
    )
    assert supervisor.stdout is not None
    processes = [psutil.Process(int(pid)) for pid in supervisor.stdout.readline().split()]
    assert len(processes) == 3
    supervisor.kill()
    supervisor.wait()
    supervisor.stdout.close()
    _, alive = psutil.wait_procs(processes, timeout=30)
    assert [one for one in alive if one.status() != psutil.STATUS_ZOMBIE] == []


# --------------------------------------------------------- idleness and timers


@pytest.mark.slow
@async_test
async def test_a_node_with_nothing_to_do_uses_no_cpu() -> None:
    async with launch(f"{TIMERS}:idle", coordinate=False) as cluster:
        processes = [psutil.Process(one.process.pid) for one in cluster.members.values()]  # type: ignore[union-attr]
        used = [1.0]
        for _ in range(5):  # polling would show every second; the work after a start ends soon
            before = [sum(one.cpu_times()[:2]) for one in processes]
            await asyncio.sleep(1.0)
            after = [sum(one.cpu_times()[:2]) for one in processes]
            used = [b - a for a, b in zip(before, after, strict=True)]
            if max(used) <= 0.021:
                break
        assert max(used) <= 0.021, used


@pytest.mark.slow
@async_test
async def test_standing_sends_to_each_other_do_not_ping_pong() -> None:
    """The waits double: 0.05, 0.1, 0.2, ... s.  Each resend causes one tick at the other node."""
    async with launch(
        f"{TIMERS}:gossip", coordinate=False, limits={"resend_first": 0.05, "resend_last": 100.0}
    ) as cluster:
        async with cluster.connect("talker-0") as node:
            known = await node.watch("known")
            assert sorted(await known.take(2)) == [("talker-0",), ("talker-1",)]
        await asyncio.sleep(1.6)
        for name in cluster.running:
            assert await counter(cluster, name, "ticks") < 20
            assert await counter(cluster, name, "rows_resent") <= 2 * 8
            await counted(cluster, name, "rows_resent", 2 * 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "asking", "answering"),
    [("stubborn", "asker-0", "answerer-0"), ("Alone", "alone-0", "alone-0")],
)
@async_test
async def test_a_standing_send_is_resent_until_it_stands_no_more(
    program: str, asking: str, answering: str
) -> None:
    async with launch(
        f"{TIMERS}:{program}", coordinate=False, limits={"resend_first": 0.02, "resend_last": 0.05}
    ) as cluster:
        async with cluster.connect(asking) as asker, cluster.connect(answering) as answerer:
            answered = await asker.watch("answered")
            await asker.insert("ask", [(7,)])
            # The answerer ignores questions until it is told to listen.
            await counted(cluster, asking, "rows_resent", 3)
            assert answered.ready() == []
            await answerer.insert("listen", [(True,)])
            assert await answered.take(1) == [(7,)]
            sent = await counter(cluster, asking, "rows_resent")
            await asyncio.sleep(0.3)
            assert await counter(cluster, asking, "rows_resent") <= sent + 1


@async_test
async def test_a_suspended_process_fires_no_burst() -> None:
    async with launch(f"{TIMERS}:Clock", coordinate=False) as cluster:
        async with cluster.connect("clock-0") as node:
            beats = await node.watch("beat")
            await beats.take(3)
            cluster.kill("clock-0", signal.SIGSTOP)
            await asyncio.sleep(0.5)
            beats.ready()
            clock = asyncio.get_running_loop()
            started = clock.time()  # before it continues, because this process may be slow too
            cluster.kill("clock-0", signal.SIGCONT)
            await beats.take(5)
            # Five firings take 0.25 s.  A burst of the ten missed ones would be faster.
            assert clock.time() - started > 0.1


# --------------------------------------------------------------- durable tables


@pytest.mark.slow
@async_test
async def test_a_killed_node_restarts_from_its_last_committed_tick(tmp_path: Path) -> None:
    async with launch(WEATHER, coordinate=False, data=tmp_path) as cluster:
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            shown = await receiver.changes("shown")
            await say(sender, *range(100))
            await shown.take(100)
            await receiver.insert("forget", [(n,) for n in range(50)])
            await shown.take(50)
        # Kill the sender first, or it would send its rows to the new process again.
        for name in ("sender-0", "receiver-0"):
            cluster.kill(name)
            await cluster.wait_for("dead", name)
        await cluster.restart("receiver-0")
        await cluster.wait_for("running", "receiver-0")
        async with cluster.connect("receiver-0") as receiver:
            assert await receiver.contents("kept") == [(n, "fine") for n in range(50, 100)]
            # A view over the table has its rows again, too.
            assert len(await receiver.watch("shown").take(50)) == 50
    # There is one SQL table per collection.
    with contextlib.closing(sqlite3.connect(tmp_path / "receiver-0.sqlite")) as db:
        assert db.execute("SELECT count(*), min(number), max(text) FROM kept").fetchone() == (
            50,
            50,
            "fine",
        )


@pytest.mark.slow
@async_test
async def test_what_a_host_was_shown_is_on_disk(tmp_path: Path) -> None:
    """A client sees only committed rows.

    The receiver sends nothing, so its ticks may wait for a commit.
    """
    async with launch(WEATHER, coordinate=False, data=tmp_path) as cluster:
        async with cluster.connect("sender-0") as sender:
            seen: list[object] = []
            for number in range(3):
                async with cluster.connect("receiver-0") as receiver:
                    await say(sender, number)
                    while len(await receiver.contents("kept")) <= len(seen):
                        continue
                    cluster.kill("receiver-0")
                seen.append((number, "fine"))
                await cluster.wait_for("dead", "receiver-0")
                await cluster.restart("receiver-0")
                await cluster.wait_for("running", "receiver-0")
                async with cluster.connect("receiver-0") as receiver:
                    assert await receiver.contents("kept") == seen


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", EVALUATORS)
@async_test
async def test_values_of_every_sort_pass_through_hosts_and_the_disk(
    tmp_path: Path, evaluator: str
) -> None:
    first = ("x", (1, "q", None, True, 2.0), {1, 2}, {3: 3}, ({1: "a"}, True))
    second = ("x", b"\0", {5}, {4: 3, 3: 1}, ({2: "b"}, False))
    merged = ("x", frozenset({1, 2, 5}), ((3, 3), (4, 3)), (((1, "a"), (2, "b")), True))
    anything = [("x", b"\0"), ("x", (1, "q", None, True, 2.0))]
    for restarted in (False, True):
        async with launch(
            HERE / "lattices.py", coordinate=False, data=tmp_path, evaluator=evaluator
        ) as cluster:
            async with cluster.connect("keeper-0") as node:
                shown = node.changes("shown")
                if restarted:
                    assert [one.row for one in await shown.take(1)] == [merged]
                else:
                    await node.insert("put", [first])
                    await node.insert("put", [second])
                    changes = await shown.take(3)
                    assert [(one.added, one.row[1]) for one in changes] == [
                        (True, frozenset({1, 2})),
                        (False, frozenset({1, 2})),
                        (True, frozenset({1, 2, 5})),
                    ]
                    assert changes[2].row == merged
                assert await node.contents("kept") == [merged]
                assert repr(sorted(await node.contents("anything"), key=repr)) == repr(
                    sorted(anything, key=repr)
                )


@pytest.mark.slow
@async_test
async def test_an_insert_returns_after_its_commit(tmp_path: Path) -> None:
    program = f"{HERE / 'failing.py'}:Failing"
    for round_ in range(3):
        async with launch(program, coordinate=False, data=tmp_path) as cluster:
            async with cluster.connect("failing-0") as node:
                assert len(await node.contents("notes")) == round_
                await node.insert("note", [(round_, "x")])
                cluster.kill("failing-0")


@pytest.mark.slow
@async_test
async def test_a_torn_store_is_named(tmp_path: Path) -> None:
    file = tmp_path / "receiver-0.sqlite"
    file.write_bytes(b"this is no database" * 1000)
    with pytest.raises(StartFailed, match="receiver-0.sqlite: file is not a database; the file is"):
        async with launch(WEATHER, coordinate=False, data=tmp_path):
            raise AssertionError("it must not start")


# -------------------------------------------------------------------------- TLS


@pytest.mark.slow
@async_test
async def test_with_tls_rows_flow_between_those_who_prove_their_names(tmp_path: Path) -> None:
    add_certificates(tmp_path, ["sender-0", "sender-1", "receiver-0", "client"])
    async with launch(WEATHER, coordinate=False, tls=tmp_path) as cluster:
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            heard = await receiver.watch("heard")
            await say(sender, 1)
            assert await heard.take(1) == [("sender-0", 1, "fine")]
            # Nobody can connect without a certificate.
            host, port = cluster.directory.find("receiver-0")
            with pytest.raises(NodeUnavailable):
                await connect(f"{host}:{port}", wait=False)
            peer = await Peer.to(cluster, "receiver-0")
            peer.write(b"hello?" * 100)
            await peer.closed()
            await counted(cluster, "receiver-0", "connections_refused", 2)
            await say(sender, 2)
            assert await heard.take(1) == [("sender-0", 2, "fine")]


@pytest.mark.slow
@async_test
async def test_a_node_with_anothers_certificate_is_refused(tmp_path: Path) -> None:
    add_certificates(tmp_path, ["sender-0", "sender-1", "receiver-0", "client"])
    async with launch(WEATHER, coordinate=False, tls=tmp_path) as cluster:
        impostor = Credentials.from_folder(tmp_path, "sender-0").client()
        host, port = cluster.directory.find("receiver-0")
        peer = Peer(*await asyncio.open_connection(host, port, ssl=impostor))
        peer.hello(cluster, "sender-1", "receiver-0")
        assert await peer.receive() == (
            MessageKind.REFUSED,
            "it claims to be sender-1, but its certificate is for sender-0, not for sender-1",
        )
    for kind in ("pem", "key"):
        (tmp_path / f"sender-1.{kind}").write_bytes((tmp_path / f"sender-0.{kind}").read_bytes())
    with pytest.raises(StartFailed, match="sender-1 .* certificate is for sender-0"):
        async with launch(WEATHER, coordinate=False, tls=tmp_path):
            raise AssertionError("it must not start")


@pytest.mark.slow
@async_test
async def test_a_missing_certificate_is_named(tmp_path: Path) -> None:
    add_certificates(tmp_path, ["sender-0", "receiver-0", "client"])
    with pytest.raises(StartFailed, match="sender-1.pem is missing"):
        async with launch(WEATHER, coordinate=False, tls=tmp_path):
            raise AssertionError("it must not start")


# ------------------------------------------------------------------- the trace


@pytest.mark.slow
@async_test
async def test_a_trace_can_be_read_back(tmp_path: Path) -> None:
    from bloomish.runtime.trace.trace import EventRecord, TickRecord, read, to_line

    file = tmp_path / "trace.jsonl"
    async with launch(WEATHER, coordinate=False, trace=file) as cluster:
        async with cluster.connect("receiver-0") as receiver, cluster.connect("sender-0") as sender:
            heard = await receiver.watch("heard")
            await say(sender, 1, text="boom")
            await say(sender, 2)
            await heard.take(1)
    text = file.read_text()
    records = list(read(text.splitlines(keepends=True)))
    assert [json.loads(to_line(one)) for one in records] == [
        json.loads(line) for line in text.splitlines()
    ]
    whats = {one.what for one in records if isinstance(one, EventRecord)}
    assert whats == {"start", "stop", "rejected"}
    ticks = [one for one in records if isinstance(one, TickRecord)]
    assert any(one.events.get("heard") for one in ticks)
