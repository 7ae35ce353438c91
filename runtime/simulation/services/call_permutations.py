"""Runs some calls on one machine in every order, and tests the plan in each state on the way.

The proofs say that a free call may be answered while any other call is under way.  Here every pair
of calls is tried in every state that the calls can reach.  The protocol takes no part in this.
"""

import random
from collections import Counter, deque
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from bloomish.ir.service_structure import FAILED, is_timer_or_task, part_name
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.coverage import Coverage, add_operation_properties
from bloomish.runtime.simulation.services.call_generator import CallGenerator
from bloomish.runtime.simulation.services.commutativity_tests import CallPairTester
from bloomish.runtime.simulation.services.reference_machine import (
    Machine,
    MachineCall,
    MachineState,
)

ATTEMPTS = 20
"""The most calls that are invented for each call that is wanted."""
MUCH_LATER = 1e6
"""A time by which everything that waits only for the clock is due."""


@dataclass
class PermutationResults:
    """What all orders of some calls have shown."""

    calls: Sequence[MachineCall]
    states: int = 0
    pairs: int = 0
    complete: bool = True
    succeeded: set[str] = field(default_factory=set)
    failures: dict[str, str] = field(default_factory=dict)
    """For each operation that could not be computed, one example."""
    refuted: str = ""
    path: tuple[MachineCall, ...] = ()
    """The calls that lead to the state in which an operation is not free."""


def generate_calls(machine: Machine, each: int, seed: int) -> list[MachineCall]:
    """Return a sequence of successful calls, with `each` calls of every operation if possible."""
    inventor = CallGenerator(machine, random.Random(f"orders/{seed}"))
    wanted = Counter(
        {
            operation.name: each
            for operation in machine.operations.values()
            if operation.kind == "operation"
        }
    )
    state = machine.first
    stuck = 0
    calls: list[MachineCall] = []
    for _ in range(ATTEMPTS * wanted.total()):
        call = inventor.call(state, len(calls) / 100)
        if call is None or not +wanted:
            break
        call = replace(call, id=f"call {len(calls) + 1}")
        outcome = machine.run(state, call)
        stuck = stuck + 1
        # An operation may need more calls of other operations than were wanted.
        if outcome.writes and (wanted[call.operation] > 0 or stuck > ATTEMPTS // 2):
            wanted[call.operation] -= 1
            state = outcome.state
            stuck = 0
            calls.append(call)
    return calls


def try_every_order(
    machine: Machine,
    free: Collection[str],
    calls: Sequence[MachineCall],
    most_states: int,
    escrow: Collection[str] = (),
) -> PermutationResults:
    """Try all orders of the calls, with timers and tasks between them.

    An operation in both `free` and `escrow` is tested as free, assuming that no counter runs out.
    """
    found = PermutationResults(calls)
    pairs = CallPairTester(machine)
    plenty = CallPairTester(machine.without_escrow_bounds())
    early = [
        (plenty if call.operation in escrow else pairs, call)
        for call in calls
        if call.operation in free
    ]
    inventor = CallGenerator(machine, random.Random(0))
    tasks = (
        operation.name for operation in machine.operations.values() if operation.kind == "task"
    )
    results = {name: inventor.value(machine.schemas[name].types[-1]) for name in tasks}
    queue: deque[tuple[MachineState, tuple[MachineCall, ...]]] = deque([(machine.first, ())])
    seen: set[tuple[MachineState, frozenset[MachineCall]]] = set()
    tested: set[MachineState] = set()
    while queue:
        state, path = queue.popleft()
        called = {call.id for call in path}
        due = [call for call in _due_calls(machine, state, results) if call.id not in called]
        if state not in tested:
            tested.add(state)
            found.states += 1
            if _has_refuting_pair(found, state, early, due):
                found.path = path
                break
        own = sum(call not in calls for call in path)
        tried = [*dict.fromkeys(call.id for call in due)][: len(calls) - own]
        scheduled = (call for call in due if call.id in tried)
        for call in (*(call for call in calls if call not in path), *scheduled):
            outcome = pairs.run(state, call)
            if outcome.kind == "failed":
                found.failures.setdefault(call.operation, f"{call}: {outcome.reason}")
            if outcome.kind != "ok":
                continue
            found.succeeded.add(call.operation)
            if (after := (outcome.state, frozenset((*path, call)))) not in seen:
                if len(seen) + 1 < most_states:
                    seen.add(after)
                    queue.append((outcome.state, (*path, call)))
                else:
                    found.complete = False
    for name, operation in machine.operations.items():
        if operation.kind in ("operation", "query") and name not in found.succeeded:
            for failure in _failure_reasons(machine, inventor, name, (state, machine.first)):
                found.failures.setdefault(name, failure)
    return found


def _failure_reasons(
    machine: Machine, inventor: CallGenerator, name: str, states: Sequence[MachineState]
) -> list[str]:
    """Return why the calls of an operation or a query fail; nothing if one call has an effect."""
    calls = [(state, call) for state in states for call in inventor.candidate_calls(name, state)]
    outcomes = [(call, machine.run(state, replace(call, id="a call"))) for state, call in calls]
    if any(outcome.kind == "ok" and (outcome.rows or outcome.writes) for _, outcome in outcomes):
        return []
    return [f"{call}: {outcome.reason}" for call, outcome in outcomes if outcome.kind == "failed"]


def _due_calls(
    machine: Machine, state: MachineState, results: dict[str, object]
) -> Iterator[MachineCall]:
    for name, operation in machine.operations.items():
        if is_timer_or_task(operation):
            for row in machine.view(state, f"{name}.due", MUCH_LATER):
                call_names = (name, part_name(name, FAILED)) if operation.attempts else (name,)
                for called in call_names:
                    args = (*row, results[called]) if called in results else row
                    yield MachineCall(called, args, f"{name} {row}", MUCH_LATER)


def _has_refuting_pair(
    found: PermutationResults,
    state: MachineState,
    free: Sequence[tuple[CallPairTester, MachineCall]],
    due: Sequence[MachineCall],
) -> bool:
    """Race each free call with every other call and a copy of itself.

    Return whether some pair refutes that the call is free.
    """
    for pairs, first in free:
        for second in (*found.calls, *due):
            found.pairs += 1
            other = second if second in due else replace(second, id="the other call")
            found.refuted = pairs.find_refutation(state, replace(first, id="the free call"), other)
            if found.refuted:
                return True
    return False


def summary_of_orders(
    service: Compiled, rows: int, seed: int, states: int
) -> tuple[dict[str, Any], Coverage]:
    """Return the report of `bloomish explore` as data, and which operations were tried."""
    assert service.program.service is not None
    machine = Machine(service.program, service.externals)
    free = service.program.service.free
    calls = generate_calls(machine, rows, seed)
    found = try_every_order(machine, free, calls, states, service.program.service.escrow)
    writers = [name for name, operation in machine.operations.items() if operation.kind != "query"]
    tried = add_operation_properties(Coverage((), (), ()), writers, found.succeeded)
    return {
        "service": service.program.name,
        "status": 1 if found.refuted else 0 if found.complete and tried.complete else 3,
        "free": list(free),
        "calls": list(map(str, found.calls)),
        "states": found.states,
        "pairs": found.pairs,
        "complete": found.complete,
        "failures": list(found.failures.values()),
        "refuted": found.refuted,
        "after": list(map(str, found.path)),
    }, tried
