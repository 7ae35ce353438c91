"""One group is restored from a backup that lacks commits of the other groups."""

import json
import shutil
from pathlib import Path

import pytest

from bloomish import NodeUnavailable, OutcomeUnknown, Refused, connect
from bloomish.programs.serving.partitions import cuts
from tests.operations.cashbook import Following
from tests.programs.serving.partitions import depots
from tests.programs.serving.partitions.tripwire import start_behind_a_tripwire
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.test_group_restore import program, refusal, restore
from tests.waiting import until

SOURCE = Path(depots.__file__).read_text()
A, B, C = "0/a", "1/b", "2/c"


def names_of(*sizes):
    return [[f"s{group}-{n}" for n in range(size)] for group, size in enumerate(sizes)]


def lose_disks(site, names):
    site.stop(*names)
    for name in names:
        shutil.rmtree(site.folder / name)


def listed(site):
    commits = json.loads(site.run("admin", "commits", "list", "--format", "json")[1])["commits"]
    return [(one["group"], one["state"], one["operation"], one["arguments"]) for one in commits]


@pytest.mark.slow
@pytest.mark.sample("head office")
@pytest.mark.parametrize("sizes", [(3, 1), (1, 3)], ids=["head office", "site"])
def test_the_restore_lists_the_commits_that_the_backup_lacks(tmp_path, sizes):
    head, lost = names_of(*sizes)
    backup, later = tmp_path / "backup", tmp_path / "later"
    target = program(tmp_path, SOURCE.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *head, *lost) as site, connect(site.file, timeout=60) as client:

        def ask(*call, **options):
            return client.ask(*call, **{"timeout": 60, **options}).rows

        ask("receive", B, 100)
        ask("send", B, A, 1)
        ask("level", B)
        assert site.run("backup", backup, "--group", "s1")[0] == 0
        ask("send", B, A, 2)
        ask("buy", B, 4)
        lose_disks(site, lost)
        with pytest.raises(NodeUnavailable):
            ask("send", A, B, 1, timeout=2, idempotency_key="open")
        assert ask("level", A) == [(3,)]
        assert site.run("admin", "commits", "list") == (
            1,
            "no replica of s1 is ready, so its commits are left out\n",
        )

        assert "add `--accept-torn`" in refusal(site, backup, "--accept-loss")
        status, said = site.run("restore", backup, "--group", "s1", "--accept-torn", "--dry-run")
        assert status == 0 and "would tear 2 commits" in said
        _, said = restore(site, backup, "--accept-torn", "--dry-run", "--format=json")
        *torn, remark, summary = said.splitlines()
        assert remark.endswith("would be lost, even if it was acknowledged")  # on standard error
        *torn, summary = map(json.loads, (*torn, summary))
        calls = [(one["operation"], one["arguments"], one["other_groups"]) for one in torn]
        assert calls == [("send", [B, A, 2], ["s0"]), ("buy", [B, 4], ["s0"])]
        assert summary == {"would_tear": 2, "dry_run": True}
        status, said = restore(site, backup, "--accept-torn")
        assert status == 0 and "warning" not in said, said
        assert 'send("1/b", "0/a", 2)  with s0' in said and 'buy("1/b", 4)  with s0' in said
        site.found(*lost)
        # The first attempt may have gone on since the group came back. The call takes effect once.
        ask("send", A, B, 1, idempotency_key="open")
        ask("send", B, A, 8)
        ask("buy", B, 16)
        assert [*ask("level", A), *ask("level", B)] == [(10,), (108,)]
        assert listed(site) == [("s1", "torn", "send", [B, A, 2]), ("s1", "torn", "buy", [B, 4])]
        until(lambda: "s1 lacks its part of 2 commits with s0" in site.run("status")[1])
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        until(lambda: site.run("status")[0] == 0)

        # A later restore does not list the dismissed commits again.
        assert site.run("backup", later, "--group", "s1")[0] == 0
        ask("send", A, B, 5)
        lose_disks(site, lost)
        status, said = site.run("restore", later, "--group", "s1", "--accept-torn", "--dry-run")
        assert "would tear 1 commit;" in said and "warning" not in said
        status, said = site.run("restore", backup, "--group", "s1", "--accept-torn", "--dry-run")
        assert "would tear 6 commits" in said and "s1 has been restored since this state" in said
        assert "the discarded calls will return" in said


