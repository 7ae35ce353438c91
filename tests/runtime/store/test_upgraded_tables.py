"""Which rows a table has after each of several versions of a program."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from types import new_class
from typing import Any

import pytest

from bloomish import Address, Default, Key, Max, Program, Renamed, at, channel, ir, table
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.store.upgrade import UpgradeRefused, check_upgrade, open_store
from tests.runtime.node.support import commit, spelt
from tests.runtime.store.test_upgrades import opened

Columns = Mapping[str, Any]


def version(**tables: Columns) -> type[Program]:
    """Return a program with these durable tables."""

    def declare(body: dict[str, Any]) -> None:
        for name, columns in tables.items():
            body[name] = table(**columns, durable=True)

    return new_class("Version", (Program,), exec_body=declare)


def data_of(program: type[Program]) -> ir.Program:
    return compile(program).program


def write(folder: Path, program: type[Program], **rows: Sequence[Row]) -> None:
    store = open_store(folder / "x.sqlite", "x", data_of(program), Values())
    commit(store, Tick(1, durable={name: ([], some) for name, some in rows.items()}))
    store.close()


KEYED = {"a": Key(int), "b": int}
ROWS = [(1, 5), (2, 5)]
OTHER = {"n": int}


@pytest.mark.parametrize(
    ("old", "new", "rows"),
    [
        (KEYED, {"a": Key(int), "b": Any}, ROWS),
        (KEYED, {"a": int, "b": int}, ROWS),
        (KEYED, {"a": Key(int), "b": Key(int)}, ROWS),
        (KEYED, {"c": Key(Renamed(int, "a")), "b": int}, ROWS),
        (KEYED, {"b": Key(Renamed(int, "a")), "a": Renamed(int, "b")}, ROWS),
        (
            KEYED,
            {"a": Key(int), "c": Renamed(int, "b"), "b": Default(int, 0)},
            [(1, 5, 0), (2, 5, 0)],
        ),
    ],
)
def test_a_change_of_columns_is_made_once_although_later_versions_still_declare_it(
    tmp_path: Path, old: Columns, new: Columns, rows: list[Row]
) -> None:
    before = version(t=old)
    write(tmp_path, before, t=ROWS)
    for after in (version(t=new), version(t=new, other=OTHER)):
        check_upgrade(data_of(before), data_of(after), tmp_path)
        assert spelt(tuple(opened(tmp_path, after)["t"])) == spelt(tuple(rows))
        before = after


def test_a_table_is_renamed_once_although_later_versions_still_declare_it(tmp_path: Path) -> None:
    write(tmp_path, version(t=KEYED), t=ROWS)
    renamed = {**KEYED, "renamed": "t"}
    assert opened(tmp_path, version(u=renamed)) == {"u": ROWS}
    assert opened(tmp_path, version(u=renamed, t=OTHER)) == {"u": ROWS, "t": []}


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        (KEYED, {"b": Key(int), "a": int}, "same"),
        ({"a": int, "b": int}, {"b": Key(int), "a": int}, "same"),
        (KEYED, {"c": Key(Default(int, 0)), "a": int, "b": int}, "same"),
        (KEYED, {"a": Key(int), "b": (int, int)}, r"was int, and is \(int, int\)"),
        ({**KEYED, "b": Max(int)}, KEYED, r"was Max\(int\), and is int"),
    ],
)
def test_columns_that_cannot_hold_the_rows_are_refused(
    tmp_path: Path, old: Columns, new: Columns, why: str
) -> None:
    before, after = version(t=old), version(t=new)
    write(tmp_path, before, t=ROWS)
    with pytest.raises(UpgradeRefused, match=why):
        check_upgrade(data_of(before), data_of(after), tmp_path)
    with pytest.raises(UpgradeRefused, match=why):
        opened(tmp_path, after)
    assert opened(tmp_path, before) == {"t": ROWS}


def test_a_tuple_does_not_become_a_number(tmp_path: Path) -> None:
    before, after = version(t={"a": (int, int)}), version(t={"a": float})
    with pytest.raises(UpgradeRefused, match=r"was \(int, int\), and is float"):
        check_upgrade(data_of(before), data_of(after), tmp_path)


def test_a_table_may_go_if_it_is_empty_and_no_rule_writes_to_it(tmp_path: Path) -> None:
    before, after = version(t=KEYED, other=OTHER), version(t=KEYED)
    write(tmp_path, before, t=ROWS)
    check_upgrade(data_of(before), data_of(after), tmp_path)
    assert opened(tmp_path, after) == {"t": ROWS}


class Sending(Program):
    t = table(a=Key(int), b=int, durable=True)
    order = channel(to=Address, item=int, durable=True)


def test_a_file_is_not_copied_if_its_tables_stay_as_they_are(tmp_path: Path) -> None:
    """A durable channel is no table of its own."""
    write(tmp_path, version(t=KEYED), t=ROWS)
    file = (tmp_path / "x.sqlite").stat().st_ino
    for program in (version(t=KEYED), Sending):
        assert opened(tmp_path, program) == {"t": ROWS}
        assert (tmp_path / "x.sqlite").stat().st_ino == file


class WithFacts(Program):
    t = table(a=Key(int), b=int, durable=True)
    highest = table(item=Key(str), number=Max(int), durable=True)

    t <= [(9, 9)]
    highest <= [("nut", 7), ("bolt", 1)]
    highest <= [("nut", 3), ("screw", 2)]
    at(5, highest) <= [("nail", 1)]


def test_a_new_table_gets_all_facts_of_a_first_start(tmp_path: Path) -> None:
    write(tmp_path, version(t=KEYED), t=ROWS)
    highest = [("bolt", 1), ("nut", 7), ("screw", 2)]
    assert opened(tmp_path, WithFacts) == {"t": ROWS, "highest": highest}


def test_a_store_that_has_seen_no_tick_is_still_new_after_an_upgrade(tmp_path: Path) -> None:
    """Otherwise, the node would never insert the facts of the tables that both versions have."""
    path = tmp_path / "x.sqlite"
    old = open_store(path, "x", data_of(version(t=KEYED)), Values())
    old.set_note("disks", "7")
    old.close()
    new = open_store(path, "x", data_of(WithFacts), Values())
    assert (new.tables(), new.notes()) == (None, {"disks": "7"})
    new.close()
