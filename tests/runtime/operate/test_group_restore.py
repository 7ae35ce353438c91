"""One group of a partitioned service is backed up and restored alone."""

import shutil
from contextlib import ExitStack

import pytest

from bloomish import BloomishError, connect
from bloomish.programs.serving.partitions import cuts
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.call_results import CursorExpired
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.safety_checks import group_generations
from bloomish.runtime.node.startup import NodeOptions
from tests.operations.advice.site import RunningNode
from tests.operations.cashbook import Following
from tests.programs.serving.partitions.test_sites import SOURCE
from tests.programs.serving.partitions.tripwire import start_behind_a_tripwire
from tests.runtime.operate.edits.sites import Site, site_of
from tests.waiting import until

SHOP = "1/oslo"
WITHOUT_COMMITS = """
from bloomish import *
shop, word = variables("shop word")

class Notes(Service):
    partition(by="shop", groups=3, place="prefix")
    notes = table(shop=str, word=str)
    note = operation(shop=str, word=str)
    notes(shop, word) <+ note(shop, word)
    change_feed(notes)

cluster = Cluster(s=Notes)
"""


def program(folder, source):
    (path := folder / "program.py").write_text(source)
    return path


def restore(site, source, *options, group="s1"):
    return site.run("restore", source, "--group", group, "--data", site.folder / "{node}", *options)


def refusal(site, source, *options, group="s1"):
    status, said = restore(site, source, *options, group=group)
    assert status == 2, said
    if "shut out already" not in said:
        assert restore(site, source, *options, "--dry-run", group=group)[0] == 2
    return said


def lose_disk(site):
    site.stop("s1-0")
    shutil.rmtree(site.folder / "s1-0")


def restore_and_start(site, source, *options):
    status, said = restore(site, source, *options)
    assert status == 0, said
    site.start("s1-0")


@pytest.mark.slow
def test_a_followed_group_is_restored_unless_a_commit_would_tear(tmp_path):
    backups, early = tmp_path / "backups", tmp_path / "early.backup"
    target = program(tmp_path, SOURCE.replace("groups=3", "groups=2"))
    with site_of(tmp_path, target, "s0-0", "s1-0") as site, connect(site.file, timeout=60) as chain:

        def sell():
            return chain.ask("sell", SHOP, "tea", timeout=60).rows[0].sale

        def takings():
            return chain.ask("takings", SHOP, timeout=60).rows[0][0]

        def after_all_commits(backup):
            until(lambda: not any(site.rows(cuts.DEBTS, name) for name in 2 * [*site.nodes]))
            return backup.now()

        chain.ask("set_price", "tea", 3)
        chain.ask("receive", SHOP, "tea", 10)
        sale = sell()
        assert site.run("backup", early, "--group", "s1")[0] == 0
        assert "is a backup of s1" in site.run("backup", early, "--group", "s0")[1]
        with Following(site, backups, group="s1") as backup:
            backup.now()
            chain.ask("exchange", SHOP, sale, "0/rome")
            chain.ask("set_price", "tea", 5)
            sell()
            moment = after_all_commits(backup)
            sell()
            backup.now()
            until(lambda: "backup: has all changes of s1" in site.run("status")[1])
        assert len(backup.index.copies) == 1
        sell()
        assert takings() == 18
        assert "still run: s1-0\n  help: stop all" in refusal(site, backups)
        site.stop("s0-0")
        assert "still run: s1-0\n  help: first bring back s0," in refusal(site, backups)
        site.start("s0-0")
        assert "no group would keep running" in refusal(site, backups, "--group", "s0")

        site.stop("s1-0")
        (tmp_path / "s1-0").rename(tmp_path / "old")
        assert "would tear a commit" in refusal(site, early)
        site.stop("s0-0")
        assert "No answer comes from s0-0" in refusal(site, backups)
        site.start("s0-0")
        (tmp_path / "old").rename(tmp_path / "s1-0")
        site.start("s1-0")  # a refused restore has shut out nothing
        assert takings() == 18

        lose_disk(site)
        restore_and_start(site, backups)
        assert takings() == 13
        lose_disk(site)
        restore_and_start(site, backups, "--until", moment)
        assert takings() == 8
        with Following(site, backups, group="s1") as backup:
            until(lambda: len(backup.index.copies) == 2)
            chain.ask("set_price", "tea", 7)
            chain.ask("exchange", SHOP, sell(), "0/rome")
            after_all_commits(backup)
        lose_disk(site)
        restore_and_start(site, backups)
        assert takings() == 15
        assert site.rows("stock", "s0-0") == [("tea", "0/rome", 2)]
        assert site.run("backup", tmp_path / "all.backup")[0] == 0
        lose_disk(site)
        restore_and_start(site, tmp_path / "all.backup")
        assert takings() == 15
        with pytest.raises(BloomishError, match="has the backup of s1"):
            with Following(site, backups, group="s0") as backup:
                backup.now()


