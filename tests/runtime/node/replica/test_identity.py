"""Disks, tokens and the keys of tasks belong to one cluster."""

import shutil
from contextlib import AsyncExitStack

import pytest

from bloomish import NodeUnavailable, SessionLost, connect, join
from bloomish.programs.log.restoring import new_identity
from bloomish.runtime.client.service.session_tokens import Token
from bloomish.runtime.network.cluster_identity import Origin
from bloomish.runtime.node.status.health import assess_health
from tests.operations.test_commands import HERE, Site
from tests.programs.test_multipaxos_scripts import elected, proposed, replica
from tests.releases.record import HERE as RELEASES
from tests.releases.scenarios import Kiosk, Wallets
from tests.releases.test_data import cluster_file, eventually, unpacked
from tests.runtime.node.status.test_health import A, B, C, status
from tests.runtime.node.support import async_test


def adoption(name: str) -> tuple:
    return (0, ("log: adopted", name))


def test_a_log_adopts_the_first_identity_that_is_an_entry() -> None:
    leader = elected()
    leader.hears("suggested_identity", ("first",))
    assert proposed(leader.beat()) == {1: adoption("first")}
    node = replica()
    before = node.rows("roll")
    node.hears("entry", (1, adoption("first")), (2, adoption("second")))
    assert node.rows("known_as") == [("first",)] and node.rows("salted_with") == [("",)]
    assert node.rows("roll") == before and node.rows("current") == [(3, 1)]


def test_a_log_with_an_identity_adopts_none() -> None:
    leader = elected()
    leader.gets("founded_as", ("ours", "salt")).hears("suggested_identity", ("other",))
    assert proposed(leader.beat()) == {}


@pytest.mark.parametrize(
    ("tables", "salt"),
    [
        ({"identity": [("",)], "adopted_identity": [("later",)]}, ""),
        ({"identity": [("restored by 0.5.0",)]}, "restored by 0.5.0"),
        ({"identity": [("restored",)], "cluster_salt": [("",)]}, ""),
    ],
)
def test_a_restore_keeps_the_keys_of_earlier_releases(tables, salt) -> None:
    made = new_identity("", tables, "new", None)
    assert made == {"identity": [("new",)], "adopted_identity": [("",)], "cluster_salt": [(salt,)]}


def test_an_adopted_identity_is_foreign_only_to_another_one() -> None:
    ours = Origin("", "ours")
    assert not any(map(ours.is_foreign_to, (Origin(), Origin(""), ours)))
    assert all(map(ours.is_foreign_to, (Origin("", "theirs"), Origin("theirs"))))
    before, after = Token.of("", 3, [("a", 1)]), Token.of("ours", 4, [("b", 2)])
    assert before | after == Token.of("ours", 4, [("a", 1), ("b", 2)])


def test_status_names_the_replica_with_the_foreign_disk() -> None:
    ours = {name: status(name, identity="ours", adopted=True) for name in (A, B)}
    assert assess_health(ours | {C: status(C, identity="")}).problems == []
    (problem,) = assess_health(ours | {C: status(C, identity="theirs", adopted=True)}).problems
    assert problem.startswith(f"{C}: has a disk of another cluster")


@pytest.mark.slow
@async_test
async def test_founders_begin_together_with_the_last_one(tmp_path, capsys, monkeypatch) -> None:
    monkeypatch.setattr("bloomish.runtime.node.replica.log_bootstrap.RETRY", 1e6)
    site = Site(tmp_path, capsys, "notes.py")
    async with site.stack:
        await site.start(A, B)
        await site.says(f"missing: {C}")
        await site.start(C)
        for name in (A, B, C):
            await site.nodes[name].ask("claim", name, timeout=60)
        assert await site.nodes[C].contents("claimed") == [(A,), (B,), (C,)]


