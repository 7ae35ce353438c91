"""The objects, used through nodes that are real processes."""

import asyncio
import gc
import multiprocessing
import signal
from contextlib import AsyncExitStack, ExitStack
from datetime import datetime
from functools import partial
from pathlib import Path

import pytest

from bloomish import LeaseLost, NodeUnavailable, OutcomeUnknown, RequestFailed, join, launch
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import async_test

STATE = "bloomish.programs.state"


async def clients(cluster: RunningCluster, stack: AsyncExitStack) -> list[RemoteNode]:
    return [await stack.enter_async_context(cluster.connect(node)) for node in cluster.members]


@pytest.mark.slow
@async_test
async def test_every_object() -> None:
    async with launch(STATE, coordinate=True) as cluster, AsyncExitStack() as stack:
        one, two, three = await clients(cluster, stack)

        flags, changes = one.map("flags"), two.map("flags").changes()
        await flags.put("dark-mode", "on")
        assert await anext(changes) == ("dark-mode", "on")
        assert await flags.compare_and_set("dark-mode", "on", "off")
        assert await anext(changes) == ("dark-mode", "off")
        assert not await flags.compare_and_set("dark-mode", "on", "off")
        assert await flags.change({"dark-mode": None, "beta": True}, expected={"beta": None})
        assert {await anext(changes), await anext(changes)} == {("dark-mode", None), ("beta", True)}
        assert await three.map("flags").items() == {"beta": True}
        assert await three.map("flags").get("dark-mode", "unset") == "unset"
        await changes.aclose()

        async with one.leader("scheduler") as term:
            holders = two.leader("scheduler").holders()
            assert await anext(holders) == "replica-0"
            assert await two.leader("scheduler").holder() == "replica-0"
            waiting = asyncio.create_task(two.leader("scheduler", owner="web-2").__aenter__())
            await asyncio.sleep(0.1)
            assert not waiting.done()
        assert (await waiting).token > term.token
        assert await anext(holders) == "web-2"
        await holders.aclose()

        await one.queue("mails").put(("to", "ada"))
        async with two.queue("mails").take() as job:
            assert job.value == ("to", "ada")

        await one.counter("hits").add()
        await two.counter("hits").add(2)
        await one.set("online").add("ada")
        await one.latest("status").put("ada", "busy")
        await one.leaderboard("chess").report("ada", 1815)
        while (await three.counter("hits").value(), await three.leaderboard("chess").top(9)) != (
            3,
            [(1, "ada", 1815)],
        ):
            await asyncio.sleep(0.01)
        assert await three.set("online").items() == {"ada"}
        assert await three.latest("status").items() == {"ada": "busy"}


@pytest.mark.slow
@async_test
async def test_a_lock_is_lost_with_the_majority_and_no_data_with_all_nodes(tmp_path: Path) -> None:
    async with (
        launch(STATE, coordinate=True, data=tmp_path, restart="on-failure") as cluster,
        AsyncExitStack() as stack,
    ):
        one, two, _ = await clients(cluster, stack)
        await one.map("flags").put("dark-mode", "on")
        with pytest.raises(LeaseLost, match="the lock nightly"):
            async with one.lock("nightly", ttl=1.0):
                for name in ("replica-1", "replica-2"):
                    cluster.kill(name, signal.SIGSTOP)
                await one.counter("hits").add(1)  # this needs nobody else
                await asyncio.sleep(30)
        for name in cluster.members:
            cluster.kill(name)
        async with two.lock("nightly", ttl=1.0):
            assert await two.map("flags").get("dark-mode") == "on"


