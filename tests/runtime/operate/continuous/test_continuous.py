"""`backup --follow` and `restore` from its folder, on nodes in this process.

`tests/operations/test_recoveries.py` does the same among faults, and docs/how-to/recover.md on real
processes.
"""

import asyncio
import json
import re
import shutil
import threading
import time
import urllib.request

import pytest

from bloomish import BloomishError, Failed, join
from bloomish.cli.main import run
from bloomish.programs.serving.records import CALL, SET_BACK
from bloomish.runtime.evaluate.changes import added_rows, join_changes, pack_changes
from bloomish.runtime.node.replica import backup_log_buffer
from bloomish.runtime.node.replica.backup_log_buffer import LogChunk
from bloomish.runtime.operate.continuous import backup_follower, follow_loop
from bloomish.runtime.operate.continuous.backup_folder import (
    INDEX,
    BackupEvent,
    BackupFolder,
    FullCopy,
)
from bloomish.runtime.operate.continuous.restore_points import RestorePoint, time_text
from tests.operations import cashbook
from tests.operations.cashbook import Following, refusal, restored, version, words
from tests.runtime.node.replicas import free_port
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

THREE = ("book-0", "book-1", "book-2")
slow = pytest.mark.slow


@pytest.fixture(autouse=True)
def brisk(monkeypatch, caplog):
    caplog.set_level("CRITICAL", "bloomish")
    monkeypatch.setattr(follow_loop, "PERIOD", 0.1)
    monkeypatch.setattr(follow_loop, "RETRY", 0.1)
    monkeypatch.setattr(backup_follower, "MISSING_ENTRY_TIMEOUT", 0.5)
    monkeypatch.setattr(cashbook, "TROUBLES", set())


def pay(site, *paid, node="book-0"):
    for word in paid:
        site.nodes[node].ask("pay", 1, 2, word, 5, idempotency_key=word, timeout=60)


def listing(folder, capsys):
    status = run(["restore", str(folder), "--list"])
    return status, capsys.readouterr().out


# -- the choice of entries, in a folder without a cluster


def entry(*rounds):
    """Return an entry whose rounds have one command each: a clock, or a clock and a setback."""
    commands = (
        (SET_BACK, "", "", one[0], one[1:]) if type(one) is tuple else (CALL, "", "", one, ())
        for one in rounds
    )
    batch = len(rounds), [(rank, [("", 0, 0, one)]) for rank, one in enumerate(commands)]
    return join_changes(pack_changes({"": ((), [(0, batch)])}))


@pytest.fixture
def made(tmp_path):
    """Make a copy at the time 10, after one round of slot 5, and entries up to the time 20."""
    with BackupFolder.lock(tmp_path / "made") as folder:
        folder.index.copies.append(FullCopy("000000.backup", 0, 0, "c", 10.0, 9.0, "v", 5, 1))
        segment = folder.begin_segment("c", 4, "v", 20.0)
        folder.append(segment, LogChunk(4, [entry(8.0), entry(9.0, 11.0, 13.0)], []))
        folder.append(segment, LogChunk(6, [entry(12.0, 15.0), entry(17.0)], [(30, 2, 7)]))
        folder.save()
        yield folder


def rounds(folder, **choice):
    return [
        (one.slot, one.batch[0])
        for one in RestorePoint.choose(folder, **choice).entries_to_replay(9.0, 0.0)
    ]


def test_a_moment_ends_before_the_first_round_with_a_later_agreed_time(made):
    assert rounds(made, until=10.5) == []
    assert rounds(made, until=12.5) == [(5, 2)]
    assert rounds(made, until=13.0) == [(5, 3), (6, 1)]
    assert rounds(made, until=19.0) == rounds(made) == [(5, 3), (6, 2), (7, 1)]
    assert [one.given_up for one in RestorePoint.choose(made).entries_to_replay(9.0, 0.0)] == [
        [],
        [],
        [(30, 2)],
    ]
    made.index.events.append(BackupEvent("edit", 6, 1, 15.0, "", "", "c", 1))
    assert rounds(made, before=1) == [(5, 3), (6, 1)]


def test_a_moment_that_the_folder_lacks_is_refused(made):
    for choice, why in (
        ({"until": 9.5}, "has nothing before 1970-01-01T00:00:10.000Z"),
        ({"until": 21.0}, "ends at 1970-01-01T00:00:20.000Z"),
        ({"before": 1}, "cannot go back to an event 1"),
    ):
        with pytest.raises(BloomishError, match=why):
            rounds(made, **choice)
    made.begin_segment("c", 9, "v", 40.0)
    made.index.copies.append(FullCopy("000009.backup", 0, 0, "c", 30.0, 29.0, "v", 9, 0))
    made.index.events.append(BackupEvent("upgrade", 9, 0, 35.0, "", "w", "c", 1))
    with pytest.raises(BloomishError, match=r"lacks the changes between .*:20.000Z and .*:30.000Z"):
        rounds(made, until=25.0)


