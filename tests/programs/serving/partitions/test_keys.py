"""Which services can be partitioned, and what their plans say."""

import re
from dataclasses import replace

import pytest

from bloomish import Key, ProgramError, compile, partition
from bloomish.analysis.report.service_report import render_text
from bloomish.analysis.services.partitioned_plan import explain_operations
from bloomish.cli.main import run
from bloomish.ir.service_structure import Written, repartitioning_errors
from bloomish.lattices.values import Values
from bloomish.programs.services.tpcc import Wholesale
from bloomish.runtime.store.upgrade import check_upgrade, open_store
from bloomish.targets.program_loading import load as load_target
from tests.programs.serving.partitions.library import Library
from tests.runtime.store.test_upgraded_tables import version, write

HEAD = """
from bloomish import *
from bloomish import _
from typing import Any
a, b, n, m, x = variables("a b n m x")
class S(Service):
    partition(by="user", groups=2)
    cash = counter(user=str)
    friends = table(user=str, other=str)
    limit = table(most=int)
    bad = invariant(what=str)
    view = scratch(one=str, two=str)
    total = scratch(user=str, amount=int)
    do = operation(user=str, anything=Any, number=int)
    tick = timer(user=str)
"""


def load(rules, tmp_path):
    (tmp_path / "s.py").write_text(HEAD + "".join(f"    {one}\n" for one in rules.split("; ")))
    return load_target(str(tmp_path / "s.py"))


@pytest.mark.parametrize(
    ("rules", "why"),
    [
        ("cash.add(b, 1) <+ do(a, _, _) & friends(a, b)", "`cash.add_1`.* writes `cash` under"),
        ("do.refuse('no') <= do(a, _, _) & friends(_, a)", "reads `friends` under"),
        ("cash.add(a + 'x', 1) <+ do(a, _, _)", "does not follow from the arguments of `do`"),
        ("do.refuse('no') <= do(_, x, _) & cash(x, _)", "whose type is not str"),
        (
            "view(a, b) <= friends(a, b); view(a, x) <= view(a, b) & friends(b, x); "
            "do.refuse('no') <= do(a, _, _) & view(a, a)",
            "`view_2`.* reads `friends`",
        ),
        (
            "total(a, index(n)) <= cash(a, n); do.refuse('no') <= do(a, _, _) & total(a, 0)",
            "`total_1`.* reads `cash`",
        ),
        ("bad(a) <= friends(a, b) & notin(cash(b, _))", "joins `friends` and `cash` under any"),
        ("bad(a) <= cash(a, n) & limit(m) & (n > m)", "of which only one is split"),
        ("total('all', sum_(n)) <= cash(_, n); bad(a) <= total(a, 7)", "aggregates over all"),
        ("view(b, b) <= friends(_, b); bad(a) <= view(a, _)", "`view` do not keep their `user`"),
        ("bad('none') <= notin(cash(_, _))", "absence of rows in all groups"),
        (
            "team = const(user=str); team <= [('a',)]; view(a, a) <= team(a) & notin(cash(a, _)); "
            "bad('none') <= view(_, _)",
            "lack a column for the `user`",
        ),
        ("tick.due(b) <= friends(_, b)", "`tick.due` must keep to one `user`"),
    ],
)
def test_the_rule_that_prevents_partitioning_is_named(rules, why, tmp_path):
    with pytest.raises(ProgramError) as raised:
        load(rules, tmp_path)
    assert "prevents partitioning by `user`" in str(raised.value)
    assert re.search(why, str(raised.value))


@pytest.mark.parametrize(
    ("rules", "word"),
    [
        (
            "bad(b) <= friends(a, b) & notin(cash(x, _)) & (x == a); cash.add(a, 1) <+ do(a, _, _)",
            "ordered",
        ),
        ("bad('limit') <= limit(n) & (n < 0); limit(n) <+ do(_, _, n)", "ordered"),
        ("cash.add(x, 1) <+ do.id(x)", "ordered"),
        ("cash.add(x, 1) <+ do(a, _, _) & each(x, ('tax', 'fee', a))", "commit"),
        ("cash.add(when(n > 0, a, 'bank'), n) <+ do(a, _, n)", "commit"),
        ("cash.add(a, n) <+ do(a, _, _) & limit(n)", "commit"),
        (
            "view(a, b) <= friends(a, b); view(a, x) <= view(a, b) & view(a, x) & (b < x); "
            "bad(a) <= view(a, a); friends(a, 'me') <+ do(a, _, _)",
            "ordered",
        ),
    ],
)
def test_the_class_follows_from_the_keys(rules, word, tmp_path):
    (service,) = load(rules, tmp_path).programs
    assert explain_operations(Written(service.program)).operations[0].word == word


def test_tpcc_is_split_by_warehouse():
    class ByWarehouse(Wholesale):
        partition(by="warehouse", groups=4)

    plan = explain_operations(Written(compile(ByWarehouse).program)).operations
    assert [o.operation.name for o in plan if o.word == "commit"] == ["add_stock", "new_order"]
    assert not [note for one in plan for note in one.notes if "all rows" in note]


def test_the_history_of_tpcc_from_release_0_2_is_migrated(tmp_path):
    columns = {"payment": Key(str)} | dict.fromkeys(
        "warehouse district customer amount".split(), int
    )
    stored = version(history=columns)
    write(tmp_path, stored, history=[("id", 1, 2, 3, 40)])
    old, history = (
        compile(stored).program,
        Written(compile(Wholesale).program).collections["history"],
    )
    new = replace(old, collections=(replace(history, durable=True),))
    check_upgrade(old, new, tmp_path)
    store = open_store(tmp_path / "x.sqlite", "x", new, Values())
    assert list(store.tables()["history"]) == [(1, "id", 2, 3, 40)]
    store.close()


def test_the_plan_warns_of_the_common_key_and_of_rows_without_a_bound():
    report = " ".join(render_text(explain_operations(Written(compile(Library).program))).split())
    assert "which each call takes for banned, moved; such calls run one after the other" in report
    assert "a commit may carry all rows of books under `each(moves)[1]`" in report
    assert report.startswith("Library: 8 operations, 0 free, 3 ordered, 5 commit")


@pytest.mark.slow
def test_ask_gives_the_classes_of_a_service(tmp_path, capsys):
    load("cash.add(a, n) <+ do(a, _, _) & limit(n)", tmp_path)
    assert run(["ask", str(tmp_path / "s.py"), "verdict(C, W)"]) == 0
    assert capsys.readouterr().out.split()[2:] == ["do", "commit", "tick", "ordered"]


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("groups=2", "groups=3", "split among 2 groups, and this version has 3"),
        ('partition(by="user", groups=2)', "", "this version has none"),
        ("(user=str, other=str)", "(other=str, user=str)", "friends is split by another column"),
        ("(most=int)", "(user=Default(str, ''), most=int)", "limit is split by another column"),
        ("(most=int)", "(most=int, user=Default(str, ''))", None),
    ],
)
def test_an_upgrade_cannot_move_rows_to_another_group(old, new, why, tmp_path):
    def as_stored(source, name):
        (tmp_path / name).write_text(source)
        program = load_target(str(tmp_path / name)).programs[0].program
        return replace(program, service=replace(program.service, source=program))

    found = [
        *repartitioning_errors(as_stored(HEAD, "a.py"), as_stored(HEAD.replace(old, new), "b.py"))
    ]
    assert [why in one for one in found] == [True] * bool(why)
