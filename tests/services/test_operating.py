"""The commands of an operator, on services with groups and with escrow."""

import asyncio
import random
from contextlib import suppress
from functools import partial
from pathlib import Path
from unittest.mock import AsyncMock
from zipfile import ZipFile

import pytest
import yaml

from bloomish import NodeUnavailable, Refused, RemoteNode, connect
from bloomish.cli.main import run
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.network.cluster_file import ClusterFile
from tests.operations.test_commands import Site
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import async_test

BANK = Path(__file__).parent / "programs" / "two_groups.py"
ACCOUNTS = range(8)


@pytest.fixture(autouse=True)
def patient(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    caplog.set_level("CRITICAL", "bloomish")
    for name, seconds in (("ANSWER", 30.0), ("CATCH_UP", 30.0), ("QUIESCENCE", 60.0)):
        monkeypatch.setattr(f"bloomish.runtime.operate.backup.{name}", seconds)
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 30.0)


def cluster_file(path: Path, program: object, *names: str) -> Path:
    nodes = [f'{name} = "127.0.0.1:{free_port()}"' for name in names]
    path.write_text("\n".join([f'program = "{program}"', "[nodes]", *nodes, ""]))
    return path


@pytest.mark.campaign
@pytest.mark.timeout(300)
@partial(async_test, patience=280)
async def test_a_backup_of_groups_under_load_has_no_half_transfer(tmp_path, capsys) -> None:
    site, choices = Site(tmp_path, capsys), random.Random(0)
    cluster_file(site.file, BANK, "bank0-0", "bank1-0")
    new = cluster_file(tmp_path / "new.toml", BANK, "bank0-0", "bank1-0")
    enough, done = asyncio.Event(), []

    async def transfers() -> None:
        while not enough.is_set():
            with suppress(Refused):
                amount = choices.randrange(1, 50)
                done.append(
                    await bank.ask("transfer", *choices.sample(ACCOUNTS, 2), amount, timeout=50)
                )

    async def restore(backup: str, file: Path = new) -> tuple[int, str]:
        return await site.run(
            "restore", tmp_path / backup, "--data", tmp_path / "new/{node}", file=file
        )

    async with site.stack:
        await site.start("bank0-0", "bank1-0")
        bank = await site.stack.enter_async_context(connect(site.file))
        for account in ACCOUNTS:
            await bank.ask("deposit", account, 100, timeout=50)
        async with asyncio.TaskGroup() as load:
            for _ in range(4):
                load.create_task(transfers())
            for name in ("early", "late"):
                goal = len(done) + 30
                while len(done) < goal:
                    await asyncio.sleep(0.01)
                await bank.ask("deposit", 0, 1, timeout=50)
                status, said = await site.run("backup", tmp_path / name)
                assert status == 0 and "from bank0-0, bank1-0" in said
            enough.set()
        await site.stop("bank0-0", "bank1-0")

        with ZipFile(tmp_path / "mixed", "w") as mixed:
            for name, member in (("early", "group-0.sqlite"), ("late", "group-1.sqlite")):
                with ZipFile(tmp_path / name) as archive:
                    mixed.writestr(member, archive.read(member))
        (tmp_path / "cut").write_bytes((tmp_path / "late").read_bytes()[:-5000])
        one_group = cluster_file(tmp_path / "one.toml", BANK, "bank0-0")
        for refused, why in (
            (("mixed",), "do not show one moment"),
            (("cut",), "is damaged"),
            (("old/bank0-0/bank0-0.sqlite",), "has one log"),
            (("late", one_group), "no replica of bank1"),
        ):
            status, said = await restore(*refused)
            assert status == 2 and why in said and not (tmp_path / "new").exists()

        assert (await restore("late"))[0] == 0
        await site.start("bank0-0", "bank1-0", data="new", file=new)
        bank = await site.stack.enter_async_context(connect(new))
        balances = [(await bank.ask("statement", one, timeout=50)).rows[0][0] for one in ACCOUNTS]
        assert sum(balances) == 802 and balances != [102, *[100] * 7]
        for account in ACCOUNTS[1:]:  # no key is locked, and commits pass between the new groups
            await bank.ask("transfer", account, 0, balances[account], timeout=50)
        assert (await bank.ask("statement", 0, timeout=50)).rows == [(802,)]

        new.write_text(f'{new.read_text()}bank1-1 = "127.0.0.1:{free_port()}"')
        await site.start("bank1-1", data="new", file=new)
        assert (await site.run("members", "add", "bank1-1", file=new))[0] == 0
        _, said = await site.run("members", "list", file=new)
        assert said == "bank0: bank0-0\nbank1: bank1-0, bank1-1\n"

        await site.stop("bank1-1")
        site.file = new
        await site.says("of bank1 has no majority")
        stuck = [bank.ask("transfer", 0, one, 1, timeout=50) for one in ACCOUNTS[1:]]
        stuck += [bank.ask("transfer", one, 0, 0, timeout=50) for one in ACCOUNTS[1:]]
        waiting = asyncio.gather(*stuck)
        await site.says("waits for bank1")
        await site.start("bank1-1", data="new", file=new)
        await waiting


