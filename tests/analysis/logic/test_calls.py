"""The formula of a call allows what the model of one machine computes.

A wrong axiom makes the solver call a real outcome impossible, and then proves any operation free.
Each question pins a reachable state and two calls, of which the second runs after the first, and
also in its place.
"""

import itertools
import random
from contextlib import suppress
from dataclasses import replace

import pytest

from bloomish.analysis.logic import service_rule_encoding
from bloomish.analysis.logic.rule_encoding import RuleEncoder, plain_column_indices
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    and_,
    compare,
    equal,
    forall,
    not_,
    numeral,
    or_,
)
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    UnsupportedRule,
    has_order_preserving_encoding,
)
from bloomish.analysis.services import aggregate_axioms, call_encoding, state_encoding
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import BOOL, INT
from bloomish.ir import Aggregate, Now, Plain
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import mentions
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.reference.relation import KeyConflict
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from tests.analysis.nearmiss.shape import NAMES
from tests.services import composed_services, random_services

STEPS = 100_000


def real_calls(model, seed, most):
    """Yield legal states, each with two calls in a row and their outcomes."""
    inventor, state = CallGenerator(model, random.Random(seed)), model.first
    invented = (inventor.call(state, float(time)) for time in range(20 * most))
    writing = (one for one in invented if one and model.operations[one.operation].kind != "query")
    numbered = (replace(call, id=f"call {i}") for i, call in enumerate(writing))
    for _ in range(most):
        before, made = state, []
        for call in itertools.islice(numbered, 2):
            made.append((call, outcome := model.run(state, call)))
            state = outcome.state
        if (
            made
            and not model.violated_invariants(before)
            and all(_is_covered(one) for _, one in made)
        ):
            yield before, made


def _is_covered(outcome):
    """Return whether the model is sure of an outcome, and no value passes the limit of its type."""
    return not outcome.may_fail and not any(x in outcome.reason for x in ("overflow", "2**62"))


def exactly(machine, name, relation, rows):
    """Return that a relation has these rows and no others."""
    encoder, collection = machine.encoder, machine.written.collections[name]
    facts = [encoder.encode_fact(collection, row) for row in rows]
    xs = machine.theory.variables(encoder.column_sorts(collection))
    cells = (
        machine.values.identity_formula(
            cell(*fact.terms(plain_column_indices(collection))), fact.row[i]
        )
        for fact in facts
        for i, cell in relation.cells.items()
    )
    return and_(
        forall(xs, equal(relation.has(*xs), encoder.union(collection, facts).has(*xs))), *cells
    )


def listed(machine, whole, items):
    """Yield what a list holds.  The formulas know lists only by these three functions."""
    values, type_ = machine.values, whole.type.of
    item = SymbolicValue(machine.theory.new_variable(values.sort_of_type(type_)), type_)
    place = SymbolicValue(machine.theory.new_variable("Int"), INT)
    known = [values.encode_constant(one, type_) for one in items]
    places = [values.encode_constant(one, INT) for one in range(len(items))]
    for name, x, real in (("has item", item, known), ("has place", place, places)):
        is_there = or_(*(equal(x.term, one.term) for one in real))
        yield forall([x.term], equal(values.unknown_result(name, [whole, x], BOOL).term, is_there))
    for at, one in zip(places, known, strict=True):
        yield equal(values.unknown_result("item at", [whole, at], type_).term, one.term)


def lists_of(machine, made):
    """Yield what the lists among the arguments of some calls hold."""
    for call, _ in made:
        row = machine.encoder.encode_fact(
            machine.written.collections[call.operation], call.args
        ).row
        for whole, items in zip(row, call.args, strict=True):
            if getattr(whole.type, "name", "") == "List" and has_order_preserving_encoding(
                whole.type.of
            ):
                yield from listed(machine, whole, items)


def called(machine, any_call, call):
    """Yield that an unknown call is a real one."""
    values, written = machine.values, machine.written
    row = machine.encoder.encode_fact(written.collections[call.operation], call.args).row
    yield from map(values.identity_formula, any_call.args, row)
    yield equal(any_call.id, values.encode_constant(call.id, Plain("str")).term)
    now = values.encode_constant(call.time, Plain("float")).term
    yield equal(machine.encoder.clock(Now(), any_call.tick), now)


def ended(machine, outcome, before, real):
    """Yield that a call has its real outcome in a real state."""
    written, name = machine.written, outcome.call.operation
    for table in outcome.footprint.stale:  # one machine has the newest rows
        stale = machine.encode_table(table, outcome.state).relation
        yield exactly(machine, table, stale, before.tables[table].ordered())
    yield outcome.success_formula() if real.kind == "ok" else not_(outcome.success_formula())
    if real.kind != "ok":
        return
    if f"{name}.answer" in written.collections and not written.operations[name].first:
        answer = machine.encode_relation(f"{name}.answer", outcome.state)
        yield exactly(machine, f"{name}.answer", answer, real.rows)
    for table in outcome.writes:
        after = machine.encode_table(table, outcome.state_after).relation
        yield exactly(machine, table, after, real.state.tables[table].ordered())


