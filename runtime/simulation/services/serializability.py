"""Is the history of a partitioned service strictly serializable?

No group answers early.  So one order of all calls must explain every answer, also those of queries
and refusals, and the tables in the end.  It must never place a call after one that began later than
its answer.  That is linearizability, with the whole service as one object.

The search knows nothing of groups, locks or commits.  If the logs are known, they add only what no
client can see: the calls of timers and tasks, the times, how often a call has run, and the
copies that it has read.  `copy_checks.py` judges these copies.
"""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache, partial
from operator import eq

from bloomish.runtime.evaluate.reference.relation import KeyConflict
from bloomish.runtime.simulation.linearizability.history import ClientOperation, OperationOutcome
from bloomish.runtime.simulation.linearizability.linearizable import OrderSearch, SearchBudget
from bloomish.runtime.simulation.linearizability.models import Effect, ObjectModel
from bloomish.runtime.simulation.services.call_history import (
    ClientCall,
    ServiceHistory,
    ServiceViolation,
)
from bloomish.runtime.simulation.services.reference_machine import (
    Machine,
    MachineCall,
    MachineState,
)

STATES = 80_000
"""The base amount of the limit on the states of the search."""
STATES_PER_CALL = 20
"""The states that each call adds to that limit."""


def check_strict_serializability(
    machine: Machine, history: ServiceHistory
) -> tuple[list[ServiceViolation], bool]:
    """Return the violations, and whether the search for an order ended within its limit."""
    steps = list(_HistoryOperations(machine, history).all_operations())
    model = ObjectModel(
        "service", lambda _: machine.first, {"": lambda operation: operation.value}, str
    )
    search = OrderSearch(steps, model)
    budget = SearchBudget(STATES + STATES_PER_CALL * len(steps), float("inf"))
    verdict = search.run(machine.first, budget)
    if verdict != "no":
        return [], verdict == "yes"
    found = search.failing_answer()
    states = "; or ".join(dead_end.state for dead_end in found.dead_ends)
    text = f"no order explains {found.operation.answer}; one machine has {states}"
    return [ServiceViolation("not strictly serializable", text)], True


def _make_operation(effect: Effect, text: object, begin: int, end: int | None) -> ClientOperation:
    outcome: OperationOutcome = "open" if end is None else "ok"
    return ClientOperation(0, "", None, effect, text, outcome, begin, end)


def _read_effect(fits: Callable[[MachineState], bool]) -> Effect:
    return Effect(lambda state: state if fits(state) else None, only_reads=True)


class _HistoryOperations:
    """The calls of a history as steps, for which the search must find one order."""

    def __init__(self, machine: Machine, history: ServiceHistory) -> None:
        self._machine = machine
        self._history = history
        self._run = cache(machine.run)

    def all_operations(self) -> Iterator[ClientOperation]:
        history = self._history
        asked: dict[str, list[ClientCall]] = {}
        for exchange in history.exchanges:
            asked.setdefault(exchange.call.id, []).append(exchange)
        runs: dict[str, list[tuple[MachineCall, int]]] = {}
        for position, entries in history.log.items():
            for entry in entries:
                runs.setdefault(entry.call.id, []).append((entry.call, position))
                if entry.call.id not in asked:
                    yield self._unanswered_operation(entry.call, history.begun[position], position)
        for id, exchanges in asked.items():
            yield from self._operations_for_id(exchanges, runs.get(id, []))
        ends = (
            *history.reached.values(),
            *(exchange.end or exchange.begin for exchange in history.exchanges),
        )
        yield from self._final_state_operations(max((*ends, history.quiescent_at)) + 1)

    def _operations_for_id(
        self, exchanges: list[ClientCall], runs: list[tuple[MachineCall, int]]
    ) -> Iterator[ClientOperation]:
        """Yield the steps of the calls with one id."""
        call = exchanges[0].call
        begin = min(exchange.begin for exchange in exchanges)
        is_query = self._machine.declared[call.operation].kind == "query"
        told = sorted(
            (exchange for exchange in exchanges if exchange.answer),
            key=lambda exchange: exchange.end or 0,
        )
        for exchange in told:
            if is_query or exchange.has_failed:
                yield from self._read_only_operation(exchange, begin)
        final = next((exchange for exchange in told if not exchange.has_failed), None)
        if is_query:
            return
        if final is not None and len(runs) <= 1:
            yield self._answered_operation(runs[0][0] if runs else call, final, begin)
        elif runs:
            yield from (self._unanswered_operation(ran, begin, position) for ran, position in runs)
        elif len(told) < len(exchanges) and not self._history.has_whole_log:
            yield _make_operation(
                Effect(lambda state: self._run(state, call).state), call, begin, None
            )

    def _answered_operation(
        self, call: MachineCall, exchange: ClientCall, begin: int
    ) -> ClientOperation:
        answer = exchange.answer
        assert answer is not None

        def state_after(state: MachineState) -> MachineState | None:
            outcome = self._run(state, call)
            return outcome.state if answer.is_explained_by(outcome) else None

        return _make_operation(
            Effect(state_after, answer.kind != "ok"), exchange, begin, exchange.end
        )

    def _read_only_operation(self, exchange: ClientCall, begin: int) -> Iterator[ClientOperation]:
        """Yield the step of a query or a failure, unless its answer depends on unknown inputs."""
        call = exchange.call
        answer = exchange.answer
        assert answer is not None
        calls = [call]
        if self._machine.reads_clock(call.operation):
            times = () if exchange.has_failed else self._history.times.get(str(call), ())
            calls = [replace(call, time=time) for time in times]
        if self._machine.copies_read(call.operation):
            seen = () if exchange.has_failed else self._history.copies.get(str(call), ())
            calls = [replace(other, copies=copies) for other in calls for copies in seen]

        def fits(state: MachineState) -> bool:
            return any(answer.is_explained_by(self._run(state, other)) for other in calls)

        if calls:
            yield _make_operation(_read_effect(fits), exchange, begin, exchange.end)

    def _unanswered_operation(
        self, call: MachineCall, begin: int, position: int
    ) -> ClientOperation:
        """Return the step of a call that a log has run, and whose answer is unknown."""
        effect = Effect(lambda state: self._run(state, call).state)
        return _make_operation(effect, call, begin, self._history.reached[position])

    def _final_state_operations(self, end: int) -> Iterator[ClientOperation]:
        for node, _, rows in self._history.bases:
            try:
                found: object = self._machine.state(rows)
            except KeyConflict as conflict:
                found = f"both {conflict.there} and {conflict.new}"
            text = f"that {node} and the other groups end with {found}"
            yield _make_operation(
                _read_effect(partial(eq, found)), text, self._history.quiescent_at, end
            )
