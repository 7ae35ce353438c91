"""`refuse` and `refused` of a channel, without coordination."""

import pytest

from bloomish import ProgramError
from bloomish.cli.main import run
from bloomish.notation.printer import deployment_text
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import load
from tests.analysis.coordination.sample import simulated
from tests.runtime.simulation.coordinated.trials import cluster_in

TEXT = """
from bloomish import *
from bloomish import _

a, b, n, x, why = variables("a b n x why")


class Wire(Program):
    debit = channel(to=Address, id=int, account=str, cents=int)


class Base(Wire):
    pay = input(id=int, account=str, cents=int)
    balance = table(account=Key(str), cents=int)
    balance <= [("ada", 10)]
    paid = table(id=int)
    declined = table(id=int, reason=str)
    Wire.debit(here, n, a, x) <~ pay(n, a, x)
    balance(a, b - x) <+- Wire.debit(_, _, a, x) & balance(a, b)
    paid(n) <= Wire.debit(_, n, _, _)
    declined(n, why) <= Wire.debit.refused(_, n, _, _, why)


class Bank(Base):
    {}


{}
"""
PLAIN = "cluster = Cluster(bank=Bank)"
EMBEDDED = """
class Outer(Program):
    inner = use(Bank)
    seen = table(id=int)
    seen(n) <= inner.debit(_, n, _, _)
    inner.debit.refuse("odd") <= inner.debit(_, _, _, x) & (x == 1)


cluster = Cluster(bank=Outer)
"""
RULES = """
    Wire.debit.refuse("unknown") <= Wire.debit(_, _, a, _) & notin(Base.balance(a, _))
    Wire.debit.refuse("large") <= Wire.debit(_, _, _, x) & (x > 99)
    Wire.debit.refuse("little") <= Wire.debit(_, _, a, x) & Base.balance(a, b) & (b < x)
"""
THROUGH_A_VIEW = """
    left = scratch(id=int, cents=int)
    shown = table(id=int, cents=int)
    left(n, b - x) <= Wire.debit(_, n, a, x) & Base.balance(a, b)
    shown(n, b) <= left(n, b)
    Wire.debit.refuse("little") <= Wire.debit(_, n, _, _) & left(n, b) & (b < 0)
"""
PAYMENTS = [(1, "ada", 6), (2, "ada", 6), (3, "bo", 100), (4, "ada", 100), (5, "ada", 1)]


def text(rules, end=PLAIN):
    return TEXT.format(rules.strip(), end)


def after_payments(source, *tables, path=""):
    world = World(simulated(cluster_in(source).compile()))
    for number, row in enumerate(PAYMENTS, 1):
        world.insert("bank-0", f"{path}pay", [row])
        world.run(number * SECOND)
    return [sorted(world.rows("bank-0", table)) for table in tables]


def test_a_refused_row_reaches_only_refused_with_the_reason_of_the_first_rule():
    assert after_payments(text(RULES), "balance", "paid", "declined") == [
        [("ada", 3)],
        [(1,), (5,)],
        [(2, "little"), (3, "unknown"), (4, "large")],
    ]


def test_without_a_rule_no_row_is_refused():
    paid, declined = after_payments(text("pass"), "paid", "declined")
    assert (len(paid), declined) == (5, [])


def test_of_several_reasons_of_one_rule_the_first_in_order_counts():
    rule = "Wire.debit.refuse(why) <= Wire.debit(_, 1, _, _) & each(why, ('b', 'a', 'c'))"
    assert after_payments(text(rule), "declined") == [[(1, "a")]]


def test_a_rule_may_read_a_view_whose_other_readers_get_no_refused_row():
    assert after_payments(text(THROUGH_A_VIEW), "shown", "declined") == [
        [(1, 4), (5, 3)],
        [(2, "little"), (4, "little")],
    ]


@pytest.mark.parametrize("rules", [RULES, THROUGH_A_VIEW], ids=["direct", "view"])
def test_a_program_may_refuse_more_rows_than_its_module(rules):
    seen, declined = after_payments(text(rules, EMBEDDED), "seen", "inner.declined", path="inner.")
    assert (1,) in seen and not {(2,), (4,), (5,)} & {*seen}
    assert {(2, "little"), (5, "odd")} <= {*declined}


@pytest.mark.parametrize("end", [PLAIN, EMBEDDED], ids=["inherited", "embedded"])
@pytest.mark.parametrize("rules", [RULES, THROUGH_A_VIEW, "pass"], ids=["direct", "view", "none"])
def test_the_printer_writes_the_rules_as_they_were_written(rules, end, tmp_path):
    (tmp_path / "written.py").write_text(text(rules, end))
    written = load(str(tmp_path / "written.py"))
    printed = deployment_text(written.cluster.deployment)
    assert "accepted" not in printed and "Wire.debit.refused(_, n, _, _, why)" in printed
    assert rules == "pass" or '.refuse("little") <=' in printed
    (tmp_path / "printed.py").write_text(printed)
    (before,), (after,) = written.programs, load(str(tmp_path / "printed.py")).programs
    assert {*before.program.rules} == {*after.program.rules}
    assert {*before.program.collections} == {*after.program.collections}


@pytest.mark.slow
def test_why_names_the_rule_that_has_refused_a_row(tmp_path, capsys):
    (program := tmp_path / "bank.py").write_text(text(RULES))
    (rows := tmp_path / "rows.csv").write_text("id,account,cents\n7,ada,11\n")
    trace = ["--trace", str(tmp_path / "run.jsonl")]
    run(
        [
            "sim",
            "--no-coordinate",
            str(program),
            "--seed",
            "0",
            "--faults",
            "none",
            "--feed",
            f"pay={rows}",
            *trace,
        ]
    )
    capsys.readouterr()
    assert run(["why", 'declined(7, "little")', *trace]) == 0
    reason = capsys.readouterr().out
    assert "debit.refuse(" in reason and 'balance("ada", 10)' in reason


ROW = "Wire.debit(_, n, _, _)"
MISTAKES = {
    'Wire.debit.refuse("x") <= Base.paid(_)': "must read one row",
    f'Wire.debit.refuse("x") <= {ROW} & Wire.debit(_, n + 1, _, _)': "must read one row",
    f'Wire.debit.refuse("x") <+ {ROW}': "takes `<=`",
    "Base.paid(1) <= Wire.debit.refuse(_)": "read `debit.refused`",
    f'Wire.debit.refused(here, n, "a", 1, "x") <= {ROW}': "only `refuse` rules derive",
    f'Wire.debit.refuse("x") <= {ROW} & Wire.debit.refused(_, n, _, _, _)': "depends on",
    f'Wire.debit.refuse("again") <= {ROW} & Base.paid(n)': "write `<\\+`",
    f"Wire.debit.refuse(n) <= {ROW}": "is int",
    'Base.paid.refuse("x") <= Base.paid(_)': "no attribute `refuse`",
    'top = channel(to=Address, n=Max(int)); top.refuse("x") <= top(_, _)': "lattice column",
}


@pytest.mark.parametrize("rule", MISTAKES)
def test_a_mistake_is_explained(rule):
    with pytest.raises(ProgramError, match=MISTAKES[rule]):
        cluster_in(text(rule))
