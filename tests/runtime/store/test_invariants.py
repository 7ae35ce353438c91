"""A bug in the code that moves rows stops its step, and the files keep what they had.

Each test puts such a bug in on purpose.
"""

from contextlib import closing
from dataclasses import replace
from functools import partial
from random import Random

import pytest

from bloomish.ir.migrations import PAST, service_rules_digest
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.store import rollback_hiding, upgrade
from bloomish.runtime.store.invariant_assertions import BrokenInvariant
from bloomish.runtime.store.journal_checkpoint import JournalCheckpoint
from bloomish.runtime.store.lazy_table_loading import (
    LazyRows,
    convert_from_memory,
    rearrange_columns,
)
from bloomish.runtime.store.rollback_plan import HideTable
from bloomish.runtime.store.schema_compatibility import UpgradeRefused, durable_tables
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import replace_store, upgrade_tables
from tests.runtime.node.support import commit
from tests.runtime.node.test_parts import STORED
from tests.runtime.store.test_hidden_rows import HEAD, OWN, VALUES, running
from tests.runtime.store.test_store import added, rows
from tests.runtime.store.test_torn_store import opened
from tests.services.test_upgraded_calls import as_stored

PLAIN = "items = table(id=Key(int), name=str)"
NOTED = 'items = table(id=Key(int), name=str, note=Default(str, ""))'
PRICED = "items = table(id=Key(int), name=str, price=Default(int, 0))"


@pytest.fixture
def version(tmp_path):
    def declaring(*tables):
        file = tmp_path / f"shop_{len([*tmp_path.glob('*.py')])}.py"
        program = as_stored(HEAD + "".join(f"    {table}\n" for table in tables), file)
        return replace(program, collections=(*program.collections, *OWN))

    return declaring


def moved(old, new, tables, goes_back=False):
    past = [(service_rules_digest(new),)] if goes_back else []
    tables = {HIDDEN_SHAPES: [], HIDDEN_ROWS: [], **tables, PAST: past}
    return {
        name: [*some] for name, some in upgrade_tables(old, new, tables, VALUES, "shop").items()
    }


def files(folder):
    return {file.name: file.read_bytes() for file in folder.iterdir()}


def refuses_switch(folder, old, new, tables, invariant, spoil=lambda rows, evaluator: rows):
    """Switch as a node does, and expect that the files stay as they are, byte for byte."""
    folder.mkdir()
    replace_store(folder / "shop.sqlite", "shop-0", old, VALUES, (), tables, 0, {})
    evaluator, _ = running(old, tables, "auto", Random(0))

    def convert(stored):
        return spoil(upgrade_tables(old, new, stored, VALUES, folder), evaluator)

    held = partial(convert_from_memory, evaluator, durable_tables(old), convert)
    with closing(Store(folder / "shop.sqlite", "shop-0", old, VALUES)) as store:
        store.empty_journals()
        store.empty_journals = lambda: None  # it would write the same state again
        before = files(folder)
        with pytest.raises(BrokenInvariant, match=invariant):
            store.rewrite_for_program(new, VALUES, (), held, {}, later=True)
        assert files(folder) == before
    with closing(Store(folder / "shop.sqlite", "shop-0", old, VALUES)) as store:
        assert store.tables() == tables


def with_places(*places):
    return lambda move: [replace(move, layout=replace(move.layout, places=places))]


@pytest.mark.parametrize(
    ("bug", "invariant"),
    [
        (with_places(0, None, None), "a column without a source has a default"),
        (with_places(0, 1, 2), "has all values of its source"),
        (with_places(0, 2, None), "a hidden column has a default"),
        (lambda move: [], "hidden columns are dropped only with their table"),
        (lambda move: [HideTable(move.stored, move.part)], "only a rollback hides a table"),
        (lambda move: [move, move], "no hidden data replaces other hidden data"),
    ],
)
def test_a_wrong_move_writes_nothing(tmp_path, monkeypatch, version, bug, invariant):
    plain, real = version(PLAIN), rollback_hiding.plan_moves
    tables = moved(version(NOTED), plain, {"items": [(1, "pen", "blue")]}, goes_back=True)
    monkeypatch.setattr(rollback_hiding, "plan_moves", lambda *given: bug(*real(*given)))
    refuses_switch(tmp_path / "data", plain, version(PRICED), tables | {PAST: []}, invariant)


def test_an_upgrade_that_hides_a_column_writes_nothing(tmp_path, monkeypatch, version):
    """The bug gives a column its default, although the old version has the column's cells."""
    both = 'items = table(id=Key(int), price=Default(int, 0), note=Default(str, ""))'
    old = version("items = table(id=Key(int), price=Default(int, 0))")
    tables = moved(version(both), old, {"items": [(1, 5, "blue")]}, goes_back=True)
    real = rollback_hiding.plan_moves
    monkeypatch.setattr(
        rollback_hiding, "plan_moves", lambda *given: with_places(0, None, 2)(*real(*given))
    )
    invariant = "only a rollback hides a column"
    refuses_switch(tmp_path / "data", old, version(both), tables | {PAST: []}, invariant)


def test_an_upgrade_that_is_taken_for_a_rollback_writes_nothing(tmp_path, monkeypatch, version):
    tables = {"items": [(1, "pen")], PAST: [], HIDDEN_SHAPES: [], HIDDEN_ROWS: []}
    monkeypatch.setattr(upgrade, "is_rollback", lambda *given: True)
    invariant = "a later version has each column of the earlier one"
    refuses_switch(tmp_path / "data", version(PLAIN), version(NOTED), tables, invariant)