def test_a_moment_after_a_reset_of_the_time_has_what_happened_while_it_was_ahead(made):
    segment, segment.until = made.index.segments[0], 30.0
    made.append(segment, LogChunk(8, [entry(900.0), entry((901.0, 879.0), 903.0, 906.0)], []))
    made.index.events.append(BackupEvent("reset-time", 9, 0, 22.0, "", "", "c", 1))
    assert rounds(made, until=21.0)[-1] == (7, 1)
    assert rounds(made, until=25.0)[-2:] == [(8, 1), (9, 2)]


@pytest.mark.slow
def test_every_damaged_or_missing_byte_is_named(made):
    path, index = made.path / made.index.segments[0].file, made.path / INDEX
    for file in (path, index):
        whole = file.read_bytes()
        for place in range(len(whole) - 1):
            flipped = whole[:place] + bytes([whole[place] ^ 1]) + whole[place + 1 :]
            for damaged in (flipped, whole[:place]):
                file.write_bytes(damaged)
                with pytest.raises(BloomishError, match=f"{file.name} is damaged|later release"):
                    rounds(BackupFolder.read(made.path))
        file.unlink()
        with pytest.raises(BloomishError, match=f"{file.name} is missing"):
            rounds(BackupFolder.read(made.path))
        file.write_bytes(whole)
    path.write_bytes(path.read_bytes()[:-1])
    assert rounds(made, until=12.5) == [(5, 2)]  # the damage comes after that moment


def test_a_folder_has_one_writer_and_needs_its_index(made, tmp_path):
    with pytest.raises(BloomishError, match="another `bloomish backup --follow` writes"):
        BackupFolder.lock(made.path).__enter__()
    other = shutil.copytree(made.path, tmp_path / "other")
    (other / INDEX).unlink()
    with pytest.raises(BloomishError, match="index.json is missing"):
        BackupFolder.lock(other).__enter__()
    assert (other / "000001.changes").exists()


def test_the_rows_that_changes_add_are_taken_apart():
    packed = pack_changes({"": ([(1, "old")], [(2, ("a", b"b")), (3, ())])})[""]
    rows = [
        (slot, backup_log_buffer.batch_of_entry(join_changes({"": one})))
        for slot, one in added_rows(packed)
    ]
    assert rows == [(2, ("a", b"b")), (3, ())]


@pytest.mark.parametrize(
    ("words", "why"),
    [
        ("backup", "Name a file BACKUP, or a folder"),
        ("backup file --follow folder", "cannot be combined"),
        ("backup file --keep 3d", "need --follow"),
        ("backup --follow folder --every 0s", "no duration such as"),
        ("backup --follow folder --keep 7", "no duration such as"),
        ("restore . --until noon --data new", "no time such as"),
        ("restore . --until nan --data new", "no time such as"),
        ("restore . --until 5 --before 1", "Choose one of"),
        ("restore . . --before 1 --data new", "cannot choose a moment for several"),
        ("restore . --data new", "is no folder of `bloomish backup --follow`"),
        ("restore file --until 2031-05-17 --data new", "has only one moment"),
    ],
)
def test_wrong_options_are_refused(words, why, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "file").touch()
    assert run([*words.split(), "--cluster", "cluster.toml"]) == 2
    assert why in capsys.readouterr().err


# -- running nodes


@slow
def test_a_restore_goes_back_to_a_time_or_to_just_before_an_edit(tmp_path, capsys):
    backups, long = tmp_path / "backups", "long " * 4000
    with site_of(tmp_path, version(tmp_path), "book-0") as site, Following(site, backups) as backup:
        pay(site, "a")
        backup.now()
        pay(site, "b", long)
        with pytest.raises(Failed):
            pay(site, "broken")
        moment = time.time()
        pay(site, "c")
        assert site.run("exec", "INSERT INTO payments VALUES (1, 'a', 0)", "--yes")[0] != 0
        assert site.run("exec", "DELETE FROM payments WHERE cents > 0", "--yes")[0] == 0
        pay(site, "d")
    status, said = listing(backups, capsys)
    ((listed, number),) = re.findall(r"^(\S+) +(\d+)  edit .*4 rows deleted.*DELETE", said, re.M)
    assert status == 0 and said.count(" edit ") == 1 and len(backup.index.copies) == 1
    for options, wanted in (
        (("--until", time_text(moment)), ["a", "b", long]),
        (("--until", listed), ["a", "b", "c", long]),
        (("--before", number), ["a", "b", "c", long]),
        ((), ["d"]),
    ):
        with restored(tmp_path, backups, *options) as new:
            assert words(new) == wanted
            pay(new, "a", "b", "c", "d")
            assert dict(new.rows("balance"))[2] == 25
    assert all(one.stat().st_mode & 0o077 == 0 for one in (backups, *backups.iterdir()))


