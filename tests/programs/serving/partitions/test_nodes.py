"""Two groups inside the test: clients, timers and tasks, and an upgrade."""

import asyncio
from contextlib import AsyncExitStack
from functools import wraps
from pathlib import Path

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, connect, join
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.dialer import declared_roles
from tests.programs.serving.partitions import library
from tests.programs.serving.partitions.simulated import keys_in
from tests.programs.serving.partitions.tripwire import Tripwire
from tests.waiting import until

(A,), (B,) = keys_in(0, 2), keys_in(1, 2)
SOURCE = Path(library.__file__).read_text()


def cluster_file(folder, ports, source=SOURCE):
    folder.mkdir(exist_ok=True)
    (folder / "library.py").write_text(source)
    nodes = "".join(f'library{n}-0 = "127.0.0.1:{port}"\n' for n, port in enumerate(ports))
    (folder / "cluster.toml").write_text(f'program = "library.py"\n[nodes]\n{nodes}')
    return folder / "cluster.toml"


def in_a_loop(test):
    return wraps(test)(lambda tmp_path: asyncio.run(test(tmp_path)))


@in_a_loop
async def test_clients_go_straight_to_a_group_and_timers_and_tasks_run_there(tmp_path):
    file = cluster_file(tmp_path, free_ports(2))
    async with AsyncExitStack() as stack:
        nodes = [
            await stack.enter_async_context(join(file, name=f"library{n}-0", in_memory=True))
            for n in range(2)
        ]
        client = await stack.enter_async_context(connect(file))

        async def forwarded():
            return sum([len(await node.contents("serving.recent_guest")) for node in nodes])

        async def goes_straight():
            before = await forwarded()
            for shelf, other in ((A, B), (B, A), (B, B)):
                await client.ask("share", shelf, other, "tag", timeout=60)
                await client.ask("listed", shelf, timeout=60)
                await client.ask("send", shelf, [(7, other)], timeout=60)
            return await forwarded() == before

        await until(goes_straight)
        await client.decided()
        before = await forwarded()
        assert (await nodes[0].ask("listed", "k4", timeout=60)).rows == [(1, "second")]
        assert (await nodes[1].ask("listed", "k4", timeout=60)).rows == [(1, "second")]
        assert await forwarded() > before

        await client.ask("lend", A, B, timeout=60)
        await client.ask("lend", B, A, timeout=60)  # due in group 1, and begins in group 0

        async def expired():
            visits = [await node.contents("visits") for node in nodes]
            return visits == [[(A, 110)], [(B, 110)]]

        await until(expired)
        assert await nodes[1].contents("reminded") == [(B, A, f"{B} reminds {A}")]


@pytest.mark.campaign
@in_a_loop
async def test_a_group_is_upgraded_only_when_it_has_no_lock(tmp_path):
    ports, data = free_ports(2), tmp_path / "data"
    old = cluster_file(tmp_path / "old", ports)
    new = cluster_file(tmp_path / "new", ports, SOURCE.replace("(n > 3)", "(n > 4)"))
    more = cluster_file(tmp_path / "more", ports, SOURCE.replace("groups=2", "groups=3"))
    tripwire = Tripwire(ports[1])
    tripwire.is_armed = True
    first = await join(tripwire.cluster_file(old, "library0-0"), name="library0-0", data=data)
    second = await join(old, name="library1-0", data=data)

    async def version(node):
        return await node.contents("serving.version")

    try:
        await first.ask("share", A, A, "red", timeout=60)
        await second.ask("listed", B, timeout=60)
        before = await version(first)
        with pytest.raises(NodeUnavailable):
            await first.ask("share", A, B, "blue", timeout=2)
        await until(lambda: first.contents("serving.locks"))
        await second.close()
        await first.close()
        with pytest.raises(BloomishError, match="2 groups"):
            await join(more, name="library0-0", data=data)
        first = await join(new, name="library0-0", data=data)
        await until(lambda: first.contents("serving.closings"))
        await asyncio.sleep(1)
        assert await version(first) == before

        second = await join(old, name="library1-0", data=data)

        async def upgraded():
            return await version(first) != before

        await until(upgraded)
        assert await second.contents("labels") == [(B, frozenset({"red", "blue"}))]
        with pytest.raises(NodeUnavailable, match="versions|no answer"):
            await first.ask("share", A, B, "green", timeout=2)
        await second.close()
        second = await join(new, name="library1-0", data=data)
        await first.ask("share", A, B, "green", timeout=60)
    finally:
        await first.close()
        await second.close()
        tripwire.close()


def test_the_groups_of_a_service_count_as_one_role():
    nodes = [f"bank{n}-0" for n in range(12)] + ["web-0", "s3-0", "node10-1"]
    groups = [f"bank{n}" for n in range(12)]
    assert declared_roles(nodes) == {"bank": groups, **{r: [r] for r in ("web", "s3", "node10")}}