def test_a_restored_table_does_not_replace_a_visible_one(tmp_path, monkeypatch, version):
    """The bug restores the hidden table `goods` under the name `items`."""
    both, plain = version(PLAIN, PLAIN.replace("items", "goods")), version(PLAIN)
    tables = moved(both, plain, {"items": [(1, "pen")], "goods": [(2, "ink")]}, goes_back=True)
    real, items = rollback_hiding.plan_moves, durable_tables(both)["items"]

    def misdirected(*given):
        return [replace(one, layout=replace(one.layout, target=items)) for one in real(*given)]

    monkeypatch.setattr(rollback_hiding, "plan_moves", misdirected)
    invariant = "a moved table replaces no other table"
    refuses_switch(tmp_path / "data", plain, both, tables | {PAST: []}, invariant)


def without_items(rows, evaluator):
    return {name: some for name, some in rows.items() if name != "items"}


def with_items(change):
    return lambda rows, evaluator: {**rows, "items": change(rows["items"])}


def from_the_engine_alone(items):
    return replace(items, rows=replace(items.rows, stored_as=""))


def from_an_input(items):
    return LazyRows(list, held=replace(items.held, collection="new.items"))


@pytest.mark.parametrize(
    ("bug", "invariant"),
    [
        (without_items, "a rewrite is given each table"),
        (lambda rows, _: {**rows, "itmes": [(2, "ink", "")]}, "a rewrite drops no rows"),
        (with_items(lambda items: [(1, "pen")]), "a row has a cell for each column"),
        (with_items(lambda items: items.rows), "a row has a cell for each column"),
        (
            with_items(lambda items: rearrange_columns(items, [0], (None,))),
            "a cell for each column",
        ),
        (with_items(lambda items: replace(items, places=[0, 1, 2])), "only columns that it has"),
        (with_items(from_an_input), "only its durable tables"),
        (with_items(from_the_engine_alone), "the store reads no rows from the old engine"),
    ],
)
def test_a_wrong_conversion_writes_nothing(tmp_path, version, bug, invariant):
    tables = {"items": [(1, "pen")], PAST: [], HIDDEN_SHAPES: [], HIDDEN_ROWS: []}
    refuses_switch(tmp_path / "data", version(PLAIN), version(NOTED), tables, invariant, bug)


def test_a_rollback_hides_nothing_under_the_name_of_a_hidden_table(version):
    """The table `items` was renamed, and a later version has used its name for another table."""
    goods = 'goods = table(id=Key(int), name=str, note=Default(str, ""), renamed="items")'
    first, second = version(PLAIN), version(goods)
    third = version(goods.replace(', renamed="items"', ""), "items = table(code=Key(str))")
    stored = {"goods": [(1, "pen", "blue")], "items": [("X1",)]}
    tables = moved(third, second, stored, goes_back=True)
    with pytest.raises(UpgradeRefused, match="would be hidden under the name items"):
        moved(second, first, tables, goes_back=True)
    assert moved(second, third, tables)["items"] == [("X1",)]


def test_a_journal_that_gets_a_commit_during_its_move_is_not_cleared(tmp_path):
    with closing(opened(tmp_path)) as store:
        commit(store, added(1))
        moving = JournalCheckpoint(store._journal, store._database, store._last)
        for _ in moving._steps:
            pass
        commit(store, added(2))
        with pytest.raises(BrokenInvariant, match="no commit while it is moved"):
            moving.finish()
        assert len(store._journal.contents) == 2
        del store._journal.contents[0]  # SQLite has it
    assert rows(tmp_path) == [1, 2]


def test_a_commit_does_not_begin_while_another_one_is_synced(tmp_path):
    with closing(opened(tmp_path)) as store:
        store.apply(pack_changes(added(1).durable))
        store.start_commit()
        with pytest.raises(BrokenInvariant, match="begins after the last one has ended"):
            store.start_commit()
        store.finish_commit()
    assert rows(tmp_path) == [1]


def test_a_journal_is_not_erased_before_it_is_moved(tmp_path):
    with closing(opened(tmp_path)) as store:
        commit(store, added(1))
        store.request_erasure()
        store._rotate_journals()
        with pytest.raises(BrokenInvariant, match="erased after it is moved"):
            store._erase_journals()
    assert rows(tmp_path) == [1]


def test_a_file_does_not_go_back_to_an_older_commit(tmp_path):
    with closing(opened(tmp_path)) as store:
        commit(store, added(1))
        first = store._last
        commit(store, added(2))
        store.empty_journals()
        before = files(tmp_path)
        with pytest.raises(BrokenInvariant, match="never goes back"):
            JournalCheckpoint(store._journal, store._database, first).finish()
        with pytest.raises(BrokenInvariant, match="a rewrite is a new commit"):
            store._database.rewrite(STORED, Values(), (), store.lazy_rows(), store._last, {})
        assert files(tmp_path) == before


def test_a_store_with_uncommitted_changes_is_not_handed_over(tmp_path):
    with closing(opened(tmp_path)) as store:
        commit(store, added(1))
        store.apply({"rows": b"changes of the old owner"})
        before = files(tmp_path)
        with pytest.raises(BrokenInvariant, match="with all changes committed"):
            store.reassign_to_node("b-0", STORED, Values(), (), store.lazy_rows(), {})
        assert files(tmp_path) == before
    assert rows(tmp_path) == [1]
