"""A new version of a program on data that the old one has written."""

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path

import pytest

from bloomish import (
    Default,
    Key,
    Lattice,
    MapUnion,
    Max,
    Program,
    Renamed,
    _,
    input,
    table,
    variables,
)
from bloomish.lattices.values import Values
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Row, Tick
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.export_import import BadRows, export_rows, import_rows
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import OFFERED, UpgradeRefused, check_upgrade, open_store
from tests.runtime.node.support import commit

item, number = variables("item number")


class Old(Program):
    stock = table(item=Key(str), amount=int, durable=True)
    orders = table(number=Key(int), item=str, durable=True)


class New(Program):
    """Columns and tables have other names, and there are new ones."""

    log = table(number=Max(int), durable=True)
    purchases = table(
        number=Key(int), item=str, paid=Default(bool, False), durable=True, renamed="orders"
    )
    stock = table(item=Key(str), left=Renamed(float, "amount"), durable=True)
    log <= [(7,)]


def opened(folder: Path, program: type[Program]) -> Mapping[str, Sequence[Row]]:
    """Open the store with a program, and return its tables."""
    store = open_store(folder / "x.sqlite", "x", compile(program).program, Values(), TABLES)
    tables = store.tables() or {}
    store.close()
    return {name: rows for name, rows in tables.items() if not name.startswith("-")}


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """Return a folder with data of the old version."""
    program = compile(Old).program
    store = open_store(tmp_path / "x.sqlite", "x", program, Values(), TABLES)
    commit(store, Tick(1, durable={"stock": ([], [("nut", 3)]), "orders": ([], [(1, "nut")])}))
    store.close()
    return tmp_path


def test_declared_changes_are_made_once(data: Path) -> None:
    wanted = {"log": [(7,)], "purchases": [(1, "nut", False)], "stock": [("nut", 3.0)]}
    assert opened(data, New) == wanted
    assert opened(data, New) == wanted
    assert not list(data.glob("*.new.*"))


class WithoutDefault(Program):
    stock = table(item=Key(str), amount=int, price=float, durable=True)
    orders = table(number=Key(int), item=str, durable=True)


class OtherType(Program):
    stock = table(item=Key(str), amount=str, durable=True)
    orders = table(number=Key(int), item=str, durable=True)


class WithoutColumn(Program):
    stock = table(item=Key(str), durable=True)
    orders = table(number=Key(int), item=str, durable=True)


class WithoutTable(Program):
    stock = table(item=Key(str), amount=int, durable=True)


@pytest.mark.parametrize(
    ("program", "why"),
    [
        (
            WithoutDefault,
            r"stock has a new column `price` without a default\n  help: write `price=",
        ),
        (OtherType, "the column `amount` of stock was int, and is str"),
        (WithoutColumn, "the column `amount` of stock is gone"),
        (WithoutTable, "the table orders is gone, and has 1 row"),
    ],
)
def test_what_would_lose_data_is_refused(data: Path, program: type[Program], why: str) -> None:
    with pytest.raises(StoreError, match=why):
        opened(data, program)
    assert opened(data, Old) == {"stock": [("nut", 3)], "orders": [(1, "nut")]}


class Writing(Old):
    """The old program, with a rule for each table, and one in memory."""

    order = input(number=int, item=str)
    seen = table(number=int)
    Old.orders(number, item) <= order(number, item)
    seen(number) <= order(number, _)


class OtherKey(Program):
    stock = table(amount=Key(int), item=str, durable=True)
    orders = table(number=Key(int), item=str, durable=True)


class OtherMemory(Old):
    """What is only in memory may change in any way."""

    seen = table(item=str)


@pytest.mark.parametrize(
    ("program", "why"),
    [
        (WithoutDefault, "has a new column `price`"),
        (OtherType, "was int, and is str"),
        (WithoutTable, "the table orders is gone, and the old rules write to it"),
        (OtherKey, "stock has another key"),
        (OtherMemory, ""),
        (New, ""),
    ],
)
def test_replicas_refuse_a_version_before_it_is_too_late(program: type[Program], why: str) -> None:
    old, new = compile(Writing).program, compile(program).program
    refused = pytest.raises(UpgradeRefused, match=f"(?s)^x.sqlite was written by .*{why}")
    with refused if why else nullcontext():
        check_upgrade(old, new, Path("x.sqlite"))


def test_data_is_exported_changed_and_imported(data: Path) -> None:
    program = compile(WithoutColumn).program
    lines = list(export_rows(data / "x.sqlite", TABLES))
    with pytest.raises(BadRows, match="line 1: stock has no column `amount`"):
        import_rows(data / "x.sqlite", program, TABLES, lines)
    lines = [line.replace(', "amount": 3', "") for line in lines]
    assert import_rows(data / "x.sqlite", program, TABLES, lines) == 2
    assert opened(data, WithoutColumn) == {"stock": [("nut",)], "orders": [(1, "nut")]}


def test_notes_outlast_an_upgrade_but_what_was_offered_is_not_imported(data: Path) -> None:
    def store(program: type[Program]) -> Store:
        return open_store(data / "x.sqlite", "x", compile(program).program, Values(), TABLES)

    written = store(Old)
    written.set_note("disks", "7")
    written.set_note(OFFERED, "version 1")
    written.close()
    upgraded = store(New)
    assert upgraded.notes() == {"disks": "7", OFFERED: "version 1"}
    upgraded.close()
    lines = list(export_rows(data / "x.sqlite", TABLES))
    import_rows(data / "x.sqlite", compile(New).program, TABLES, lines)
    imported = store(New)
    assert imported.notes() == {"disks": "7"}
    # Old markers and copies fit none of these.
    assert imported.last_commit > upgraded.last_commit > written.last_commit
    imported.close()


class Span(Lattice):
    """The lowest and the highest number."""

    carrier = (int, int)
    bottom = (1 << 60, -1 << 60)

    @staticmethod
    def merge(a: tuple[int, int], b: tuple[int, int]) -> tuple[int, int]:
        return min(a[0], b[0]), max(a[1], b[1])


class Spans(Program):
    spans = table(item=Key(str), span=MapUnion(int, Span), durable=True)
    seen = table(item=str)


def test_a_lattice_of_the_program_is_exported_and_what_is_only_in_memory_is_not_imported(
    tmp_path: Path,
) -> None:
    compiled, path = compile(Spans), tmp_path / "x.sqlite"
    values = Values(compiled.program.lattices, compiled.externals.lattices)
    store = open_store(path, "x", compiled.program, values, TABLES)
    commit(store, Tick(1, durable={"spans": ([], [("nut", ((7, (1, 3)),))])}))
    store.close()
    lines = list(export_rows(path, TABLES))
    assert import_rows(path, compiled.program, TABLES, lines) == 1
    assert list(export_rows(path, TABLES)) == lines
    with pytest.raises(BadRows, match="no durable table 'seen'"):
        import_rows(path, compiled.program, TABLES, ['{"table": "seen", "row": {"item": "nut"}}'])
