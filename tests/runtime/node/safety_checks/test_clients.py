"""A node that keeps only what a plan has inserted needs neither a folder nor an operator."""

import asyncio
import shutil
from contextlib import AsyncExitStack
from types import SimpleNamespace

import pytest

from bloomish import join
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.kept_state import serial_queues
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import (
    clients_of,
    depends_on_own_disk,
    dispensable_receivers,
)
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.operate.cluster_backup import take_cluster_backup
from bloomish.targets.roles_and_nodes import target_roles
from tests.releases.test_data import cluster_file, eventually
from tests.runtime.node.support import async_test
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.simulation import heartbeats
from tests.waiting import until

pytestmark = pytest.mark.slow

TICKETS = """
from bloomish import *
node, sender, request, n = variables("node sender request n")
class Wire(Program):
    wanted = channel(to=Address, sender=Address, request=str)
    reply = channel(to=Address, request=str, number=int)
class Front(Wire):
    servers = roster("server")
    draw = input(request=str)
    answer = output(request=str, number=int)
    sit = input(seat=int)
    seats = table(seat=int)
    assume("forgets", seats)
    beside = output(seat=int)
    Wire.wanted(node, here, request) <~ draw(request) & servers(node)
    answer(request, n) <= Wire.reply(_, request, n)
    seats(n) <+ sit(n)
    beside(n) <= sit(n) & seats(n + 1)
class Server(Wire):
    drawn = table(one=Key(int), number=int, durable=True)
    greet = input(node=Address)
    drawn <= [(0, 0)]
    Wire.reply(node, "hello", 0) <~ greet(node)
    drawn(0, n + 1) <+- Wire.wanted(_, _, _) & drawn(0, n)
    Wire.reply(sender, request, n + 1) <~ Wire.wanted(_, sender, request) & drawn(0, n)
cluster = Cluster(front=Front, server=Server)
"""
FRONT, SERVER = NODES = "front-0", "server-0"
IN_MEMORY = "keeps its unsent messages in memory"


def file_of(folder, target, nodes, coordinate=True):
    scenario = SimpleNamespace(target=target, coordinate=coordinate, shards=1, nodes=nodes)
    return cluster_file(scenario, folder)


@pytest.fixture
def file(tmp_path):
    (tmp_path / "tickets.py").write_text(TICKETS)
    return file_of(tmp_path, tmp_path / "tickets.py", NODES)


def roles_of(file):
    return target_roles(load_target(ClusterFile.read(file).spec))


def test_only_a_serial_queue_leaves_its_node_a_client(file):
    declared = roles_of(file)
    front, server = declared.roles
    assert serial_queues(front.program) and not depends_on_own_disk(front.program)
    assert depends_on_own_disk(server.program) and clients_of(declared) == {FRONT}
    assert SERVER not in dispensable_receivers(declared, front)


@async_test
async def test_a_client_starts_without_a_folder_and_is_warned(file, caplog):
    async with join(file, name=SERVER, data=file.parent), join(file, name=FRONT) as front:
        assert await front.ask("draw") == (1,)
    assert caplog.text.count(IN_MEMORY) == 1


@async_test
async def test_lossy_channels_bring_no_such_warning(tmp_path, caplog):
    file = file_of(tmp_path, f"{heartbeats.__file__}:cluster", ["source-0", "sink-0"], False)
    async with join(file, name="source-0") as source:
        assert (await source.status())["disk_free_bytes"] is None
    assert IN_MEMORY not in caplog.text


def test_lossy_rows_arrive_after_a_restore_of_all_nodes(tmp_path):
    names = "source-0", "sink-0"
    with site_of(tmp_path, f"{heartbeats.__file__}:storing", *names) as site:

        def report(level):
            site.nodes["source-0"].insert("level", [(level,)])
            until(lambda: site.rows("latest", "sink-0") == [(0, level)])

        report(1)
        assert site.run("backup", str(tmp_path / "backup"), "--all-nodes")[0] == 0
        site.stop("source-0")
        site.start("source-0")
        report(2)
        site.stop(*names)
        for name in names:
            shutil.rmtree(tmp_path / name)
        status, said = site.run("restore", tmp_path / "backup", "--data", tmp_path / "{node}")
        assert status == 0, said
        site.start(*names)
        report(3)


@async_test
async def test_a_stored_queue_keeps_its_tables_if_a_new_plan_has_a_serial_one(file, caplog):
    earlier = file.with_name("earlier.py")
    keeping = TICKETS.replace('    assume("forgets", seats)\n', "")
    file.with_name("tickets.py").write_text(keeping)
    earlier.write_text(keeping.replace("& seats(n + 1)", "& notin(seats(n + 1))"))
    for seat, program in enumerate([earlier, file.with_name("tickets.py")]):
        file = file_of(file.parent, program, NODES)
        async with join(file, name=FRONT, data=file.parent) as front:
            await front.insert("sit", [(seat,)])
            seats, status = await front.contents("seats"), await front.status()
    assert seats == [(0,), (1,)] and status["guards"]["guarded"]
    assert "kept_plan" not in status and "keeps the coordination" not in caplog.text


@async_test
async def test_a_client_may_leave_and_come_back_empty(file):
    own = file.parent / "front"
    async with AsyncExitStack() as stack:
        server = await stack.enter_async_context(join(file, name=SERVER, data=file.parent))
        async with join(file, name=FRONT, data=own) as front:
            assert await front.ask("draw") == (1,)
        await server.insert("greet", [(FRONT,)])

        async def has_reply_for_front():
            assert FRONT in (await server.status())["unacknowledged"]

        await eventually(has_reply_for_front)
        await asyncio.wait_for(server.decided(), 60)
        backup = file.parent / "backup"
        taken = await take_cluster_backup(ClusterFile.read(file), roles_of(file), backup)
        assert (taken.sources, taken.absent) == (SERVER, [FRONT])

        shutil.rmtree(own)
        async with join(file, name=FRONT, data=own) as front:
            assert await front.ask("draw") == (2,)
            health = assess_health(await fetch_statuses(ClusterFile.read(file)))
            assert not [one for one in health.findings if "lost its" in one.text]