@pytest.mark.parametrize(
    ("first", "second", "why"),
    [
        ({}, {}, ""),
        ({cuts.INCURRED: [(1, 3)]}, {cuts.LOWS: [("a", 2)], cuts.SEEN: [("a", 1), ("a", 2)]}, ""),
        ({cuts.INCURRED: [(1, 3)]}, {cuts.SEEN: [("a", 0), ("a", 2)]}, "between a and b"),
        ({cuts.INCURRED: [(1, 2)]}, {cuts.SEEN: [("a", 0), ("a", 2)]}, "between a and b"),
        ({cuts.SEEN: [("b", 0)]}, {}, "between b and a"),
        ({}, {cuts.LOCKS: [("key", "id")]}, "b has a commit under way"),
        ({cuts.CLOSINGS: [("another", 1, 0.0)]}, {}, "a has not paused"),
    ],
)
def test_copies_show_one_moment_only_if_nothing_is_between_them(first, second, why) -> None:
    paused = {cuts.CLOSINGS: [("now", 1, 0.0)]}
    found = cuts.why_no_cut({"a": paused | first, "b": paused | second}, "now")
    assert found.endswith(why) and bool(found) == bool(why)


@pytest.mark.slow
@async_test
async def test_a_restore_keeps_early_sales_and_clears_all_rights(
    tmp_path, capsys, monkeypatch
) -> None:
    site, shop = Site(tmp_path, capsys), "bloomish.programs.services.shop"
    cluster_file(site.file, shop, "shop-0")
    async with site.stack:
        await site.start("shop-0")
        node = site.nodes["shop-0"]
        await node.ask("restock", "tea", 100, timeout=50)
        for _ in range(3):
            await node.ask("buy", "ada", {"tea": 1}, timeout=50)
        assert await node.contents("serving.valid_right")
        with monkeypatch.context() as patch:
            patch.setattr(RemoteNode, "flush", AsyncMock(side_effect=NodeUnavailable("cut off")))
            status, said = await site.run("backup", tmp_path / "backup")
            assert status == 1 and "shop-0 may have answered calls" in said
        assert (await site.run("backup", tmp_path / "backup"))[0] == 0
        await site.stop("shop-0")
        assert (await site.run("restore", tmp_path / "backup", "--data", tmp_path / "new/{node}"))[
            0
        ] == 0
        await site.start("shop-0", data="new")
        node = site.nodes["shop-0"]
        assert await node.contents("serving.valid_right") == []
        await node.ask("buy", "bo", {"tea": 97}, timeout=50)
        with pytest.raises(Refused, match="sold_out"):
            await node.ask("buy", "bo", {"tea": 1}, timeout=50)


