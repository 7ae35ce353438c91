"""Programs aimed at `coordinate`: it is refused, or `check` proves it and the replicas agree."""

import random

import pytest

from bloomish import check, coordinate
from bloomish.analysis.report.plan_report import render
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import as_copies, settling, simulated

CLIENT = """  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
"""
COORDINATED = {
    "slow write": """view(k, v) <+ a(_, k, v); value(k, v) <+- view(k, v)
    value(k, v) <+- b(_, k, v)""",
    "three steps": """view(k, v) <+ a(_, k, v); second(k, v) <+ view(k, v)
    seen(k, v) <+ second(k, v); noted(k, v) <= b(_, k, v) & notin(seen(k, _))""",
    "tombstone": """seen(k, v) <= a(_, k, v); gone(k, v) <+ b(_, k, v)
    seen(k, v) <- seen(k, v) & gone(k, _); gone(k, v) <- gone(k, v)
    noted(k, n) <= a(_, k, _) & seen(k, n)""",
    "queue": """seen(k, v) <= a(_, k, v); view(0, min_(v)) <= seen(_, v)
    seen(k, v) <- seen(k, v) & view(_, v); value(k, v) <+- view(_, v) & seen(k, v)
    other(k, n) <+- b(_, k, _) & value(k, n)""",
    "countdown": """value(k, v) <+- a(_, k, v)
    value(k, n - 1) <+- value(k, n) & (n > 0) & notin(a(_, k, _))
    noted(k, n) <= b(_, k, _) & value(k, n)""",
    "first rows": """seen(k, v) <+ fixed(k, v) & notin(seen(k, _)); seen(k, v) <+ b(_, k, v)
    value(k, v) <+ a(_, k, v) & notin(seen(k, _)) & notin(value(k, _))""",
    "refill": """seen(k, v) <+ fixed(k, v) & notin(seen(k, _))
    seen(k, v) <- seen(k, v) & b(_, k, _)
    noted(k, v) <= a(_, k, v) & notin(seen(k, _))""",
    "copy of a table": """value(k, v) <+- a(_, k, v); view(k, v) <+ value(k, v)
    noted(k, n) <= b(_, k, _) & view(k, n)""",
    "absent message": """value(k, v) <+- a(_, k, v)
    noted(k, v) <= value(k, v) & notin(b(_, k, _)) & notin(a(_, _, _))""",
    "swap": """value(k, v) <+- a(_, k, v)
    value(k, n) <+- b(_, k, v) & value(v, n); other(v, n) <+- b(_, k, v) & value(k, n)""",
    "count of all": """seen(k, v) <+ a(_, k, v); view(0, count()) <= seen(_, _)
    value(k, n) <+- b(_, k, _) & view(_, n)""",
    "late lease": """lease = table(k=Key(int), v=int, at=float); view(k, v) <+ a(_, k, v)
    lease(k, v, now()) <+- view(k, v); lease(k, v, n) <- lease(k, v, n) & b(_, k, _)""",
    "draw": """value(k, argmin(v, by=random())) <+- a(_, k, _) & fixed(v, _)
    other(k, n) <+- b(_, k, _) & value(k, n)""",
    "sweep": """seen(k, v) <= a(_, k, v); seen(k, v) <- seen(k, v) & beat(_)
    noted(k, v) <= b(_, k, v) & notin(seen(k, _))""",
}  # fmt: skip
REFUSED = {
    "pair": "value(k, v) <+- a(_, k, v) & b(_, k, _)",
    "pair in turn": "view(k, v) <+ a(_, k, v); value(k, v) <+- view(k, v) & b(_, k, _)",
    "tick number": "value(k, tick_number()) <+- a(_, k, _); value(k, v) <+- b(_, k, v)",
    "circle": """view(k, v) <+ a(_, k, v); view(k, v + 1) <+ view(k, v)
    value(k, n) <+- b(_, k, _) & view(k, n)""",
}


def coordinated(rules: str):
    cluster = Case("", f"  server * 3:\n    {rules}\n{CLIENT}", {}).cluster()
    return coordinate(as_copies(cluster), "", "sequencer")


@pytest.mark.slow
@pytest.mark.sample("slow write", "refill", "late lease")
@pytest.mark.parametrize("name", COORDINATED)
def test_check_proves_the_result_and_replicas_agree(name: str) -> None:
    made = coordinated(COORDINATED[name])
    assert made.plan.insertions and not made.after.status, render(made)
    assert not check(made.deployed.deployment, explore=False).status
    server = made.deployed.deployment.roles[0].program
    tables = [c.name for c in server.collections if c.kind == "table" and "." not in c.name]
    for seed in range(3):
        chance = random.Random(seed)
        world = World(simulated(made.deployed), seed, FaultRates(delay=0.3, reorder=0.3, split=0.3))
        for number in range(12):
            row = (chance.randint(1, 3), chance.randint(1, 3))
            world.insert(f"client-{number % 2}", chance.choice(["put", "drop"]), [row])
            world.run(world.now + chance.choice([0, SECOND // 500, SECOND // 5]), 20_000)
        world.heal()
        world.run(world.now + 5 * SECOND // 2, 20_000)
        first, *others = (
            [sorted(world.rows(f"server-{n}", table)) for table in tables] for n in range(3)
        )
        assert others == [first, first] and any(first), seed


@pytest.mark.slow
@pytest.mark.sample("pair in turn")
@pytest.mark.parametrize("name", REFUSED)
def test_check_flags_what_is_refused(name: str) -> None:
    made = coordinated(REFUSED[name])
    assert made.plan.refusals and not made.runs, render(made)
    assert check(made.deployed.deployment, explore=False).status


def test_a_plan_says_so_if_replicas_send_commands_to_themselves() -> None:
    rules = 'c(here, k, v) <~ a(_, k, v); value(k, v) <+- c(_, k, v); assume("copies", value)'
    made = coordinate(
        Case("", f"  server * 3:\n    {rules}\n{CLIENT}", {}).cluster(), "", "sequencer"
    )
    assert settling(made)[0].apart == ("Wire.c",)
    assert "the replicas hold different rows" in made.after.verdict("value").advice
