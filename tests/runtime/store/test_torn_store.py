"""Damaged files of a store are noticed.

A store is left as a SIGKILL leaves it: its tables partly in the file, partly in SQLite's log, and
partly in the journal, its mark beside them.  Then bytes are flipped, blocks zeroed, ends cut off,
and files removed, at places all over.  The store must open with exactly what was acknowledged, or
not at all, and say which file.
"""

import itertools
import os
import random
import shutil
import sqlite3
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.store import journal, last_commit_file
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.last_commit_file import (
    CHECKSUM_BYTES,
    CommitId,
    CommitMarker,
    read_marker,
)
from bloomish.runtime.store.sqlite_database import Database
from bloomish.runtime.store.store import Store
from tests.runtime.node.support import commit, spelt
from tests.runtime.node.test_parts import CONTENT, STORED

NAME = "x.sqlite"
FILES = (NAME, NAME + "-wal", "x.1.journal", "x.2.journal", "x.mark")
Content = Mapping[str, list[Row]]


def opened(folder: Path) -> Store:
    return Store(folder / NAME, "a-0", STORED, Values())


def plain(tables: Content) -> dict[str, list[str]]:
    return {name: sorted(map(spelt, rows)) for name, rows in tables.items()}


def ticks() -> Iterator[Tick]:
    """Yield big ticks, and then many small ones that overwrite and delete rows.

    The small ones fill a small journal many times.
    """
    yield Tick(1, durable={name: ([], list(rows)) for name, rows in CONTENT.items()})
    for part in range(4):
        rows = [(part * 1000 + n, (n, "x" * 50)) for n in range(400, 900)]
        yield Tick(2, durable={"rows": ([], rows)})
    for n in range(400):
        before = [("hot", n - 1)] if n else []
        yield Tick(
            3, durable={"inner.keyed": (before, [("hot", n)]), "rows": ([], [(n, (-n, "hot"))])}
        )
    yield Tick(4, durable={"rows": ([(n, (-n, "hot")) for n in range(0, 400, 20)], [])})


@dataclass(frozen=True)
class Killed:
    """The files of a store whose process was killed, and what was acknowledged."""

    files: dict[str, bytes]
    earlier: dict[str, bytes]
    """The same files at commit 300."""
    last_but_one: dict[str, bytes]
    """The same files one commit before the end."""
    acknowledged: dict[str, list[str]]


@pytest.fixture(scope="module")
def killed(tmp_path_factory: pytest.TempPathFactory) -> Killed:
    folder = tmp_path_factory.mktemp("killed")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(journal, "ROOM", 3_300)
        return _killed(folder)


def _killed(folder: Path) -> Killed:
    store = opened(folder)
    content: dict[str, dict[Row, None]] = {name: {} for name in CONTENT}
    copies = {}
    for number, tick in enumerate(ticks(), 1):
        if number == 6:
            store.close()
            store = opened(folder)
        commit(store, tick)
        if number in (300, 405):
            copies[number] = {name: (folder / name).read_bytes() for name in FILES}
        for name, (removed, added) in tick.durable.items():
            for row in removed:
                del content[name][row]
            content[name].update(dict.fromkeys(added))
    files = {name: (folder / name).read_bytes() for name in FILES}
    assert store._journal.contents and store._other.contents
    store.close()
    assert len(files[NAME]) > 100_000 and len(files[NAME + "-wal"]) > 100_000
    acknowledged = plain({name: list(rows) for name, rows in content.items()})
    return Killed(files, copies[300], copies[405], acknowledged)


def outcome(folder: Path, files: Mapping[str, bytes], acknowledged: dict[str, list[str]]) -> str:
    """Open a store with these files.  Return "whole" if it holds what was acknowledged.

    If the store refuses the files, return its message.  Anything else fails the test.
    """
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name, data in files.items():
        (folder / name).write_bytes(data)
    try:
        store = opened(folder)
    except StoreError as fault:
        assert NAME in str(fault), fault
        assert {name: (folder / name).read_bytes() for name in files} == files, "it was touched"
        return str(fault)
    tables = store.tables()
    store.close()
    assert tables is not None and plain(tables) == acknowledged, "silently used"
    return "whole"


def places(size: int, stride: int) -> Iterator[int]:
    chance = random.Random(size)
    for start in range(0, size, stride):
        yield min(size - 1, start + chance.randrange(stride))


def flipped(data: bytes, place: int) -> bytes:
    return data[:place] + bytes([data[place] ^ (1 << place % 8)]) + data[place + 1 :]


def block(data: bytes, place: int) -> tuple[int, int]:
    """Return start and size of the page at this place.  Small files have sectors instead."""
    size = 4096 if len(data) > 4096 else 512
    return place // size * size, min(size, len(data) - place // size * size)


def zeroed(data: bytes, place: int) -> bytes:
    start, size = block(data, place)
    return data[:start] + bytes(size) + data[start + size :]


def cut(data: bytes, place: int) -> bytes:
    return data[:place]


