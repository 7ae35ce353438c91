"""A write names only what it changes: `set`, a drop by key, and defaults."""

import random
from decimal import Decimal
from enum import Enum

import pytest

from bloomish import (
    Cluster,
    Default,
    Key,
    MapUnion,
    Max,
    Program,
    ProgramError,
    Refused,
    Service,
    SetUnion,
    _,
    compile,
    count,
    input,
    invariant,
    now,
    operation,
    or_zero,
    partition,
    query,
    simulate,
    table,
    variables,
)
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.analysis.services.plan_lock_file import service_digest
from bloomish.ir.json import from_json, to_json
from bloomish.ir.service_structure import Written
from bloomish.ir.text import rule_text
from bloomish.lattices.values import Values
from bloomish.notation.printer import program_text
from bloomish.runtime.inspect.query.pending_writes import apply_pending_writes
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from tests.services.mistakes import cut
from tests.services.random_services import machine_of
from tests.services.simulated import cluster_of

a, b, j, k = variables("a b j k")


class State(Enum):
    OPEN = "open"
    CLOSED = "closed"


# fmt: off
class Cells(Service, offline=True):
    t = table(k=Key(int), a=int, b=Default(int, 7))
    put = operation(k=int, a=int)
    drop = operation(k=int)
    set_a = operation(k=int, a=int)
    set_b = operation(k=int, b=int)
    both = operation(k=int, a=int, j=int, b=int)
    twice = operation(k=int, a=int, b=int)
    move = operation(k=int, j=int)
    rows = query().returns(k=int, a=int, b=int)

    t(k=k, a=a) <+- put(k, a)
    t(k) <- drop(k)
    t(k).set(a=a) <+ set_a(k, a)
    set_b.refuse("mine") <= set_b(9, _)
    t(k=k).set(b=b) <+ set_b(k, b)
    t(k).set(a=a) <+ both(k, a, _, _)
    t(j).set(b=b) <+ both(_, _, j, b)
    t(k).set(a=a) <+ twice(k, a, _)
    t(k).set(a=b) <+ twice(k, _, b)
    t(k).set(a=0) <+ move(k, _)
    t(j, _, _) <- move(_, j)
    rows.answer <= t


class Issues(Service, offline=True):
    issues = table(
        id=Key(str), title=str, state=Default(State, State.OPEN), pinned=Default(bool, False),
        at=Default(float, 0.0),
    )
    report = operation(title=str)
    close = operation(id=str)
    pin = operation(id=str)

    issues(id=k, title=a, at=now()) <+ report(a) & report.id(k)
    issues(k).set(state=State.CLOSED) <+ close(k)
    issues(k).set(pinned=True) <+ pin(k)


class WithInvariant(Issues):
    closed_but_pinned = invariant(id=str)
    closed_but_pinned(k) <= Issues.issues(id=k, state=State.CLOSED, pinned=True)


class WithReopen(Issues):
    reopen = operation(id=str)
    Issues.issues(k).set(state=State.OPEN) <+ reopen(k)


class WithLateRename(Issues):
    rename = operation(id=str, title=str, late=True)
    Issues.issues(k).set(title=a, at=now()) <+ rename(k, a)


class WithLateEdit(WithLateRename):
    edit = operation(id=str, title=str | None, state=State | None, late=True)
    Issues.issues(k).set(title=a) <+ edit(k, a, _) & (a != None)  # noqa: E711
    Issues.issues(k).set(state=b) <+ edit(k, _, b) & (b != None)  # noqa: E711


class WithErase(Issues):
    erase = operation(id=str)
    Issues.issues(k) <- erase(k)


class WithCopy(Issues):
    copy = operation(id=str)
    Issues.issues(k).set(title="pinned") <+ copy(k) & Issues.issues(id=k, pinned=True)
# fmt: on


@pytest.mark.parametrize(
    ("call", "result"),
    [
        (("put", 1, 5), [(1, 5, 7), (2, 0, 0)]),
        (("drop", 1), [(2, 0, 0)]),
        (("drop", 3), [(1, 1, 1), (2, 0, 0)]),
        (("set_a", 1, 5), [(1, 5, 1), (2, 0, 0)]),
        (("set_a", 3, 5), "no such row in t"),
        (("set_b", 9, 5), "mine"),
        (("both", 1, 5, 1, 6), [(1, 5, 6), (2, 0, 0)]),
        (("both", 1, 5, 3, 6), "no such row in t"),
        (("twice", 1, 5, 5), [(1, 5, 1), (2, 0, 0)]),
        (("twice", 1, 5, 6), "t"),
        (("move", 1, 2), [(1, 0, 1)]),
        (("move", 1, 1), "t"),
    ],
)
def test_what_a_call_does(call, result):
    machine = machine_of(Cells)
    outcome = machine.run(
        machine.state({"t": [(1, 1, 1), (2, 0, 0)]}), MachineCall(call[0], call[1:])
    )
    assert (outcome.reason or machine.view(outcome.state, "t")) == result


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "free"),
    [
        (Issues, "close pin report"),
        (WithInvariant, "report"),
        (WithReopen, "pin report"),
        (WithLateRename, "close pin rename report"),
        (WithLateEdit, "edit pin rename report"),
        (WithErase, ""),
        (WithCopy, "close report"),
    ],
)
def test_the_prover_reasons_by_column(service, free):
    assert sorted(plan_service(compile(service)).free) == free.split()


