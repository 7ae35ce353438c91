"""All data folders are put back, so the log goes back, and fills its slots anew."""

import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from bloomish import CursorExpired, NodeUnavailable, SessionLost, connect
from bloomish.runtime.client.service import change_feed
from bloomish.runtime.node.replica.backup_log_buffer import entry_checksum
from bloomish.runtime.node.replica.log_history import LogHistory
from bloomish.runtime.operate.continuous.backup_folder import INDEX, RESTORED, BackupFolder
from bloomish.runtime.operate.continuous.backup_follower import BackupFollower
from bloomish.runtime.operate.continuous.damaged_backups import intact_restore_point
from tests.operations import cashbook
from tests.operations.cashbook import Following, restored, version, words
from tests.runtime.operate.continuous.test_continuous import THREE, brisk, entry, listing, pay
from tests.runtime.operate.continuous.test_ownership import follow, report, take_copy
from tests.runtime.operate.edits.sites import site_of
from tests.runtime.operate.edits.test_feeds import hotel, taken
from tests.waiting import until

__all__ = ["brisk"]
slow = pytest.mark.slow


@contextmanager
def stopped(site):
    names = [*site.nodes]
    site.stop(*names)
    yield names
    site.start(*names)


def copy_folders(site):
    with stopped(site) as names:
        for name in names:
            shutil.copytree(site.folder / name, site.folder / "copy" / name)


def put_back(site):
    with stopped(site) as names:
        for name in names:
            shutil.rmtree(site.folder / name)
            shutil.copytree(site.folder / "copy" / name, site.folder / name)


def breaks(backup):
    return [event.kind for event in backup.index.events]


# -- a follower without a cluster.  Its folder has the slots 1 to 8, and entries with these clocks

OURS = LogHistory([entry_checksum(entry(clock)) for clock in (8.0, 7.0, 6.0)])
OTHER = LogHistory([entry_checksum(entry(clock)) for clock in (8.5, 7.0, 6.0)])


def reported(path, *reports, warn=lambda text: None):
    """Return the index after a new follower has processed some reports, one in a second."""
    with BackupFolder.lock(path) as folder:
        follower = BackupFollower(folder, 1e12, 1e12, warn)
        for second, one in enumerate(reports):
            follower.process_report(one, second)
        follower.save()
        return folder.index


def at_9(history, **fields):
    return report(9)._replace(asked=9, history=history, **fields)


@pytest.mark.parametrize(
    ("reports", "end", "events"),
    [
        ([at_9(OURS)], 10, []),
        ([at_9(None)], 10, []),  # a replica of an earlier release
        ([at_9(OTHER)], 9, ["fork"]),
        ([at_9(LogHistory())] * 2, 9, ["gap"]),
        ([at_9(LogHistory(), slot=5, goal=5)] * 2, 9, ["fork"]),
        ([at_9(None, slot=5, goal=5)] * 2, 9, ["fork"]),
        ([at_9(LogHistory(), slot=5, goal=5), at_9(OURS)], 10, []),  # a deposed leader
        ([at_9(LogHistory(), slot=8, goal=9)] * 3, 9, []),  # a new leader that catches up
        ([at_9(LogHistory()), at_9(OTHER, leads=False)], 9, []),
    ],
)
def test_a_chain_goes_on_only_with_its_own_history(tmp_path, reports, end, events):
    follow(tmp_path, range(1, 9))
    index = reported(tmp_path, *reports)
    assert index.segment_chain(index.copies[-1])[-1].end == end
    assert [event.kind for event in index.events] == events
    assert (index.latest_restorable_time(index.copies[-1]) > 9) == (end == 10)


def test_no_chain_has_files_of_two_histories(tmp_path):
    follow(tmp_path, range(1, 9))
    reported(tmp_path, *[at_9(LogHistory(), slot=4, goal=4)] * 2)
    warnings = []
    intact_restore_point(BackupFolder.read(tmp_path), None, None, "", warnings.append)
    assert "the restore has the discarded changes" in warnings[0]
    old = {one.file for one in BackupFolder.read(tmp_path).index.all_files() if one.size}
    with BackupFolder.lock(tmp_path) as folder:
        follower = BackupFollower(folder, 1e12, 1e12, pytest.fail)
        for slot in range(4, 12):
            follower.process_report(report(slot), slot)
            if slot == 4:
                assert follower.needs_full_copy(20.0) and not follower.next_request(True).moment
                take_copy(follower, 5)
        index = folder.index
    for copy in index.copies:
        chain = [one for one in index.segment_chain(copy) if one.size]
        assert {one.file in old for one in chain} == {copy.file in old}
        assert chain[-1].end == (9 if copy.file in old else 12)


