"""A journal holds a long value once, and loses none."""

import json
import os
import random
import shutil
import sqlite3
from contextlib import closing
from itertools import count, islice, product
from pathlib import Path
from typing import Any

import pytest

from bloomish import Any as AnyType
from bloomish import Key, Program, _, compile, input, table, variables
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluators import is_engine_built, make_evaluator
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.store import (
    journal,
    journal_checkpoint,
    net_changes,
    sql_tables,
    sqlite_database,
)
from bloomish.runtime.store.export_import import export_rows
from bloomish.runtime.store.missing_commits import (
    accept_missing_commits,
    incompleteness_reason,
    missing_file_suffixes,
)
from bloomish.runtime.store.store import Store

pytestmark = pytest.mark.usefixtures("quiet_log")
with_engine = pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
key, old, value = variables("key old value")
LONG = {"text": lambda start: start + "x" * 20_000, "tuple": lambda start: (start, *range(2_000))}
"""Each makes a long value that begins with a text."""


class Copies(Program):
    put = input(key=int, value=AnyType)
    plain = table(key=Key(int), value=AnyType, durable=True)
    nested = table(key=Key(int), pair=AnyType, values=AnyType, durable=True)

    plain(key, value) <+- put(key, value)  # fmt: skip
    nested(key, (key, value), {value}) <+- put(key, value)  # fmt: skip


class Keyed(Copies):
    by_value = table(value=Key(AnyType), key=Key(int), durable=True)

    by_value(old, key) <- Copies.put(key, _) & by_value(old, key)  # fmt: skip
    by_value(value, key) <+ Copies.put(key, value)  # fmt: skip


class Writer:
    """An evaluator and its store."""

    def __init__(self, folder: Path, program: type[Program], which: str = "auto") -> None:
        self.program = compile(program).program
        self.store = Store(folder / "x-0.sqlite", "x-0", self.program, Values())
        self.node = make_evaluator(self.program, node="x-0", which=which)

    def put(self, key: int, value: object) -> None:
        self.node.insert("put", [(key, value)])
        self.store.apply(self.node.series(0.0, 10, 1e6).packed)


