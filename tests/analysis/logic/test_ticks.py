"""The formula of a tick allows what the reference evaluator computes, and so does each origin.

A wrong axiom makes the solver call a real tick impossible.  The programs are generated, with one
mutation for each kind of expression and literal.
"""

import random
from contextlib import suppress
from functools import cache

import pytest

from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.logic.expression_encoding import MatchScope
from bloomish.analysis.logic.rule_encoding import RuleEncoder
from bloomish.analysis.logic.smt_formulas import FALSE, and_, equal, forall
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.value_encoding import UnsupportedRule, ValueEncoder
from bloomish.analysis.proofs import proof_obligations, search_heuristics, tick_encoding
from bloomish.analysis.proofs.normal_form import slice_of
from bloomish.analysis.proofs.pattern_rewrites import RewrittenNormalForm
from bloomish.analysis.proofs.proof_obligations import ObligationEncoder
from bloomish.analysis.proofs.tick_encoding import SymbolicNode, SymbolicTick
from bloomish.runtime.evaluate.evaluator import TickFailed
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs import generator
from tests.analysis.proofs.oracle import World

HERE, TICKS, STEPS = "node-0", 3, 100_000


def real_ticks(program, externals, rng):
    """Return the arrivals and the contents of the first ticks of a node that hears itself."""
    world = World(program, externals, 2)
    node, found = world.nodes[HERE], []
    waiting = [(name, row) for _ in "ab" for to, name, row in world.inputs(rng) if to == HERE]
    keys = {c.name: [i for i, x in enumerate(c.columns) if x.key] for c in program.collections}
    waiting = [*{(n, *([r[i] for i in keys[n]] or r)): (n, r) for n, r in waiting}.values()]
    for number in range(1, TICKS + 1):
        batch = [one for one in waiting if rng.random() < 0.6]
        batch += [(timer, (number,)) for timer in world.timers if rng.random() < 0.5]
        node.set_arrivals(batch)
        try:
            node.tick(number + 0.5)
        except TickFailed:
            break
        found.append((batch, {name: node.contents(name) for name in world.collections}))
        waiting += [(world.wires[wire], row) for to, wire, row in node.sends() if to == HERE]
    return found


def exactly(question, place, relation, rows):
    """Return that a relation has these rows and no others."""
    facts = [question.encode_fact(place.collection, row) for row in rows]
    real, xs = question.union(place.collection, facts), question.variables(place)
    cells = (
        question.values.identity_formula(relation.cells[i](*key), real.cells[i](*key))
        for key in (fact.terms(place.plain) for fact in facts)
        for i in place.cells
    )
    return and_(forall(xs, equal(relation.has(*xs), real.has(*xs))), *cells)


def answers(program, externals, seed):
    """Yield what the solver says to real ticks, and to a real state as one that origins allow."""
    real = real_ticks(program, externals, random.Random(seed))
    normal = RewrittenNormalForm(AnalysisGraph(program), {program.name: 2})
    role = normal.roles[program.name]
    places = [
        place
        for place in (role.places[c.name] for c in program.collections)
        if not any(one.given or one.opaque for one in slice_of(place))
        if not search_heuristics.is_recursive_or_large(place)
    ]
    for claim in (_ticks, _state) if real and not program.assumptions else ():
        question = ObligationEncoder(normal)
        node = SymbolicNode(role, question, question.theory.encode_string(HERE))
        question.theory.assume_axiom(question.is_node(role.name, node.here))
        with suppress(UnsupportedRule):
            yield solve(question.theory, and_(*claim(node, places, real)), STEPS, "narrow").result


def _ticks(node, places, real):
    question, state = node.question, cache(node.start)
    for batch, contents in real:

        def arrivals(place, batch=batch):
            facts = [
                question.encode_fact(place.collection, row) for at, row in batch if at == place.name
            ]
            rows = facts if place.cells else [facts]  # rows that arrive are not merged
            return [question.union(place.collection, [x] if place.cells else x) for x in rows]

        tick = SymbolicTick(node, state, arrivals)
        state = tick.after
        for place in (one for one in places if not (one.arrives and one.cells)):
            yield exactly(question, place, tick.content(place), contents[place.name])


