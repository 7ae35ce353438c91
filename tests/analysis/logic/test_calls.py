"""The formula of a call allows what the model of one machine computes.

A wrong axiom makes the solver call a real outcome impossible, and then proves any operation free.
Each question pins a reachable state and two calls, of which the second runs after the first.
"""

import itertools
import random
from contextlib import suppress
from dataclasses import replace

import pytest

from bloomish.analysis.logic.clauses import plain_places
from bloomish.analysis.logic.formulas import FALSE, TRUE, and_, compare, equal, forall, not_
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.values import Unsupported
from bloomish.analysis.services import calls, states, totals
from bloomish.analysis.services.footprints import Footprints
from bloomish.checks.types import RuleChecker
from bloomish.ir import Now, Plain
from bloomish.ir.service import Written
from bloomish.runtime.simulation.services.invent import Inventor
from tests.analysis.nearmiss.shape import NAMES
from tests.services import random_services, typed_services

STEPS = 100_000


def real_calls(model, seed, most):
    """Yield legal states, each with two calls in a row and their outcomes."""
    inventor, state = Inventor(model, random.Random(seed)), model.first
    invented = (inventor.call(state, float(time)) for time in range(20 * most))
    writing = (one for one in invented if one and model.operations[one.operation].kind != "query")
    numbered = (replace(call, id=f"call {i}") for i, call in enumerate(writing))
    for _ in range(most):
        before, made = state, []
        for call in itertools.islice(numbered, 2):
            made.append((call, outcome := model.run(state, call)))
            state = outcome.state
        if made and not model.violated(before) and all(_is_covered(one) for _, one in made):
            yield before, made


def _is_covered(outcome):
    """Return whether the model is sure of an outcome, and no value passes the limit of its type."""
    return not outcome.may_fail and not any(x in outcome.reason for x in ("overflow", "2**62"))


def exactly(machine, name, relation, rows):
    """Return that a relation has these rows and no others."""
    encoder, collection = machine.encoder, machine.written.collections[name]
    facts = [encoder.fact(collection, row) for row in rows]
    xs = machine.theory.variables(encoder.sorts(collection))
    cells = (
        machine.values.same(cell(*fact.terms(plain_places(collection))), fact.row[i])
        for fact in facts
        for i, cell in relation.cells.items()
    )
    return and_(
        forall(xs, equal(relation.has(*xs), encoder.union(collection, facts).has(*xs))), *cells
    )


def happened(machine, before, made):
    """Yield what the model has computed, as formulas."""
    values, written, state = machine.values, machine.written, states.State()
    unknown = [machine.call(call.operation) for call, _ in made]
    for (call, real), any_call in zip(made, unknown, strict=True):
        name = call.operation
        row = machine.encoder.fact(written.collections[name], call.args).row
        yield from map(values.same, any_call.args, row)
        yield equal(any_call.id, values.constant(call.id, Plain("str")).term)
        now = values.constant(call.time, Plain("float")).term
        yield equal(machine.encoder.clock(Now(), any_call.tick), now)
        outcome = calls.Outcome(machine, any_call, state)
        yield outcome.succeeds() if real.kind == "ok" else not_(outcome.succeeds())
        if real.kind != "ok":
            continue
        if f"{name}.answer" in written.collections and not written.operations[name].first:
            answer = machine.relation(f"{name}.answer", outcome.state)
            yield exactly(machine, f"{name}.answer", answer, real.rows)
        state = outcome.after
        for table in outcome.writes:
            after = machine.table(table, state).relation
            yield exactly(machine, table, after, real.state.tables[table].ordered())
    for table, first in machine.first.items():
        yield exactly(machine, table, first.relation, before.tables[table].ordered())


def answers(cls, seed, most):
    """Yield what the solver says to real calls of a service."""
    model, footprints = random_services.machine_of(cls), Footprints(Written(cls.ir))
    checker = RuleChecker(footprints.program)
    for before, made in real_calls(model, seed, most):
        machine = states.Machine(footprints, checker)
        with suppress(Unsupported):
            result = solve(machine.theory, and_(*happened(machine, before, made)), STEPS).result
            yield result, f"with {before}: " + "; ".join(f"{call}: {real}" for call, real in made)