@pytest.mark.slow
def test_a_predecessor_that_was_cut_off_is_shut_out(tmp_path, monkeypatch):
    monkeypatch.setattr(group_generations, "PERIOD", 0.2)
    target = program(tmp_path, WITHOUT_COMMITS)
    backup = tmp_path / "s1.backup"
    names = ("s0-0", "s1-0", "s2-0")
    with site_of(tmp_path, target, *names, begins=False) as site, ExitStack() as stack:
        site.start(*names)
        with connect(site.file, timeout=60) as notes:
            notes.ask("note", SHOP, "kept")
            cursor = notes.snapshot().cursor
        site.stop("s1-0")

        # The old disk goes on with other addresses, at which no other group answers.
        (folder := tmp_path / "cut off").mkdir()
        (tmp_path / "s1-0").rename(folder / "s1-0")
        old = Site(folder, target, names, stack)
        old.start("s1-0")
        assert old.run("backup", backup, "--group", "s1")[0] == 0
        old.nodes["s1-0"].ask("note", SHOP, "lost")
        with pytest.raises(RequestFailed):  # this call waits in the queue to the predecessor
            site.nodes["s0-0"].ask("note", SHOP, "queued", timeout=0.3)

        assert "has the rows of s1, not" in refusal(old, backup, "--data", folder / "x", group="s2")
        site.stop("s2-0")  # without commits, only group 0 must answer
        restore_and_start(site, backup)
        old.nodes["s1-0"].ask("note", SHOP, "lost, too")
        site.start("s2-0")
        with connect(site.file, timeout=60) as notes:
            notes.ask("note", SHOP, "new")
            with pytest.raises(CursorExpired):
                next(iter(notes.changes(after=cursor)))
        assert sorted(site.rows("notes", "s1-0")) == [(SHOP, "kept"), (SHOP, "new")]

        # A folder that has followed the restored group takes nothing from its predecessor.
        with Following(site, tmp_path / "followed", group="s1") as following:
            following.now()
        with Following(old, tmp_path / "followed", group="s1") as following:
            until(lambda: "from before the last restore" in "".join(following.warnings))
        copies = following.index.copies
        assert len({copy.cluster for copy in copies}) == 1

        # Group 0 comes within reach of the predecessor.
        site.stop("s0-0")
        (tmp_path / "s0-0").rename(folder / "s0-0")
        old.start("s0-0")
        until(lambda: "no replica of the group s1 answers" in old.run("status")[1])
        old.stop("s0-0", "s1-0")
        with pytest.raises(BloomishError, match="has a disk from before that"):
            old.start("s1-0")