def garbled(data: bytes, place: int) -> bytes:
    """Replace a block by another block of the same file."""
    start, size = block(data, place)
    other, _ = block(data, (place + len(data) // 2) % len(data))
    return data[:start] + data[other : other + size] + data[start + size :]


HARMS = [flipped, zeroed, cut, garbled]


def harmed(
    folder: Path, state: Killed, name: str, harm: Callable[[bytes, int], bytes], count: int
) -> set[str]:
    """Damage one file at `count` places, one at a time.  Return all messages."""
    data = state.files[name]
    used = len(data.rstrip(b"\0"))  # journals grow in steps
    return {
        outcome(folder, state.files | {name: harm(data, place)}, state.acknowledged)
        for place in places(used, max(1, used // count))
    }


@pytest.mark.slow
@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("name", FILES)
def test_no_harm_goes_unseen(
    killed: Killed, tmp_path: Path, name: str, harm: Callable[[bytes, int], bytes]
) -> None:
    assert outcome(tmp_path / "a", killed.files, killed.acknowledged) == "whole"
    said = harmed(tmp_path / "a", killed, name, harm, 15)
    if name == NAME:
        assert any("table rows" in text for text in said)
    if name in FILES[1:4]:
        assert any("x.mark says that commit 406 was acknowledged" in text for text in said)
    if name == "x.mark" and harm is cut:
        assert any("slots of x.mark are damaged" in text for text in said)


@pytest.mark.campaign
@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("name", FILES)
def test_no_harm_goes_unseen_at_many_places(
    killed: Killed, tmp_path: Path, name: str, harm: Callable[[bytes, int], bytes]
) -> None:
    harmed(tmp_path / "a", killed, name, harm, 200)


def test_a_file_that_is_gone_or_older_than_its_mark(killed: Killed, tmp_path: Path) -> None:
    for name in FILES[:4]:
        left = {one: data for one, data in killed.files.items() if one != name}
        assert "x.mark says that commit 406" in outcome(tmp_path / "a", left, killed.acknowledged)
    for copy, number in ((killed.earlier, 300), (killed.last_but_one, 405)):
        older = copy | {"x.mark": killed.files["x.mark"]}
        assert f"ends with commit {number}, but x.mark" in outcome(tmp_path / "a", older, {})


def test_a_mark_that_is_behind_or_gone(
    killed: Killed, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """An old marker is normal after a crash.  Without a marker, the store opens with a warning."""
    behind = killed.files | {"x.mark": killed.earlier["x.mark"]}
    assert outcome(tmp_path / "a", behind, killed.acknowledged) == "whole"
    assert not caplog.records
    alone = {name: data for name, data in killed.files.items() if name != "x.mark"}
    assert outcome(tmp_path / "a", alone, killed.acknowledged) == "whole"
    assert (
        "x.mark is missing, so nobody can tell whether commit 406 was the last one" in caplog.text
    )


@pytest.mark.parametrize("field", [0, 1, 2, 3, 4])
def test_a_state_that_was_changed_is_refused_even_without_a_mark(
    tmp_path: Path, field: int
) -> None:
    """With another last commit, the commits in a journal would fit nowhere, and be lost."""
    store = opened(tmp_path)
    commit(store, next(ticks()))
    store.close()
    store.marker_path.unlink()
    with closing(sqlite3.connect(tmp_path / NAME)) as db, db:
        ((state,),) = db.execute("SELECT value FROM \"-bloomish\" WHERE name = 'state'")
        fields = state.split()
        fields[field] = fields[field][:-1] + ("3" if fields[field].endswith("2") else "2")
        db.execute("UPDATE \"-bloomish\" SET value = ? WHERE name = 'state'", [" ".join(fields)])
    with pytest.raises(StoreError, match="its state does not match its checksum"):
        opened(tmp_path)


def test_a_store_goes_on_after_it_was_killed(killed: Killed, tmp_path: Path) -> None:
    for name, data in killed.files.items():
        (tmp_path / name).write_bytes(data)
    for number in range(3):
        store = opened(tmp_path)
        tables = store.tables()
        assert tables is not None and ("hot", 399 + number) in tables["inner.keyed"]
        change = ([("hot", 399 + number)], [("hot", 400 + number)])
        commit(store, Tick(1, durable={"inner.keyed": change}))
        store.close()
    assert sorted(path.name for path in tmp_path.iterdir()) == ["x.mark", NAME]


def test_no_commit_waits_until_a_journal_is_empty(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each commit moves a few rows to SQLite, and the next journal is not full before the end."""
    monkeypatch.setattr(journal, "ROOM", 20_000)
    write, moved = Database._write_rows, 0

    def counts(self: Database, *args: Any) -> None:
        nonlocal moved
        moved += 1
        return write(self, *args)

    monkeypatch.setattr(Database, "_write_rows", counts)
    store = opened(tmp_path)
    most = 0
    for number in range(1_000):
        before = moved
        commit(store, Tick(1, durable={"rows": ([], [(number, (number, "x"))])}))
        most = max(most, moved - before)
    assert moved > 50 and most < 5
    store.close()


def test_a_store_that_fails_while_it_empties_a_journal_keeps_all_commits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "ROOM", 1_000)
    write, calls = Database._write_rows, itertools.count()

    def fails_later(self: Database, *args: Any) -> int:
        if next(calls) > 30:
            raise sqlite3.OperationalError("disk I/O error")
        return write(self, *args)

    store = opened(tmp_path)
    done = 0
    with monkeypatch.context() as patch, pytest.raises(StoreError, match="disk I/O error"):
        patch.setattr(Database, "_write_rows", fails_later)
        while True:
            commit(store, Tick(1, durable={"rows": ([], [(done, (done, "x"))])}))
            done += 1
    with pytest.raises(StoreError, match="earlier commits could not be written"):
        store.set_note("name", "text")
    store.close()
    store = opened(tmp_path)
    assert done > 100
    assert sorted(a for a, _ in (store.tables() or {})["rows"])[:done] == list(range(done))
    store.close()


def test_a_marker_that_cannot_be_synced_names_a_commit_that_is_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = CommitMarker.write

    def fail(self: CommitMarker, commit: CommitId) -> None:
        write(self, commit)
        raise OSError("Input/output error")

    store = opened(tmp_path)
    with monkeypatch.context() as patch, pytest.raises(StoreError, match="x.sqlite: Input/output"):
        patch.setattr(CommitMarker, "write", fail)
        commit(store, Tick(1, durable={"rows": ([], [(1, (1, "x"))])}))
    store.close()
    store = opened(tmp_path)
    assert (store.tables() or {})["rows"] == [(1, (1, "x"))]
    store.close()


def test_a_torn_write_of_the_marker_costs_one_commit(tmp_path: Path) -> None:
    """The slots take turns, so the other one names the commit before."""
    path = tmp_path / "x.mark"
    marker = CommitMarker(path, CommitId(1, bytes(CHECKSUM_BYTES)))
    for number in range(2, 6):
        marker.write(CommitId(number, bytes(CHECKSUM_BYTES)))
        whole = path.read_bytes()
        path.write_bytes(whole.replace(number.to_bytes(8, "little"), b"\xff" * 8))
        found = read_marker(path)
        assert found is not None and found.number == number - 1
        path.write_bytes(whole)
    marker.close()


def test_the_marker_is_synced_once_a_second_and_at_the_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    time, synced = 5.0, list[float]()
    monkeypatch.setattr(last_commit_file, "time", SimpleNamespace(monotonic=lambda: time))
    monkeypatch.setattr(os, "fdatasync", lambda _file: synced.append(time))
    marker = CommitMarker(tmp_path / "x.mark", CommitId(1, bytes(CHECKSUM_BYTES)))
    for number in range(2, 7):
        time += 0.5
        marker.write(CommitId(number, bytes(CHECKSUM_BYTES)))
    marker.close()
    assert synced == [6, 7, 7.5]


def test_damage_outside_of_all_rows_is_refused(tmp_path: Path) -> None:
    """The file says that it has free pages, so later rows could overwrite others."""
    opened(tmp_path).close()
    data = (tmp_path / NAME).read_bytes()
    (tmp_path / NAME).write_bytes(flipped(data, 39))
    with pytest.raises(StoreError, match=r"(?i)freelist.*damaged"):
        opened(tmp_path)


def test_only_their_owner_can_read_the_files(tmp_path: Path) -> None:
    """They are created so.  With a change afterwards, there would be a moment to read them."""
    before = os.umask(0)
    try:
        store = opened(tmp_path / "data")
        commit(store, Tick(1, durable={"rows": ([], [(1, (1, "x"))])}))
        modes = {path.name: path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")}
        store.close()
    finally:
        os.umask(before)
    assert modes == {"data": 0o700, **dict.fromkeys(FILES, 0o600)}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (([(1, (1, "y"))], [(2, (2, "z"))]), "table rows: a row that should be deleted is missing"),
        (([], [(1, (1, "x"))]), "UNIQUE constraint failed"),
    ],
)
def test_changes_that_do_not_fit_the_tables_are_refused(
    tmp_path: Path, change: tuple[list[Row], list[Row]], message: str
) -> None:
    """This can only be a mistake of ours.  Nothing is lost, and nothing goes on with wrong rows."""
    store = opened(tmp_path)
    commit(store, Tick(1, durable={"rows": ([], [(1, (1, "x"))])}))
    store.close()
    store = opened(tmp_path)
    commit(store, Tick(2, durable={"plain": ([], [(1.0, True, b"")]), "rows": change}))
    store.close()
    with pytest.raises(StoreError, match=message):
        opened(tmp_path)
    (tmp_path / "x.1.journal").unlink()
    (tmp_path / "x.mark").unlink()
    store = opened(tmp_path)
    tables = store.tables() or {}
    assert (tables["rows"], tables["plain"]) == ([(1, (1, "x"))], [])
    store.close()


def test_a_database_of_somebody_else_is_left_alone(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / NAME)) as db:
        db.execute("CREATE TABLE theirs (a)")
        db.commit()
    before = (tmp_path / NAME).read_bytes()
    with pytest.raises(StoreError, match="its table -bloomish is missing"):
        opened(tmp_path)
    assert (tmp_path / NAME).read_bytes() == before
