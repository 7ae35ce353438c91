"""A copy of a store has one moment, whatever the store does while somebody reads the copy."""

import random
import time
import tracemalloc
from contextlib import closing

import pytest

from bloomish import Key, Program, table
from bloomish.runtime.evaluate.changes import pack_changes, referring
from bloomish.runtime.store import journal, online_copy
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.online_copy import CopyWriter, count_pieces
from tests.runtime.node.test_parts import opened
from tests.waiting import until


class Texts(Program):
    texts = table(key=Key(int), text=str, durable=True)


class Writer:
    def __init__(self, folder, seed=0):
        self.store, self.rows = opened(folder / "a.sqlite", program=Texts.ir), {}
        self.chance = random.Random(seed)

    def commit(self):
        keys = self.chance.sample(range(2000), 40)
        removed = [(key, self.rows.pop(key)) for key in keys if key in self.rows]
        added = {key: self.chance.randbytes(100).hex() for key in keys[:30]}
        self.rows |= added
        self.store.apply(pack_changes({"texts": (removed, [*added.items()])}))
        self.store.commit()
        self.store.checkpoint_step(in_thread=True)

    def copy(self):
        while (copy := self.store.open_copy()) is None:
            time.sleep(0.001)
        return copy, dict(self.rows)


def rows_in(path):
    with closing(opened(path, program=Texts.ir)) as store:
        return dict(store.tables()["texts"])


def saved(copy, path, pieces=None):
    writer = CopyWriter(path, copy.sizes)
    for piece in pieces or copy.read_pieces():
        writer.write(piece)
    return path


@pytest.fixture(autouse=True)
def small_journals(monkeypatch):
    monkeypatch.setattr(journal, "ROOM", 1 << 17)
    monkeypatch.setattr(online_copy, "PIECE", 50_001)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(4))
def test_copies_keep_their_moments_while_the_store_commits_and_erases(tmp_path, seed):
    writer = Writer(tmp_path, seed)
    reading, chance = [], writer.chance
    writer.commit()
    for step in range(400):
        writer.commit()
        if chance.random() < 0.05:
            writer.store.request_erasure()
        writer.store.reclaim_space()
        if chance.random() < 0.04:
            copy, rows = writer.copy()
            reading.append((copy, rows, []))
        for copy, rows, pieces in tuple(reading):
            pieces.append(copy.read_piece(len(pieces)))
            if len(pieces) == count_pieces(copy.sizes):
                path = tmp_path / f"copy {step} {id(copy)}" / "b.sqlite"
                assert rows_in(saved(copy, path, pieces)) == rows
                copy.close()
                reading.remove((copy, rows, pieces))
    writer.store.close()
    assert len([*tmp_path.glob("copy *")]) > 5
    assert not any(copy.is_open for copy, _, _ in reading)
    assert rows_in(tmp_path / "a.sqlite") == writer.rows


def checkpoint_fully(store):
    store.empty_journals()
    store._database.truncate_wal()


def test_the_log_of_sqlite_is_cut_after_a_copy(tmp_path):
    writer = Writer(tmp_path)
    writer.commit()
    copy, _ = writer.copy()
    before = (tmp_path / "a.sqlite").read_bytes()
    for _ in range(60):
        writer.commit()
    checkpoint_fully(writer.store)
    assert (tmp_path / "a.sqlite-wal").stat().st_size
    assert (tmp_path / "a.sqlite").read_bytes() == before
    copy.close()
    until(lambda: not writer.store.reclaim_space(), pause=0.001)
    assert (tmp_path / "a.sqlite-wal").stat().st_size == 0
    writer.store.close()


@pytest.mark.parametrize("ending", [".sqlite", ".1.journal"])
def test_a_copy_with_a_damaged_row_is_refused(tmp_path, ending):
    writer = Writer(tmp_path)
    writer.commit()
    checkpoint_fully(writer.store)
    old = dict(writer.rows)
    writer.commit()
    path = saved(writer.copy()[0], tmp_path / "copy" / "b.sqlite")
    writer.store.close()
    file = path.with_suffix(ending)
    content = file.read_bytes()
    text = next(one for one in (old | writer.rows).values() if one.encode() in content)
    file.write_bytes(content.replace(text.encode(), text[::-1].encode()))
    with pytest.raises(StoreError):
        rows_in(path)


@pytest.mark.slow
def test_a_start_does_not_hold_the_long_values_of_a_journal_in_memory(tmp_path, monkeypatch):
    monkeypatch.setattr(journal, "ROOM", 1 << 30)
    store, size = opened(tmp_path / "a.sqlite", program=Texts.ir), 50_000
    for key in range(300):
        reference = b"\xc7\x0c\x00" + key.to_bytes(8, "little") + size.to_bytes(4, "little")
        packed = b"\x92\x90\x91\x92\xcd" + key.to_bytes(2) + reference
        store.apply({"texts": referring(packed, {key: (1, b"x" * size)})})
        store.commit()
    store.save_as(tmp_path / "copy" / "b.sqlite")
    store.close()
    tracemalloc.start()
    try:
        with closing(opened(tmp_path / "copy" / "b.sqlite", program=Texts.ir)) as again:
            assert again.count() == 300
            assert tracemalloc.get_traced_memory()[1] < 100 * size
    finally:
        tracemalloc.stop()