@pytest.mark.slow
@async_test
async def test_without_a_majority_errors_and_the_log_name_who_is_missing(
    caplog: pytest.LogCaptureFixture,
) -> None:
    missing = "a majority of the replicas is missing: replica-1, replica-2"
    async with launch(STATE, coordinate=True) as cluster, AsyncExitStack() as stack:
        one, *_ = await clients(cluster, stack)
        flags = one.map("flags")
        await flags.put("dark-mode", "on")
        one.ask = partial(one.ask, timeout=3.0)  # type: ignore[method-assign]
        for name in ("replica-1", "replica-2"):
            cluster.kill(name, signal.SIGSTOP)
        read, write = await asyncio.gather(
            flags.get("dark-mode"), flags.put("dark-mode", "off"), return_exceptions=True
        )
        assert type(read) is NodeUnavailable and type(write) is OutcomeUnknown
        for fault in (read, write):
            assert f"no answer within 3 s, because {missing}" in str(fault)
        with pytest.raises(TimeoutError):  # a lock waits for as long as it takes
            async with asyncio.timeout(3), one.lock("nightly", ttl=3.0):
                pass
        assert f"the lock nightly waits, because {missing}" in caplog.text


@pytest.mark.slow
@async_test
async def test_what_cannot_be_shared_is_refused_and_does_no_harm() -> None:
    async with launch(STATE, coordinate=True) as cluster, AsyncExitStack() as stack:
        one, *_ = await clients(cluster, stack)
        flags = one.map("flags")
        for value, why in (
            (datetime.now(), "JSON text"),
            ({1: "on"}, "cannot be shared as JSON"),
            (("on", {1, 2}), r"\{1, 2\} \(set\) cannot be shared"),
            (1 << 64, "64 bits"),
            (float("nan"), "NaN is not a value"),
            ("\ud800", "surrogates"),
            ("x" * (1 << 20), "1,048,576 are accepted"),
        ):
            with pytest.raises(RequestFailed, match=why):
                await flags.put("key", value)
        for key in (True, 1.0, None, ("a", frozenset({1}))):  # {1: "on", True: "off"} has one key
            for changing in (
                flags.put(key, ""),
                one.latest("x").put(key, ""),
                one.set("x").add(key),
            ):
                with pytest.raises(RequestFailed, match="cannot be a key\n  help: use text"):
                    await changing
        for ttl in (0, -1, 0.1):
            with pytest.raises(RequestFailed, match="`ttl` is at least 1"):
                await one.lock("nightly", ttl=ttl).__aenter__()
        connection = one._session._connection
        assert connection is not None
        connection.transport.abort()  # what was refused must not be sent again
        await flags.put("key", "value")
        assert await flags.items() == {"key": "value"}


@pytest.mark.slow
@async_test
async def test_a_map_that_is_too_big_for_one_answer_can_still_be_used() -> None:
    async with launch(STATE, coordinate=True) as cluster, AsyncExitStack() as stack:
        one, *_ = await clients(cluster, stack)
        flags = one.map("flags")
        for key in range(17):
            await flags.put(key, "x" * 1_000_000)
        with pytest.raises(RequestFailed, match="ask for less at once"):
            await one.ask("map.read", "flags", ())
        assert await flags.items() == dict.fromkeys(range(17), "x" * 1_000_000)
        assert len(await flags.get(16)) == 1_000_000


@pytest.mark.slow
@pytest.mark.filterwarnings("error")  # a generator that nobody closes is only reported
def test_without_an_event_loop(tmp_path: Path) -> None:
    file = tmp_path / "cluster.toml"
    file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_port()}"\n')
    with join(file, name="replica-0", data=tmp_path) as state:
        flags = state.map("flags")
        flags.put("dark-mode", "on")
        for change in flags.changes():
            assert change == ("dark-mode", "on")
            break
        with pytest.raises(ZeroDivisionError), state.lock("nightly") as held:
            assert held.token // 0
        with state.lock("nightly") as again:
            assert again.token > held.token
        state.queue("mails").put("ada")
        with state.queue("mails").take() as job:
            assert job.value == "ada"
    gc.collect()


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
def test_a_forked_worker_does_not_keep_the_port(tmp_path: Path) -> None:
    file = tmp_path / "cluster.toml"
    file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_port()}"\n')
    with ExitStack() as later:
        with join(file, name="replica-0", data=tmp_path) as state:
            state.map("flags").put("beta", True)
            workers = later.enter_context(multiprocessing.get_context("fork").Pool(1))
            assert workers.apply(abs, (-1,)) == 1
        with join(file, name="replica-0", data=tmp_path) as state:
            assert state.map("flags").get("beta") is True