@pytest.mark.slow
def test_a_group_is_sent_and_then_all_are_restored_with_the_folder_of_group_0(tmp_path):
    target = program(tmp_path, SOURCE.replace("groups=3", "groups=2"))
    backup, folder = tmp_path / "s1.backup", tmp_path / "s0"
    with site_of(tmp_path, target, "s0-0", "s1-0") as site, ExitStack() as stack:
        site.nodes["s1-0"].ask("receive", SHOP, "tea", 2, timeout=60)
        assert site.run("backup", backup, "--group", "s1")[0] == 0
        lose_disk(site)
        options = NodeOptions(tmp_path / "s1-0", waits_for_founding=True)
        waiting = RunningNode(ClusterFile.read(site.file), "s1-0", options, None)
        with ExitStack() as running:
            running.callback(waiting.stop)
            status, said = site.run("restore", backup, "--group", "s1", "--send")
            assert status == 0, said
            with Following(site, folder, group="s0") as following:
                following.now()
                site.nodes["s0-0"].ask("set_price", "tea", 3, timeout=60)
                following.now()
        site.stop("s0-0")

        (tmp_path / "new").mkdir()
        new = Site(tmp_path / "new", target, ("s0-0", "s1-0"), stack)
        store = tmp_path / "s1-0" / "s1-0.sqlite"
        status, said = new.run("restore", folder, store, "--data", new.folder / "{node}")
        assert status == 0, said
        new.start("s0-0", "s1-0")
        assert new.rows("items", "s0-0") == [("tea", 3)]
        until(lambda: new.rows("items", "s1-0"))
        assert new.nodes["s1-0"].ask("sell", SHOP, "tea", timeout=60).rows[0].cents == 3
        assert new.rows("stock", "s1-0") == [("tea", SHOP, 1)]


@pytest.mark.campaign
def test_a_group_without_a_backup_is_founded_anew_and_is_then_upgraded(tmp_path):
    source = WITHOUT_COMMITS.replace("groups=3", "groups=2")
    with site_of(
        tmp_path, program(tmp_path, source), "s0-0", "s1-0", settings='name = "s"'
    ) as site:
        site.nodes["s1-0"].ask("note", SHOP, "lost", timeout=60)
        lose_disk(site)
        options = NodeOptions(tmp_path / "s1-0", waits_for_founding=True)
        waiting = RunningNode(ClusterFile.read(site.file), "s1-0", options, None)
        with ExitStack() as running:
            running.callback(waiting.stop)
            assert site.run("found", "--role", "s1")[0] == 0
            site.nodes["s0-0"].ask("note", SHOP, "first", timeout=60)
            assert site.run("backup", tmp_path / "backup", "--group", "s1")[0] == 0
        shutil.rmtree(tmp_path / "s1-0")
        restore_and_start(site, tmp_path / "backup")

        (later := tmp_path / "later.py").write_text(
            source.replace("    change_feed", "    tags = table(shop=str)\n    change_feed")
        )
        site.install(later)
        for name in ("s1-0", "s0-0"):
            site.stop(name)
            site.start(name)
        with connect(site.file, timeout=60) as notes:
            notes.ask("note", SHOP, "second")
        until(lambda: site.run("status")[0] == 0)
        assert sorted(site.rows("notes", "s1-0")) == [(SHOP, "first"), (SHOP, "second")]
        assert site.rows("tags", "s1-0") == []


@pytest.mark.campaign
def test_a_group_0_without_copies_begins_anew_only_by_an_order(tmp_path):
    source = WITHOUT_COMMITS.replace("groups=3", "groups=2")
    with site_of(tmp_path, program(tmp_path, source), "s0-0", "s1-0") as site, ExitStack() as stack:
        site.nodes["s0-0"].ask("note", SHOP, "kept", timeout=60)
        site.stop("s0-0")
        shutil.rmtree(tmp_path / "s0-0")
        with pytest.raises(
            (BloomishError, RequestFailed), match="s0 has run before, as s1-0 knows"
        ):
            site.start("s0-0")
            site.nodes["s0-0"].status()
        site.stop(*site.nodes.keys() - {"s1-0"})
        options = NodeOptions(tmp_path / "s0-0", waits_for_founding=True)
        stack.callback(RunningNode(ClusterFile.read(site.file), "s0-0", options, None).stop)
        assert site.run("found", "--role", "s0")[0] == 0
        site.nodes["s1-0"].ask("note", "0/rome", "new", timeout=60)
        until(lambda: site.run("status")[0] == 0)
        assert site.rows("notes", "s1-0") == [(SHOP, "kept")]


