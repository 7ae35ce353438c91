"""A rule derives the same rows when its views are written out."""

from dataclasses import replace

import pytest

from bloomish import Key, Max, Program, _, ir, max_, notin, scratch, table, variables
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.properties.view_unfolding import ViewUnfolder
from bloomish.notation.program import compile
from bloomish.readers.dedalus import read_dedalus_text
from tests.runtime.evaluate.playing import play
from tests.runtime.evaluate.randomprograms import Case, Features, Step, case, has_random

a, b, n = variables("a b n")


class Views(Program):
    """Views that only seem to copy the rows of one collection."""

    pairs = table(a=int, b=int)
    twins = scratch(a=int, b=int)
    triples = table(a=int, b=int, n=int)
    alike = scratch(a=int)
    ones = scratch(a=int)
    last = scratch(a=int)
    top = scratch(one=Key(int), n=Max(int))
    none_like_it = scratch(a=int, b=int)
    not_alike = scratch(a=int)
    not_one = scratch(a=int)
    not_last = scratch(a=int)
    more = scratch(a=int)
    highest = scratch(n=int)

    pairs <= [(1, 1), (1, 2), (2, 1), (2, 3), (3, 2)]
    twins(a, a) <= pairs(a, _)
    triples(a, b, n) <= pairs(a, b) & pairs(b, n)
    alike(a) <= triples(a, b, b)
    ones(a) <= pairs(a, 1)
    last(max_(a)) <= pairs(a, _)
    last(b) <= pairs(2, b)
    top(0, a) <= pairs(a, _)
    none_like_it(a, b) <= pairs(a, b) & notin(twins(a, b))
    not_alike(a) <= pairs(a, _) & notin(alike(a))
    not_one(a) <= pairs(a, _) & notin(ones(a))
    not_last(a) <= pairs(a, _) & notin(last(a))
    more(a + 1) <= last(a)
    highest(a) <= pairs(a, _) & top(0, n) & (n == a)


def unfolded(program: ir.Program) -> ir.Program:
    """Return a program whose rules have no views, except where `random()` would differ."""
    system = AnalysisGraph(program)
    unfolding = ViewUnfolder(system)
    rules = []
    for unit in system.units:
        alternatives = (unit,) if has_random(unit.rule) else unfolding.unfolded_rules(unit)
        for number, one in enumerate(alternatives):
            name = unit.rule.name + f"_{number}" * (len(alternatives) > 1)
            rules.append(replace(one.rule, name=name))
    return replace(program, rules=tuple(rules))


def contents(case: Case) -> list[object]:
    return [seen.contents for seen in play(case, "auto", rewind=False)]


def test_a_view_that_means_more_stays() -> None:
    made = compile(Views)
    one = Case(made.program, (Step(),), externals=made.externals)
    other = replace(one, program=unfolded(one.program))
    assert other.program.rules != one.program.rules
    assert contents(other) == contents(one)


def test_what_a_rule_keeps_from_tick_to_tick_is_no_view() -> None:
    program = read_dedalus_text(
        """
        known(X) :- start(X);
        known(X)@next :- known(X);
        late(X) :- known(X), ring(X);
        """
    ).program
    assert unfolded(program).rules[-1] == program.rules[-1]


@pytest.mark.slow
@pytest.mark.sample("50")
@pytest.mark.parametrize("programs", [50, 200])
def test_random_programs_derive_the_same_rows(programs: int) -> None:
    changed = 0
    for seed in range(programs):
        one = case(seed, Features(views=seed % 2 == 0))
        kept = [rule for rule in one.program.rules if rule.op != "<~"]  # may send rows again
        one = replace(one, program=replace(one.program, rules=tuple(kept)))
        other = replace(one, program=unfolded(one.program))
        if other.program.rules != one.program.rules:
            changed += 1
            assert contents(other) == contents(one), f"seed {seed}"
    assert changed > programs / 7
