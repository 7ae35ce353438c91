"""Group 0, or several groups, are restored while the other groups keep running."""

import json
import re
import shutil

import pytest

from bloomish import BloomishError, Refused, connect
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.node.safety_checks import group_generations
from tests.operations.cashbook import Following
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_group_restore import program, refusal, restore
from tests.runtime.operate.test_shared_tables import SOURCE as SHOPS
from tests.runtime.operate.test_torn_restore import SOURCE as DEPOTS
from tests.runtime.operate.test_torn_restore import A, B, C, listed, lose_disks, names_of
from tests.waiting import until

NAMES = ("s0-0", "s1-0", "s2-0")


def wait_for_receipts(site):
    until(lambda: not any(site.rows(cuts.DEBTS, name) for name in 2 * [*site.nodes]))


def back_up(site, group):
    wait_for_receipts(site)
    backup = site.folder / f"{group}.backup"
    assert site.run("backup", backup, "--group", group)[0] == 0
    return backup


def refusal_as_json(site, source, group="s1"):
    status, said = restore(site, source, "--dry-run", "--format=json", group=group)
    assert status == 2, said
    return [json.loads(line) for line in said.splitlines() if line.startswith("{")]


def printed_calls(said):
    return re.findall(r"^ *(\w+)  torn .*Z  (.*)  with", said, re.M)


@pytest.mark.slow
def test_two_sites_are_restored_from_different_moments_beside_group_0(tmp_path):
    target, folder = program(tmp_path, DEPOTS), tmp_path / "of s2"
    with site_of(tmp_path, target, *NAMES) as site, connect(site.file, timeout=60) as client:

        def ask(*call, **options):
            return client.ask(*call, timeout=60, **options).rows

        ask("receive", A, 100)
        ask("send", A, B, 32)
        first = back_up(site, "s1")
        ask("send", B, C, 1, idempotency_key="torn")  # only the backup of s2 has this commit
        wait_for_receipts(site)
        with Following(site, folder, group="s2") as following:
            following.now()
        ask("spread", A, B, C, 2)
        ask("send", B, C, 4)  # no disk that is left has this one
        ask("send", B, A, 8)
        wait_for_receipts(site)
        lose_disks(site, NAMES[1:])

        both = folder, "--group", "s2"
        assert "are lost, too, add `--group s2`" in refusal(site, first)
        said = refusal(site, first, *both[1:])
        assert "these files have no state of s2" in said and "add `--empty s2`" in said
        assert "add `--group s1 --group s2`" in site.run("restore", first, folder, "--dry-run")[1]
        torn = [
            ("s1", 'send("1/b", "2/c", 1)'),
            ("s1", 'spread("0/a", "1/b", "2/c", 2)'),
            ("s2", 'spread("0/a", "1/b", "2/c", 2)'),
            ("s1", 'send("1/b", "0/a", 8)'),
        ]
        assert sorted(printed_calls(refusal(site, first, *both))) == sorted(torn)
        status, said = restore(site, first, *both, "--accept-torn")
        assert status == 0 and sorted(printed_calls(said)) == sorted(torn), said
        assert "is lost, even if it was acknowledged" in said

        site.found(*NAMES[1:])
        until(lambda: "s2 lacks its part of 1 commit" in site.run("status")[1])
        assert len(listed(site)) == len(torn)
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        with pytest.raises(Refused, match="has dismissed an earlier attempt"):
            ask("send", B, C, 1, idempotency_key="torn")
        ask("spread", A, B, C, 16)
        ask("send", C, B, 3)
        assert [ask("level", depot) for depot in (A, B, C)] == [[(40,)], [(51,)], [(14,)]]
        until(lambda: site.run("status")[0] == 0)

        # A backup of all groups stands for each lost one, and this restore tears nothing.
        until(lambda: site.run("backup", tmp_path / "all")[0] == 0)
        lose_disks(site, NAMES[:2])
        status, said = restore(site, tmp_path / "all", "--group", "s0")
        assert status == 0 and "warning" not in said, said
        site.found(*NAMES[:2])
        ask("spread", A, B, C, 1)
        assert [ask("level", depot) for depot in (A, B, C)] == [[(38,)], [(52,)], [(15,)]]
        until(lambda: site.run("status")[0] == 0)


