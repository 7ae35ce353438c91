"""`why` and the analysis of keys agree with the model, on generated services of all features."""

import pytest

from bloomish import compile
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.checks.call_footprints import (
    invariant_check_accesses,
    table_accesses,
    values_at_route,
)
from bloomish.ir.service_structure import Written
from bloomish.programs.serving.functions import secret_of_call
from bloomish.runtime.inspect.why.backward_matching import SourceRules
from bloomish.runtime.inspect.why.call_dry_run import CallState, StateAfterCall
from bloomish.runtime.trace.secret_key_redaction import TEST_KEY
from tests.runtime.inspect.why.test_call_dry_run import state_of
from tests.services.composed_services import generated
from tests.services.random_services import machine_of
from tests.services.test_composed_services import bursts_of


def steps(machine, seed):
    """Yield states, each with a call and its outcome on one machine."""
    for state, calls in bursts_of(machine, seed):
        for call in calls:
            outcome = machine.run(state, call)
            if not outcome.may_fail:  # then both answers are right
                yield state, call, outcome
            state = outcome.state


def why_agrees(seed):
    text, cls = generated(seed)
    made, machine = compile(cls), machine_of(cls)
    rules = SourceRules(made.program, made.externals)
    for state, call, outcome in steps(machine, seed):
        secret = secret_of_call.__wrapped__(TEST_KEY, call.id)  # `why` finds it in a trace
        told = CallState(state_of(rules, state), call.operation, call.args, call.id, secret=secret)
        where = f"{call} with {state}\n{text}"
        if outcome.kind != "ok":
            reason = outcome.reason if outcome.kind == "refused" else "fails in"
            assert told.failure_reason is not None and reason in told.failure_reason.text, where
            continue
        assert told.failure_reason is None, where
        if f"{call.operation}.answer" in machine.schemas:
            assert set(told.answer_rows()) == set(outcome.rows), where
        after = StateAfterCall(told)
        tables = {name: after.rows(name, rules.wildcard_pattern(name)) for name in state.tables}
        assert machine.state(tables) == outcome.state, where


def covers(access, call, row):
    """Return whether an access of a call names a row."""
    return all(
        origins is None
        or any(value in values_at_route(o.origin_route, call.id, call.args) for o in origins)
        for origins, value in zip(access.columns, row, strict=True)
    )


def ends_alike(machine, state, call, outcome, is_kept):
    """Return whether a call does the same in a state that has only some of the rows."""
    rows = {name: [r for r in one if is_kept(name, r)] for name, one in state.tables.items()}
    smaller = machine.state(rows)
    if outcome.kind == "refused" and outcome.reason in machine.violated_invariants(smaller):
        return True  # the model excuses a violation that the missing rows have made before
    other = machine.run(smaller, call)
    if (other.kind, other.rows) != (outcome.kind, outcome.rows):
        return False
    return other.kind != "ok" or machine.apply_writes(state, other.writes)[0] == outcome.state


def keys_suffice(seed):
    """Return how many rows the analysis has rightly left out."""
    text, cls = generated(seed)
    machine, service, left_out = machine_of(cls), Written(compile(cls).program), 0
    footprints = Footprints(service)
    for state, call, outcome in steps(machine, seed):
        if machine.violated_invariants(state):
            continue
        touched = [
            *table_accesses(service, call.operation),
            *invariant_check_accesses(service, call.operation),
        ]

        def is_named(table, row, touched=touched, call=call):
            return any(one.table == table and covers(one, call, row) for one in touched)

        def is_in_footprint(table, row, call=call):
            of = footprints.of(call.operation)
            return table in (*of.reads, *of.changes, *of.stale)

        where = f"{call} with {state}\n{text}"
        assert ends_alike(machine, state, call, outcome, is_named), where
        assert ends_alike(machine, state, call, outcome, is_in_footprint), where
        for (table, _), (row, _) in outcome.writes.items():
            written = [one for one in touched if one.writes and one.table == table]
            whole = (*row, *[None] * (len(machine.schemas[table].types) - len(row)))
            assert any(covers(one, call, whole) for one in written), where
        left_out += sum(not is_named(t, row) for t, one in state.tables.items() for row in one)
    return left_out


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [4, pytest.param(12, marks=pytest.mark.campaign)])
def test_why_ends_a_call_as_the_model_does(seeds):
    for seed in range(seeds):
        why_agrees(seed)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [8, pytest.param(20, marks=pytest.mark.campaign)])
def test_a_call_depends_only_on_the_rows_that_its_keys_name(seeds):
    assert sum(keys_suffice(seed) for seed in range(seeds))


@pytest.mark.campaign
def test_many_services(many_seeds):
    for seed in many_seeds:
        why_agrees(seed)
        keys_suffice(seed)
