"""No run contradicts a proved verdict, and the runs do notice a prover that is wrong."""

import random
from typing import get_args

import pytest

from bloomish import compile, ir
from bloomish.analysis import check
from bloomish.analysis.logic.expression_encoding import MatchScope
from bloomish.analysis.logic.rule_encoding import RuleEncoder
from bloomish.analysis.logic.smt_formulas import FALSE, TRUE
from bloomish.analysis.proofs import (
    proof_obligations,
    quiescence_steps,
    single_node_steps,
    syntactic_monotonicity,
    tick_encoding,
)
from tests.analysis.mutants import mutated
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs import generator, safe
from tests.analysis.proofs.independent import contradictions, tested

GROUP = 20


def try_near_misses(seeds):
    found = [*contradictions(seeds)]
    assert not any(found), next(filter(None, found))
    assert found, "no program had a green verdict and a run that came to rest"


@pytest.mark.slow
@pytest.mark.sample("140")
@pytest.mark.parametrize("first", range(0, 200, GROUP))
def test_no_run_contradicts_a_proof(first):
    try_near_misses(range(first, first + GROUP))


@pytest.mark.campaign
@pytest.mark.parametrize("first", range(1_000, 2_500, 100))
def test_no_run_of_many_programs_contradicts_a_proof(first):
    try_near_misses(range(first, first + 100))


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("program", safe.WORDS, ids=lambda program: program.__name__)
def test_everyday_idioms_are_proved_and_runs_agree(program):
    (verdict,) = check(program).verdicts
    assert (verdict.word, verdict.evidence) == (safe.WORDS[program], "proved")
    made = compile(program)
    assert tested(made.program, made.externals, 2 if program is safe.Tags else 1, 0) == ""


def test_the_generator_has_a_mutation_for_each_kind_of_node():
    kinds = {*generator.TERMS, *generator.LITERALS, ir.Atom}
    assert kinds == {*get_args(ir.Expr), *get_args(ir.Literal)}


@pytest.mark.parametrize("kind", [*generator.TERMS, *generator.LITERALS], ids=lambda k: k.__name__)
def test_each_mutation_makes_valid_programs(kind):
    change = generator.other_term if kind in generator.TERMS else generator.more_literals
    rng, kinds = random.Random(0), [lambda program, rng: change(program, rng, (kind,))]
    assert any(mutated(base.ir, rng, 3, kinds) != base.ir for base in generator.BASES)


@pytest.mark.slow(quick=2)
@pytest.mark.sample("LowestPrice", "AllPages", "Scores", "Tags", "Visitors", "TwoThirds")
@pytest.mark.parametrize("program", safe.WORDS, ids=lambda program: program.__name__)
def test_the_axioms_alone_prove_nothing(program, consistent_axioms):
    assert not check(program).needs_coordination


START = """
class Near(Program):
    peers = roster("node")
    put, stop = input(k=int, v=int), input(k=int)
    puts, stops = table(k=int, v=int), table(k=int)
    puts(k, v) <= put(k, v)
    stops(k) <= stop(k)
"""
BEST = RuleEncoder._group_extremum
FAULTS = {
    "a batch is empty": (
        (
            tick_encoding.SymbolicNode,
            "arbitrary_batch",
            lambda *args, **named: tick_encoding.no_arrivals,
        ),
        "left = table(k=int); left(k) <= put(k, _) & notin(stops(k))",
    ),
    "a deletion does nothing": (
        (tick_encoding.SymbolicTick, "_next_state_rows", tick_encoding.SymbolicTick._current_rows),
        "left = table(k=int); left(k) <= put(k, _); left(k) <- stop(k)",
    ),
    "the least is taken for the greatest": (
        (RuleEncoder, "_group_extremum", lambda self, *args, **named: BEST(self, *args[:3], False)),
        "low = scratch(v=int); low(min_(v)) <= puts(_, v); left = table(k=int);"
        "left(0) <= low(v) & (v >= 1)",
    ),
    "a negation always holds": (
        (RuleEncoder, "_atom_holds", lambda *args: FALSE),
        "left = table(k=int); left(k) <= puts(k, _) & notin(stops(k))",
    ),
    "a condition always holds": (
        (MatchScope, "condition_formula", lambda *args: TRUE),
        "total = scratch(n=int); total(count(k)) <= stops(k); left = table(k=int);"
        "left(0) <= total(n) & (n < 2)",
    ),
    "a row has no origin": (
        (proof_obligations.ObligationEncoder, "_origin", lambda *args, **named: FALSE),
        "left = table(k=Key(int), v=int); left(k, v) <+- put(k, v)",
    ),
    "no key has a conflict": (
        (single_node_steps, "_key_conflict_formula", lambda *args: FALSE),
        "left = table(k=Key(int), v=int); left(k, v) <= put(k, v)",
    ),
    "each use of a cell rises": (
        (syntactic_monotonicity, "_check_monotone_in", lambda *args: True),
        "most = table(k=Key(int), v=Max(int)); most(k, v) <= put(k, v);"
        "left = table(k=int, v=int); left(k, v) <= most(k, v)",
    ),
    "each table spreads": (
        (quiescence_steps, "not_", lambda *args: FALSE),
        "tell = channel(to=Address, k=int, v=int); puts(k, v) <= tell(_, k, v);"
        "tell(to, k, v) <~ puts(k, v) & peers(to) & (v > 0);"
        "left = output(v=int); left(v) <= puts(_, v)",
    ),
}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("fault", FAULTS)
def test_runs_contradict_a_prover_with_a_fault(fault, monkeypatch):
    planted, rules = FAULTS[fault]
    made = compiled(f"{START}    {rules}\n")
    size = 2 if "tell" in rules else 1
    assert not tested(made.program, made.externals, size, 0)
    monkeypatch.setattr(*planted)
    assert tested(made.program, made.externals, size, 0, workloads=30)