@pytest.mark.slow
@pytest.mark.sample("s1")
@pytest.mark.parametrize("saved", ["s0", "s1"])
def test_a_site_begins_empty_beside_a_restored_group_and_a_running_one(tmp_path, saved):
    with site_of(tmp_path, program(tmp_path, SHOPS), *NAMES) as site:
        site.nodes["s0-0"].ask("set_price", "tea", 2, timeout=60)
        site.nodes["s0-0"].ask("move", A, C, timeout=60)
        site.nodes["s0-0"].ask("move", B, C, timeout=60)
        backup = back_up(site, saved)
        lose_disks(site, [f"{saved}-0", "s2-0"])

        assert "cannot begin without rows" in refusal(site, backup, "--empty", "s0")
        assert "`--empty` needs a group" in refusal(site, backup, "--empty", "s1")
        status, said = restore(site, backup, "--empty", "s2", "--accept-torn", group=saved)
        assert status == 0 and "all rows of s2 are lost" in said, said
        assert printed_calls(said) == [("s2", 'move("0/a", "2/c")'), ("s2", 'move("1/b", "2/c")')]
        site.found(f"{saved}-0", "s2-0")
        until(lambda: "s2 lacks its part of 2 commits" in site.run("status")[1])
        site.nodes["s2-0"].ask("move", C, B, timeout=60)
        site.nodes["s2-0"].ask("move", A, "2/d", timeout=60)
        until(lambda: sorted(site.rows("stock", "s2-0")) == [(C, -1), ("2/d", 1)])
        until(lambda: site.rows("prices", "s2-0") == [("tea", 2)])
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        until(lambda: site.run("status")[0] == 0)


@pytest.mark.slow
@pytest.mark.sample("one replica")
@pytest.mark.parametrize("size", [1, 3], ids=["one replica", "three replicas"])
def test_group_0_is_restored_while_the_sites_run(tmp_path, monkeypatch, size):
    monkeypatch.setattr(group_generations, "PERIOD", 0.2)
    head, (shop,) = names_of(size, 1)
    target = program(tmp_path, SHOPS.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *head, shop) as site, connect(site.file, timeout=60) as shops:

        def set_price(cents):
            shops.ask("set_price", "tea", cents, timeout=60)
            until(lambda: site.rows("prices", shop) == [("tea", cents)])

        set_price(2)
        backup = back_up(site, "s0")
        shops.ask("move", A, B, timeout=60)
        set_price(3)
        wait_for_receipts(site)
        site.stop(*head)
        (old := tmp_path / "old").mkdir()
        for name in head:
            shutil.move(tmp_path / name, old)

        assert printed_calls(refusal(site, backup, group="s0")) == [("s0", 'move("0/a", "1/b")')]
        said = refusal(site, backup, "--accept-torn", group="s0")
        assert 's1 would lose 1 row of prices: prices("tea", 3)' in said
        assert "shut out" not in said
        status, said = restore(site, backup, "--accept-torn", "--rewind-copies", group="s0")
        assert status == 0 and said.count("will go back in time") == 1, said
        site.found(*head)
        until(lambda: site.rows("prices", shop) == [("tea", 2)])
        lacked = "1 commit with s1, which took effect there, and 2 changes of the copied tables"
        until(lambda: f"s0 lacks its part of {lacked}" in site.run("status")[1])
        assert sorted(call for _, _, *call in listed(site)) == [
            ["delete prices", ["tea", 2]],
            ["move", [A, B]],
            ["put prices", ["tea", 3]],
        ]
        set_price(4)  # the client has the session of the lost group, and needs no new connection
        shops.ask("move", A, B, timeout=60)
        until(lambda: site.rows("stock", shop) == [(B, 2)])
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        site.stop(*head, shop)
        site.found(shop, *head)
        until(lambda: site.run("status")[0] == 0)

        # The old disk is shut out, and does no harm to its successor.
        site.stop(head[0])
        (tmp_path / head[0]).rename(tmp_path / "new")
        shutil.move(old / head[0], tmp_path)
        with pytest.raises(BloomishError, match="has a disk from before that"):
            site.start(head[0])
        shutil.rmtree(tmp_path / head[0])
        (tmp_path / "new").rename(tmp_path / head[0])
        site.found(head[0])
        set_price(5)
        until(lambda: site.run("status")[0] == 0)


@pytest.mark.slow
def test_a_commit_that_a_running_group_has_forgotten_is_listed(tmp_path):
    target = program(tmp_path, DEPOTS.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *NAMES[:2]) as site:
        site.nodes["s0-0"].ask("receive", A, 100, timeout=60)
        site.nodes["s0-0"].ask("send", A, B, 1, timeout=60)
        wait_for_receipts(site)
        site.stop("s1-0")
        older = shutil.copytree(tmp_path / "s1-0", tmp_path / "older")
        site.found("s1-0")
        site.nodes["s0-0"].ask("send", A, B, 2, timeout=60)
        backup = back_up(site, "s0")
        lose_disks(site, NAMES[:2])
        older.rename(tmp_path / "s1-0")
        site.found("s1-0")  # no group is left that knows better

        torn = [("s1", 'send("0/a", "1/b", 2)')]
        said = refusal(site, backup, group="s0")
        assert printed_calls(said) == torn and "start s1 with its latest disks" in said
        status, said = restore(site, backup, "--accept-torn", group="s0")
        assert status == 0, said
        site.found("s0-0")
        until(lambda: "s1 lacks its part of 1 commit with s0" in site.run("status")[1])
        site.nodes["s0-0"].ask("send", A, B, 4, timeout=30)
        assert site.nodes["s1-0"].ask("level", B, timeout=60).rows == [(5,)]


