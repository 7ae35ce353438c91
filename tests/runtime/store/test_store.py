"""The store, in situations that seldom occur."""

import os
import shutil
import sqlite3
import threading
from pathlib import Path

import pytest

from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.store import journal, sqlite_database
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import Database
from tests.runtime.node.support import commit
from tests.runtime.store.test_torn_store import FILES, NAME, opened


def added(*numbers: int) -> Tick:
    return Tick(1, durable={"rows": ([], [(n, (n, "x")) for n in numbers])})


def rows(folder: Path) -> list[Row]:
    """Open the store in a folder, and return the numbers that it holds."""
    store = opened(folder)
    tables = store.tables()
    store.close()
    return sorted(number for number, _ in (tables or {})["rows"])


def test_a_disk_may_take_a_part_of_the_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = os.pwrite
    monkeypatch.setattr(os, "pwrite", lambda file, data, at: write(file, data[:100], at))
    store = opened(tmp_path / "store")
    commit(store, added(*range(50)))
    shutil.copytree(tmp_path / "store", tmp_path / "copy")
    assert rows(tmp_path / "copy") == [*range(50)]
    store.close()


def test_commits_may_be_longer_than_a_journal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each one fills a journal, and the other one is not empty yet."""
    monkeypatch.setattr(journal, "ROOM", 100)
    store = opened(tmp_path / "store")
    for number in range(5):
        commit(store, added(*range(100 * number, 100 * number + 100)))
        shutil.copytree(tmp_path / "store", tmp_path / f"{number}")
        assert rows(tmp_path / f"{number}") == [*range(100 * number + 100)]
    store.close()


@pytest.mark.slow
def test_a_large_commit_does_not_move_much_of_the_full_journal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A log deletes many entries in one commit.  Its clients should not wait for SQLite then."""
    monkeypatch.setattr(journal, "ROOM", 200_000)
    moved, write_rows = [], Database._write_rows
    monkeypatch.setattr(
        Database, "_write_rows", lambda *args: moved.extend(args[3]) or write_rows(*args)
    )
    store, last = opened(tmp_path), 0
    while not moved:
        commit(store, added(*range(last, last := last + 20)))
    before = len(moved)
    commit(store, added(*range(last, last + last // 4)))
    assert 0 < len(moved) - before < last // 20
    store.close()
    assert rows(tmp_path) == [*range(last + last // 4)]


@pytest.mark.slow
def test_a_small_commit_after_large_ones_moves_little(tmp_path, monkeypatch) -> None:
    """After a load, most of the next journal is used, and most of the full one is left."""
    monkeypatch.setattr(journal, "ROOM", 200_000)
    store, last = opened(tmp_path), 0
    while store._moving is None or store._journal.room > journal.ROOM // 5:
        commit(store, added(*range(last, last := last + 1_000)))
        store._unmoved = 0
    moved, write_rows = [], Database._write_rows
    monkeypatch.setattr(
        Database, "_write_rows", lambda *args: moved.extend(args[3]) or write_rows(*args)
    )
    for number in range(last, last + 3):
        commit(store, added(number))
    assert len(moved) < last // 20
    store.close()
    assert rows(tmp_path) == [*range(last + 3)]


def fill_until(store, condition, last=0):
    """Commit as a node does, and return the number of rows."""
    while not condition():
        commit(store, added(*range(last, last := last + 20)))
        store.checkpoint_step(in_thread=True)
        assert last < 100_000
    return last


def test_commits_go_on_while_a_thread_moves_the_full_journal(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(journal, "ROOM", 50_000)
    store, stalled = opened(tmp_path / "store"), threading.Event()
    store._database.run_in_thread(lambda: stalled.wait(60))
    last = fill_until(store, lambda: store._moving and store._journal.room < 1_000)
    assert store.reclaim_space() and store._other.contents
    assert rows(shutil.copytree(tmp_path / "store", tmp_path / "copy")) == [*range(last)]
    stalled.set()
    last = fill_until(store, lambda first=store._moving: store._moving is not first, last)
    store.close()
    assert rows(tmp_path / "store") == [*range(last)]


def test_a_failure_of_the_thread_stops_the_commits_and_loses_none(tmp_path, monkeypatch) -> None:
    def fail(*_):
        raise sqlite3.OperationalError("disk I/O error")

    monkeypatch.setattr(journal, "ROOM", 50_000)
    store = opened(tmp_path)
    with monkeypatch.context() as patch, pytest.raises(StoreError, match="disk I/O error"):
        patch.setattr(Database, "_write_rows", fail)
        fill_until(store, lambda: False)
    store.close()
    assert rows(tmp_path) == [*range(20 * store.last_commit)]


@pytest.mark.slow
def test_a_store_needs_no_thread(tmp_path, monkeypatch) -> None:
    """A container may limit their number for a while.  No work is then done twice."""

    def refuse(_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(journal, "ROOM", 20_000)
    monkeypatch.setattr(sqlite_database, "HEAVY", 0)
    store = opened(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        last = fill_until(store, lambda: store.last_commit > 300)
    last = fill_until(store, lambda: store.last_commit > 600, last)
    store.close()
    assert rows(tmp_path) == [*range(last)]


def test_what_a_node_has_read_is_synced(tmp_path: Path) -> None:
    """Others may hear of it, and the process that wrote it may have been killed before its sync."""
    store = opened(tmp_path / "store")
    commit(store, added(1))
    store.set_note("name", "text")
    store._database._db.execute("BEGIN")
    shutil.copytree(tmp_path / "store", tmp_path / "copy")
    store.close()
    log = tmp_path / "copy" / f"{NAME}-wal"
    assert log.stat().st_size > 0
    for name in FILES[2:4]:
        (tmp_path / "copy" / name).write_bytes(b"")
    (tmp_path / "copy" / "x.mark").unlink()
    copy = opened(tmp_path / "copy")
    assert log.stat().st_size == 0
    copy.close()


def test_a_file_that_changes_while_a_node_starts_is_not_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = opened(tmp_path)
    commit(store, added(1))
    store.close()
    connect = Database.connect

    def late(self: Database) -> None:
        monkeypatch.undo()
        other = opened(tmp_path)
        commit(other, added(2))
        other.close()
        connect(self)

    monkeypatch.setattr(Database, "connect", late)
    with pytest.raises(StoreError, match="another process has just written to it"):
        opened(tmp_path)
    assert rows(tmp_path) == [1, 2]


def test_without_its_marker_a_store_goes_on_with_a_journal_that_has_all_commits(
    tmp_path: Path,
) -> None:
    store = opened(tmp_path / "store")
    commit(store, added(1))
    (tmp_path / "left").mkdir()
    shutil.copy(tmp_path / "store" / "x.1.journal", tmp_path / "left")
    store.close()
    for _start in range(2):
        assert rows(tmp_path / "left") == [1]


@pytest.mark.parametrize("earlier", [0, 1])
def test_a_journal_that_grows_while_a_node_starts_is_not_overwritten(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, earlier: int
) -> None:
    other = opened(tmp_path / "other")
    for number in range(earlier):
        commit(other, added(number))
    shutil.copytree(tmp_path / "other", tmp_path / "store")
    commit(other, added(earlier))
    connect = Database.connect

    def late(self: Database) -> None:
        monkeypatch.undo()
        shutil.copy(tmp_path / "other" / "x.1.journal", tmp_path / "store")
        connect(self)

    monkeypatch.setattr(Database, "connect", late)
    with pytest.raises(StoreError, match="another process has just written to its journal"):
        opened(tmp_path / "store")
    other.close()
    assert rows(tmp_path / "store") == [*range(earlier + 1)]


def test_a_store_starts_whichever_write_of_a_commit_was_the_last(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The marker must not name a commit before the journal has it."""
    store = opened(tmp_path / "store")
    commit(store, added(1))
    write, copies = os.pwrite, list[Path]()

    def copying(file: int, data: bytes, at: int) -> int:
        copies.append(shutil.copytree(tmp_path / "store", tmp_path / f"{len(copies)}"))
        return write(file, data, at)

    with monkeypatch.context() as patch:
        patch.setattr(os, "pwrite", copying)
        commit(store, added(2))
    store.close()
    assert [rows(copy) for copy in copies] == [[1], [1, 2]]


def test_the_folder_is_synced_when_all_files_have_their_names(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, a power failure takes a journal or the marker away."""
    synced: list[str] = []

    def sync(file: int) -> None:
        if os.path.samestat(os.fstat(file), tmp_path.stat()):
            synced[:] = os.listdir(tmp_path)

    monkeypatch.setattr(os, "fsync", sync)
    store = opened(tmp_path)
    assert sorted(synced) == sorted(FILES)
    store.close()
