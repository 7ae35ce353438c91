"""A cluster of the last release is updated, node by node, while a client writes."""

import asyncio
import itertools
import json
import socket
from contextlib import ExitStack, suppress

import pytest

from bloomish import connect
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport
from tests.releases import test_shared_commit as commits
from tests.releases.old_nursery import start_node
from tests.releases.record import RELEASES
from tests.releases.scenarios import SCENARIOS
from tests.releases.test_data import LATER, cluster_file, eventually, run_newest
from tests.releases.test_early_seals import site_with
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_new_operations import COMMITTED, GATE, QUEUED, STORES, has_totals


@pytest.mark.parametrize("turns", range(1, 7))
@pytest.mark.parametrize("local", [False, True])
def test_who_connects_while_a_node_switches_is_not_left_waiting(local, turns):
    """The old node closes after so many turns of the event loop.  Its objects stay in memory."""

    async def main():
        transport = Transport(
            ConnectionContext("node", Directory("cluster"), 1, ConnectionLimits(), None)
        )
        if local:
            client, served = socket.socketpair()
        else:
            served = socket.create_server(("127.0.0.1", 0))
            client = socket.create_connection(served.getsockname())
        accepting = asyncio.gather((transport.accept_local if local else transport.listen)(served))
        for _ in range(turns):
            await asyncio.sleep(0)
        await transport.close()
        await accepting
        with client, served, suppress(ConnectionResetError):
            client.settimeout(ConnectionLimits().handshake / 2)
            if turns == 1 and not local:
                served.close()  # nobody has accepted it, so the next node would
            assert await asyncio.to_thread(client.recv, 1) == b""

    asyncio.run(main())


@pytest.mark.slow
@pytest.mark.sample("seats")
@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", ["seats", "kiosk", "wallets", "post"])
def test_no_write_is_lost_and_no_client_is_left_waiting(name, nodes_of, tmp_path):
    scenario = SCENARIOS[name]
    replicas = [one for one in scenario.nodes if one != "client-0"]
    commit = json.loads((RELEASES[-1] / "release.json").read_text())["commit"]
    start_old_node = nodes_of(commit[:8])
    file, processes = cluster_file(scenario, tmp_path), {}

    async def main():
        nodes = {name: await connect(name, cluster=file, timeout=120) for name in scenario.nodes}
        running, written = scenario(nodes), []

        async def write():
            for n in itertools.count(1):
                await running.write(n)
                written.append(n)
                await asyncio.sleep(0.05)

        async def more_writes():
            wanted = len(written) + 3
            while len(written) < wanted:
                assert not writing.done(), writing.exception()
                await asyncio.sleep(0.05)

        async def update(name):
            processes[name].terminate()
            await asyncio.to_thread(processes[name].wait)
            processes[name] = start_node(name, file, ".")
            await nodes[name].status()

        async def whole():
            assert set(written) <= await running.found()

        writing = asyncio.create_task(write())
        await more_writes()
        first = {name: (await nodes[name].status())["logs"][0]["version"] for name in replicas}
        for name in replicas:
            assert (await nodes[name].status())["logs"][0]["version"] == first[name]
            await update(name)
            await more_writes()
        await eventually(lambda: run_newest({name: nodes[name] for name in replicas}))
        await more_writes()  # an old client's node, and new replicas
        writing.cancel()
        await update(scenario.nodes[-1])
        await running.write(LATER)
        written.append(LATER)
        await eventually(whole)
        await running.close()
        for node in nodes.values():
            await node.close()

    try:
        for name in scenario.nodes:
            processes[name] = start_old_node(name, file, ".")
        asyncio.run(asyncio.wait_for(main(), 280))
    finally:
        for process in processes.values():
            process.kill()
            process.wait()


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("source", "totals"),
    [
        (QUEUED.replace('"varies"', '"copies"'), (103, 103)),
        (QUEUED, (103, 103)),
        (COMMITTED, (97, 103)),
    ],
    ids=["log", "queue", "commit"],
)
def test_a_node_without_a_store_joins_nodes_of_the_last_release(source, totals, nodes_of, tmp_path):
    commit = json.loads((RELEASES[-1] / "release.json").read_text())["commit"]
    (program := tmp_path / "totals.py").write_text(source)
    opening = site_of(tmp_path, program, GATE, *STORES, settings="coordinate = true", begins=False)
    with opening as site, ExitStack() as stack:
        for name in STORES:
            stack.callback(stack.enter_context(nodes_of(commit[:8])(name, site.file, name)).kill)
        for name in STORES:
            site.nodes[name] = stack.enter_context(connect(name, cluster=site.file, timeout=120))
            site.nodes[name].status()
        site.found(GATE)
        for amount in (1, 2):
            site.nodes[GATE].insert("old", [(amount,)])
        has_totals(site, *totals)


@pytest.mark.campaign
@pytest.mark.timeout(300)
def test_a_node_without_a_store_takes_the_numbered_commits_of_the_last_release(nodes_of, tmp_path):
    commit = json.loads((RELEASES[-1] / "release.json").read_text())["commit"]
    with site_with(tmp_path, commits.SOURCE, "web-0", name := "server-0") as site:
        with ExitStack() as stack:
            stack.callback(stack.enter_context(nodes_of(commit[:8])(name, site.file, name)).kill)
            site.nodes[name] = stack.enter_context(connect(name, cluster=site.file, timeout=120))
            site.found("web-0")
            commits.move(site.nodes, 1)