def totalled(machine, model, state, real):
    """Yield the rows of each view with an aggregate.  Laws tie these together across states."""
    for name, rules in machine.written.views.items():
        below = [*machine.written.transitive_view_rules([name])]
        if any(mentions(r, Aggregate) for r in rules) and not any(mentions(r, Now) for r in below):
            with suppress(TickFailed, KeyConflict, ValueTypeError):
                yield exactly(
                    machine, name, machine.encode_relation(name, state), model.view(real, name)
                )


def happened(machine, before, made):
    """Return what the model has computed, as formulas; and each state with the real one."""
    unknown = [machine.arbitrary_call(call.operation) for call, _ in made]
    facts, reached = [], [(state_encoding.SymbolicState(), before)]
    for (call, real), any_call in zip(made, unknown, strict=True):
        state, stored = reached[-1]
        outcome = call_encoding.SymbolicOutcome(machine, any_call, state)
        facts += (*called(machine, any_call, call), *ended(machine, outcome, stored, real))
        reached.append((outcome.state_after if real.kind == "ok" else state, real.state))
    return facts, reached


def in_addition(machine, model, made, reached):
    """Yield the last call in the first state, as the prover has it, and all lists and totals."""
    (start, before), call = reached[0], made[-1][0]
    alone, outcome = (
        model.run(before, call),
        call_encoding.SymbolicOutcome(machine, machine.calls[-1], start),
    )
    # A call reads the same stale rows in all states, and one machine does not.
    if alone.kind == "ok" and _is_covered(alone) and not outcome.footprint.stale:
        yield from ended(machine, outcome, before, alone)
        reached = [*reached, (outcome.state_after, alone.state)]
    yield from lists_of(machine, made)
    for state, real in reached:
        yield from totalled(machine, model, state, real)


def solved(machine, before, facts):
    """Return what the solver says to some facts, together with the tables that they read."""
    tables = (
        exactly(machine, name, first.relation, before.tables[name].ordered())
        for name, first in machine.first.items()
    )
    return solve(machine.theory, and_(*facts, *tables), STEPS).result


def answers(cls, seed, most):
    """Yield what the solver says to real calls of a service."""
    model, footprints = random_services.machine_of(cls), Footprints(Written(cls.ir))
    checker = RuleChecker(footprints.program)
    for before, made in real_calls(model, seed, most):
        machine = state_encoding.ServiceEncoder(footprints, checker)
        with suppress(UnsupportedRule):
            facts, reached = happened(machine, before, made)
            result = solved(machine, before, facts)
            # With more facts, the solver finds more contradictions, but seldom a model.
            with suppress(UnsupportedRule):
                facts += in_addition(machine, model, made, reached)
                result = "unsat" if solved(machine, before, facts) == "unsat" else result
            yield result, f"with {before}: " + "; ".join(f"{call}: {real}" for call, real in made)


GENERATORS = {
    "plain": random_services.service,
    "escrow": lambda seed: random_services.service(seed, "escrow"),
    "columns": lambda seed: random_services.service(seed, "columns"),
    "composed": lambda seed: composed_services.generated(seed)[1],
}


