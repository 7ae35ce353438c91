"""The engine reads a store from its file and its log, without a copy, and trusts neither."""

import shutil
import subprocess
import sys
from contextlib import closing

import pytest

from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import Database
from tests.runtime.node.test_slow_starts import ROWS, opened

pytestmark = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
SOME = ROWS[:3000]


def write(store, removed, added):
    store.apply(pack_changes({"stock": (removed, added)}))
    store.commit()
    store.empty_journals()  # SQLite has all commits now, and the last ones only in its log


@pytest.fixture
def store(tmp_path):
    with closing(opened(tmp_path)) as first:
        write(first, [], SOME)
    with closing(opened(tmp_path)) as again:
        yield again


def test_the_log_of_a_killed_node_counts_up_to_its_last_commit(store, tmp_path, monkeypatch):
    write(store, SOME[::2], [])
    db = store._database.connection
    db.execute("PRAGMA cache_size = 1")  # so that the open transaction reaches the log
    db.execute("BEGIN")
    db.execute("UPDATE stock SET item = item || ' that was never committed'")
    shutil.copytree(tmp_path, tmp_path / "killed")
    db.execute("ROLLBACK")
    assert b"never committed" in (tmp_path / "killed/stock-0.sqlite-wal").read_bytes()
    monkeypatch.setattr(Database, "_select_rows", None)
    with closing(opened(tmp_path / "killed")) as restarted:
        assert restarted.tables() == {"stock": SOME[1::2]}


@pytest.mark.parametrize("damage", [b"item 2998", bytes(5000)], ids=["a value", "a page"])
def test_rows_that_change_after_their_check_are_refused(store, damage):
    with store.path.open("r+b") as file:
        file.seek(file.read().index(b"item 1500"))
        file.write(damage)
    with pytest.raises(StoreError, match="stock: its rows have changed since they were checked"):
        store.tables()


def test_reading_keeps_the_lock_of_the_file(store):
    assert store.tables() == {"stock": SOME}
    read = "import sqlite3, sys; sqlite3.connect(sys.argv[1], 0).execute('SELECT * FROM stock')"
    other = subprocess.run([sys.executable, "-c", read, store.path], capture_output=True, text=True)
    assert "database is locked" in other.stderr