@slow
def test_the_follower_goes_on_at_other_replicas_and_after_its_own_restart(tmp_path):
    backups = tmp_path / "backups"
    with site_of(tmp_path, version(tmp_path), *THREE) as site:
        with Following(site, backups) as first:
            for name, other in zip(THREE, (*THREE[1:], THREE[0]), strict=True):
                first.now()
                site.stop(name)
                pay(site, f"without {name}", node=other)
                site.start(name)
                until(lambda: site.run("status")[0] == 0)
            first.now()
        pay(site, "unseen")
        moment = time.time()
        time.sleep(1.0)  # the log forgets it
        pay(site, "late")
        with Following(site, backups) as second:
            second.now()
    assert not first.warnings and not second.warnings and len(second.index.copies) == 1
    with restored(tmp_path, backups, "--until", moment) as new:
        assert words(new) == ["unseen", *(f"without {name}" for name in THREE)]


@slow
def test_a_follower_that_is_too_far_behind_says_so_and_begins_anew(tmp_path, monkeypatch, capsys):
    backups = tmp_path / "backups"
    monkeypatch.setattr(backup_log_buffer, "LARGEST", 20_000)
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        with Following(site, backups) as first:
            first.now()
        pay(site, *map(str, range(50)))
        moment = time.time()
        time.sleep(1.0)
        with Following(site, backups) as second:
            second.now()
    assert "cannot be restored" in second.warnings[0]
    assert "1  gap without the changes" in listing(backups, capsys)[1]
    assert "lacks the changes between" in refusal(tmp_path, backups, "--until", moment)
    with restored(tmp_path, backups) as new:
        assert len(words(new)) == 50


@slow
def test_a_moment_may_lie_on_either_side_of_a_migration(tmp_path, capsys):
    backups, cents = tmp_path / "backups", {"scale": 100, "more": cashbook.TO_CENTS}
    running = site_of(tmp_path, version(tmp_path), "book-0", settings='name = "book"')
    with running as site, Following(site, backups) as backup:
        backup.now()
        pay(site, "euros")
        backup.now()
        site.stop("book-0")
        site.install(version(tmp_path, **cents))
        site.start("book-0")
        until(lambda: site.rows("payments") == [(1, "euros", 500)])
        pay(site, "cents")
        until(lambda: len({one.version for one in backup.index.copies}) == 2)
        moment = backup.now()
    ((listed, number),) = re.findall(r"^(\S+) +(\d+)  upgrade", listing(backups, capsys)[1], re.M)
    for options in (("--before", number), ("--until", listed)):
        with restored(tmp_path, backups, *options) as new:
            assert new.rows("payments") == [(1, "euros", 5)]
    with restored(tmp_path, backups, "--before", number, **cents) as new:
        assert new.rows("payments") == [(1, "euros", 500)]
    assert "ran before the migration" in refusal(tmp_path, backups)
    first, *_, last = [backups / one.file for one in backup.index.copies]
    with restored(tmp_path, first, "--until", moment, **cents) as new:
        assert sorted(new.rows("payments")) == [(1, "cents", 500), (1, "euros", 500)]
    with last.open("r+b") as file:
        file.write(b"x")
    assert re.search(f"{last.name} is damaged.*\n.*has no full copy", refusal(tmp_path, backups))
    status, said = listing(backups, capsys)
    assert status == 1 and f"{last.name} is damaged" in said


@slow
def test_a_call_that_was_given_up_stays_out_and_one_that_fails_only_here_is_named(tmp_path):
    backups = tmp_path / "backups"
    with site_of(tmp_path, version(tmp_path), "book-0") as site, Following(site, backups) as backup:
        backup.now()
        cashbook.TROUBLES.add("memory")
        with pytest.raises(Failed):
            pay(site, "heavy")
        cashbook.TROUBLES.clear()
        pay(site, "light")
        moment = backup.now()
        pay(site, "heavy")
    with restored(tmp_path, backups, "--until", moment) as new:
        assert words(new) == ["light"]
    cashbook.TROUBLES.add("memory")
    assert "cannot repeat a call" in refusal(tmp_path, backups)


