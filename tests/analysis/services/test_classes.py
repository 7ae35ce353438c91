"""The prover gives each operation the class that it is known to have."""

import os
import subprocess
import sys

import pytest

from bloomish import compile
from bloomish.analysis.services import coordination_freedom_prover as proving
from bloomish.analysis.services.coordination_freedom_prover import PairQuestion, Prover
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.ir.service_structure import Written
from tests.services.large import large
from tests.services.programs import applications, classified, everyday

KNOWN = {
    name: cls
    for name, cls in (vars(classified) | vars(everyday) | vars(applications)).items()
    if isinstance(cls, type) and (cls.__doc__ or "").startswith("free:")
}


def expected(cls):
    """Return the operations that are free, and those that `late=True` would free."""
    free, _, late = cls.__doc__.splitlines()[0].removeprefix("free:").partition("; late:")
    return set(free.split()), set(late.split())


@pytest.mark.slow
@pytest.mark.parametrize("name", KNOWN)
def test_classes(name):
    service = compile(KNOWN[name])
    free, prover = free_operations(service), Prover(Written(service.program))
    operations = {o.name for o in service.program.service.operations if o.kind == "operation"}
    late = {one for one in operations - free if prover.is_free(one, late=True)}
    assert (free, late) == expected(KNOWN[name])


def test_a_late_call_that_enables_an_operation_orders_it():
    prover = Prover(Written(classified.Enabled.ir))
    assert [one.question for one in prover.obstacles("use")] == [
        PairQuestion("independent", "use", "allow")
    ]


def test_new_rows_that_only_remove_refusals_need_no_solver(monkeypatch):
    monkeypatch.setattr(proving, "solve", None)
    prover = Prover(Written(classified.Feed.ir))
    assert all(map(prover.is_free, ("delete", "like")))


def test_what_the_solver_does_not_decide_is_ordered(monkeypatch):
    for limit in ("QUICK", "SMALL", "RLIMIT"):
        monkeypatch.setattr(proving, limit, 10)
    assert not Prover(Written(classified.Bank.ir)).is_free("deposit")


@pytest.mark.slow
def test_many_writers_of_one_counter_take_a_question_each(monkeypatch):
    asked, solve = [], proving.solve
    monkeypatch.setattr(proving, "solve", lambda *args: asked.append(1) or solve(*args))
    prover = Prover(Written(large(60).program))
    free = {name.rstrip("012345") for name in prover.calls if prover.is_free(name)}
    assert free == {"restock", "tip"} and len(asked) < 4 * len(prover.calls)


@pytest.mark.slow(quick=2)
@pytest.mark.sample("Bank", "Shop", "Feed", "Sums", "Auction", "Tickets", "Orders")
@pytest.mark.parametrize("name", [name for name in KNOWN if name in vars(classified)])
def test_growth_as_a_whole_frees_nothing_more(name, monkeypatch):
    monkeypatch.setattr(proving, "MANY", 1)
    prover = Prover(Written(KNOWN[name].ir))
    operations = (o.name for o in prover.written.operations.values() if o.kind == "operation")
    assert set(filter(prover.is_free, operations)) == expected(KNOWN[name])[0]


QUESTIONS = """
from bloomish.analysis.services import coordination_freedom_prover as prover
from bloomish.analysis.logic.solver import SolverAnswer
from bloomish.ir.service_structure import Written
from tests.services.programs import classified as c

def solve(theory, goal, *limits):
    print(theory.script([*theory.axioms, goal]))
    return SolverAnswer("sat")

prover.solve = solve
for cls in (c.Tournament, c.Shop, c.Scheduler, c.Cells, c.ErasingFeed):
    proving = prover.Prover(Written(cls.ir))
    print([(*proving.obstacles(name), *proving.stamps.faults(name)) for name in proving.calls])
"""


@pytest.mark.slow
def test_the_questions_are_the_same_under_every_hash_seed():
    def questions(seed):
        environment = os.environ | {"PYTHONHASHSEED": seed}
        command = [sys.executable, "-c", QUESTIONS]
        return subprocess.run(command, env=environment, capture_output=True, check=True).stdout

    first = questions("1")
    assert b"(assert" in first and first == questions("2")