def back_up_a_discarded_history(site, group, discarded):
    """Make some calls, back up a group, and put back the data folders from before these calls."""
    names = NAMES[:2]
    site.stop(*names)
    for name in names:
        shutil.copytree(site.folder / name, site.folder / "older" / name)
    site.found(*names)
    discarded()
    backup = back_up(site, group)
    site.stop(*names)
    for name in names:
        (site.folder / name).rename(site.folder / f"discarded {name}")
        (site.folder / "older" / name).rename(site.folder / name)
    site.found(*names)
    return backup


@pytest.mark.slow
@pytest.mark.sample("equal")
@pytest.mark.parametrize("amounts", [(8, 16), (8,), (8, 16, 32)], ids=["equal", "fewer", "more"])
def test_the_commits_of_two_histories_are_listed_once(tmp_path, amounts):
    target = program(tmp_path, DEPOTS.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *NAMES[:2]) as site:

        def send(*amounts):
            for amount in amounts:
                site.nodes["s0-0"].ask("send", A, B, amount, timeout=60)
            wait_for_receipts(site)

        site.nodes["s0-0"].ask("receive", A, 200, timeout=60)
        send(1)
        backup = back_up_a_discarded_history(site, "s1", lambda: send(2, 4))
        send(*amounts)
        assert site.run("status")[0] == 0
        lose_disks(site, ["s1-0"])
        if len(amounts) == 2:  # otherwise the numbers differ, and the nodes notice it
            (tmp_path / "discarded s1-0").rename(tmp_path / "s1-0")
            site.found("s1-0")
            until(lambda: "s1 seems to run with a disk of a discarded" in site.run("status")[1])
            assert site.run("status")[0] == 1
            lose_disks(site, ["s1-0"])

        lacking = [("s0", 2), ("s0", 4), *(("s1", amount) for amount in amounts)]
        torn = {(role, f'send("0/a", "1/b", {amount})') for role, amount in lacking}
        said = refusal(site, backup)
        assert "are of two histories" in said and {*printed_calls(said)} == torn
        *data, summary = refusal_as_json(site, backup)
        assert {(one["group"], one["arguments"][2]) for one in data} == {*lacking}
        assert summary == {"would_tear": len(torn), "dry_run": True, "refused": True}
        assert restore(site, backup, "--accept-torn")[0] == 0
        site.found("s1-0")
        until(lambda: len(listed(site)) == len(torn))
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        until(lambda: site.run("status")[0] == 0)
        send(64)
        assert site.nodes["s1-0"].ask("level", B, timeout=60).rows == [(1 + 2 + 4 + 64,)]

        backup = back_up(site, "s0")
        lose_disks(site, ["s0-0"])
        status, said = restore(site, backup, group="s0")
        assert status == 0 and not printed_calls(said), said


@pytest.mark.slow
def test_the_copied_rows_of_two_histories_are_listed(tmp_path):
    target = program(tmp_path, SHOPS.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *NAMES[:2]) as site:

        def set_prices(*prices):
            for cents in prices:
                site.nodes["s0-0"].ask("set_price", "tea", cents, timeout=60)
            until(lambda: site.rows("prices", "s1-0") == [("tea", prices[-1])])

        set_prices(1)
        backup = back_up_a_discarded_history(site, "s0", lambda: set_prices(*range(10, 60)))
        set_prices(2)
        lose_disks(site, ["s0-0"])
        said = refusal(site, backup, group="s0")
        assert "of a discarded history" in said and "add `--rewind-copies`" in said
        lost = [["delete prices", ["tea", 59]], ["put prices", ["tea", 2]]]
        *data, _ = refusal_as_json(site, backup, "s0")
        assert [[one["operation"], one["arguments"]] for one in data] == lost
        assert restore(site, backup, "--rewind-copies", group="s0")[0] == 0
        site.found("s0-0")
        until(lambda: "s0 lacks 2 changes of the copied tables" in site.run("status")[1])
        assert sorted(call for _, _, *call in listed(site)) == lost
        until(lambda: site.rows("prices", "s1-0") == [("tea", 59)])