def started(service, free):
    run = SimulatedRun(ServiceWorld(cluster_of(service, frozenset(free))), 0)
    run.go(1.0)
    return run


def invented_calls(machine, count):
    chance, names = random.Random(0), [name for name in machine.operations if name != "rows"]
    for name in chance.choices(names, k=count):
        yield MachineCall(name, tuple(chance.randrange(3) for _ in machine.schemas[name].types))


@pytest.mark.slow
def test_the_log_does_what_one_machine_does():
    machine, run = machine_of(Cells), started(Cells, ())
    state, reasons = machine.first, set()
    for call in invented_calls(machine, 80):
        outcome = machine.run(state, call)
        state, reason = outcome.state, ""
        try:
            run.ask("a", call.operation, *call.args)
        except Refused as refusal:
            reason = refusal.reason
        reasons.add(reason)
        assert (reason, run.ask("a", "rows").rows) == (outcome.reason, machine.view(state, "t"))
    assert reasons == {"", "t", "no such row in t"}


@pytest.mark.slow
def test_pending_writes_apply_in_their_order():
    """With one caller, any operation may count as free.  So all kinds of writes are pending."""
    machine = machine_of(Cells)
    run, state = started(Cells, machine.operations.keys() - {"rows"}), machine.first
    for number, call in enumerate(invented_calls(machine, 90)):
        if number % 30 == 0:
            run.go(3.0)
            assert sorted(run.rows("b", "t")) == machine.view(state, "t")
            cut(run, "oneway a>b,c", 1.5)
        if (outcome := machine.run(state, call)).kind == "ok":
            state = outcome.state
            run.ask("a", call.operation, *call.args)
            assert run.ask("a", "rows").rows == machine.view(state, "t")
            base, pending = run.rows("a", "t"), run.rows("a", "serving.unlogged")
            assert pending
            rows = apply_pending_writes(Written(Cells.ir), "t", base, pending, Values)
            assert sorted(rows) == machine.view(state, "t")


@pytest.mark.slow
def test_replicas_that_are_cut_off_set_different_columns_of_one_row():
    run = started(Issues, plan_service(compile(Issues)).free)
    key = run.ask("a", "report", "slow").id
    run.go(1.0)
    cut(run, "oneway a,b>a,b,c", 1.0)
    run.ask("a", "close", key)
    run.ask("b", "pin", key, session="other")  # the first session would wait for its `close`
    assert [write for _, write in run.rows("b", "serving.unlogged")] == [
        ("issues", "set", key, 3, True)
    ]
    run.quiet()
    run.check()
    assert [row[1:4] for row in run.rows("c", "issues")] == [("slow", "closed", True)]


@pytest.mark.slow
def test_a_commit_sets_columns_in_several_groups():
    class Split(Service, offline=True):
        partition(by="k", groups=2)
        t = table(k=Key(int), a=Decimal, b=str)
        put = operation(k=int)
        both = operation(k=int, j=int)
        row = query(k=int).returns(a=Decimal, b=str)
        t(k, 0, "old") < +put(k)
        t(k).set(a=1) < +both(k, _)
        t(j).set(b="new") < +both(_, j)
        row.answer(a, b) <= row(k) & t(k, a, b)

    @simulate(Cluster(split=Split * 1), seeds=1, faults="none")
    def story(run):
        node = run.nodes[0]
        for key in range(6):
            run.ask(node, "put", key)
        for key in range(5):
            run.ask(node, "both", key, key + 1)
        with pytest.raises(Refused, match="no such row"):
            run.ask(node, "both", 5, 6)
        rows = [run.ask(node, "row", key).rows[0] for key in range(6)]
        assert rows == [(1, "old"), *[(1, "new")] * 4, (0, "new")]

    story()


def test_a_set_is_stored_and_shown_as_one():
    assert from_json(to_json(Cells.ir)) == Cells.ir
    assert "t(k).set(a=a) <+ set_a(k, a)" in map(rule_text, Cells.ir.rules)
    assert "t(k).set(a=a) <+ set_a(k, a)" in program_text(Cells.ir)
    assert '"sets"' not in to_json(Cells.ir.rules[0])


