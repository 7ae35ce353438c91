"""A backup is a stream of the replica's files, and a restore converts none of its rows."""

import asyncio
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloomish import RequestFailed, connect
from bloomish.runtime.client import store_download as fetching
from bloomish.runtime.node.clients import store_copy_requests as giving
from bloomish.runtime.store import online_copy, sql_tables
from bloomish.runtime.store.upgrade import saved_note
from tests.operations import largest_store
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

pytestmark = pytest.mark.slow
SHELF = str(Path(__file__).parents[2] / "services/programs/shelf.py")
THREE = ("replica-0", "replica-1", "replica-2")


def filled(site, rows=3000):
    lines = (f"{n},{n:x<100},2025-01-01T00:00:00.{n:06}Z" for n in range(rows))
    assert site.load(notes="id,text,made\n" + "\n".join(lines))[0] == 0


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setattr(online_copy, "PIECE", 1 << 14)
    with site_of(tmp_path, SHELF, "replica-0") as running:
        filled(running)
        yield running


def restored_rows(site, backup):
    """Return the rows of each replica of a new cluster."""
    (folder := site.folder / "new").mkdir()
    with site_of(folder, SHELF, *THREE, begins=False) as new:
        assert new.run("restore", backup, "--data", folder / "{node}")[0] == 0
        assert not [*folder.rglob(".*")]
        new.start(*THREE)
        new.nodes["replica-1"].ask("drop", -99)
        return [sorted(new.rows("notes", name)) for name in THREE]


def test_calls_go_on_during_a_backup_which_has_the_moment_of_its_start(site, monkeypatch):
    before, write, calls = sorted(site.rows("notes")), online_copy.CopyWriter.write, []

    def write_and_call(writer, piece):
        with ThreadPoolExecutor(1) as thread:  # a blocking call refuses to run in an event loop
            calls.append(thread.submit(site.nodes["replica-0"].ask, "drop", len(calls)).result())
        write(writer, piece)

    with monkeypatch.context() as patch:
        patch.setattr(online_copy.CopyWriter, "write", write_and_call)
        status, text = site.run("backup", site.folder / "backup")
    assert status == 0 and "rows from replica-0" in text and len(calls) > 20
    assert len(site.rows("notes")) == len(before) - len(calls)
    assert (site.folder / "backup").stat().st_mode & 0o077 == 0
    assert restored_rows(site, site.folder / "backup") == [before] * 3


def test_a_restore_neither_reads_nor_writes_the_rows_of_a_large_table(site, monkeypatch):
    assert site.run("backup", site.folder / "backup")[0] == 0
    site.stop("replica-0")
    translated, converted = sql_tables._translate_columns, []

    def counting(columns, rows):
        converted.extend(found := translated(columns, rows))
        return found

    monkeypatch.setattr(sql_tables, "_translate_columns", counting)
    assert site.run("restore", site.folder / "backup", "--data", site.folder / "to/{node}")[0] == 0
    assert 0 < len(converted) < 300


def test_a_damaged_piece_leaves_the_last_backup_in_place(site, monkeypatch):
    assert site.run("backup", site.folder / "backup")[0] == 0
    last = (site.folder / "backup").stat()
    monkeypatch.setattr(giving, "crc32", lambda piece: 0)
    status, text = site.run("backup", site.folder / "backup")
    assert status != 0 and "damaged on its way" in text
    assert (site.folder / "backup").stat().st_mtime_ns == last.st_mtime_ns
    assert not [*site.folder.glob(".backup*")]


def test_a_backup_names_the_release_of_its_replica(site, monkeypatch):
    """So that release can restore it, even if the command is newer."""
    monkeypatch.setattr("bloomish.runtime.store.sqlite_database.__version__", "99.0.0")
    assert site.run("backup", site.folder / "backup")[0] == 0
    assert saved_note(site.folder / "backup", "release") not in ("", "99.0.0")
    with closing(sqlite3.connect(site.folder / "backup")) as db:
        assert db.execute("SELECT count(*) FROM notes").fetchone() == (3000,)


def test_a_node_limits_its_copies_and_closes_those_that_nobody_reads(site, monkeypatch):
    clock, closed, close = SimpleNamespace(monotonic=lambda: 0), set(), giving.StoreCopyServer.close

    def close_and_note(server, name):
        close(server, name)
        closed.add(name)

    monkeypatch.setattr(giving, "IDLE", 0.05)
    monkeypatch.setattr(giving, "time", clock)
    monkeypatch.setattr(giving.StoreCopyServer, "close", close_and_note)

    async def ask():
        async with connect("replica-0", cluster=site.file) as node:
            copy, *_ = [await fetching.open_copy(node) for _ in range(giving.MOST)]
            with pytest.raises(RequestFailed, match="gives 8 copies of its store already"):
                await fetching.open_copy(node)
            for number in (-1, 10**6, "0"):
                with pytest.raises(RequestFailed, match="has no piece"):
                    await fetching.request_if_supported(node, "read_copy", copy.name, number)
            assert not closed
            clock.monotonic = lambda: 1
            await asyncio.to_thread(until, lambda: len(closed) == giving.MOST)
            with pytest.raises(RequestFailed, match="has closed the copy"):
                await fetching.fetch_copy(node, copy, site.folder / "late/late.sqlite")
            await fetching.fetch_store(node, site.folder / "new/new.sqlite")

    asyncio.run(ask())


def test_a_process_is_backed_up_under_load_and_restored_with_the_rows_of_one_moment(tmp_path):
    told = []
    largest_store.run(tmp_path, 3000, told.append)
    assert told[-1].startswith("all 3,000 rows are equal")


def test_a_copy_is_synced_as_it_arrives(tmp_path, monkeypatch):
    path, synced = tmp_path / "copy.sqlite", []
    monkeypatch.setattr(online_copy, "UNSYNCED", 10)
    monkeypatch.setattr(online_copy.os, "fsync", lambda _: synced.append(path.stat().st_size))
    writer = online_copy.CopyWriter(path, [28, 0, 0, 0, 0])
    for piece in range(7):
        writer.write(bytes([piece]) * 4)
    assert synced == [12, 24]
    assert path.read_bytes() == b"".join(bytes([piece]) * 4 for piece in range(7))
