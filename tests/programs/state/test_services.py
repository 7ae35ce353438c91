"""Maps, locks and queues are services.  Inside a Program, they do what one machine would do."""

import asyncio
import random
from typing import Any
from unittest.mock import AsyncMock

import pytest

from bloomish import (
    Program,
    ProgramError,
    Refused,
    Service,
    _,
    compile,
    counter,
    join,
    notin,
    operation,
    scratch,
    table,
    timer,
    variables,
)
from bloomish.programs.state import QuickPuts, State, cluster
from bloomish.programs.state.lock import Lock, Locks
from bloomish.programs.state.map import Map, Maps, QuickMaps
from bloomish.programs.state.queue import Queue, Queues
from bloomish.programs.state.replication import replicate
from bloomish.runtime.client.state.shared_state import SharedState
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.runtime.node.replicas import free_port
from tests.services.random_services import machine_of
from tests.waiting import until

(x,) = variables("x")
PAIRS = [frozenset(), *({(k, v)} for k in "ab" for v in (None, 1, 2)), {("a", 1), ("b", None)}]
VALUES = {
    **dict.fromkeys(("map", "lock", "queue"), ["x", "x", "y"]),
    **dict.fromkeys(("claim", "owner", "worker", "job"), ["a", "b", "c"]),
    **dict.fromkeys(("expected", "changes"), [*map(frozenset, PAIRS)]),
    **dict.fromkeys(("ttl", "delay"), [1.0, 5.0]),
    **dict.fromkeys(("most", "number"), [0, 1, 2, 3]),
    "keys": [(), ("a",), ("b", "c")],
    "key": ["a", "b"],
    "value": [None, 1, 2],
    "wait": [True, False],
}
ANSWERS = {
    "change change_for put_item": lambda ok, _: [("changed" if ok else "refused",)],
    "read": lambda _, rows: [("found", frozenset().union(*(row[0] for row in rows)))],
    "attempt": lambda ok, _: [] if ok else [("busy",)],
    "leave": lambda *_: [("left",)],
    "put put_later": lambda *_: [("added",)],
    "fetch": lambda ok, _: [] if ok else [("empty",)],
    "done": lambda _, rows: [("finished" if rows[0][0] else "late",)],
    "measure": lambda _, rows: [("measured", *rows[0])],
    "hold take": lambda *_: [],
}
"""The events that answer each input, as in release 0.3.0."""
EXPECTED = {name: answer for names, answer in ANSWERS.items() for name in names.split()}


@pytest.mark.slow
@pytest.mark.parametrize(("service", "program"), [(QuickMaps, Map), (Locks, Lock), (Queues, Queue)])
def test_a_replica_does_what_one_machine_does(service: Any, program: Any) -> None:
    machine, chance, node = machine_of(service), random.Random(0), "replica-0"
    replica = make_evaluator(compile(program).program, node=node, rosters={"replica": [node]})
    names = [name for name, one in machine.operations.items() if name in EXPECTED]
    timers = [name for name, one in machine.operations.items() if one.kind == "timer"]
    state, seen, due = machine.first, set[tuple[str, str]](), list[Any]()
    for number in range(400):
        time, name, id_ = float(number), chance.choice([*names, *names, *timers]), f"call {number}"
        if name in timers:
            time, id_ = 1e9, ""
            due = [*due[-1:], *((name, row) for row in machine.view(state, f"{name}.due", time))]
            if not due:
                continue
            name, args = due[-1] = chance.choice(due)  # it may be due no more
            replica.insert(f"calls.{name}", [(node, node, id_, *args)])
        else:
            args = tuple(chance.choice(VALUES[one.name]) for one in getattr(service, name).columns)
            replica.insert(name, [(id_, *args)])
        outcome, events = machine.run(state, MachineCall(name, args, id_, time)), list[Any]()
        for _tick in range(4):
            for output, rows in replica.tick(time).events.items():
                events += [(output, *row[1:]) for row in rows if row[0] == id_]
            for _peer, frame in replica.frames():
                replica.receive(frame)
        state = outcome.state
        seen.add((name, outcome.kind))
        if name not in timers:
            assert events == EXPECTED[name](outcome.kind == "ok", outcome.rows), (name, args)
        for one in machine.collections_of_kind("table"):
            assert replica.contents(one) == machine.view(state, one), (name, args)
    assert {(name, "ok") for name in (*names, *timers)} <= seen
    assert {kind for _name, kind in seen} == {"ok", "refused"}


