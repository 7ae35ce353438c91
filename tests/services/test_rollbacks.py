"""A release that has only added things can be rolled back, and comes back with all its rows."""

import json
import shutil
import sys
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from bloomish import RequestFailed
from bloomish.cli.main import run
from bloomish.runtime.store import rollback_hiding
from bloomish.runtime.store.rollback_checks import rollback_obstacles
from tests.operations.slips import despite_kills
from tests.services.test_history import bank_of
from tests.services.test_upgraded_calls import as_stored
from tests.waiting import until

FIRST = """
from datetime import datetime
from decimal import Decimal
from enum import Enum
from bloomish import *
from bloomish import _
ref, n, memo = variables("ref n memo")
class Kind(Enum):
    CARD = 1; CASH = 2
class Bank(Service):
    paid = table(ref=Key(str), cents=int)
    tags = table(ref=str, kind=Kind)
    pay = operation(ref=str, cents=int, ordered=True).returns(ref=str)
    void = operation(ref=str, ordered=True)
    redo = operation(ref=str, cents=int, ordered=True)
    mend = operation(ref=str, cents=int, ordered=True)
    calls = counter(ref=str)
    paid(ref=ref, cents=n) <+- pay(ref=ref, cents=n)
    calls.add(ref, 1) <+ pay(ref=ref)
    pay.answer(ref=ref) <= pay(ref=ref)
    paid(ref) <- void(ref)
    paid(ref=ref, cents=n) <+- redo(ref, n)
    paid(ref).set(cents=n) <+ mend(ref, n)
"""
LOUD = "@function\ndef loud(text: str) -> str:\n    return text.upper()\n"
NOTES = """    notes = table(ref=Key(str), text=str)
    note = operation(ref=str, text=str, ordered=True)
    notes(ref, loud(memo)) <+ note(ref, memo)
"""
SECOND = (
    FIRST.replace("Key(str), cents=int)", 'Key(str), cents=int, memo=Default(str, ""))')
    .replace("cents=int, ordered=True).", 'cents=int, memo=Default(str, ""), ordered=True).')
    .replace("returns(ref=str)", "returns(ref=str, fee=Default(int, 0))")
    .replace("n) <+- pay(ref=ref, cents=n)", "n, memo=memo) <+- pay(ref, n, memo)")
    .replace("class Bank", f"{LOUD}class Bank")
) + NOTES
CLOSED = "the way back to it is closed"


def warnings(site):
    return "\n".join(json.loads(site.run("status", "--format", "json")[1])["warnings"])


def ask(bank, *call, **options):
    return bank.site.nodes[min(bank.site.nodes)].ask(*call, timeout=60, **options)


@pytest.mark.slow
def test_a_row_that_one_exec_deletes_and_inserts_again_gets_the_defaults(tmp_path):
    edits = [
        ["DELETE FROM paid WHERE ref = 'other'; INSERT INTO paid VALUES ('other', 9)"],
        ["DELETE FROM paid WHERE ref = 'same'", "INSERT INTO paid VALUES ('same', 2)"],
        ['paid <+- [("replaced", 9)]'],
        ["DELETE FROM paid WHERE ref = 'taken'; UPDATE paid SET ref = 'taken' WHERE ref = 'x'"],
        ["UPDATE paid SET ref = ref, cents = 9 WHERE ref = 'updated'"],
        ['paid("set").set(cents=9) <+ paid("set", _)'],
    ]
    with bank_of(tmp_path, FIRST) as bank:
        bank.install(SECOND)
        for ref in ("other", "same", "replaced", "taken", "x", "updated", "set"):
            ask(bank, "pay", ref, 2, "secret")
        bank.install(FIRST)
        for statements in edits:
            status, said = bank.site.run("exec", *statements, "--yes")
            assert status == 0 and "done" in said, said
        bank.install(SECOND)
        assert bank.site.rows("paid") == [
            *(("other", 9, ""), ("replaced", 9, ""), ("same", 2, "")),
            *(("set", 9, "secret"), ("taken", 2, ""), ("updated", 9, "secret")),
        ]