@pytest.mark.campaign
def test_the_restore_frees_locks_and_a_restore_of_all_groups_keeps_the_list(tmp_path):
    backup, whole = tmp_path / "backup", tmp_path / "whole"
    names = ("s0-0", "s1-0", "s2-0")
    with site_of(tmp_path, program(tmp_path, SOURCE), *names, begins=False) as site:
        tripwire = start_behind_a_tripwire(site, "s0-0", "s1-0")
        site.found(*names[1:])
        head = site.nodes["s0-0"]
        head.ask("receive", A, 100, timeout=60)
        assert site.run("backup", backup, "--group", "s1")[0] == 0
        head.ask("spread", A, B, "2/c", 1, timeout=60)
        tripwire.is_armed = True
        with pytest.raises(OutcomeUnknown):
            head.ask("send", A, B, 2, timeout=2)
        until(lambda: site.rows(cuts.LOCKS, "s0-0"))
        lose_disks(site, ["s1-0"])
        tripwire.is_armed = False
        status, said = restore(site, backup, "--accept-torn")
        assert status == 0, said
        assert head.ask("level", A, timeout=60).rows == [(98,)]
        site.found("s1-0")
        head.ask("send", A, B, 4, timeout=60)
        assert head.ask("total", {A, B, "2/c"}, timeout=60).rows == [(99,)]
        torn = [("s1", "torn", "spread", [A, B, "2/c", 1])]
        assert listed(site) == torn
        assert site.run("backup", whole)[0] == 0

    for groups in (3, 4):
        (folder := tmp_path / f"{groups} groups").mkdir()
        target = program(folder, SOURCE.replace("groups=3", f"groups={groups}"))
        names = [f"s{group}-0" for group in range(groups)]
        with site_of(folder, target, *names, begins=False) as site:
            status, said = site.run("restore", whole, "--data", folder / "{node}")
            assert status == 0, said
            site.found(*names)
            until(lambda site=site: "lacks its part" in site.run("status")[1])
            assert listed(site) == torn
            assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
            assert not listed(site)


@pytest.mark.slow
def test_a_commit_that_is_under_way_in_the_stores_of_all_groups_ends_after_their_restore(tmp_path):
    names = ("s0-0", "s1-0")
    target = program(tmp_path, SOURCE.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, *names, begins=False) as site:
        tripwire = start_behind_a_tripwire(site, *names)
        site.found("s1-0")
        head = site.nodes["s0-0"]
        head.ask("receive", A, 100, timeout=60)
        head.ask("send", A, B, 1, timeout=60)
        # Without a receipt, s0 may repeat this visit. No later probe would then pass the tripwire.
        until(lambda: not site.rows(cuts.DEBTS, "s0-0"))
        tripwire.is_armed = True
        while not site.rows(cuts.LOCKS, "s0-0"):
            with pytest.raises(NodeUnavailable):
                head.ask("send", A, B, 2, timeout=2, idempotency_key="open")

    (folder := tmp_path / "new").mkdir()
    stores = [tmp_path / name / f"{name}.sqlite" for name in names]
    with site_of(folder, target, *names, begins=False) as site:
        status, said = site.run("restore", *stores, "--data", folder / "{node}")
        assert status == 0, said
        site.found(*names)
        levels = [site.nodes["s0-0"].ask("level", key, timeout=60).rows for key in (A, B)]
        assert levels == [[(97,)], [(3,)]] and not listed(site)