TOTAL = "total = table(k=Key(int), n=int); total(0, count(k)) <+- stops(k);"
STALE = {
    "a negation": "left(k, 1) <+- puts(k, _) & notin(stops(k))",
    "a key that is an aggregate": "left(max_(k), 1) <+- stops(k)",
    "a key that is overwritten": f"{TOTAL} left(n, k) <+- total(k, n)",
    "a test of what is overwritten": f"{TOTAL} left(k, n) <+- total(k, n) & (n == 1)",
    "a cell below a limit": (
        "most = table(k=Key(int), n=Max(int)); most(0, k) <= stop(k);"
        "left(k, n) <+- most(k, n) & (n < 2)"
    ),
    "rows that are deleted": (
        "own = table(k=Key(int), v=int); own(k, 0) <+- put(k, _) & notin(stops(k));"
        "own(k, v) <- own(k, v) & stops(k); left(k, v) <+- own(k, v)"
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", STALE)
def test_an_overwritten_table_keeps_keys_that_its_rules_no_longer_derive(case):
    made = compiled(f"{START}    left = table(k=Key(int), n=int); {STALE[case]}\n")
    assert check(made.program).verdict("left").word == "needs coordination"
    claim = [("left", "eventual", True, "table")]
    assert tested(made.program, made.externals, 1, 0, lambda _: claim, workloads=60)


NO_SNAPSHOTS = {
    "a view that takes its rows back": (
        "at = table(one=Key(int), k=int); at <= [(0, 0)]; at(0, k + 1) <+- at(0, k) & stops(k);"
        "left = output(k=int); left(k) <+ at(0, k) & stops(k)"
    ),
    "a row that needs a tick without a message": (
        "late, later = scratch(k=int), scratch(k=int); late(k) <+ stop(k);"
        "later(k) <+ late(k) & notin(stop(k));"
        "left = output(k=int); left(k) <= put(k, _) & later(_)"
    ),
}


@pytest.mark.parametrize("case", NO_SNAPSHOTS)
def test_a_snapshot_has_only_rows_that_kept_messages_would_give(case):
    made = compiled(f"{START}    {NO_SNAPSHOTS[case]}\n")
    assert check(made.program).verdict("left").word == "needs coordination"
    claim = [("left", "snapshot", False, "output")]
    assert tested(made.program, made.externals, 1, 0, lambda _: claim, workloads=30)


@pytest.mark.parametrize(
    ("column", "value", "is_same"),
    [
        ("Any", "(k, v)", True),
        ("SetUnion(Any)", "{k}", True),
        ("Any", "{k}", False),
        ("Any", "(k, {v})", False),
        ("SetUnion(Any)", "{(k, frozenset({1}))}", False),
    ],
)
def test_a_set_in_a_column_of_any_does_not_reach_the_others_as_a_set(column, value, is_same):
    rules = (
        f"left = table(v={column}); tell = channel(to=Address, v={column});"
        f"left({value}) <= put(k, v); tell(to, v) <~ left(v) & peers(to); left(v) <= tell(_, v);"
        f"shown = output(v={column}); shown(v) <= left(v)"
    )
    verdict = check(compiled(f"{START}    {rules}\n").program, replicas=2).verdict("shown")
    assert ("SAME" in verdict.facts) == is_same