def test_a_put_takes_the_short_way_only_if_no_rule_of_a_user_can_miss_it() -> None:
    class Audited(State):
        changed_maps = table(map=str)

        changed_maps(x) <= State.map.change(_, x, _, _)

    class Listed(QuickPuts, State):
        maps = table(map=str)

        maps(x) <= State.map.items(x, _, _)

    def question_to(program: Any) -> str:
        node = AsyncMock(collections={one.name: one for one in program.collections})
        asyncio.run(SharedState.map(node, "flags").put("dark", "on"))
        return node.ask.call_args.args[0]

    shipped = cluster.roles["replica"].program.ir
    assert (shipped.name, question_to(shipped)) == ("State", "map.put_item")
    assert question_to(Audited.ir) == "map.change"
    assert question_to(Listed.ir) == "map.put_item"


class All(Maps, Locks, Queues):
    """A user's service may inherit them."""


@pytest.mark.campaign
def test_they_run_as_a_service_of_their_own(tmp_path: Any) -> None:
    file = tmp_path / "cluster.toml"
    file.write_text(f'program = "{__name__}:All"\n[nodes]\nall-0 = "127.0.0.1:{free_port()}"\n')
    with join(file, name="all-0", data=tmp_path) as node:
        node.ask("change_for", "flags", 0.5, set(), {("beta", "on")})
        node.ask("change", "flags", set(), {("dark", "on")})
        with pytest.raises(Refused, match="not as expected"):
            node.ask("change", "flags", {("dark", "off")}, set())
        until(lambda: node.ask("item", "flags").rows == [("dark", "on")])

        node.ask("attempt", "nightly", "first", "ada", 3600.0)
        with pytest.raises(Refused, match="busy"):
            node.ask("attempt", "nightly", "second", "bo", 3600.0)
        waiting = node.ask("hold", "nightly", "second", "bo", 3600.0)
        node.ask("hold", "nightly", "first", "ada", 0.1)
        until(lambda: node.ask("held", waiting.id).rows == [(2,)])

        node.ask("put_later", "mails", "to ada", 0.1)
        worker = node.ask("fetch", "mails", "worker", 3600.0, 0, True)
        until(lambda: node.ask("fetched", worker.id).rows == [(1, "to ada", 1)])
        assert node.ask("done", "mails", "worker", 1).rows == [(True,)]


def test_a_shared_scratch_has_only_the_rows_of_the_call() -> None:
    class Shared(Service):
        names = table(name=str)
        one = operation(name=str)
        two = operation(name=str)
        new = scratch(name=str)
        new(x) <= one(x)
        new(x + "!") <= two(x)
        one.refuse("taken") <= new(x) & names(x)
        names(x) <+ new(x)  # fmt: skip

    machine = machine_of(Shared)
    state = machine.run(machine.first, MachineCall("one", ("a",))).state
    state = machine.run(state, MachineCall("two", ("a",))).state
    assert machine.view(state, "names") == [("a",), ("a!",)]
    assert [machine.run(state, MachineCall(n, ("a",))).kind for n in ("one", "two")] == [
        "refused",
        "ok",
    ]

    with pytest.raises(ProgramError, match="belongs to both `one` and `three`"):

        class Third(Shared):
            three = operation(name=str)
            Shared.names(x) <- three(x) & notin(Shared.new(x))  # fmt: skip


def test_what_a_program_cannot_run_is_refused() -> None:
    class Counting(Service):
        hits = counter()

    class Eager(Service):
        names = table(name=str)
        tidy = timer(name=str)
        tidy.due(x) <= names(x) & names(_)

    for service, what in ((Counting, "a counter"), (Eager, "a timer without")):
        with pytest.raises(ProgramError, match=f"a service with {what}"):

            class Inside(Program):
                replicate(service)
