"""The formulas over all runs say what a run with given faults does, row by row."""

import random
from pathlib import Path

import pytest

from bloomish import ir
from bloomish.ir.json import from_json, to_json
from bloomish.readers.dedalus import read_dedalus, read_dedalus_text
from bloomish.runtime.simulation.ldfi.compiled_program import compile_program
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.fault_model import (
    Crash,
    CrashMode,
    FaultBounds,
    FaultSet,
    Omission,
)
from bloomish.runtime.simulation.ldfi.symbolic_execution import SymbolicRun
from tests.runtime.simulation.ldfi.plain_dedalus import ORDER, PlainProgram
from tests.runtime.simulation.ldfi.random_dedalus import random_program
from tests.runtime.simulation.ldfi.test_ldfi import HEADER

HERE = Path(__file__).parent
SHIPPED = HERE.parents[3] / "programs" / "dedalus"


def random_faults(chance: random.Random, bounds: FaultBounds) -> FaultSet:
    rate = chance.choice((0.1, 0.3, 0.6))
    losses = [
        Omission(sender, receiver, time)
        for time in range(1, min(bounds.eff, bounds.eot + 1))
        for sender in bounds.nodes
        for receiver in bounds.nodes
        if sender != receiver and chance.random() < rate
    ]
    crashed = chance.sample(bounds.nodes, chance.randint(0, min(bounds.crashes, len(bounds.nodes))))
    return frozenset((*losses, *(Crash(node, chance.randint(1, bounds.eot)) for node in crashed)))


def compare(program: ir.Program, bounds: FaultBounds, samples: int) -> None:
    """Compare all rows of all ticks under random faults."""
    code = compile_program(program)
    every = SymbolicRun(code, bounds)
    chance = random.Random(0)
    for _ in range(samples):
        faults = random_faults(chance, bounds)
        run = run_all_ticks(code, bounds, faults)
        values = every.gates.evaluate(every.faults.literals_for_faults(faults))
        for tick, possible in zip(run.ticks, every.ticks, strict=True):
            for name in {*tick.content, *possible.content}:
                expected = set(tick.content.get(name, ()))
                held = {
                    row
                    for row, mark in possible.content.get(name, {}).items()
                    if values[abs(mark)] == (mark > 0)
                }
                assert held == expected, (name, tick.time, sorted(map(str, faults)))


@pytest.mark.slow(quick=6)
@pytest.mark.sample(*map(str, range(65)))
@pytest.mark.parametrize("seed", range(150))
def test_random_programs(seed: int) -> None:
    nodes = ("a", "b", "c")[: 2 + seed % 2]
    mode: CrashMode = "frozen" if seed % 4 == 0 else "zombie"
    compare(
        read_dedalus_text(random_program(seed, nodes)).program,
        FaultBounds(nodes, 6, 4, seed % 3, mode),
        samples=12,
    )


@pytest.mark.slow(quick=8)
@pytest.mark.parametrize("seed", range(24))
def test_a_run_has_the_rows_of_a_judge_that_shares_no_code_with_it(seed: int) -> None:
    """A verdict hides most wrong rows.  The run also takes its first ticks from the good one."""
    nodes, chance = ("a", "b", "c"), random.Random(seed)
    bounds = FaultBounds(nodes, 3, 3, 2, "frozen" if seed % 2 else "zombie")
    text = random_program(seed, nodes)
    code = compile_program(read_dedalus_text(text).program)
    plain, good = PlainProgram(text, nodes, 3, bounds.mode == "frozen"), run_all_ticks(code, bounds)
    late = [frozenset({Crash(node, 3)}) for node in nodes]
    for faults in (*late, *(random_faults(chance, bounds) for _ in range(4))):
        crashed = {one.node: one.time for one in faults if isinstance(one, Crash)}
        lost = {(one.sender, one.receiver, one.time) for one in faults if type(one) is Omission}
        run, expected = run_all_ticks(code, bounds, faults, good), plain.run(crashed, lost)
        for name in ORDER:
            assert set(run.rows(name, 3)) == expected[name], (name, faults)