@pytest.mark.slow
@async_test
async def test_the_disk_and_the_token_of_another_cluster_are_refused(tmp_path, capsys) -> None:
    site = Site(tmp_path, capsys, "notes.py")
    async with site.stack:
        await site.start(A, B, C, data="staging")
        token = (await site.nodes[A].ask("claim", "staging", timeout=60)).token
        await site.nodes[C].ask("note", "seen", session=token, timeout=60)
        client = await site.stack.enter_async_context(connect(A, cluster=site.file))
        await site.stop(A, B, C)
        await site.start(A, B, C)
        await site.nodes[C].ask("claim", "production", timeout=60)
        for foreign in (token, Token.of("", 1, ())):
            with pytest.raises(SessionLost, match="another cluster"):
                await site.nodes[C].ask("note", "lost", session=foreign, timeout=60)
        with pytest.raises(NodeUnavailable, match="another cluster"):
            await client.ask("note", "lost", timeout=60)

        await site.says("healthy")  # a replica that had not begun would join the other cluster
        await site.stop(C)
        await site.start(C, data="staging")
        await site.says(f"{C}: has a disk of another cluster")
        code, said = await site.run("members", "replace", C)
        assert code == 2 and "another cluster" in said
        await site.nodes[A].ask("claim", "later", timeout=60)
        assert await site.nodes[C].contents("claimed") == [("staging",)]


@pytest.mark.slow
@async_test
async def test_only_a_new_cluster_or_a_new_salt_changes_the_key_of_a_task(tmp_path, capsys) -> None:
    site, backup = Site(tmp_path, capsys, "mailing.py"), tmp_path / "backup"
    site.write("cluster.toml", A)
    versions = set()

    async def key(data: str) -> str:
        async def read() -> str:
            (log,) = (await site.nodes[A].status())["logs"]
            rows = await site.nodes[A].contents("serving.work")
            assert rows and log["version"] == log["newest"]
            versions.add(log["version"])
            return rows[0][0]

        await site.start(A, data=data)
        await site.nodes[A].ask("write", "hello", timeout=60)
        found = await eventually(read)
        await site.stop(A)
        return found

    async with site.stack:
        first = await key("first")
        shutil.copy(tmp_path / f"first/{A}/{A}.sqlite", backup)
        for data, *flags in (("restored",), ("copy", "--new-salt")):
            assert (await site.run("restore", backup, "--data", tmp_path / data / A, *flags))[
                0
            ] == 0
        assert await key("restored") == first
        assert len({first, await key("copy"), await key("other")}) == 3

        later = (
            (HERE / "mailing.py")
            .read_text()
            .replace("    write =", "    more = table(n=int)\n    write =")
        )
        (tmp_path / "mailing.py").write_text(later)
        site.file.write_text(site.file.read_text().replace(str(HERE), str(tmp_path)))
        assert await key("first") == first and len(versions) == 2


async def one_identity(nodes) -> str:
    async def read() -> str:
        (identity, *others) = {(await node.status())["identity"] for node in nodes}
        assert identity and not others
        return identity

    return await eventually(read, 60)


@pytest.mark.slow
@pytest.mark.parametrize("is_old", [False, pytest.param(True, marks=pytest.mark.campaign)])
@async_test
async def test_all_groups_have_one_identity(is_old, tmp_path) -> None:
    folder = unpacked(RELEASES / "0.5.0", "wallets-stopped", tmp_path) if is_old else tmp_path
    file = cluster_file(Wallets, folder)
    async with AsyncExitStack() as stack:
        opening = (join(file, name=name, data=folder) for name in Wallets.nodes)
        await one_identity([await stack.enter_async_context(one) for one in opening])


@pytest.mark.slow
@async_test
async def test_an_old_cluster_keeps_its_tokens_and_its_salt(tmp_path) -> None:
    folder = unpacked(RELEASES / "0.5.0", "kiosk-stopped", tmp_path)
    file = cluster_file(Kiosk, folder)
    async with AsyncExitStack() as stack:
        opening = (join(file, name=name, data=folder) for name in Kiosk.nodes)
        nodes = [await stack.enter_async_context(one) for one in opening]
        identity = await one_identity(nodes)
        for node in nodes:
            answer = await node.ask("sign_up", id(node), session=Token.of("", 1, ()), timeout=60)
            assert answer.token.cluster == identity
            assert await node.contents("serving.order.log.salted_with") == [("",)]