@pytest.mark.parametrize("has_forked", [False, True])
def test_a_return_to_a_discarded_log_is_more_than_a_gap(tmp_path, has_forked):
    follow(tmp_path, range(1, 9))
    if has_forked:
        reported(tmp_path, *[at_9(LogHistory(), slot=4, goal=4)] * 2)
    index = reported(tmp_path, *[report(20)._replace(first=20)] * 3)
    assert [event.kind for event in index.events] == ["fork"] * has_forked + ["gap"]
    with BackupFolder.lock(tmp_path) as folder:
        wish = BackupFollower(folder, 1e12, 1e12, pytest.fail).next_request(True)
    assert wish.break_kind == ("gap after a fork" if has_forked else "gap")


def test_a_folder_of_an_earlier_release_gains_a_history(tmp_path):
    follow(tmp_path, range(1, 9))
    whole = json.loads((tmp_path / INDEX).read_text())
    del whole["history"]
    (tmp_path / INDEX).write_text(json.dumps(whole))
    assert not reported(
        tmp_path, at_9(OTHER, goal=9, piece=report(9).piece._replace(entries=[]))
    ).events
    assert [event.kind for event in reported(tmp_path, at_9(OURS)).events] == ["fork"]


# -- running nodes


@slow
@pytest.mark.parametrize("names", [THREE[:1], THREE], ids=["one", "three"])
def test_a_running_follower_begins_anew_and_keeps_what_it_has(tmp_path, names, capsys):
    backups = tmp_path / "backups"
    with site_of(tmp_path, version(tmp_path), *names) as site, Following(site, backups) as backup:
        pay(site, "first")
        backup.now()
        copy_folders(site)
        pay(site, *"abcde")
        moment = backup.now()
        assert not breaks(backup)
        put_back(site)
        pay(site, "x")
        until(lambda: breaks(backup))
        pay(site, *"ABCDEFGH")
        backup.now()
        until(lambda: "backup: has all changes" in site.run("status")[1])
        said = site.run("status")[1]
        assert "backup: began anew, because the log went back" in said
        assert "warning: the log has gone back to older disks" in said
    assert breaks(backup) == ["fork"] and "the log has gone back" in backup.warnings[-1]
    assert "1  fork after which the log went back" in listing(backups, capsys)[1]
    with restored(tmp_path, backups) as new:
        assert words(new) == [*"ABCDEFGH", "first", "x"]
    with restored(tmp_path, backups, "--until", moment) as new:
        assert words(new) == [*"abcde", "first"]


@slow
@pytest.mark.parametrize("how", ["grown", "idle at the same slot"])
def test_a_restarted_follower_notices_a_log_that_has_caught_up(tmp_path, how):
    def slot():
        return site.nodes["book-0"].status()["logs"][0]["slot"]

    backups, later, kind = tmp_path / "backups", [], "fork"
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        with Following(site, backups) as backup:
            backup.now()
            until((tmp_path / "book-0" / "book-0.followed").exists)
            copy_folders(site)
            pay(site, *"abcde")
            backup.now()
        put_back(site)
        while slot() < backup.index.segments[-1].end + 3 * (how != "idle at the same slot"):
            later.append(f"later {len(later)}")
            pay(site, later[-1])
        if how == "idle at the same slot":
            until(lambda: not site.rows("serving.order.log.log"))
            with stopped(site):
                pass
            # A command of the protocol may have taken one more slot, whose entry is gone now.
            kind = "fork" if slot() == backup.index.segments[-1].end else "gap"
        with Following(site, backups) as backup:
            backup.now()
    assert breaks(backup) == [kind]
    with restored(tmp_path, backups) as new:
        assert words(new) == sorted(later)