RECURSIVE = """
    link("a", "b")@1; link("b", "c")@1; link("c", "d")@1; link("d", "b")@1; link("d", "a")@1;
    link(X, Y)@next :- link(X, Y);
    up(Y, X)@async :- link(X, Y);
    path(X, Y) :- up(X, Y), notin crash(X, Y, _);
    path("c", max<Y>) :- up(_, Y);
    path(X, Z) :- path(X, Y), path(Y, Z), notin cut(X, Z);
    cut(X, Z) :- up(X, Z), notin up(Z, X);
    go("a", "b")@1; sign(Y)@async :- go(_, Y); late(X) :- path(X, _), notin sign(_)@2;
    far(X, count<Y>) :- path(X, Y);
    weight(X, sum<N>) :- far(X, N), path(X, _);
    weights("a", sum<N>) :- far(_, N);
    post(X, Y) :- path(X, Y); pre(X, Y) :- path(X, Y);
"""


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("mode", ["zombie", "frozen"])
def test_rows_that_depend_on_each_other(mode: CrashMode) -> None:
    program = read_dedalus_text(RECURSIVE).program
    bounds = FaultBounds(("a", "b", "c", "d"), 3, 3, 2, mode)
    compare(program, bounds, samples=60)


@pytest.mark.parametrize("mode", ["zombie", "frozen"])
def test_the_clock_and_what_is_summed_up_on_its_way(mode: CrashMode) -> None:
    program = read_dedalus_text(
        """
        part("a", "c", 1)@1; part("b", "c", 2)@1; part(X, Y, N)@next :- part(X, Y, N);
        total(Y, sum<N>, count<N>)@async :- part(X, Y, N);
        due(X, Y, T) :- part(X, _, _), clock(X, Y, _, T);
        pre(X) :- total(X, _, _); post(X) :- due(X, _, _);
        """
    ).program
    compare(program, FaultBounds(("a", "b", "c"), 3, 3, 2, mode), samples=30)


def test_what_has_no_node_as_its_receiver_arrives_nowhere() -> None:
    program = read_dedalus_text(
        """
        part("a", "x", 1)@1; part("a", "b", 2)@1;
        each(Y, N)@async :- part(X, Y, N);
        total(Y, sum<N>)@async :- part(X, Y, N);
        last(min<Y>, X)@async :- part(X, Y, _);
        """
    ).program
    bounds = FaultBounds(("a", "b"), 2, 2, 0)
    arrived = run_all_ticks(compile_program(program), bounds).ticks[2].content
    assert {name: set(rows) for name, rows in arrived.items() if rows} == {
        "each": {("b", 2)},
        "total": {("b", 2)},
    }
    compare(program, bounds, samples=3)


def test_an_average_depends_on_how_many_have_arrived() -> None:
    program = read_dedalus([HERE / "ded" / "sum_of_parts.ded"]).program
    of_parts = from_json(to_json(program).replace('"sum"', '"avg"'))
    compare(of_parts, FaultBounds(("a", "b"), 4, 3, 0), samples=20)


@pytest.mark.parametrize("path", sorted((HERE / "ded").glob("*.ded")), ids=lambda path: path.stem)
def test_small_programs(path: Path) -> None:
    nodes, eot, eff, crashes, mode, _ = HEADER.match(path.read_text()).groups()  # type: ignore[union-attr]
    bounds = FaultBounds(tuple(nodes.split(",")), int(eot), int(eff), int(crashes), mode)  # type: ignore[arg-type]
    compare(read_dedalus([path]).program, bounds, samples=20)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "nodes"),
    [
        ("bully_election", "a,b,c"),
        ("raft_election", "a,b,c"),
        ("paxos", "a,b,c"),
        ("three_phase_commit commit_agreement", "C,a,b,d"),
        ("replicated_log_quorum", "a,b,c,C,Z"),
    ],
)
def test_shipped_programs(names: str, nodes: str) -> None:
    program = read_dedalus([SHIPPED / f"{name}.ded" for name in names.split()]).program
    compare(program, FaultBounds(tuple(nodes.split(",")), 10, 9, 2), samples=20)