@pytest.mark.slow
def test_group_0_and_a_site_are_restored_from_older_backups_beside_a_store(tmp_path):
    names, whole = ("s0-0", "s1-0", "s2-0"), tmp_path / "whole"
    target, folders = program(tmp_path, SOURCE), (tmp_path / "of s0", tmp_path / "of s1")
    with site_of(tmp_path, target, *names) as site:
        head = site.nodes["s0-0"]
        head.ask("receive", A, 100, timeout=60)
        until(lambda: site.run("backup", whole)[0] == 0)
        with Following(site, folders[0], group="s0") as first:
            with Following(site, folders[1], group="s1") as second:
                first.now(), second.now()
                head.ask("send", A, B, 1, timeout=60)
                head.ask("level", B, timeout=60)
                first.now(), second.now()
        head.ask("send", A, C, 2, timeout=60, idempotency_key="torn")
        head.ask("spread", A, B, C, 4, timeout=60)
        until(lambda: not any(site.rows(cuts.DEBTS, name) for name in names))

    (folder := tmp_path / "new").mkdir()
    store = tmp_path / "s2-0" / "s2-0.sqlite"
    with site_of(folder, target, *names, begins=False) as site:

        def run(*words):
            return site.run("restore", *words, "--data", folder / "{node}")

        status, said = run(whole, store, "--accept-torn")
        assert status == 2 and "s0, s1 would have only the calls that are in" in said
        status, said = run(whole, store, "--accept-torn", "--accept-loss", "--dry-run")
        assert status == 0 and "tear 2 commits" in said, said
        status, said = run(*folders, store)
        assert status == 2 and 'send("0/a", "2/c", 2)' in said and "add `--accept-torn`" in said
        status, said = run(*folders, store, "--accept-torn")
        assert status == 0 and "may be torn" not in said, said
        site.found(*names)
        head = site.nodes["s0-0"]
        until(lambda: "s1 lacks its part of 1 commit" in site.run("status")[1])
        assert listed(site) == [
            ("s0", "torn", "send", [A, C, 2]),
            ("s0", "torn", "spread", [A, B, C, 4]),
            ("s1", "torn", "spread", [A, B, C, 4]),
        ]
        assert site.run("admin", "commits", "dismiss", "--all")[0] == 0
        with pytest.raises(Refused, match="has dismissed an earlier attempt"):
            head.ask("send", A, C, 2, timeout=60, idempotency_key="torn")
        head.ask("spread", A, B, C, 8, timeout=60)
        levels = [head.ask("level", depot, timeout=60).rows for depot in (A, B, C)]
        assert levels == [[(83,)], [(9,)], [(14,)]]
        until(lambda: site.run("status")[0] == 0)


@pytest.mark.slow
def test_a_group_that_begins_empty_lists_its_torn_commits_and_runs_none_again(tmp_path):
    names, target = ("s0-0", "s1-0", "s2-0"), program(tmp_path, SOURCE)
    with site_of(tmp_path, target, *names) as site:
        site.nodes["s1-0"].ask("receive", B, 100, timeout=60)
        site.nodes["s1-0"].ask("send", B, C, 1, timeout=60, idempotency_key="torn")
        until(lambda: not any(site.rows(cuts.DEBTS, name) for name in 2 * names))

    (folder := tmp_path / "new").mkdir()
    stores = [tmp_path / name / f"{name}.sqlite" for name in ("s0-0", "s2-0")]
    with site_of(folder, target, *names, begins=False) as site:
        status, said = site.run("restore", *stores, "--empty", "s1", "--data", folder / "{node}")
        assert status == 0, said
        site.found(*names)
        until(lambda: "s1 lacks its part of 1 commit with s2" in site.run("status")[1])
        site.nodes["s1-0"].ask("receive", B, 99, timeout=60)
        assert site.run("admin", "commits", "dismiss", "--all", "--group", "s1")[0] == 0
        with pytest.raises(Refused, match="has dismissed an earlier attempt"):
            site.nodes["s1-0"].ask("send", B, C, 1, timeout=60, idempotency_key="torn")
        assert site.nodes["s2-0"].ask("level", C, timeout=60).rows == [(1,)]