def export(engine: str, folder: Path, *words: str) -> int:
    file = folder / "cluster.toml"
    if not file.exists():
        file.write_text(f'# mine\nprogram = "{BANK}"\n[nodes]\n[limits]\nclients = 7\n')
    return run(["export", engine, str(folder / "out"), f"--cluster={file}", "--insecure", *words])


@pytest.mark.parametrize("count", [3, 4, 6])
def test_systemd_gets_replicas_and_leaders_on_different_machines(tmp_path, capsys, count) -> None:
    machines = [f"db{number}" for number in range(count)]
    assert export("systemd", tmp_path, "--machines", ",".join(machines)) == 0
    file = ClusterFile.read(tmp_path / "cluster.toml")
    assert file.limits == {"clients": 7} and file.path.read_text().startswith("# mine")
    hosts = [[file.nodes[f"bank{group}-{n}"][0] for n in range(3)] for group in range(2)]
    assert [len(set(group)) for group in hosts] == [3, 3] and hosts[0][0] != hosts[1][0]
    assert {*hosts[0], *hosts[1]} == set(machines) and len(set(file.nodes.values())) == 6
    assert len(list((tmp_path / "out").glob("*.service"))) == 6
    assert export("systemd", tmp_path) == 0 and not capsys.readouterr().err
    assert export("systemd", tmp_path, "--machines", "a,b,c") == 2
    assert "lists nodes already" in capsys.readouterr().err


@pytest.mark.parametrize("machines", ["a,b", "a,b,a", "a,b,", 'a,b,c"', "a,b,c:7000"])
def test_machines_that_cannot_hold_a_group_are_refused(tmp_path, capsys, machines) -> None:
    assert export("systemd", tmp_path, "--machines", machines) == 2
    assert "help:" in capsys.readouterr().err and not (tmp_path / "out").exists()
    assert "bank0" not in (tmp_path / "cluster.toml").read_text()


def test_systemd_warns_of_a_placement_by_hand(tmp_path, capsys) -> None:
    hosts = {"bank0-0": "a", "bank0-1": "b", "bank0-2": "b", "bank1-0": "a", "bank1-1": "c"}
    nodes = [f'{name} = "{host}:{7000 + n}"' for n, (name, host) in enumerate(hosts.items())]
    (tmp_path / "cluster.toml").write_text("\n".join([f'program = "{BANK}"', "[nodes]", *nodes]))
    assert export("systemd", tmp_path) == 0
    assert capsys.readouterr().err.splitlines() == [
        "warning: bank0-0, bank1-0 will lead their logs, all on a",
        "warning: bank0-1, bank0-2 are replicas of one log, and all fail with b",
    ]


@pytest.mark.slow
def test_kubernetes_keeps_replicas_apart_and_spreads_leaders(tmp_path) -> None:
    validate = pytest.importorskip("kubernetes_validate").validate
    assert export("kubernetes", tmp_path) == 0
    assert len(ClusterFile.read(tmp_path / "out" / "cluster.toml").nodes) == 6
    sets = [[*yaml.safe_load_all((tmp_path / f"out/bank{n}.yaml").read_text())][-1] for n in (0, 1)]
    validate(sets[0], "1.32", strict=True)
    pods = [one["spec"]["template"] for one in sets]

    def selected(term: dict) -> list[dict]:
        wanted = term["labelSelector"]["matchLabels"].items()
        assert term["topologyKey"] == "kubernetes.io/hostname"
        return [pod for pod in pods if wanted <= pod["metadata"]["labels"].items()]

    for pod in pods:
        apart = pod["spec"]["affinity"]["podAntiAffinity"]
        assert selected(*apart["requiredDuringSchedulingIgnoredDuringExecution"]) == [pod]
        (spread,) = pod["spec"]["topologySpreadConstraints"]
        assert selected(spread) == pods
        assert spread["matchLabelKeys"] == ["apps.kubernetes.io/pod-index"]
