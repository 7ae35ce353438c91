"""The name of a column never matters, even if an inserted module or template has it too."""

from functools import cache

import pytest

from bloomish import coordinate
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import sampled, simulated

DECLARED = """  server * 2:
    rows = table({0}=bool, {1}=int, durable=True)
    last = table({0}=Key(bool), {1}=int, durable=True)
    total = output({0}=bool, {1}=int, final=True)
    RULES
  client:
    put = input({0}=bool, {1}=int)
    a(x, k, v) <~ put(k, v) & servers(x)
  wire:
    a = channel({2}=Address, {0}=bool, {1}=int)
"""
SEALED = "rows(k, v) <= a(_, k, v); total(k, sum_(v)) <= rows(k, v)"
RULES = {
    "seal": ("seal", SEALED),
    "whole": ("seal", "rows(k, v) <= a(_, k, v); total(True, sum_(v)) <= rows(_, v)"),
    "log": ("paxos", "rows(k, v) <+ a(_, k, v) & (now() < 1e12); last(k, max_(v)) <+- rows(k, v)"),
    "commit": ("2pc", "last(k, v) <+ a(_, k, v) & notin(last(k, _))"),
}
NAMES = (
    "all all_ to", "all_ all node", "part row command", "row part to", "node node_ nodes",
    "node_ nodes node", "command number origin", "time seed at", "tag lock sender", "to count all",
)  # fmt: skip


@cache
def outcome(kind: str, names: str) -> object:
    """Return the plan for a program with these names, and what a run of it leaves."""
    mechanism, rules = RULES[kind]
    text = DECLARED.format(*names.split()).replace("RULES", rules)
    made = coordinate(Case("", text, {}).cluster(), mechanism, log="sequencer")
    assert made.plan.insertions and not made.after.status
    world = World(simulated(made.deployed), 1)
    ends = [(False,), (True,)] if kind == "seal" else [(True,)]
    steps = [("put", [row]) for row in ((False, 1), (True, 2), (True, 4))]
    for name, rows in (*steps, *[("seal.end", ends)] * (mechanism == "seal")):
        world.insert("client-0", name, rows)
        world.run(world.now + SECOND, 2_000)
    shown = sorted((*world.outputs("server-1", "total"), *world.rows("server-1", "last")))
    assert shown
    return [(one.mechanism, len(one.gate)) for one in made.plan.insertions], shown


CASES = [f"{kind} {names}" for kind in RULES for names in NAMES]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("case", sampled(CASES, 13, lambda case: case == "seal all all_ to"))
def test_other_names_give_the_same_plan_and_the_same_rows(case: str) -> None:
    kind, _, names = case.partition(" ")
    assert outcome(kind, names) == outcome(kind, "plain other address")