def test_a_set_is_another_version_than_the_copy_of_a_row():
    def service(is_set):
        class One(Service, offline=True):
            t = table(k=Key(int), a=int, b=int)
            f = operation(k=int)
            if is_set:
                t(k).set(a=1) < +f(k)
            else:
                t(k, 1, b) < +-f(k) & t(k, _, b)

        return service_digest(compile(One))

    assert service(True) != service(False)


def test_a_set_may_count_no_rows():
    class Counted(Service, offline=True):
        t = table(k=Key(int), a=int, b=int)
        parts = table(k=int, j=int)
        recount = operation(k=int)
        t(k).set(a=count()) < +recount(k) & or_zero(parts(k, _))

    machine = machine_of(Counted)
    state = machine.state({"t": [(1, 9, 9), (2, 9, 9)], "parts": [(1, 1), (1, 2)]})
    for key in (1, 2):
        state = machine.run(state, MachineCall("recount", (key,))).state
    assert machine.view(state, "t") == [(1, 2, 9), (2, 0, 9)]
    assert machine.run(state, MachineCall("recount", (3,))).reason == "no such row in t"


@pytest.mark.parametrize(
    ("type_", "value"),
    [
        (State, State.OPEN),
        (Decimal, 1),
        (list[str], ["a"]),
        (str | None, None),
        (SetUnion(int), set()),
        (MapUnion(str, Max(int)), {"a": 1}),
    ],
)
def test_a_put_fills_in_a_default_of_any_type(type_, value):
    class Short(Service, offline=True):
        t = table(k=Key(int), a=Default(type_, value))
        f = operation(k=int)
        t(k=k) < +f(k)

    machine = machine_of(Short)
    assert machine.run(machine.first, MachineCall("f", (1,))).state == machine.state(
        {"t": [(1, value)]}
    )


def test_a_program_gets_the_rules_for_whole_rows():
    old_a, old_b = variables("old_a old_b")

    def program(is_short):
        class One(Program):
            t = table(k=Key(int), a=int, b=Default(int, 7))
            f = input(k=int)
            if is_short:
                t(k, 1) < +f(k)
                t(k) < -f(k)
                t(k).set(a=2) < +f(k)
            else:
                t(k, 1, 7) < +f(k)
                t(k, old_a, old_b) < -f(k) & t(k, old_a, old_b)
                t(k, 2, old_b) < +-f(k) & t(k, _, old_b)

        return One.ir

    assert program(True) == program(False)


@pytest.mark.parametrize(
    ("rule", "code"),
    [
        ("t(k, a, _).set(b=1) <+ f(k, a)", "COL13"),
        ("t(_).set(b=1) <+ f(_, _)", "COL13"),
        ("t(k).set() <+ f(k, _)", "COL13"),
        ("t(k).set(k=1) <+ f(k, _)", "COL13"),
        ("t(k).set(a=_) <+ f(k, _)", "COL13"),
        ("t(k).set(a=1).set(b=1) <+ f(k, _)", "COL13"),
        ("t(k).set(a=1) <- f(k, _)", "COL13"),
        ("t(k).set(a=1) <= f(k, _)", "COL13"),
        ("t(k) <- f(k, _) & t(k).set(a=1)", "COL13"),
        ("s(k).set(a={1}) <+ f(k, _)", "COL13"),
        ("c(k).set(value=1) <+ f(k, _)", "SRV17"),
        ("t(k).set(c=1) <+ f(k, _)", "COL02"),
        ("t(k).set(a='one') <+ f(k, _)", "TYP01"),
        ("t(k).set(a=1) <+ f(_, _)", "VAR01"),
        ("t(k) <- f(_, _)", "VAR01"),
        ("t(k) <+ f(k, _)", "COL04"),
        ("t(k, a, _) <+ f(k, a)", "COL05"),
        ("t(a=a) <- f(_, a)", "COL04"),
        ("t(k) <- f(k, _) & t(k)", "COL01"),
        ("t(k) <- f(k, _) & notin(t(k, 1))", "COL01"),
    ],
)
def test_mistakes(rule, code):
    text = f"""
from bloomish import *
a, k = variables("a k")
class Wrong(Service, offline=True):
    t = table(k=Key(int), a=int, b=Default(int, 7))
    s = table(k=Key(int), a=SetUnion(int))
    c = counter(k=int)
    f = operation(k=int, a=int)
    {rule}
"""
    with pytest.raises(ProgramError) as error:
        exec(text, {"__name__": "wrong"})
    assert error.value.code == code
