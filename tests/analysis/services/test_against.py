"""`check --against` says what an upgrade would do."""

import json

import pytest
from click.testing import CliRunner

from bloomish.cli.check import check
from tests.services.test_upgraded_calls import started

OLD = """
from bloomish import *
from bloomish import _
g, n, name = variables("g n name")
@function
def price(nights: int) -> int:
    return 80 * nights
class Till(Service):
    guests = table(guest=Key(int), name=str, total=int)
    add = operation(guest=int, name=str, nights=int, ordered=True)
    names = query().returns(name=str)
    guests(guest=g, name=name, total=price(n)) <+ add(guest=g, name=name, nights=n)
    names.answer(name) <= names() & guests(name=name)
    banned = const(name=str)
    banned <= [("eve",)]
    barred = invariant(name=str)
    barred(name) <= guests(name=name) & banned(name)
    # more
cluster = Cluster(till=Till * 1)
"""
UNIQUE = """twice = invariant(name=str)
    twice(name) <= guests(guest=g, name=name) & guests(guest=n, name=name) & (g < n)"""
REKEY = """by_name = table(name=Key(str), guest=int)
    fill = migration(guests=table(guest=Key(int), name=str, total=int))
    by_name(name, g) <+ fill.guests(g, name, _)"""


def report(folder, old, new, against, *options, source=OLD):
    file = folder / f"new_{len([*folder.glob('*.py')])}.py"
    file.write_text(source.replace(old, new))
    result = CliRunner().invoke(
        check,
        [str(file), "--against", str(against), "--format", "json", *options],
        standalone_mode=False,
    )
    assert result.exception is None, result.exception
    found = json.loads(result.stdout)
    assert result.return_value == (not found["is_safe"])
    return found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "calls"),
    [
        ("total=int)", "total=int, vip=Default(bool, False))", []),
        ("price(n))", "price(n) + 1)", ["~ add has other rules"]),
        ("guests(name=name)\n", "guests(name=name, total=0)\n", ["~ names has other rules"]),
    ],
    ids=["column", "head", "body"],
)
def test_a_rule_that_leaves_out_a_new_column_has_not_changed(tmp_path, old, new, calls):
    (tmp_path / "old.py").write_text(OLD)
    assert report(tmp_path, old, new, tmp_path / "old.py")["calls"] == calls


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("old", "new", "section", "line", "is_safe"),
    [
        ("80 *", "90 *", "edited_functions", "price", True),
        ("total=int)", "total=int, vip=Default(bool, False))", "tables", "+ guests = table(", True),
        ("nights=int,", "nights=int, pets=int,", "clients", "add needs `pets`", False),
        ("guest=int, name=str, n", "name=str, guest=int, n", "refused", "has moved", False),
        ("# more", REKEY, "migrations", "fill", True),
    ],
    ids=["function", "column", "parameter", "moved", "migration"],
)
def test_the_old_source_tells_what_changes(tmp_path, old, new, section, line, is_safe):
    (tmp_path / "old.py").write_text(OLD)
    found = report(tmp_path, old, new, tmp_path / "old.py")
    assert found["is_safe"] == is_safe and line in "\n".join(found[section])
    assert bool(found["edited_functions"]) == (section == "edited_functions")
    assert not found["functions"]


@pytest.mark.slow
def test_the_old_source_gets_its_own_modules(tmp_path):
    source = "from rates import RATE, Total\n" + OLD.replace("80 *", "RATE[0] *")
    source = source.replace("total=int", "total=Total")
    for folder, rates in (
        ("old", "RATE, Total = [8], int | None"),
        ("new", "RATE, Total = [9], int"),
    ):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "rates.py").write_text(rates)
    (old := tmp_path / "old" / "till.py").write_text(source)
    found = report(tmp_path / "new", "", "", old, source=source)
    assert found["edited_functions"] == ["price"] and "total" in found["refused"][0]


