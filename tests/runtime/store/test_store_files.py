"""What a store expects of its files, and what it leaves in them."""

import gc
import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import psutil
import pytest

from bloomish import ir
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import pack_changes, unpack_changes
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.node.replica.stored_function_source import store_code
from bloomish.runtime.store import vacuum
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.private_files import create_private_file
from bloomish.runtime.store.sqlite_pages import pragma_number
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store
from tests.runtime.node.support import commit
from tests.runtime.node.test_parts import ANY, INT, STORED, STR, durable, opened


def test_a_new_release_expects_the_same_tables_in_a_file(tmp_path: Path) -> None:
    """Otherwise, it would refuse the files of the last one."""
    tables = (
        durable("keyed", ("a", INT, True), ("b", STR, False)),
        durable("rows", ("a", INT, False), ("b", STR, False)),
        durable("most", ("a", ir.Lattice("Max", (INT,)), False)),
    )
    opened(tmp_path / "x.sqlite", program=ir.Program("Shapes", tables, ())).close()
    with closing(sqlite3.connect(tmp_path / "x.sqlite")) as db:
        found = dict(db.execute("SELECT name, sql FROM sqlite_master"))
    assert [found[table.name] for table in tables] == [
        'CREATE TABLE "keyed" ("a" INTEGER, "b" TEXT, PRIMARY KEY ("a")) WITHOUT ROWID',
        'CREATE TABLE "rows" ("a" INTEGER, "b" TEXT, PRIMARY KEY ("a", "b")) WITHOUT ROWID',
        'CREATE TABLE "most" ("a" INTEGER)',
    ]


@pytest.mark.parametrize("size", [900, 1100, 1500, 2000])
def test_long_rows_take_at_most_twice_their_size(tmp_path: Path, size: int) -> None:
    notes = durable("notes", ("note", INT, True), ("text", STR, False))
    rows = {"notes": [(number * 7 % 1000, "x" * size) for number in range(1000)]}
    program = ir.Program("Notes", (notes,), ())
    replace_store(tmp_path / "x.sqlite", "x", program, Values(), (), rows, 1, {})
    assert 1000 * size < (tmp_path / "x.sqlite").stat().st_size <= 2 * 1000 * size


@pytest.mark.parametrize("page", [4096, 8192])
def test_the_log_and_a_step_of_shrinking_have_the_same_bytes_with_any_page(
    tmp_path, monkeypatch, page
):
    monkeypatch.setattr("bloomish.runtime.store.store.PAGE_SIZE", page)
    with closing(opened(path := tmp_path / "x.sqlite")) as store:
        db = store._database.connection
        assert pragma_number(db, "wal_autocheckpoint") * page == 4 << 20
        db.executescript("CREATE TABLE big AS SELECT zeroblob(9000000); DROP TABLE big")
        before = pragma_number(db, "page_count")
        assert vacuum.vacuum_step(db, path)
        assert (before - pragma_number(db, "page_count")) * page == pytest.approx(2 << 20, rel=0.01)


ERASING = """
import pathlib, sqlite3, sys
from bloomish.runtime.store.secure_erase import rewrite
db = sqlite3.connect(path := pathlib.Path(sys.argv[1]), isolation_level=None)
db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t (x); PRAGMA synchronous = OFF")
db.executemany("INSERT INTO t VALUES (zeroblob(?))", [(200_000,)] * 100)
db.executescript("PRAGMA temp_store = MEMORY; PRAGMA hard_heap_limit = 12000000")
print(repr(rewrite(db, path)))
db.execute("VACUUM")
"""


@pytest.mark.slow
def test_erasing_needs_less_memory_than_the_store_has_bytes(tmp_path: Path) -> None:
    """SQLite's own VACUUM fails under the same limit."""
    words = [sys.executable, "-c", ERASING, tmp_path / "x.sqlite"]
    done = subprocess.run(words, capture_output=True, text=True)
    assert done.stdout == "''\n" and done.stderr.endswith("MemoryError\n")


