"""Groups on real processes: failovers, a deposed primary, lost disks, backups and upgrades."""

import asyncio
import io
import signal
from contextlib import redirect_stderr, redirect_stdout, suppress
from functools import partial
from pathlib import Path

import pytest

from bloomish import RequestFailed, connect, launch
from bloomish.cli.main import run
from bloomish.runtime.operate import bootstrap
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from bloomish.runtime.web.console.cluster_overview import build_overview
from bloomish.runtime.web.console.traffic_history import TrafficHistory
from tests.runtime.node.group.bank import (
    ACCOUNTS,
    START,
    Customers,
    balances,
    with_durable_receipts,
)
from tests.runtime.node.replica.test_log_bootstrap import Pods
from tests.waiting import until

pytestmark = pytest.mark.slow
SHARDS = ("shard-0", "shard-1")


async def command(*words):
    def printed():
        with redirect_stdout(io.StringIO()) as text, redirect_stderr(text):
            return run([*map(str, words)]), text.getvalue()

    return await asyncio.to_thread(printed)


async def killed(cluster, name):
    cluster.kill(name)
    await cluster.wait_for("dead", name)


def test_a_bank_goes_on_without_a_disk_of_each_group_and_is_restored(tmp_path):
    file, data, backup = tmp_path / "cluster.toml", tmp_path / "data", tmp_path / "backup"
    (program := tmp_path / "durable_bank.py").write_text(with_durable_receipts())

    async def operator(*words):
        return await command(*words, "--cluster", file)

    async def is_healthy():
        return (await operator("status"))[0] == 0

    async def story():
        options = {"coordinate": True, "check": False, "cluster_file": file}
        async with (
            launch(str(program), data=data, **options) as cluster,
            cluster.connect("teller-0") as teller,
        ):
            customers = Customers(teller)
            await customers.open_accounts()
            async with customers.busy():
                lost = [await cluster.primary_of(shard) for shard in SHARDS]
                for name in lost:
                    await killed(cluster, name)
                    for path in data.glob(f"{name}.*"):
                        path.unlink()
                await customers.go_on()
                status, said = await operator("backup", backup)
                assert status == 0 and "shard-0, shard-1" in said, said
                status, said = await operator("status")
                assert status == 1 and f"the primary is {lost[0]}" not in said
                for name in lost:
                    await cluster.restart(name)
                    status, said = await operator("members", "replace", name)
                    assert status == 0 and said.count("shard-1-") in (0, 3, 4), said
            await until(is_healthy)
            for shard in SHARDS:  # now the new disks must count
                members = cluster.roles.groups[shard]
                await killed(cluster, next(one for one in members if one not in lost))
            await customers.transfer()
            await customers.check(cluster.connect)
            await killed(cluster, lost[0])
            status, said = await operator("backup", tmp_path / "none")
            assert status == 2 and "the members of shard-0 have no majority" in said
            kept = file.read_text()

        file.write_text(kept)
        status, said = await operator("restore", backup, "--data", tmp_path / "new")
        assert status == 0, said
        async with launch(str(program), data=tmp_path / "new", **options) as cluster:
            await cluster.quiet()  # the commits that were under way come to their end
            found = await balances(cluster.connect)
            assert sum(found.values()) == ACCOUNTS * START and {*found.values()} != {START}
            async with cluster.connect("teller-0") as teller:
                assert (await teller.ask("pay_in", 0, 1, timeout=120)).word == "ok"
            await until(is_healthy)
        assert not (tmp_path / "new" / "shard-0.sqlite").exists()

    asyncio.run(story())


@pytest.mark.sample("teller-0")
@pytest.mark.parametrize("unordered", ["", "teller-0"])
def test_a_backup_is_sent_to_nodes_that_wait(tmp_path, capsys, monkeypatch, unordered):
    names = (*(f"{shard}-{n}" for shard in SHARDS for n in range(3)), "teller-0")
    program = with_durable_receipts()
    backup, request = tmp_path / "backup", bootstrap.request_if_supported

    async def ask(*words):
        async with connect("teller-0", cluster=tmp_path / "cluster.toml", timeout=120) as teller:
            assert (await teller.ask(*words, timeout=120)).word == "ok"

    async def credited_balances():
        """Return the balances once the payee has its credit, which may follow the receipt."""
        found = await balances(partial(connect, cluster=tmp_path / "cluster.toml"))
        return found.get(1) != 30 and found

    async def all_but_one_start(node, verb, order, *more):
        if order != "start" or node.address != unordered:
            return await request(node, verb, order, *more)

    with Pods(tmp_path, capsys, monkeypatch, program, names, "coordinate = true\n") as pods:
        pods.start(*names)
        assert pods.run("found") == (0, "founded\n")
        asyncio.run(ask("pay_in", 0, 100))
        asyncio.run(ask("transfer", 0, 1, 30))
        assert pods.run("backup", backup)[0] == 0
        asyncio.run(ask("transfer", 0, 1, 70))
        pods.lose(*names[:-1])
        status, said = pods.run("restore", backup, "--send")
        assert status == 2 and "no store is expected at teller-0\n" in said
        assert not [*tmp_path.rglob(".*restored*")]

        pods.lose("teller-0")
        monkeypatch.setattr(bootstrap, "request_if_supported", all_but_one_start)
        status, said = pods.run("restore", backup, "--send")
        assert status == 0 and "\nrestored as the new cluster" in said, said
        asyncio.run(ask("transfer", 0, 1, 60))
        pods.says("\nhealthy")
        assert asyncio.run(until(credited_balances)) == {0: 10, 1: 90}