def _state(node, places, real):
    for place in (one for one in places if one.table):
        yield exactly(node.question, place, node.state(place), real[-1][1][place.name])


@pytest.mark.slow
@pytest.mark.sample("0")
@pytest.mark.parametrize("first", range(0, 600, 30))
def test_the_formulas_allow_the_ticks_of_generated_programs(first):
    said = []
    for seed in range(first, first + 30):
        program, externals, _ = generator.near_miss(seed)
        said += answers(program, externals, seed)
        assert "unsat" not in said, f"seed {seed}"
    assert said.count("sat") > len(said) / 2


START = """
class Near(Program):
    put, stop = input(k=int, v=int), input(k=int)
    puts, stops, left = table(k=int, v=int), table(k=int), {}
    puts(k, v) <= put(k, v)
    stops(k) <= stop(k)
"""
BEST, TOTAL = RuleEncoder._group_extremum, ValueEncoder.aggregate_total
ROWS, CELLS = "scratch(k=int, v=int)", "table(k=Key(int), v={})"
FEATURES = {
    "deletion": (
        "table(k=int, v=int); left(k, v) <= put(k, v); left(k, v) <- left(k, v)",
        (tick_encoding.SymbolicTick, "_next_state_rows", lambda self, place: self.content(place)),
    ),
    "negation": (
        f"{ROWS}; left(k, v) <= puts(k, v) & notin(stops(k))",
        (RuleEncoder, "_atom_holds", lambda *args: FALSE),
    ),
    "arithmetic": (
        f"{ROWS}; left(k, v * 2 - k) <= puts(k, v)",
        (MatchScope, "arithmetic", lambda self, op, left, right: left),
    ),
    "least": (
        f"{ROWS}; left(0, min_(v)) <= puts(_, v)",
        (RuleEncoder, "_group_extremum", lambda self, *args, **named: BEST(self, *args[:3], False)),
    ),
    "sum": (
        f"{ROWS}; left(k, sum_(v - 1)) <= puts(k, v)",
        (ValueEncoder, "aggregate_total", lambda self, name, *args: TOTAL(self, "size", *args)),
    ),
    "origin": (
        f"{CELLS.format('Max(int)')}; left(k, v) <= put(k, v)",
        (proof_obligations.ObligationEncoder, "_origin", lambda *args, **named: FALSE),
    ),
    "count": (f"{ROWS}; left(k, count(v)) <= puts(k, v)", None),
    "rank": (f"{ROWS}; left(index(v), v) <= puts(_, v)", None),
    "choice": (f"{ROWS}; left(k, choose(v)) <= puts(k, v)", None),
    "overwrite": (f"{CELLS.format('int')}; left(k, argmax(v, by=-v)) <+- put(k, v)", None),
    "division": (f"{ROWS}; left(v // 2, (k - 3) % 2) <= puts(k, v)", None),
    "floats": ("scratch(v=float); left(v / 3 + 0.1) <= puts(_, v)", None),
    "tuples": (
        f"{ROWS}; left(k, v) <= puts(k, v) & puts(n, m) & (t == (k, v)) & (t < (n, m))",
        None,
    ),
    "sets": (f"{CELLS.format('SetUnion(int)')}; left(0, {{k, v}}) <= put(k, v)", None),
    "maps": (f"{CELLS.format('MapUnion(int, Min(int))')}; left(0, {{k: v}}) <+ put(k, v)", None),
    "chance": (f"{ROWS}; left(k, v) <= puts(k, v) & (random() < 0.5) & (now() > 2.0)", None),
}
"""The rules for one feature, and a wrong encoding of it."""


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("feature", FEATURES)
def test_each_feature_is_allowed_and_a_wrong_axiom_is_found(feature, monkeypatch):
    rules, fault = FEATURES[feature]
    declaration, _, rules = rules.partition("; ")
    made = compiled(f"{START.format(declaration)}    {rules}\n")

    def said(seeds):
        return (one for seed in seeds for one in answers(made.program, made.externals, seed))

    found = [*said(range(2))]
    assert len(found) == 4 and "unsat" not in found
    if fault:
        monkeypatch.setattr(*fault)
        assert "unsat" in said(range(12))