def test_a_new_store_leaves_the_files_with_similar_names(tmp_path: Path) -> None:
    kept = [tmp_path / f"x.{end}" for end in ("sqlite-monday", "new.backup", "code-of-mine.zip")]
    for path in (*kept, stale := tmp_path / "x.sqlite-wal"):
        path.write_text("old")
    replace_store(tmp_path / "x.sqlite", "x", STORED, Values(), (), None, 0, {})
    store_code(tmp_path / "x.sqlite", "0123456789ab", STORED, (), ())
    assert all(path.read_text() == "old" for path in kept) and not stale.exists()


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ("ALTER TABLE rows ADD COLUMN c", "rows"),
        ("CREATE TRIGGER wipe AFTER INSERT ON rows BEGIN DELETE FROM plain; END", "wipe"),
    ],
)
def test_a_file_whose_tables_somebody_has_altered_is_refused(
    tmp_path: Path, change: str, named: str
) -> None:
    opened(tmp_path / "x.sqlite").close()
    with closing(sqlite3.connect(tmp_path / "x.sqlite")) as db:
        db.execute(change)
    with pytest.raises(StoreError, match=f"table {named}: its columns are not those"):
        opened(tmp_path / "x.sqlite")


def test_a_value_that_does_not_fit_its_column_is_not_loaded(tmp_path: Path) -> None:
    """Both types are text for SQLite, so only the value shows the difference."""
    old, new = (
        ir.Program("P", (durable("rows", ("a", type_, False)),), ())
        for type_ in (ANY, ir.TupleOf((INT, INT)))
    )
    store = opened(tmp_path / "x.sqlite", program=old)
    commit(store, Tick(1, durable={"rows": ([], [("nut",)])}))
    store.close()
    store = opened(tmp_path / "x.sqlite", program=new)
    with pytest.raises(StoreError, match=r"x.sqlite: table rows: 'nut' \(str\) is not of type"):
        store.tables()
    store.close()


@pytest.mark.parametrize("left", ["nothing", "an empty file", "a marker without commits"])
@pytest.mark.parametrize("number", [0, 5])
def test_a_store_is_new_until_its_first_commit(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, left: str, number: int
) -> None:
    path = tmp_path / "x.sqlite"
    if left == "an empty file":
        path.touch()
    elif left == "a marker without commits":
        opened(path).close()
        path.unlink()
    store = Store(path, "a-0", STORED, Values(), number=number)
    store.commit()  # nothing has been applied
    assert (store.tables(), store.last_commit, caplog.messages) == (None, number, [])
    store.close()


def test_each_new_folder_is_synced_in_its_parent_and_a_file_that_exists_is_left_alone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A node may have no permission to read the folders further up."""
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", lambda file: synced.append(os.fstat(file).st_ino))
    path = tmp_path / "a" / "b" / "x.sqlite"
    create_private_file(path)
    os.utime(path, (1, 1))
    create_private_file(path)
    assert sorted(synced) == sorted(one.stat().st_ino for one in (tmp_path, tmp_path / "a"))
    assert path.stat().st_mtime == 1


def test_reading_changes_does_not_switch_on_the_garbage_collector() -> None:
    gc.disable()
    try:
        assert unpack_changes(b"") == [] and not gc.isenabled()
    finally:
        gc.enable()


@pytest.mark.slow
def test_rows_reach_sqlite_without_a_copy_in_a_temporary_file(tmp_path: Path) -> None:
    """A row goes to the journal, to SQLite's log, and to its file."""
    program = ir.Program("Notes", (durable("notes", ("a", INT, True), ("b", STR, False)),), ())
    old, new = ([(n, letter * 250) for n in range(20_000)] for letter in "ab")
    with closing(opened(tmp_path / "x.sqlite", program=program)) as store:
        for changes in (([], old), (old, new)):
            packed = pack_changes({"notes": changes})
            store.apply(packed)
            store.commit()
            before = psutil.Process().io_counters().write_chars
            store.empty_journals()
            assert psutil.Process().io_counters().write_chars - before < 3 * 250 * len(new)