@pytest.mark.slow
def test_what_the_old_version_does_not_know_is_hidden_and_comes_back(tmp_path, capsys):
    with bank_of(tmp_path, FIRST) as bank:
        site = bank.site
        ask(bank, "pay", "old", 1, idempotency_key="old")
        bank.install(SECOND)
        for ref in ("kept", "voided", "redone", "mended"):
            ask(bank, "pay", ref, 2, f"for {ref}", idempotency_key=ref)
        ask(bank, "pay", "plain", 3, idempotency_key="plain")
        ask(bank, "note", "kept", "tea")
        status, report = bank.against(FIRST, site.file, capsys)
        assert report["is_rollback"] and not report["refused"] and not report["functions"]
        assert report["hidden"] == ["the column `memo` of paid", "the table notes"]

        bank.install(FIRST)
        assert "the column `memo` of paid, with values in 4 rows" in warnings(site)
        assert "the table notes, with values in 1 row" in warnings(site)
        for call in (("void", "voided"), ("redo", "redone", 2), ("mend", "mended", 5)):
            ask(bank, *call)
        for ref in ("voided", "new"):
            ask(bank, "pay", ref, 7, idempotency_key=f"later {ref}")
        assert ask(bank, "pay", "plain", 3, idempotency_key="plain").rows == [("plain",)]
        ask(bank, "pay", "old", 1, idempotency_key="old")
        with pytest.raises(RequestFailed, match="pay takes ref, cents"):
            ask(bank, "pay", "kept", 2, "for kept", idempotency_key="kept")

        # A corrected release has one more parameter, so its calls have other ids again.
        third = SECOND.replace('""), ordered', '""), tip=Default(int, 0), ordered')
        bank.install(third.replace("pay(ref, n, memo)", "pay(ref, n, memo, _)"))
        ask(bank, "pay", "kept", 2, "for kept", idempotency_key="kept")
        ask(bank, "pay", "new", 7, idempotency_key="later new")
        assert site.rows("paid") == [
            ("kept", 2, "for kept"),
            ("mended", 5, "for mended"),
            ("new", 7, ""),
            ("old", 1, ""),
            ("plain", 3, ""),
            ("redone", 2, ""),
            ("voided", 7, ""),
        ]
        assert site.rows("notes") == [("kept", "TEA")] and "hidden" not in warnings(site)
        assert {ref for ref, count in site.rows("calls") if count > 1} == {"voided"}


@pytest.mark.slow
def test_hidden_rows_survive_backups_and_exports_until_they_are_dropped(
    tmp_path, capsys, monkeypatch
):
    monkeypatch.setattr(rollback_hiding, "BLOCK", 2)
    before, after, export = (tmp_path / name for name in ("before", "after", "rows.jsonl"))
    rows = [(f"ref {number}", 1, "memo") for number in range(6)]
    with bank_of(tmp_path, FIRST) as bank:
        site = bank.site

        def restore(source, backup):
            site.stop(*site.nodes)
            assert bank.restore(source, backup)[0] == 0
            shutil.rmtree(tmp_path / "bank-0")
            (tmp_path / "restored").rename(tmp_path / "bank-0")
            site.start("bank-0")

        bank.install(SECOND)
        for row in rows:
            ask(bank, "pay", *row)
        ask(bank, "note", "ref 0", "tea")
        assert site.run("backup", before)[0] == 0
        restore(FIRST, before)  # a restore is a rollback, too
        for statement in ("DELETE FROM paid WHERE ref = 'ref 5'", "UPDATE paid SET cents = 2"):
            assert site.run("exec", statement, "--yes")[0] == 0
        assert site.run("backup", after)[0] == 0
        site.stop("bank-0")
        capsys.readouterr()
        assert run(["data", "export", str(tmp_path / "bank-0" / "bank-0.sqlite")]) == 0
        export.write_text(capsys.readouterr().out)
        assert "this version would not get it" in bank.restore(SECOND, export)[1]
        restore(SECOND, after)
        assert site.rows("paid") == [(ref, 2, memo) for ref, _, memo in rows[:5]]
        restore(FIRST, export)
        assert "`memo` of paid, with values in 5 rows" in warnings(site)

        other = FIRST.replace("Key(str), cents=int)", "Key(str), cents=int, memo=Default(int, 0))")
        assert "bloomish admin drop-hidden paid" in bank.refusal(other)
        bank.install(FIRST, "bank-0")
        assert "choose among notes, paid" in site.run("admin", "drop-hidden", "tags")[1]
        _, said = site.run("admin", "drop-hidden", "paid", "--dry-run", "--format", "json")
        assert json.loads(said).items() >= {"table": "paid", "rows": 5, "dry_run": True}.items()
        done = "bank: dropped the column `memo` of paid, with 5 rows\n"
        assert site.run("admin", "drop-hidden", "paid") == (0, done)
        assert "memo" not in warnings(site)
        bank.install(other)  # it leaves the table hidden
        assert {memo for _, _, memo in site.rows("paid")} == {0}
        visible = site.rows("paid")
        assert "notes, with values in 1 row" in warnings(site)
        despite_kills("admin", "drop-hidden", "--all", "--cluster", site.file)
        assert site.rows("paid") == visible
        assert site.run("admin", "drop-hidden", "--all") == (0, "nothing is hidden\n")