@pytest.mark.slow
@pytest.mark.sample("engine")
@pytest.mark.parametrize("which", ["reference", pytest.param("engine", marks=with_engine)])
def test_a_node_that_is_killed_at_any_commit_has_its_long_values(
    which: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Values come back after the engine has freed them, and after their journal was emptied."""
    monkeypatch.setattr(journal, "ROOM", 300_000)
    monkeypatch.setattr(sqlite_database, "HEAVY", 500_000)
    draw, live, now = random.Random(3), tmp_path / "live", dict[int, Any]()
    live.mkdir()
    writer = Writer(live, Keyed, which)

    def check(folder: Path) -> None:
        with closing(Store(folder / "x-0.sqlite", "x-0", writer.program, Values())) as store:
            found = {name: set(rows) for name, rows in (store.tables() or {}).items()}
        assert found == {
            "plain": set(now.items()),
            "nested": {(k, (k, v), frozenset({v})) for k, v in now.items()},
            "by_value": {(v, k) for k, v in now.items()},
        }

    for step in range(160):
        text = f'{draw.randrange(9)}é"\n' * draw.choice((1, 409, 410, 20_000))
        batch = tuple((n, frozenset({text[:200]})) for n in range(draw.choice((7, 8, 40))))
        place, new = draw.randrange(4), draw.choice((text, text.encode(), batch, (*batch, text)))
        now[place] = new
        writer.put(place, new)
        if draw.random() < 0.7 or step % 10 == 0:
            writer.store.commit()
            writer.store.checkpoint_step(in_thread=step % 4 > 0)
        if step % 10 == 0:
            for _work in ("a share", "its commit"):  # a kill stops the thread, too
                writer.store._database.run_in_thread(int).result()
            with monkeypatch.context() as patch:
                for module in (
                    (sqlite_database, journal, net_changes, sql_tables) if step % 20 else ()
                ):
                    patch.setattr(module, "ENGINE", False)
                check(shutil.copytree(live, tmp_path / str(step)))
    writer.store.commit()
    writer.store.close()
    check(live)


@with_engine
@pytest.mark.parametrize("kind", LONG)
def test_a_journal_holds_a_long_value_once(kind: str, tmp_path: Path) -> None:
    writer, long = Writer(tmp_path, Copies), LONG[kind]("the start")
    for place, new in ((1, long), (2, long), (1, ""), (2, "")):
        writer.put(place, new)
        writer.store.commit()
    assert (tmp_path / "x-0.1.journal").read_bytes().count(b"the start") == 1
    writer.store.close()


@with_engine
def test_a_reference_stands_for_its_tuple_after_the_engine_has_freed_others() -> None:
    """The simulator's disk reads the references.  The engine reuses the words of freed tuples."""
    node, disk = make_evaluator(compile(Copies).program, node="x-0"), SimulatedDisk()
    for step in range(120):
        batch = tuple((step, n, "command") for n in range(500))
        node.insert("put", [(step % 3, batch)])
        disk.write([node.series(0.0, 10, 1e6).packed])
        disk.sync()
        if step % 2:
            assert (step % 3, batch) in disk.tables()["plain"] and len(disk.tables()["plain"]) <= 3


@with_engine
@pytest.mark.parametrize(("kind", "reader_has_engine"), [*product(LONG, (True, False))])
def test_sqlite_omits_long_values_that_the_next_journal_removes(
    kind: str, reader_has_engine: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Key 1 goes for good, 2 comes back as it was, and 3 stays."""
    monkeypatch.setattr(journal, "ROOM", 15_000)
    monkeypatch.setattr(journal_checkpoint, "TIMEOUT", 0.0)
    (live := tmp_path / "live").mkdir()
    writer, long = Writer(live, Copies), {n: LONG[kind](str(n)) for n in (1, 2, 3)}
    for puts in (long.items(), [(1, "one"), (2, "two")]):
        for put in puts:
            writer.put(*put)
        monkeypatch.setattr(journal, "LIGHT", 1 if len(puts) == 3 else 1_000)
        writer.store.commit()
    while writer.store.reclaim_space():
        pass
    writer.put(2, long[2])
    writer.store.commit()
    killed, alone, seen = (shutil.copytree(live, tmp_path / name) for name in "abc")
    writer.store.close()
    with closing(sqlite3.connect(seen / "x-0.sqlite")) as db:
        assert db.execute("SELECT key FROM plain").fetchall() == [(3,)]
    for module in (sqlite_database, journal, net_changes, sql_tables):
        monkeypatch.setattr(module, "ENGINE", reader_has_engine)
    for folder in (killed, live):
        with closing(Writer(folder, Copies).store) as store:
            assert dict((store.tables() or {})["plain"]) == long | {1: "one"}  # type: ignore[arg-type]
    for name in ("x-0.2.journal", "x-0.mark"):
        (alone / name).unlink()
    with pytest.raises(
        sqlite_database.StoreError, match="complete only with commit 2, but its journals"
    ):
        Writer(alone, Copies)


@with_engine
def test_a_file_with_omitted_rows_opens_alone_if_the_loss_is_accepted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "ROOM", 15_000)
    monkeypatch.setattr(journal_checkpoint, "TIMEOUT", 0.0)
    (live := tmp_path / "live").mkdir()
    writer, long = Writer(live, Copies), next(iter(LONG.values()))
    for key in (1, 2, 3):
        writer.put(key, long(str(key)))
    monkeypatch.setattr(journal, "LIGHT", 1)
    writer.store.commit()
    writer.put(1, "one")
    monkeypatch.setattr(journal, "LIGHT", 1_000)
    writer.store.commit()
    while writer.store.reclaim_space():
        pass
    ignored = shutil.ignore_patterns("*.journal", "*.mark")
    alone = shutil.copytree(live, tmp_path / "alone", ignore=ignored) / "x-0.sqlite"
    writer.store.close()
    gap = incompleteness_reason(alone, alone, missing_file_suffixes(alone))
    assert gap is not None and gap.lacks_rows
    warnings: list[str] = []
    accept_missing_commits(alone, gap, True, (), warnings.append)
    assert "rows with long values are missing" in warnings[-1]
    rows = [json.loads(line) for line in export_rows(alone, ())]
    assert [row["row"]["key"] for row in rows if row["table"] == "plain"] == [2, 3]


def test_a_long_value_that_the_journal_has_lost_does_not_reach_sqlite(tmp_path: Path) -> None:
    writer = Writer(tmp_path, Copies)
    writer.put(1, "x" * 100_000)
    writer.store.commit()
    with (tmp_path / "x-0.1.journal").open("r+b") as file:
        os.pwrite(file.fileno(), b"y", 50_000)
    with pytest.raises(sqlite_database.StoreError, match="has lost a value"):
        writer.store.empty_journals()
    writer.store.close()
    with pytest.raises(sqlite_database.StoreError, match="commit 1 was acknowledged"):
        Writer(tmp_path, Copies)


@pytest.mark.slow
@with_engine
def test_a_move_with_long_values_ends_before_the_next_journal_is_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the commit that fills it waits for the rest."""
    monkeypatch.setattr(journal, "ROOM", 200_000)
    monkeypatch.setattr(journal_checkpoint, "TIMEOUT", 0.0)
    monkeypatch.setattr(sqlite_database, "HEAVY", 1 << 40)  # or the speed of the disk decides
    writer, keys = Writer(tmp_path, Copies), count()
    store, rooms = writer.store, []
    while len(rooms) < 3:
        writer.put(next(keys), "long" * 1_000)
        for key in islice(keys, 100):
            writer.put(key, "")
        full, was_moving = store._other, bool(store._other.contents)
        store.commit()
        if was_moving and not full.contents:
            rooms.append(store._journal.room if store._other is full else 0)
    store.close()
    assert min(rooms) > 0
