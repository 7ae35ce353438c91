"""A group that a node has closed is final there.  Runs show what the other programs take back."""

from random import Random

import pytest

from bloomish import coordinate
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.proofs import closed_group_steps
from bloomish.analysis.proofs.kernel import Fact
from bloomish.analysis.proofs.prover import Prover
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.analysis.coordination.case_files import Case
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs.test_kernel import concludes

RULES = """\
    bids, closed = table(k=int, v=int, durable=True), table(k=int, durable=True)
    best, sold = scratch(k=Key(int), v=int), output(k=int, v=int, final=True)
    bids(k, v) <= a(_, k, v) & notin(closed(k))
    closed(k) <+ b(_, k, _)
    best(k, max_(v)) <= bids(k, v)
    sold(k, v) <= best(k, v) & closed(k)
"""
START = """class Near(Program):
    a, b = channel(to=Address, k=int, v=int), channel(to=Address, k=int, v=int)
    fees = table(k=int, v=int)
    fees(k, v) <= b(_, v, k)
"""


def takes_a_row_back(made):
    for seed in range(60):
        chance, node = Random(seed), make_evaluator(made.program, made.externals, node="n")
        for _ in range(8):
            for name in chance.sample("aab", chance.randrange(3)):
                node.insert(name, [("n", chance.randrange(3), chance.randrange(3))])
            try:
                if node.tick().removed.get("sold"):
                    return True
            except TickFailed:
                break
    return False


def is_proved(edit):
    old, _, new = edit.partition(" => ")
    assert old in RULES
    made = compiled(START + RULES.replace(old, new))
    prover = Prover(AnalysisGraph(made.program), {"Near": 1})
    return made, concludes(
        prover, Fact.KEEPS(prover.place("Near", "sold")), closed_group_steps.closed
    )


@pytest.mark.parametrize(
    "edit",
    [
        "",
        "bids(k, v) <= a => bids(k, v) <+ a",
        "closed(k) <+ => closed(k) <=",
        "max_(v) => sum_(v)",
        "closed(k) <+ => bids(k, v) <- b(_, v, k) & bids(k, v) & notin(closed(k)); closed(k) <+",
    ],
)
def test_a_closed_group_is_final(edit):
    made, holds = is_proved(edit)
    assert holds and not takes_a_row_back(made)


@pytest.mark.parametrize(
    "edit",
    [
        " & notin(closed(k)) => ",
        "notin(closed(k)) => notin(closed(v))",
        "best(k, v) & closed(k) => best(k, v) & closed(v)",
        "best(k, v) & closed(k) => best(k, v) & closed(k) & notin(fees(k, _))",
        "<= bids(k, v) => <= bids(k, v) & fees(v, _)",
        "best(k, max_(v)) <= bids(k, v) => best(k, max_(v)) <= bids(k, _) & bids(_, v)",
        "sold(k, v) <= => sold(0, sum_(v)) <=",
        "sold(k, v) <= => sold(k, index(v)) <=",
        "closed(k) <+ => closed(k) <- a(_, k, 0); closed(k) <+",
        "closed(k) <+ => bids(k, v) <- b(_, v, k) & bids(k, v); closed(k) <+",
    ],
)
def test_what_changes_after_the_close_is_not_final(edit):
    made, holds = is_proved(edit)
    assert not holds and takes_a_row_back(made)


def test_a_crash_must_not_open_a_group_again():
    assert not is_proved("table(k=int, durable=True) => table(k=int)")[1]


@pytest.mark.slow
def test_replicas_still_need_an_order_and_then_keep_a_final_output():
    sends = "    a(x, k, v) <~ put(k, v) & houses(x)\n    b(x, k, v) <~ drop(k, v) & houses(x)\n"
    made = coordinate(Case("auction", f"  house * 3:\n{RULES}  client * 2:\n{sends}", {}).cluster())
    assert [one.mechanism for one in made.plan.insertions] == ["consensus"]
    sold = made.after.verdict("house.sold")
    assert (sold.word, sold.own, made.after.status) == ("ordered", False, 0)
    assert "KEEPS" in sold.facts
