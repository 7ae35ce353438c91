"""Replicas keep the old rules until all have the new ones."""

import builtins
import sys
from dataclasses import replace
from pathlib import Path
from types import ModuleType

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.notation.program import compile
from bloomish.runtime.evaluate.evaluator import Tick
from bloomish.runtime.node.replica.program_versions import (
    Version,
    open_version,
    program_version,
    version_adoption_row_rewrites,
)
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.export_import import export_rows, import_rows
from tests.runtime.node.desk import Desk
from tests.runtime.node.support import commit

PRICED = """
from bloomish import Key, Lattice, function, table, variables
from bloomish.programs.multipaxos import Log, Replica

command, number = variables("command number")

FACTOR = 1

def higher(a: int, b: int) -> int:
    return max(a, b)

class Highest(Lattice):
    carrier = int
    bottom = 0

    @staticmethod
    def merge(a: int, b: int) -> int:
        return higher(a, b)

def rounded(price: int) -> int:
    return price * FACTOR

@function
def price(item: str) -> int:
    return rounded(len(item))

class Priced(Replica):
    prices = table(number=Key(int), price=int, durable=True)
    highest = table(one=Key(int), price=Highest, durable=True)
    prices(number, price("nut")) <+ Log.apply(number, command)
    highest(0, price("nut")) <+ Log.apply(number, command)
"""
BODY = "    return rounded(len(item))\n"
RULE = '    prices(number, price("nut")) <+ Log.apply(number, command)\n'
NEW_PRICE = "@function\ndef new_price(item: str) -> int:\n    return 7\n\nclass Priced"


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the store of a replica that has run the program."""
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.setitem(sys.modules, "priced", ModuleType("priced"))  # is removed afterwards
    path = tmp_path / "replica-0.sqlite"
    _, data = open_version(path, "replica-0", installed(tmp_path, PRICED))
    commit(data, Tick(1, durable={"roll": ([], [((1, (("replica-0", ""),), "old"),)])}))
    data.close()
    return path


def installed(folder: Path, text: str) -> Version:
    """Write a version of the program, and import it."""
    file = folder / "priced.py"
    file.write_text(text)
    module = ModuleType("priced")
    module.__file__ = str(file)
    sys.modules["priced"] = module
    exec(builtins.compile(text, str(file), "exec"), module.__dict__)
    made = compile(module.Priced)
    return program_version(made.program, made.externals)


@pytest.mark.slow
def test_comments_make_no_new_version(store: Path) -> None:
    old = installed(store.parent, PRICED)
    commented = PRICED.replace(BODY, '    """Return it."""\n    # as text\n' + BODY)
    assert installed(store.parent, commented).name == old.name
    described = PRICED.replace(
        "class Priced(Replica):", 'class Priced(Replica):\n    """Has prices."""'
    )
    assert installed(store.parent, described).name == old.name
    for before, after in (
        ("len(item)", "7"),
        ("FACTOR = 1", "FACTOR = 2"),
        ('"nut"', '"bolt"'),
        ("max(a, b)", "a + b"),
    ):
        assert installed(store.parent, PRICED.replace(before, after)).name != old.name


@pytest.mark.slow
def test_a_version_has_all_code_of_its_own_package_and_no_other(store: Path) -> None:
    """Its functions may call each other in a circle."""
    text = PRICED.replace("price * FACTOR", "other(rounded(price)) * FACTOR * zeal()")
    text = text.replace("def higher", "def zeal():\n    return 1\n\ndef higher")
    imports = ("from shlex import quote as other", "from html import escape as other")
    (name,) = {installed(store.parent, f"{line}\n{text}").name for line in imports}
    changed = text.replace("return 1", "return 2")
    assert installed(store.parent, f"{imports[0]}\n{changed}").name != name


@pytest.mark.slow
def test_a_replica_keeps_what_it_has_offered(store: Path) -> None:
    """It begins with the old version, and can run both new ones when its log demands them."""
    names = [installed(store.parent, PRICED).name]
    for item in ("bolt", "screw"):
        newest = installed(store.parent, PRICED.replace("nut", item))
        names.append(newest.name)
        version, data = open_version(store, "replica-0", newest)
        data.close()
        assert version.name == names[0]
    for name in names[1:]:
        version, data = open_version(store, "replica-0", newest, name)
        data.close()
        assert version.name == name


@pytest.mark.slow
def test_a_replica_that_is_rolled_back_can_still_run_what_it_has_offered(store: Path) -> None:
    """Its log may demand that version at any time."""
    offered = installed(store.parent, PRICED.replace("nut", "bolt"))
    open_version(store, "replica-0", offered)[1].close()
    old = installed(store.parent, PRICED)
    version, data = open_version(store, "replica-0", old)
    data.close()
    assert version is old
    version, data = open_version(store, "replica-0", old, offered.name)
    data.close()
    assert version.name == offered.name


@pytest.mark.slow
def test_a_canary_commits_a_replica_to_nothing_until_the_log_demands_it(store: Path) -> None:
    wider = PRICED.replace("price=int,", "price=int, tax=Default(int, 0),")
    wider = wider.replace("Key, L", "Default, Key, L")
    canary = installed(store.parent, wider)
    open_version(store, "replica-0", canary)[1].close()
    old = installed(store.parent, PRICED)
    for newest in (old, installed(store.parent, wider.replace("tax", "fee"))):
        version, data = open_version(store, "replica-0", newest)
        data.close()
        assert version.name == old.name
    with pytest.raises(StoreError, match="the column `tax` of prices is gone"):
        open_version(store, "replica-0", old, canary.name)


def test_a_node_without_a_log_runs_the_newest_version_at_once(tmp_path: Path) -> None:
    made = compile(Desk)
    for program in (made.program, replace(made.program, rules=made.program.rules[1:])):
        newest = program_version(program, made.externals)
        version, data = open_version(tmp_path / "desk-0.sqlite", "desk-0", newest)
        commit(data, Tick(1))
        data.close()
        assert version.program == program and version.program.doc


@pytest.mark.slow
def test_imported_data_are_for_the_new_version(store: Path) -> None:
    newest = installed(store.parent, PRICED.replace("prices", "costs"))
    rows = [line for line in export_rows(store, TABLES) if '"prices"' not in line]
    import_rows(store, newest.program, TABLES, rows, version_adoption_row_rewrites(newest))
    version, data = open_version(store, "replica-0", newest)
    tables = data.tables() or {}
    data.close()
    assert version.name == newest.name
    assert [row[0][2] for row in tables["roll"]] == [newest.name]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("max(a, b)", "min(a, b)", "the old version of the lattice priced:Highest"),
        ("prices", "costs", "the table prices is gone, and the old rules write to it"),
        ("number=Key(int), price=int", "price=Key(int), number=int", "prices has another key"),
    ],
)
def test_a_version_that_cannot_replace_the_old_one_is_refused(
    store: Path, old: str, new: str, why: str
) -> None:
    with pytest.raises((BloomishError, StoreError), match=why):
        open_version(store, "replica-0", installed(store.parent, PRICED.replace(old, new)))


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(("old", "new"), [(BODY, "    return 7\n"), ("FACTOR = 1", "FACTOR = 2")])
def test_an_edited_function_keeps_its_old_code_until_the_switch(store, old, new):
    newest = installed(store.parent, PRICED.replace(old, new))
    version, data = open_version(store, "replica-0", newest)
    data.close()
    prices = [one.externals.functions["price"]("nut") for one in (version, newest)]
    assert prices[0] == 3 != prices[1]
    for archive in store.parent.glob("*.zip"):  # as an earlier release has left the folder
        archive.unlink()
    with pytest.raises(BloomishError, match="the log has commands for the old version of priced:"):
        open_version(store, "replica-0", newest)


@pytest.mark.slow
def test_a_changed_function_gets_a_new_name(store: Path) -> None:
    both = PRICED.replace(RULE, RULE.replace("price(", "new_price("))
    both = both.replace("class Priced", NEW_PRICE)
    version, data = open_version(store, "replica-0", installed(store.parent, both))
    data.close()
    assert version.name == installed(store.parent, PRICED).name


@pytest.mark.slow
def test_a_function_is_found_under_a_new_name(store: Path) -> None:
    old = installed(store.parent, PRICED)
    renamed = installed(store.parent, PRICED.replace("price(", "cost("))
    version, data = open_version(store, "replica-0", renamed)
    data.close()
    assert version.name == old.name
    assert version.externals.functions["price"].__name__ == "cost"


@pytest.mark.slow
def test_a_function_of_bloomish_is_found_under_a_new_name(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = installed(store.parent, PRICED)
    newest = installed(store.parent, PRICED.replace("nut", "bolt"))
    above = old.externals.functions["above"]
    monkeypatch.delattr(sys.modules[above.__module__], "above")
    monkeypatch.setattr(above, "__name__", "next_ballot")
    version, data = open_version(store, "replica-0", newest)
    data.close()
    assert version.name == old.name and version.externals.functions["above"] is above
    others = {**newest.externals.functions, "above": old.externals.functions["price"]}
    lacking = replace(newest, externals=replace(newest.externals, functions=others))
    with pytest.raises(BloomishError, match="above, which bloomish .* lacks\n.*install the rel"):
        open_version(store, "replica-0", lacking)