@pytest.mark.slow
@pytest.mark.sample("0-plain", "0-composed")
@pytest.mark.parametrize("kind", GENERATORS)
@pytest.mark.parametrize("first", range(0, 200, 5))
def test_the_formulas_allow_the_calls_of_generated_services(first, kind, monkeypatch):
    def said():
        for seed in range(first, first + 5):
            for result, what in answers(GENERATORS[kind](seed), seed, 4):
                yield result, f"seed {seed}, {what}"

    found = dict(said())
    assert "unsat" not in found, found["unsat"]
    # Typed values are unknown functions, for which the solver seldom finds a model.
    assert "sat" in found or kind == "composed"
    succeeds = call_encoding.SymbolicOutcome.success_formula
    monkeypatch.setattr(
        call_encoding.SymbolicOutcome, "success_formula", lambda self: not_(succeeds(self))
    )
    assert any(result == "unsat" for result, _ in said()), "the opposite outcomes pass, too"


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
        (call_encoding.SymbolicWrites, "conflict_formulas", lambda self: iter(())),
    ),
    "overwrite": (
        f"{KEYED}; v=int; left(0, v) <+- f(_, v)",
        (call_encoding.SymbolicWrites, "writes_key_formula", lambda *args: FALSE),
    ),
    "drop": (
        f"{KEYED}; v=int; rows(k, n) <- f(_, _) & rows(k, n)",
        (
            call_encoding.SymbolicWrites,
            "table_after",
            lambda self: self.machine.encode_table(self.name, self.state),
        ),
    ),
    "set": (
        f"{KEYED}; v=int; rows(0).set(v=v) <+ f(_, v)",
        (call_encoding.SymbolicWrites, "_table_after_column_sets", lambda self, before: before),
    ),
    "counter": (
        f"{COUNTER}; v=int; left.add(0, 2) <+ f(_, _) & rows(_, _)",
        (call_encoding, "has_one_match_per_key", lambda *args: True),
    ),
    "total": (
        f"{KEYED}; v=int; f.answer(sum_(n)) <= f(_, _) & rows(_, n)",
        (aggregate_axioms, "compare", lambda op, *sides: compare(op.rstrip("="), *sides)),
    ),
    "invariant": (
        f"{COUNTER}; v=int; left.add(0, -1) <+ f(_, _); low = invariant(k=int);"
        "low(k) <= left(k, n) & (n < 0)",
        (state_encoding.ServiceEncoder, "invariants_formula", lambda *args: TRUE),
    ),
    "failure": (
        f"{KEYED}; v=int; f.answer(1 // (v - v)) <= f(_, v)",
        (state_encoding, "failure_formula", lambda *args: FALSE),
    ),
    "refusal": (
        f"{KEYED}; v=int; f.refuse('taken') <= f(_, _) & rows(0, _); left(k, v) <+- f(k, v)",
        (state_encoding.ServiceEncoder, "non_empty_formula", lambda *args: FALSE),
    ),
    "set in an answer": (
        f"{KEYED}; k=int, v=SetUnion(int); f.answer(k, {{k}}) <= f(_, _) & rows(k, _)",
        (state_encoding, "ANSWER", "no answer"),
    ),
    "id": ("table(id=Key(str), v=int); v=int; left(i, v) <+ f(_, v) & f.id(i)", None),
    "clock": ("table(k=Key(int), t=float); v=int; left(k, now()) <+- f(k, _)", None),
    "id with a prefix": (
        "table(id=Key(str), v=int); v=int; left('no. ' + i, v) <+ f(_, v) & f.id(i)",
        (
            call_encoding.SymbolicWrites,
            "table_after",
            lambda self: self.machine.encode_table(self.name, self.state),
        ),
    ),
    "computed stamp": (
        "table(k=int, t=float); v=int; left(k, now() + 30) <+ f(k, _)",
        (RuleEncoder, "clock", lambda *args: numeral(0, "Real")),
    ),
    "caller": (
        "table(who=Key(str), v=int); v=int; left(caller(), v) <+- f(_, v)",
        (state_encoding.ServiceEncoder, "non_empty_formula", lambda *args: TRUE),
    ),
    "stale table": (
        f"{KEYED}.stale(seconds=1); v=int; left <= [(0, 0)];f.refuse('no') <= f(_, _) & left(0, _)",
        (state_encoding.ServiceEncoder, "non_empty_formula", lambda *args: FALSE),
    ),
    "list of lines": (
        f"{COUNTER}; v=int; g = operation(xs=list[tuple[int, int]]);"
        "left.add(k, n) <+ g(x) & each(k, n, x, position=i)",
        (call_encoding, "has_one_match_per_key", lambda *args: True),
    ),
    "total over named rows": (
        f"{KEYED}; v=int; whole = scratch(n=int); whole(sum_(n)) <= rows(_, n);"
        "f.answer(n) <= f(_, _) & whole(n)",
        (
            call_encoding.SymbolicWrites,
            "_changed_rows",
            lambda self: [[aggregate_axioms.ZERO, aggregate_axioms.ZERO]],
        ),
    ),
    "totals that change alike": (
        f"{COUNTER}; v=int; left.add(k, 1) <+ f(_, _) & rows(k, _); whole = scratch(n=int);"
        "whole(sum_(n)) <= left(_, n); f.answer(n) <= f(_, _) & whole(n)",
        (
            aggregate_axioms,
            "_equal_sums_formula",
            lambda fourth, *others: compare("<=", fourth, numeral(1, "Int")),
        ),
    ),
    "optional value": (
        "table(k=Key(int), v=int | None); v=int; left <= [(0, None), (1, 1)];"
        "f.answer(k) <= f(_, _) & left(k, n) & (n == None); f.answer(n) <= f(_, _) & rows(n, _) & "
        "left(_, n)",
        (service_rule_encoding.OptionalValues, "_as_any", lambda self, value: self.none),
    ),
    "merge": ("table(k=Key(int), v=Max(int)); v=int; left(0, v) <+ f(_, v)", None),
    "rank": (f"{KEYED}; v=int; f.answer(index(n)) <= f(_, _) & rows(_, n)", None),
}
"""The table, the answer and the rules for one feature, and a wrong encoding of it."""


@pytest.mark.slow(quick=1)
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