@slow
def test_a_restart_of_an_idle_log_and_of_its_follower_breaks_nothing(tmp_path):
    backups = tmp_path / "backups"
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        with Following(site, backups) as backup:
            backup.now()
            until((tmp_path / "book-0" / "book-0.followed").exists)
            pay(site, "a")
        until(lambda: not site.rows("serving.order.log.log"))
        copy_folders(site)
        put_back(site)
        pay(site, "b")
        with Following(site, backups) as backup:
            backup.now()
    assert not backup.warnings and len(backup.index.copies) == 1


@slow
def test_a_backup_of_all_groups_compares_its_copies_after_their_restart(tmp_path, capsys):
    backups, names = tmp_path / "backups", cashbook.names_of(2)
    with site_of(tmp_path, version(tmp_path, groups=2), *names) as site:
        copy_folders(site)
        pay(site, "discarded", node=names[0])
        with Following(site, backups) as backup:
            until(lambda: (backups / INDEX).exists() and backup.index.copies)
            with stopped(site):
                moment = time.time()
            until(lambda: backup.index.copies[-1].time > moment)
        assert not breaks(backup)
        put_back(site)
        for word in "abc":  # the log grows beyond its earlier end
            pay(site, word, node=names[0])
        with Following(site, backups) as backup:
            until(lambda: "because the log went back" in site.run("status")[1])
    assert breaks(backup) == ["fork"] and "the log has gone back" in str(backup.warnings)
    assert " 1  fork after which the log went back" in listing(backups, capsys)[1]
    folder = BackupFolder.read(backups)
    assert intact_restore_point(folder, None, 1, "", print).copy == folder.index.copies[-2]
    assert folder.index.last_break()
    folder.index.events[0] = replace(folder.index.events[0], id=RESTORED)
    assert not folder.index.last_break()
    with restored(tmp_path, backups, groups=2) as new:
        assert words(new) == [*"abc"]


@slow
def test_a_cursor_and_a_session_do_not_pass_into_another_history(tmp_path):
    def register(*guests):
        for guest in guests:
            site.nodes["replica-0"].ask("register", guest, "", timeout=60)

    with site_of(tmp_path, hotel(tmp_path, "hotel"), "replica-0") as site:
        register("first")
        with connect(site.file, timeout=60) as client:
            (kept,) = taken(client, 1)
            copy_folders(site)
            for guest in "abcdefgh":
                client.ask("register", guest, "", timeout=60)
                client.decided()
            cursors = taken(client, 2, kept.cursor)[-1].cursor, client.snapshot().cursor
            put_back(site)
            with pytest.raises(CursorExpired, match="the log has gone back"):
                taken(client, 1, cursors[0])
            with pytest.raises(SessionLost, match="has seen more than the log has"):
                client.ask("register", "lost", "", timeout=60)
            client.ask("register", "A", "", timeout=60)
            register(*"BCDEFGHI")
            until(lambda: len(client.snapshot().rows["guests"]) == 10)
            for cursor in cursors:
                with pytest.raises(CursorExpired, match="the log has gone back"):
                    taken(client, 1, cursor)
            (place,) = change_feed._decode_cursor(kept.cursor)
            for cursor in (kept.cursor, change_feed._encode_cursor([place[:3]])):
                assert [one.new.guest for one in taken(client, 9, cursor)] == [*"ABCDEFGHI"]


@slow
def test_a_session_that_waits_for_a_log_that_has_gone_back_is_told(tmp_path):
    with site_of(tmp_path, hotel(tmp_path, "hotel"), "replica-0") as site:
        with connect(site.file, timeout=60) as client, ThreadPoolExecutor() as pool:
            client.ask("register", "first", "", timeout=60)
            copy_folders(site)
            for guest in range(30):
                client.ask("register", str(guest), "", timeout=60)
                client.decided()
            with stopped(site):
                under_way = pool.submit(client.ask, "register", "lost", "", timeout=4)
                shutil.rmtree(tmp_path / "replica-0")
                shutil.copytree(tmp_path / "copy" / "replica-0", tmp_path / "replica-0")
            assert isinstance(under_way.exception(), NodeUnavailable)
            assert len(until(lambda: client.contents("guests"))) == 1
            with pytest.raises(SessionLost, match="has seen more than the log has"):
                client.decided()
            client.decided()