GENERATORS = {
    "plain": random_services.service,
    "escrow": lambda seed: random_services.service(seed, "escrow"),
    "columns": lambda seed: random_services.service(seed, "columns"),
    "typed": lambda seed: typed_services.generated(seed)[1],
    "typed columns": lambda seed: typed_services.generated(seed, "columns")[1],
}


@pytest.mark.slow
@pytest.mark.sample("0-plain", "0-typed")
@pytest.mark.parametrize("kind", GENERATORS)
@pytest.mark.parametrize("first", range(0, 200, 5))
def test_the_formulas_allow_the_calls_of_generated_services(first, kind):
    said = []
    for seed in range(first, first + 5):
        for result, what in answers(GENERATORS[kind](seed), seed, 4):
            assert result != "unsat", f"seed {seed}, {what}"
            said.append(result)
    assert "sat" in said


START = """
class Near(Service):
    rows, left = table(k=Key(int), v=int), {}
    put, f = operation(k=int, v=int), operation(k=int, v=int).returns({})
    rows <= [(0, 1), (1, 2)]
    rows(k, v) <+- put(k, v)
"""
KEYED, COUNTER = "table(k=Key(int), v=int)", "counter(k=int)"
FEATURES = {
    "insert": (
        f"{KEYED}; v=int; rows(0, v) <+ f(_, v) & rows(0, n) & (n != v)",
        (calls.Writes, "conflicts", lambda self: iter(())),
    ),
    "overwrite": (
        f"{KEYED}; v=int; left(0, v) <+- f(_, v)",
        (calls.Writes, "doing", lambda *args: FALSE),
    ),
    "drop": (
        f"{KEYED}; v=int; rows(k, n) <- f(_, _) & rows(k, n)",
        (calls.Writes, "after", lambda self: self.machine.table(self.name, self.state)),
    ),
    "set": (
        f"{KEYED}; v=int; rows(0).set(v=v) <+ f(_, v)",
        (calls.Writes, "_with_sets", lambda self, before: before),
    ),
    "counter": (
        f"{COUNTER}; v=int; left.add(0, 2) <+ f(_, _) & rows(_, _)",
        (calls, "one_match_per_key", lambda *args: True),
    ),
    "total": (
        f"{KEYED}; v=int; f.answer(sum_(n)) <= f(_, _) & rows(_, n)",
        (totals, "compare", lambda op, *sides: compare(op.rstrip("="), *sides)),
    ),
    "invariant": (
        f"{COUNTER}; v=int; left.add(0, -1) <+ f(_, _); low = invariant(k=int);"
        "low(k) <= left(k, n) & (n < 0)",
        (states.Machine, "legal", lambda *args: TRUE),
    ),
    "failure": (
        f"{KEYED}; v=int; f.answer(1 // (v - v)) <= f(_, v)",
        (states, "fails", lambda *args: FALSE),
    ),
    "refusal": (
        f"{KEYED}; v=int; f.refuse('taken') <= f(_, _) & rows(0, _); left(k, v) <+- f(k, v)",
        (states.Machine, "some", lambda *args: FALSE),
    ),
    "set in an answer": (
        f"{KEYED}; k=int, v=SetUnion(int); f.answer(k, {{k}}) <= f(_, _) & rows(k, _)",
        (states, "ANSWER", "no answer"),
    ),
    "id": ("table(id=Key(str), v=int); v=int; left(i, v) <+ f(_, v) & f.id(i)", None),
    "clock": ("table(k=Key(int), t=float); v=int; left(k, now()) <+- f(k, _)", None),
    "merge": ("table(k=Key(int), v=Max(int)); v=int; left(0, v) <+ f(_, v)", None),
    "rank": (f"{KEYED}; v=int; f.answer(index(n)) <= f(_, _) & rows(_, n)", None),
}
"""The table, the answer and the rules for one feature, and a wrong encoding of it."""


@pytest.mark.parametrize("feature", FEATURES)
def test_each_feature_is_allowed_and_a_wrong_axiom_is_found(feature, monkeypatch):
    rules, fault = FEATURES[feature]
    table, answer, rules = rules.split("; ", 2)
    names = {**NAMES, "__name__": "near"}
    exec(f"{START.format(table, answer)}    {rules}\n", names)

    def said(seeds):
        return (result for seed in seeds for result, _ in answers(names["Near"], seed, 2))

    found = [*said([0])]
    assert len(found) == 2 and "unsat" not in found
    if fault:
        monkeypatch.setattr(*fault)
        assert "unsat" in said(range(12))