CELL = """
from bloomish import *

key, request, value = variables("key request value")

class Cell(Program):
    values = table(key=Key(int), value=bytes, durable=True)
    put = input(key=int, value=bytes)
    get = input(request=str, key=int)
    got = output(request=str, value=bytes)
    values(key, value) <+- put(key, value)
    got(request, value) <= get(request, key) & values(key=key, value=value)

cluster = Cluster(cell=ROLE)
"""


def cell(folder, name, role="replicated(Cell, 3)", more=""):
    text = CELL.replace("ROLE", role).replace("bytes, durable", f"bytes, {more}durable")
    text = text.replace("(key, value) <+-", "(key, value, 7) <+-") if more else text
    (folder / f"{name}.py").write_text(text)
    return str(folder / f"{name}.py")


def test_a_deposed_primary_says_nothing_and_clients_find_the_new_one(tmp_path):
    async def story():
        assert (await command("certificates", tmp_path / "tls", "client", *MEMBERS))[0] == 0
        options = {"coordinate": False, "check": False, "tls": tmp_path / "tls"}
        async with launch(cell(tmp_path, "fenced"), **options) as cluster:
            old = await cluster.primary_of("cell-0")
            async with (
                cluster.connect("cell-0", timeout=120) as reader,
                cluster.connect("cell", timeout=120) as asker,
            ):
                await reader.insert("put", [(0, b"old"), (1, long := bytes(range(256)) * 3000)])
                cluster.kill(old, signal.SIGSTOP)
                try:
                    async with cluster.connect("cell-0", timeout=120) as writer:
                        await writer.insert("put", [(0, b"new")])
                    # These requests wait in the sockets of the old primary.
                    reading = asyncio.ensure_future(reader.contents("values"))
                    asking = asyncio.ensure_future(asker.ask("get", 0))
                    await asyncio.sleep(0.2)
                finally:
                    cluster.kill(old, signal.SIGCONT)
                for answer, right in ((reading, [(0, b"new"), (1, long)]), (asking, (b"new",))):
                    with suppress(RequestFailed):  # a request may end with its connection
                        assert await answer == right
                assert await asker.ask("get", 1) == (long,)
            statuses = await fetch_statuses(cluster.file, traffic=True, timeout=30)
            listed = {
                one["name"]
                for one in build_overview(cluster.file, statuses, TrafficHistory().last_minute())[
                    "nodes"
                ]
            }
            assert listed == {"cell-0", *MEMBERS}  # the console shows the node beside its members

    asyncio.run(story())


MEMBERS = [f"cell-0-{n}" for n in range(3)]


def test_a_single_node_becomes_a_group_which_is_upgraded_and_refuses_to_go_back(tmp_path):
    options = {"coordinate": False, "data": tmp_path / "data", "check": False}

    async def rows_after(target, *put):
        async with launch(target, **options) as cluster, cluster.connect("cell-0", 120) as node:
            await node.insert("put", put)
            return await node.contents("values")

    async def story():
        assert await rows_after(cell(tmp_path, "alone", "Cell"), (1, b"a")) == [(1, b"a")]
        one = "replicated(Cell, 1)"
        assert len(await rows_after(cell(tmp_path, "group", one), (2, b"b"))) == 2
        with pytest.raises(StartFailed, match="Default"):
            await rows_after(cell(tmp_path, "misfit", one, "n=int, "))
        wider = cell(tmp_path, "wider", one, "n=Default(int, 7), ")
        assert await rows_after(wider, (1, b"c")) == [(1, b"c", 7), (2, b"b", 7)]
        with pytest.raises(StartFailed, match="put `replicated` back"):
            await rows_after(cell(tmp_path, "alone_again", "Cell"))

    asyncio.run(story())


def test_a_group_of_three_is_upgraded_one_member_at_a_time(tmp_path, capsys, monkeypatch):
    old = Path(cell(tmp_path, "old")).read_text()
    new = Path(cell(tmp_path, "new", more="n=Default(int, 7), ")).read_text()

    async def rows_after(*put):
        with suppress(RequestFailed):  # a restart breaks the connection
            async with connect("cell-0", cluster=tmp_path / "cluster.toml") as node:
                await node.insert("put", put)
                return await node.contents("values")

    with Pods(tmp_path, capsys, monkeypatch, old, MEMBERS) as pods:
        pods.start(*MEMBERS)
        assert pods.run("found")[0] == 0
        (tmp_path / "guests.py").write_text(new)
        for number, name in enumerate(MEMBERS):
            rows = asyncio.run(until(partial(rows_after, (number, b"x"))))
            assert rows == [(n, b"x") for n in range(number + 1)]
            pods.running[name].terminate()
            pods.running[name].wait()
            pods.start(name)
            until(lambda name=name: "ready on" in pods.log(name))

        async def has_switched():
            return await rows_after() == [(n, b"x", 7) for n in range(3)]

        asyncio.run(until(has_switched))