@slow
def test_old_files_are_pruned_and_the_moments_since_then_stay(tmp_path):
    backups, moments = tmp_path / "backups", []
    with site_of(tmp_path, version(tmp_path), "book-0") as site:
        with Following(site, backups, every=0.3, keep=1.5) as backup:
            while (
                len(moments) < 2
                or backup.index.segments[0].first < 4
                or backup.index.copies[0].time <= moments[0]
            ):
                backup.now()
                pay(site, str(len(moments)))
                moments.append(time.time())
    index = backup.index
    listed = {INDEX, *(one.file for one in (*index.copies, *index.segments))}
    assert {one.name for one in backups.iterdir()} == listed
    assert "has nothing before" in refusal(tmp_path, backups, "--until", moments[0])
    oldest = next(one for one in moments if one >= index.copies[0].time)
    assert index.copies[0].time < time.time() - 1.5
    with restored(tmp_path, backups, "--until", oldest) as new:
        assert len(words(new)) == moments.index(oldest) + 1


@slow
def test_a_follower_that_is_stopped_amid_a_copy_leaves_no_file_of_it(tmp_path, monkeypatch):
    backups, is_copied = tmp_path / "backups", threading.Event()

    async def endless_copy(file, replicas, path, warn, on_opened):
        path.touch()
        is_copied.set()
        await asyncio.Future()

    monkeypatch.setattr(follow_loop, "take_backup", endless_copy)
    with site_of(tmp_path, version(tmp_path), "book-0") as site, Following(site, backups):
        until(is_copied.is_set)
    assert not [*backups.glob("*.backup")]


@slow
def test_status_and_a_metric_tell_the_age(tmp_path, monkeypatch):
    monkeypatch.setattr(backup_follower, "LATE", 2.0)
    port = free_port()

    def metrics():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as answer:
            return re.findall(r"^bloomish_backup_age_seconds (.*)", answer.read().decode(), re.M)

    with site_of(tmp_path, version(tmp_path), "book-0", begins=False) as site:
        with join(site.file, name="book-0", data=tmp_path / "data", http=f"127.0.0.1:{port}"):
            assert "backup" not in site.run("status")[1] and not metrics()
            with Following(site, tmp_path / "backups"):
                until(lambda: metrics() and float(metrics()[0]) < 1.0)
                assert re.search(r"backup: has all changes up to \d+ s ago", site.run("status")[1])
            until(lambda: "warning: the backup lacks the changes of" in site.run("status")[1])
            status = json.loads(site.run("status", "--format", "json")[1])
            assert float(metrics()[0]) > status["nodes"]["book-0"]["backup"]["age_seconds"] > 2
        with join(site.file, name="book-0", data=tmp_path / "data"):
            assert "warning: the backup lacks the changes of" in site.run("status")[1]


@slow
def test_a_folder_takes_a_restored_cluster_and_refuses_another_one(tmp_path):
    backups = tmp_path / "backups"
    with site_of(tmp_path, version(tmp_path), "book-0") as site, Following(site, backups) as backup:
        pay(site, "kept")
        early = backup.now()
        pay(site, "undone")
        late = backup.now()
    with restored(tmp_path, backups, "--until", early) as new, Following(new, backups) as backup:
        backup.now()
        pay(new, "new")
    with restored(tmp_path, backups, "--until", late) as new:
        assert words(new) == ["kept", "undone"]
    with restored(tmp_path, backups, "--new-salt") as new:
        assert words(new) == ["kept", "new"]
        with pytest.raises(BloomishError, match="backup of another cluster"):
            with Following(new, backups) as backup:
                backup.now()


@slow
def test_groups_get_full_copies_on_a_schedule(tmp_path):
    backups, names = tmp_path / "backups", cashbook.names_of(2)
    with site_of(tmp_path, version(tmp_path, groups=2), *names) as site:
        with Following(site, backups, every=0.5) as backup:
            pay(site, "early", node=names[0])
            backup.now()
            moment = time.time()
            pay(site, "late", node=names[0])
            backup.now()
            until(lambda: "backup: has all changes" in site.run("status")[1])
    assert not backup.index.segments
    with restored(tmp_path, backups, "--until", moment, groups=2) as new:
        assert words(new) == ["early"] and "the full copy of" in new.said


@slow
def test_a_program_that_is_no_service_gets_full_copies(tmp_path):
    target = str(cashbook.__file__).replace("cashbook", "numbered")
    with site_of(tmp_path, target, "replica-0", settings="coordinate = true") as site:
        site.nodes["replica-0"].ask("take", "word", timeout=60)
        with Following(site, tmp_path / "backups", every=0.3) as backup:
            backup.now()
        site.stop("replica-0")
        shutil.rmtree(tmp_path / "replica-0")
        assert site.run("restore", tmp_path / "backups", "--data", tmp_path / "{node}")[0] == 0
        site.start("replica-0")
        assert site.rows("numbers")[0][0] == "word"
