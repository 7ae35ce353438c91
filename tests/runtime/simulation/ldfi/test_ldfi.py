"""The lineage-driven search finds the same counterexamples as trying every set of faults."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from pysat.solvers import Solver

from bloomish.ir.errors import ProgramError
from bloomish.readers.dedalus import read_dedalus, read_dedalus_text
from bloomish.runtime.simulation.ldfi.execution import run_all_ticks
from bloomish.runtime.simulation.ldfi.exhaustive_search import (
    MOST_SETS,
    count_fault_sets,
    try_all_fault_sets,
)
from bloomish.runtime.simulation.ldfi.fault_model import Crash, FaultBounds
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch, FaultSearchResult
from bloomish.runtime.simulation.ldfi.pre_post_conditions import missing_goals
from bloomish.runtime.simulation.ldfi.report import report_lines
from bloomish.runtime.simulation.ldfi.symbolic_execution import SymbolicRun
from tests.runtime.simulation.ldfi.plain_dedalus import PlainProgram
from tests.runtime.simulation.ldfi.random_dedalus import random_program

PROGRAMS = sorted((Path(__file__).parent / "ded").glob("*.ded"))
HEADER = re.compile(r"// nodes (\S+) eot (\d+) eff (\d+) crashes (\d+) mode (zombie|frozen): (\w+)")


def word(verdict: FaultSearchResult) -> str:
    return "counterexample" if verdict.counterexample else "certified"


def check_counterexample(attack: FaultSearch, verdict: FaultSearchResult) -> None:
    """Check that it fails again, is within the bounds, and needs each of its faults."""
    found = verdict.counterexample
    assert found is not None
    for fewer in [found.faults, *(found.faults - {fault} for fault in found.faults)]:
        run = run_all_ticks(attack.code, attack.bounds, fewer)
        missed = missing_goals(run, verdict.goals, attack.bounds.eot)
        assert bool(missed) == (fewer == found.faults)


@pytest.mark.slow(quick=5)
@pytest.mark.parametrize("path", PROGRAMS, ids=lambda path: path.stem)
def test_search_and_exhaustion_agree(path: Path) -> None:
    header = HEADER.match(path.read_text())
    assert header is not None
    nodes, eot, eff, crashes, mode, expected = header.groups()
    bounds = FaultBounds(
        tuple(nodes.split(",")),
        int(eot),
        int(eff),
        int(crashes),
        mode,  # type: ignore[arg-type]
    )
    program = read_dedalus([path]).program
    attack = FaultSearch(program, bounds)
    found = attack.search()
    assert found.goals and word(found) == expected
    if found.counterexample:
        check_counterexample(attack, found)
    if count_fault_sets(bounds) <= (MOST_SETS if expected == "counterexample" else 10_000):
        assert word(try_all_fault_sets(FaultSearch(program, bounds))) == expected


@pytest.mark.slow(quick=2)
@pytest.mark.sample(20)
@pytest.mark.parametrize("seed", range(60))
def test_the_search_agrees_with_a_judge_that_shares_no_code_with_it(seed: int) -> None:
    nodes = ("a", "b") if seed % 3 else ("a", "b", "c")
    mode = "frozen" if seed % 4 == 0 else "zombie"
    eff, crashes = [(2, 0), (3, 1), (2, 2), (1, 2), (3, 0), (3, 1)][seed % 6]
    bounds = FaultBounds(nodes, 4, eff, crashes, mode)
    text = random_program(seed, nodes)
    found = FaultSearch(read_dedalus_text(text).program, bounds).search()
    plain = PlainProgram(text, nodes, bounds.eot, mode == "frozen")
    assert set(found.goals) == plain.goals
    if found.counterexample is None:
        assert not plain.goals or not plain.can_break(bounds.eff - 1, crashes)
        return
    faults = found.counterexample.faults
    for some in [faults, *(faults - {fault} for fault in faults)]:
        crashed = {one.node: one.time for one in some if isinstance(one, Crash)}
        lost = {(one.sender, one.receiver, one.time) for one in some if not isinstance(one, Crash)}
        assert len(crashed) <= crashes and all(time < bounds.eff for _, _, time in lost)
        assert plain.breaks(crashed, lost) == (some == faults)


@pytest.mark.parametrize(
    ("mode", "runs"), [("zombie", 4 + 2 * (2 + 4)), ("frozen", 4 + 2 * (1 + 2))]
)
def test_exhaustion_runs_each_set_of_faults_that_differs_in_its_effect(
    mode: str, runs: int
) -> None:
    """Two messages may be lost, and a node may crash at tick 1 or 2, which stops some anyway."""
    program = read_dedalus_text('p("a")@2; pre(X) :- p(X); post(X) :- p(X);').program
    bounds = FaultBounds(("a", "b"), 2, 2, 1, mode)  # type: ignore[arg-type]
    assert count_fault_sets(bounds) == 4 * 5
    found = try_all_fault_sets(FaultSearch(program, bounds))
    assert (found.runs, word(found)) == (1 + runs, "certified")


def attack(text: str, nodes: str, eot: int, eff: int = 1, crashes: int = 0) -> FaultSearch:
    bounds = FaultBounds(tuple(nodes.split(",")), eot, eff, crashes)
    return FaultSearch(read_dedalus_text(text).program, bounds)


def test_facts_hold_at_their_tick_only() -> None:
    run = attack('p("a")@2; pre(X) :- p(X); post(X) :- p(X);', "a", 3).good
    assert [len(run.rows("p", time)) for time in (1, 2, 3)] == [0, 1, 0]


def test_a_rule_fires_only_where_its_location_is_a_node() -> None:
    text = """
        log("a", "payload")@1;
        good(D) :- log(_, D);
        never(D) :- good(D);
        also(X, D) :- log(X, D), good(D);
        pre(X) :- also(X, _); post(X) :- also(X, _);
    """
    run = attack(text, "a", 1).good
    assert set(run.rows("good", 1)) == {("payload",)}
    assert not run.rows("never", 1)
    assert set(run.rows("also", 1)) == {("a", "payload")}


def test_messages_to_what_is_no_node_vanish() -> None:
    text = 'p("a", "x")@1; q(Y)@async :- p(X, Y); pre(X) :- q(X); post(X) :- q(X);'
    assert not attack(text, "a", 2).good.rows("q", 2)


def test_a_location_in_a_negated_first_predicate_counts() -> None:
    text = """
        all("a")@1; all("b")@1; busy("b", "x")@1;
        idle(X) :- notin busy(X, _), all(X);
        free(X) :- notin busy(X, _);
        pre(X) :- idle(X); post(X) :- free(X);
    """
    run = attack(text, "a,b,c", 1).good
    assert set(run.rows("idle", 1)) == {("a",)}
    assert set(run.rows("free", 1)) == {("a",), ("c",)}


def test_a_variable_that_comes_twice_has_one_value() -> None:
    text = """
        pair("a", "a")@1; pair("a", "b")@1; pair("b", "a")@1;
        equal(X) :- pair(X, X); pre(X) :- equal(X); post(X) :- equal(X);
    """
    assert set(attack(text, "a,b", 1).good.rows("equal", 1)) == {("a",)}


def test_losses_are_strictly_before_eff() -> None:
    text = """
        go("a", "b")@2; got(Y)@async :- go(X, Y); got(X)@next :- got(X);
        pre(X) :- go(X, _)@2; post(X) :- go(X, Y)@2, got(Y);
    """
    assert word(attack(text, "a,b", 4, eff=2).search()) == "certified"
    assert word(attack(text, "a,b", 4, eff=3).search()) == "counterexample"


def test_aggregates_of_sends_count_what_arrives() -> None:
    text = """
        part("a", "c", 1)@1; part("b", "c", 2)@1;
        total(Y, count<N>)@async :- part(X, Y, N);
        total(X, N)@next :- total(X, N);
        pre(X) :- total(X, _); post(X) :- total(X, 2);
    """
    verdict = attack(text, "a,b,c", 3, eff=2).search()
    assert [str(fault) for fault in verdict.counterexample.faults] in (  # type: ignore[union-attr]
        ["loss from a to c at 1"],
        ["loss from b to c at 1"],
    )


def test_integer_division_and_precedence() -> None:
    text = """
        n("a", 7)@1; half(X, N / 2) :- n(X, N); much(X) :- n(X, N), N - 1 > 2 * 2 + 1;
        pre(X) :- much(X); post(X) :- half(X, 3);
    """
    assert attack(text, "a", 1).result.goals == (("a",),)


@pytest.mark.parametrize(
    ("body", "values"),
    [
        ("n(X, N), N < 0", {-7}),
        ("n(X, N), N <= 0", {-7, 0}),
        ("n(X, N), N > 0", {7}),
        ("n(X, N), N >= 0", {0, 7}),
        ('n(X, N), N < "text", N != 0', {-7, 7}),
        ('n(X, N), "text" > N, N <= "text"', {-7, 0, 7}),
        ("N > 0, n(X, N)", {7}),
        ("n(X, M), N == M / 2", {-3, 0, 3}),
        ("n(X, M), M != 0, N == 14 / M", {-2, 2}),
        ("n(X, M), M < 0, K == 0 - 2, N == M / K", {3}),
        ("n(X, N), pair(X, N, _)", {7}),
        ("n(X, N), notin pair(X, N, _)", {-7, 0}),
        ("n(X, N), notin pair(_, _, N)", {-7, 7}),
        ("n(X, N), notin pair(_, _, _)", set()),
        ("n(X, N), notin pair(_, _, _)@1", {-7, 0, 7}),
        ("n(X, N), pair(X, N, _)@2", {7}),
        ("n(X, N), pair(X, N, _)@3", set()),
    ],
)
def test_what_a_body_means(body: str, values: set[int]) -> None:
    text = f"""
        start("a", 0)@2; start("a", 7)@2; pair("a", 7, 0)@2; pair("a", 1, 1)@3;
        n(X, N) :- start(X, N); n(X, 0 - N) :- start(X, N);
        post(X, N) :- {body}; pre(X, N) :- post(X, N);
    """
    assert {value for _, value in attack(text, "a", 2).result.goals} == values


def test_counts_are_of_distinct_values_and_sums_of_named_variables() -> None:
    text = """
        p("a", 1, "x")@1; p("a", 1, "y")@1; p("a", 2, "x")@1;
        n(X, count<N>) :- p(X, N, _); s(X, sum<N>) :- p(X, N, _); t(X, sum<N>) :- p(X, N, K);
        pre(X) :- n(X, _); post(X) :- n(X, 2), s(X, 3), t(X, 4);
    """
    assert attack(text, "a", 1).result.goals == (("a",),)


def test_crash_is_known_to_all_at_every_tick() -> None:
    text = """
        go("a")@1; go(X)@next :- go(X);
        knew(X, T) :- go(X), crash(X, "b", T);
        knew(X, T)@next :- knew(X, T);
        pre(X) :- go(X); post(X) :- go(X), notin knew(X, _)@1;
    """
    verdict = attack(text, "a,b", 4, crashes=1).search()
    assert verdict.counterexample is not None
    shown = list(report_lines(verdict, ""))
    assert shown[shown.index("why:") + 1 :][:5] == [
        '  no post("a")@4',
        "    needed by <program>:5: post(X) :- go(X), notin knew(X, _)@1;",
        '    but knew("a", 1)@1',
        '      derived by <program>:3: knew(X, T) :- go(X), crash(X, "b", T);',
        '      but crash("a", "b", 1)@1',
    ]
    assert verdict.runs == 2  # without faults, and with the crash
    assert word(attack(text, "a,b", 4, crashes=0).search()) == "certified"


@pytest.mark.parametrize("search", [FaultSearch.search, try_all_fault_sets])
def test_a_frozen_node_misses_what_was_on_its_way(
    search: Callable[[FaultSearch], FaultSearchResult],
) -> None:
    text = """
        go("a", "b")@2; got(Y)@async :- go(X, Y); start("b")@2; up(X) :- start(X); watch("a")@3;
        pre(X) :- watch(X), up("b")@2; post(X) :- watch(X), got("b");
    """
    bounds = FaultBounds(("a", "b"), 3, 1, 1, "frozen")
    found = search(FaultSearch(read_dedalus_text(text).program, bounds)).counterexample
    assert found is not None and found.faults == {Crash("b", 3)}


@pytest.mark.parametrize("search", [FaultSearch.search, try_all_fault_sets])
def test_a_crash_is_known_before_it_happens(
    search: Callable[[FaultSearch], FaultSearchResult],
) -> None:
    text = """
        go("a")@1; knew(X) :- go(X), crash(X, "b", 3);
        pre(X) :- go(X)@1; post(X) :- go(X)@1, notin knew(X)@1;
    """
    found = search(attack(text, "a,b", 3, crashes=1)).counterexample
    assert found is not None and found.faults == {Crash("b", 3)}


def test_a_program_may_have_its_own_crash_and_clock() -> None:
    text = """
        go("a")@1; crash("a", "a", 9)@1; clock(X, 5) :- go(X);
        pre(X) :- go(X); post(X) :- crash(X, _, 9), notin crash(_, _, 1), clock(X, 5);
    """
    started = attack(text, "a", 1, crashes=1)
    assert set(started.good.rows("clock", 1)) == {("a", 5)}
    found = started.search()
    assert (found.goals, word(found)) == ((("a",),), "certified")


def test_a_counterexample_has_no_fault_to_spare() -> None:
    """Each pair of a crash and a loss breaks it, and so does each larger set of faults."""
    text = """
        go("a")@1; go(X)@next :- go(X);
        lost(X) :- go(X), clock(_, _, _, 99999); lost(X)@next :- lost(X);
        broken(X) :- lost(X), crash(X, _, _);
        pre(X) :- go(X); post(X) :- go(X), notin broken(X);
    """
    started = attack(text, "a,b,c", 3, eff=3, crashes=3)
    every = SymbolicRun(started.code, started.bounds)
    broken = -every.rows("post", 3)["a",]
    clauses = [*every.gates.defining_clauses([broken]), *every.faults.crash_bound_clauses()]
    many = frozenset((Crash("b", 3), Crash("c", 3), *every.faults.losses))
    with Solver(name="g4", bootstrap_with=clauses) as solver:
        # Left to itself, a solver often begins with few faults.
        assert solver.solve(assumptions=[broken, *every.faults.literals_for_faults(many)])
        assert started.try_faults(started.minimize_faults(solver, broken, every))
    check_counterexample(started, started.result)


def test_the_clock_shows_what_is_lost() -> None:
    text = """
        go("a")@1; lost(X, T) :- go(X), clock(X, "b", T, 99999);
        fine(X, M) :- go(X), clock(X, "b", _, M);
        pre(X) :- go(X)@1; post(X) :- go(X)@1, fine(X, 2)@1;
    """
    verdict = attack(text, "a,b", 2, eff=2).search()
    assert [str(fault) for fault in verdict.counterexample.faults] == [  # type: ignore[union-attr]
        "loss from a to b at 1"
    ]


def test_only_the_deductive_fragment_must_stratify() -> None:
    with pytest.raises(ProgramError, match="own negation within one tick"):
        attack("p(X) :- q(X), notin p(X); pre(X) :- p(X); post(X) :- p(X);", "a", 1)
    text = """
        q("a")@1; q(X)@next :- q(X); p(X)@next :- q(X), notin p(X);
        pre(X) :- p(X); post(X) :- p(X);
    """
    run = attack(text, "a", 4).good
    assert [len(run.rows("p", time)) for time in (1, 2, 3, 4)] == [0, 1, 0, 1]


def test_deductive_recursion_reaches_its_fixpoint() -> None:
    text = """
        edge("a", "b")@1; edge("b", "c")@1; edge("c", "d")@1;
        path(X, Y) :- edge(X, Y); path(X, Z) :- edge(X, Y), path(Y, Z);
        pre(X, Y) :- path(X, Y); post(X, Y) :- path(X, Y);
    """
    assert len(attack(text, "a,b,c", 1).result.goals) == 6


@pytest.mark.parametrize("eot", [2, 3])
def test_recursion_through_a_fixed_tick_reaches_its_fixpoint(eot: int) -> None:
    text = """
        step("b", 1, 2)@1; step("b", 2, 3)@1; step(X, M, N)@next :- step(X, M, N);
        go("a", "b")@1; reached(Y, 1)@async :- go(X, Y);
        reached(X, N) :- reached(X, M)@2, step(X, M, N);
        pre(X) :- step(X, _, _); post(X) :- reached(X, 3);
    """
    safe = attack(text, "a,b", eot).search()
    assert (safe.goals, word(safe)) == ((("b",),), "certified")
    assert word(attack(text, "a,b", eot, eff=2).search()) == "counterexample"


def test_extra_rows_in_post_are_never_violations() -> None:
    text = """
        go("a", "b")@1; got(Y)@async :- go(_, Y);
        other(X) :- watch(X), notin got(X); watch("b")@2;
        pre(X) :- watch(X); post(X) :- other(X); post(X) :- watch(X);
    """
    assert word(attack(text, "a,b", 2, eff=2).search()) == "certified"


def test_an_empty_post_is_said() -> None:
    verdict = attack("pre(X) :- p(X); post(X) :- q(X); q(X) :- p(X);", "a", 2).search()
    assert verdict.untested == "`post` is empty at the end of the run without faults"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("post(X) :- p(X);", "the program has no `pre`"),
        ("pre(X) :- p(X);", "the program has no `post`"),
        ("pre(X, X) :- p(X); post(X) :- p(X);", "`pre` has 2 column"),
        ('p("a", 0)@1; pre(X) :- p(X, N), 1 / N > 0; post(X) :- p(X, _);', "division by zero"),
        ('p("a", "b")@1; pre(X) :- p(X, N), N - 1 > 0; post(X) :- p(X, _);', "not a number"),
    ],
)
def test_wrong_input(text: str, message: str) -> None:
    with pytest.raises(ProgramError, match=message):
        attack(text, "a", 1)


def test_a_division_by_zero_that_only_a_loss_causes_is_an_error_of_the_program() -> None:
    text = """
        go("a", "b")@1; zero(Y, 0)@async :- go(X, Y); n("b", 0)@2; n("b", 2)@2;
        post(X, 10 / N) :- n(X, N), notin zero(X, N); pre(X, N) :- post(X, N);
    """
    started = attack(text, "a,b", 2, eff=2)
    with pytest.raises(ProgramError, match="division by zero at tick 2"):
        started.search()


def test_names_that_are_ordered_are_not_symmetric() -> None:
    text = """
        peer("a", "b")@1; peer("b", "a")@1;
        peer(X, Y)@next :- peer(X, Y);
        ping(Y, X)@async :- peer(X, Y), X < Y;
        ping(X, Y)@next :- ping(X, Y);
        pre(X) :- peer(X, _); post(X) :- ping(X, _);
    """
    verdict = attack(text, "a,b", 4, crashes=1).search()
    assert [str(fault) for fault in verdict.counterexample.faults] == [  # type: ignore[union-attr]
        "crash of a at 1"
    ] or word(verdict) == "certified"
    assert word(verdict) == word(try_all_fault_sets(attack(text, "a,b", 4, crashes=1)))