@pytest.mark.slow
def test_three_replicas_go_back_one_after_the_other_and_a_new_one_gets_what_is_hidden(tmp_path):
    names = ("bank-0", "bank-1", "bank-2")
    with bank_of(tmp_path, FIRST, *names, replicas=3, begins=False) as bank:
        site = bank.site
        site.found(*names)
        bank.install(SECOND)
        ask(bank, "pay", "a", 1, "memo")
        bank.write(FIRST)
        bank.restart("bank-0")  # its files lack the function
        ask(bank, "note", "a", "tea")
        bank.install(FIRST, *names[1:])

        # A lost disk gets a canary, which cannot take the state of the others.
        site.stop("bank-2")
        shutil.rmtree(tmp_path / "bank-2")
        for source in (SECOND, FIRST):
            bank.write(source)
            bank.restart("bank-2")
        assert site.run("members", "replace", "bank-2")[0] == 0
        bank.install(SECOND)
        until(lambda: all(site.rows("notes", name) == [("a", "TEA")] for name in names))
        assert all(site.rows("paid", name) == [("a", 1, "memo")] for name in names)


@pytest.mark.slow
def test_hidden_rows_go_with_their_keys_into_new_groups(tmp_path):
    split, names = '    partition(by="ref", groups=2)\n', ("bank0-0", "bank1-0")
    refs = [f"ref {number}" for number in range(6)]
    with bank_of(tmp_path, FIRST) as bank:
        bank.install(SECOND)
        for ref in refs:
            ask(bank, "pay", ref, 1, "memo")
            ask(bank, "note", ref, "tea")
        bank.install(FIRST)
        assert bank.site.run("backup", backup := tmp_path / "backup")[0] == 0
    (folder := tmp_path / "groups").mkdir()
    with bank_of(folder, FIRST + split, *names, begins=False) as bank:
        site = bank.site
        status, said = site.run("restore", backup, "--data", folder / "{node}")
        assert status == 0, said
        site.start(*names)
        assert "the table notes, with values in 6 rows" in warnings(site)
        bank.install(SECOND + split)
        paid, notes = ([site.rows(table, name) for name in names] for table in ("paid", "notes"))
        assert all(paid) and sorted(paid[0] + paid[1]) == [(ref, 1, "memo") for ref in refs]
        assert notes == [[(ref, "TEA") for ref, _, _ in some] for some in paid]


ODD = f"""{FIRST.partition("class Bank")[0]}
class Bank(Service):
    bills = table(
        ref=Key(str), sum=Renamed(int, "cents"), cents=Default(int, 9),
        seen=Default(list[str], []), renamed="paid",
    )
    tags = table(
        ref=str, kind=Kind, at=Default(datetime | None, None), price=Default(Decimal, Decimal(1))
    )
    calls = counter(ref=str)
    peers = table(at=Key(datetime), names=SetUnion(str))
    tag = operation(at=datetime, ordered=True)
    tags("a", Kind.CASH, n, Decimal("1.50")) <+ tag(n)
    tags("a", Kind.CASH, None, 1) <+ tag(_)
    bills("b", 2, 3, ("x", "y")) <+ tag(_)
    peers(n, {{"x", "y"}}) <+ tag(n)
"""