MAILS = """
from bloomish import *
name, to = variables("name to")
@function
def address(name: str) -> str:
    return name + "@a.example"
@function
def is_wanted(name: str) -> bool:
    return name != "eve"
def send(key: str, to: str) -> bool:
    return True
class Mails(Service):
    guests = table(name=str)
    greet = task(send, to=str)
    remind = task(send, name=str)
    greet.due(to) <= guests(name) & (to == address(name))
    remind.due(name) <= guests(name) & is_wanted(name)
    guests(name) <- remind(name, _)
    guests(name) <- greet(to, _) & guests(name) & (to == address(name))
"""


@pytest.mark.slow
def test_an_edited_function_may_give_the_work_of_a_task_other_keys(tmp_path):
    (old := tmp_path / "old.py").write_text(MAILS)
    (line,) = report(tmp_path, "@a.", "@b.", old, source=MAILS)["tasks"]
    assert line.startswith("greet may get other keys") and "address" in line
    assert report(tmp_path, "eve", "bob", old, source=MAILS)["is_safe"]


@pytest.mark.slow
def test_a_cluster_and_a_store_have_rows_to_try(tmp_path):
    with started(tmp_path, "running.py", OLD) as node:
        for guest, name in enumerate(["ada", "bob", "ada"]):
            node.ask("add", guest, name, 1)
        found = report(tmp_path, "# more", UNIQUE, tmp_path / "cluster.toml")
        assert found["violations"] == {"twice": 1} and not found["is_safe"]
    store = tmp_path / "till-0.sqlite"
    assert report(tmp_path, '"eve"', '"bob"', store)["violations"] == {"barred": 1}
    (refusal,) = report(tmp_path, "# more", REKEY, store)["refused"]
    assert "the migration `fill` fails" in refusal and "ada" in refusal
    found = report(tmp_path, "# more", REKEY.replace("name=Key(str)", "name=str"), store)
    assert found["is_safe"] and found["has_tried"] and found["rows"] == {"by_name": 3}


@pytest.mark.slow
def test_a_second_rename_is_reported_and_can_be_accepted(tmp_path):
    (old := tmp_path / "old.py").write_text(OLD.replace("nights=int", 'nights=Renamed(int, "n")'))
    change = ("nights=int", 'days=Renamed(int, "nights")', old)
    source = OLD.replace("nights=n", "days=n")
    found = report(tmp_path, *change, "--accept", "clients:names", source=source)
    assert found["clients"] == ["add takes no `n` any more, the earlier name of `nights`"]
    found = report(tmp_path, *change, "--accept", "clients:add", source=source)
    assert found["is_safe"] and len(found["accepted"]) == 1


GREETING = """greet = task(fail, name=str)
    greet.due(name) <= guests(name=name)
    # more"""
TIDY = """tidy = migration(guests=table(guest=Key(int), name=str, total=int))
    guests(g, %s) <+ tidy.guests(g, name, n)"""


@pytest.mark.slow
def test_due_work_that_a_migration_changes_is_reported(tmp_path):
    fail = "def fail(key: str, name: str) -> str:\n    raise TimeoutError\nclass Till"
    source = OLD.replace("# more", GREETING).replace("class Till", fail)
    with started(tmp_path, "greeting.py", source) as node:
        node.ask("add", 1, "ada", 1)
    for cells, count in (("name, n + 1", 0), ("name + '!', n", 2)):
        found = report(tmp_path, "# more", TIDY % cells, tmp_path / "till-0.sqlite", source=source)
        assert len(found["tasks"]) == count and found["is_safe"] == (not count)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("due", "cells", "is_named"),
    [
        ("guests(name=name)", "name + '!', n", True),
        ("guests(name=name)", "name, n * 100", False),
        ("guests(g, name, n) & (n > 0)", "name, n * 100", False),
        ("guests(g, _, n) & (name == formatted('{}', n))", "name, n * 100", True),
    ],
)
def test_a_task_is_named_although_no_row_is_due(tmp_path, due, cells, is_named):
    fail = "def fail(key: str, name: str) -> str:\n    raise TimeoutError\nclass Till"
    source = OLD.replace("# more", GREETING.replace("guests(name=name)", due))
    (old := tmp_path / "old.py").write_text(source := source.replace("class Till", fail))
    found = report(tmp_path, "# more", TIDY % cells, old, source=source)
    assert [one.split()[0] for one in found["tasks"]] == ["greet"] * is_named
    assert found["is_safe"] != is_named