@pytest.mark.campaign
def test_a_commit_that_was_under_way_ends_in_all_its_groups(tmp_path):
    with site_of(tmp_path, program(tmp_path, SOURCE), "s0-0", "s1-0", "s2-0", begins=False) as site:
        site.found("s0-0", "s2-0")
        start_behind_a_tripwire(site, "s1-0", "s2-0").is_armed = True
        with connect(site.file, timeout=60) as chain:
            chain.ask("set_price", "tea", 3)
            chain.ask("receive", SHOP, "tea", 1)
            (sale,) = chain.ask("sell", SHOP, "tea").rows
        until(lambda: site.rows("items", "s2-0"))
        with pytest.raises(RequestFailed):
            site.nodes["s1-0"].ask("void", SHOP, sale.sale, "2/rome", timeout=2)
        until(lambda: site.rows(cuts.LOCKS, "s1-0"))
        assert site.run("backup", tmp_path / "backup", "--group", "s1")[0] == 0
        lose_disk(site)
        restore_and_start(site, tmp_path / "backup")
        until(lambda: not site.rows("sales", "s1-0"))
        until(lambda: site.rows("stock", "s2-0") == [("tea", "2/rome", 1)])
        assert site.run("backup", tmp_path / "all.backup")[0] == 0


def debts(peer, incurred=0, unpaid=(), logged=(), receipts=()):
    """Return the tables of a group that has commits with the group number `peer`."""
    return {
        cuts.INCURRED: [(peer, incurred)],
        cuts.DEBTS: [(peer, number) for number in unpaid],
        cuts.RECEIPTS: [(peer, number) for number in receipts],
        cuts.SEEN: [(f"s{peer}", number) for number in logged],
    }


@pytest.mark.parametrize(
    ("saved", "running", "forked", "is_torn"),
    [
        (debts(0, 1, logged=[0]), debts(1, 1, logged=[0]), (), False),
        (debts(0), debts(1, 1, unpaid=[0]), (), False),
        (debts(0, 2, unpaid=[0, 1]), debts(1, logged=[1]), (), False),
        (debts(0), debts(1, 1), (), True),
        (debts(0), debts(1, 1, unpaid=[0], receipts=[0]), (), True),
        (debts(0, logged=[1]), debts(1, 2, unpaid=[1]), (), True),
        (debts(0, 1), debts(1, logged=[0, 1]), (), True),
        (debts(0, 1), debts(1, logged=[1]), (), True),
        (debts(0, 1, logged=[0]), debts(1, 1, logged=[0]), ["s1"], False),
        (debts(0, 1, unpaid=[0]), debts(1, logged=[0]), ["s1"], True),
        (debts(0, 1, logged=[0]), debts(1, 1, logged=[0]), ["s0", "s1"], True),
    ],
)
def test_which_debts_tear_a_commit(saved, running, forked, is_torn):
    assert bool(cuts.why_torn(["s0", "s1"], ("s1", saved), ("s0", running), forked)) == is_torn


LOCKED = {cuts.LOCKS: [("key", "id")]}


@pytest.mark.parametrize(
    ("first", "second", "second_later", "why"),
    [
        (debts(1, 1, logged=[0]), debts(0, 1, logged=[0]), {}, ""),
        (debts(1, 1, logged=[0]), debts(0), {}, "s1 has forgotten its cross-group commits with s0"),
        (debts(1, 1, logged=[0]), debts(0), debts(0, 1, logged=[0]), ""),
        (debts(1, 1) | LOCKED, debts(0), {}, ""),
        (debts(1, 1) | LOCKED, debts(0, 1, logged=[0]), {}, ""),
        (debts(1, 1, logged=[0]) | LOCKED, debts(0, 1, logged=[0]), debts(0, 2), ""),
        (debts(1, 1, logged=[0]) | LOCKED, debts(0, 1, logged=[0]), {}, "keys of s0 are locked"),
    ],
)
def test_which_debts_show_a_forgotten_commit(first, second, second_later, why):
    earlier = {"s0": first, "s1": second}
    found = cuts.why_forgotten(earlier, earlier | {"s1": second | second_later})
    assert found.partition(" for ")[0] == why