@pytest.mark.slow
def test_renames_tables_without_a_key_and_values_of_any_kind(tmp_path):
    moment = datetime(2026, 1, 2, tzinfo=UTC)
    with bank_of(tmp_path, FIRST) as bank:
        site = bank.site
        ask(bank, "pay", "a", 1)
        bank.install(ODD)
        ask(bank, "tag", moment)
        rows = {name: site.rows(name) for name in ("tags", "bills", "peers")}
        assert (rows["tags"][1][2:], len(rows["bills"])) == ((moment, Decimal("1.50")), 2)
        bank.install(FIRST)
        assert site.rows("paid") == [("a", 1), ("b", 2)] and len(site.rows("tags")) == 1
        bank.install(FIRST + "    more = table(n=int)\n", "bank-0")
        bank.install(FIRST)
        bank.install(ODD)
        assert repr({name: site.rows(name) for name in rows}) == repr(rows)  # `Kind` is new


@pytest.mark.slow
def test_a_closed_way_and_an_unknown_version_are_refused(tmp_path, capsys):
    wider = SECOND.replace("CASH = 2", "CASH = 2; GIFT = 3")
    with bank_of(tmp_path, FIRST) as bank:
        bank.write(FIRST, old := tmp_path / "old.py")
        assert bank.against(SECOND, old, capsys)[1]["way_back_is_open"]
        status, report = bank.against(wider, bank.site.file, capsys)
        assert (status, report["way_back_is_open"]) == (0, False)
        bank.install(SECOND)
        said = bank.refusal(FIRST.replace("calls.add(ref, 1)", "calls.add(ref, 2)"))
        assert "the column `memo` of paid is gone" in said and CLOSED not in said
        bank.install(wider, "bank-0")
        said = bank.refusal(FIRST)
        assert f"{CLOSED}: the column `kind` of tags" in said and "roll-back.md" in said


@pytest.mark.slow
def test_the_kept_code_has_the_modules_that_a_function_needs(tmp_path, monkeypatch):
    source = SECOND.replace("text.upper()", "text + MARK")
    with bank_of(tmp_path, FIRST) as bank:
        (helper := bank.file.with_name("shouting.py")).write_text("MARK = '!'\n")
        bank.install(f"from shouting import MARK{source}")
        helper.unlink()
        monkeypatch.delitem(sys.modules, "shouting")
        bank.install(FIRST)
        bank.restart("bank-0")
        assert not [*tmp_path.glob("bank-0/*.zip")]


@pytest.mark.slow
def test_a_function_of_the_running_version_may_be_gone(tmp_path):
    with bank_of(tmp_path, SECOND) as bank:
        ask(bank, "note", "before", "tea")
        bank.install(SECOND.replace(LOUD, "").replace("loud(memo)", "memo"))
        ask(bank, "note", "after", "tea")
        assert bank.site.rows("notes") == [("after", "tea"), ("before", "TEA")]


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("calls =", "more = table(n=int); calls =", ""),
        ("kind=Kind)", "kind=Kind, n=Default(int, 0))", ""),
        ("void = operation(ref=str", "void = operation(id=Renamed(str, 'ref')", ""),
        ("CASH = 2", "CASH = 2; GIFT = 3", "the column `kind` of tags"),
        ("kind=Kind)", "kind=Kind | None)", "the column `kind` of tags was"),
        ("returns(ref=str)", "returns(ref=str | None)", "the answer column `ref` of pay was"),
        ("tags = table(ref=str", "tags = table(ref=Key(str)", "tags has another key"),
        ("    tags = table(ref=str, kind=Kind)\n", "", "the table tags is gone"),
        (", ordered=True).", ", tip=int, ordered=True).", "`tip` of pay has no default"),
        ("calls =", "of = reference(tags, 'ref', to=paid); calls =", "reference of is new"),
        ("calls =", "m = migration(tags=table(ref=str, kind=Kind)); calls =", "migration `m`"),
    ],
)
def test_what_closes_the_way_back(tmp_path, old, new, why):
    earlier = as_stored(FIRST, tmp_path / "earlier.py")
    found = [
        *rollback_obstacles(earlier, as_stored(FIRST.replace(old, new), tmp_path / "later.py"))
    ]
    assert [why in one for one in found] == [True] * bool(why)
