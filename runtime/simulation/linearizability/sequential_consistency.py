"""Is a history sequentially consistent?  This asks for less than linearizability.

There must be one order of all operations that explains the answers.  In it, the operations of each
process must come in the order in which that process did them.  Real time plays no role: a read may
return an old value, even if the write of a new one had already been answered (Lamport, "How to Make
a Multiprocessor Computer That Correctly Executes Multiprocess Programs", 1979).

All keys must be judged together.  Each of two registers can be sequentially consistent alone, while
both together are not.

Every linearizable history is sequentially consistent, so that is checked first.  Otherwise the
search builds an order, as in `linearizable.py`.  Its state is the position of each process and the
states of all keys.  It first tries the operation that was answered earliest.  It never replaces a
state that another process must still read and that no operation can bring back.
"""

import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from bloomish.runtime.simulation.linearizability.history import ClientOperation, History
from bloomish.runtime.simulation.linearizability.linearizable import (
    SECONDS,
    SHOWN_OPERATIONS,
    STATES,
    Contradiction,
    DeadEnd,
    HistoryJudgement,
    HistoryVerdict,
    KeyJudgement,
    SearchBudget,
    linearizable,
)
from bloomish.runtime.simulation.linearizability.models import (
    Effect,
    ObjectModel,
    ObjectState,
    json_text,
)

NEVER_ANSWERED = 1 << 62
"""The time of an answer that has not come."""


@dataclass(frozen=True)
class _ProcessStep:
    operation: ClientOperation
    effect: Effect
    key: int


@dataclass(slots=True)
class _InterleavingFrame:
    positions: tuple[int, ...]
    states: tuple[ObjectState, ...]
    choices: list[int]
    """Processes that can come next; the last one is tried first."""
    placed: _ProcessStep | None


def check_sequential_consistency(
    history: History,
    model: ObjectModel,
    initial: object = None,
    *,
    states: int = STATES,
    seconds: float = SECONDS,
) -> HistoryJudgement:
    """Judge a history, all keys together.  `states` and `seconds` limit the search."""
    started = time.monotonic()
    stronger = linearizable(history, model, initial, states=states // 2, seconds=seconds / 2)
    if stronger.verdict == "yes":
        return stronger
    budget = SearchBudget(states, seconds - stronger.seconds, stronger.states)
    executed = [operation for operation in history.operations if operation.outcome != "fail"]
    search = _SequentialSearch(executed, model)
    verdict = search.run(model.first(initial), budget)
    judged = KeyJudgement(
        None,
        verdict,
        len(executed),
        sum(operation.outcome == "open" for operation in executed),
        search.order if verdict == "yes" else (),
        search.failing_operation() if verdict == "no" else None,
    )
    return HistoryJudgement((judged,), budget.visited, time.monotonic() - started)


class _SequentialSearch:
    def __init__(self, operations: Sequence[ClientOperation], model: ObjectModel) -> None:
        self.model = model
        self.keys: dict[str, int] = {}
        lanes: dict[int | str, list[_ProcessStep]] = {}
        for operation in operations:
            effect = model.operation_effect(operation)
            key = self.keys.setdefault(json_text(operation.key), len(self.keys))
            if effect is not None:
                lanes.setdefault(operation.process, []).append(_ProcessStep(operation, effect, key))
        self.steps_by_process = list(lanes.values())
        # An operation of unknown outcome is the last one of its process, and may never take effect.
        self.ends = tuple(
            len(lane) - (lane[-1].operation.outcome == "open") for lane in self.steps_by_process
        )
        self.order: tuple[ClientOperation, ...] = ()
        self._farthest = -1
        steps = [step for lane in self.steps_by_process for step in lane]
        # By key and state: how many steps outside the order must find that state, or produce it.
        self._pending_readers = Counter(
            (step.key, step.effect.needs) for step in steps if step.operation.outcome == "ok"
        )
        self._pending_writers = Counter((step.key, step.effect.makes) for step in steps)
        # The keys for which it is known which states can still be reached.
        self._keys_with_known_writes = set(self.keys.values()) - {
            step.key for step in steps if not step.effect.only_reads and step.effect.makes is None
        }
        self._stuck: tuple[_InterleavingFrame, DeadEnd] | None = None

    def run(self, state: ObjectState, budget: SearchBudget) -> HistoryVerdict:
        positions = (0,) * len(self.steps_by_process)
        stack = [self._make_frame(positions, (state,) * len(self.keys), None)]
        seen = {(positions, stack[0].states)}
        while stack:
            frame = stack[-1]
            if all(at >= end for at, end in zip(frame.positions, self.ends, strict=True)):
                self.order = tuple(
                    ancestor.placed.operation for ancestor in stack if ancestor.placed
                )
                return "yes"
            if not frame.choices:
                self._record_dead_end(stack)
                stack.pop()
                if frame.placed is not None:
                    self._update_counters(frame.placed, 1)
                continue
            lane = frame.choices.pop()
            step = self.steps_by_process[lane][frame.positions[lane]]
            before = frame.states[step.key]
            after = step.effect.after(before)
            if after is None or (after == before and step.operation.outcome == "open"):
                continue
            if after != before and self._destroys_needed_state(step, before):
                continue
            if step.effect.only_reads:
                frame.choices.clear()  # placing a read here rules out no order
            there = _replace_item(frame.positions, lane, frame.positions[lane] + 1)
            states = (
                frame.states if after == before else _replace_item(frame.states, step.key, after)
            )
            if (there, states) in seen:
                continue
            if budget.count_and_check_limit():
                return "unknown"
            seen.add((there, states))
            self._update_counters(step, -1)
            stack.append(self._make_frame(there, states, step))
        return "no"

    def _update_counters(self, step: _ProcessStep, change: int) -> None:
        """Update the counters when `step` is added to the order (`change` is -1) or removed (1)."""
        if step.operation.outcome == "ok":
            self._pending_readers[step.key, step.effect.needs] += change
        self._pending_writers[step.key, step.effect.makes] += change

    def _destroys_needed_state(self, step: _ProcessStep, state: ObjectState) -> bool:
        """Return whether another operation still needs `state`, and no operation can restore it."""
        if step.key not in self._keys_with_known_writes or self._pending_writers[step.key, state]:
            return False
        needed = self._pending_readers[step.key, state]
        is_own_need = step.operation.outcome == "ok" and step.effect.needs == state
        return needed - int(is_own_need) > 0

    def _make_frame(
        self,
        positions: tuple[int, ...],
        states: tuple[ObjectState, ...],
        placed: _ProcessStep | None,
    ) -> _InterleavingFrame:
        choices = [
            lane for lane, at in enumerate(positions) if at < len(self.steps_by_process[lane])
        ]
        choices.sort(
            key=lambda lane: (
                -(self.steps_by_process[lane][positions[lane]].operation.end or NEVER_ANSWERED)
            )
        )
        return _InterleavingFrame(positions, states, choices, placed)

    def _record_dead_end(self, stack: Sequence[_InterleavingFrame]) -> None:
        """Keep the longest order that could not be completed."""
        if len(stack) > self._farthest:
            self._farthest = len(stack)
            frame = stack[-1]
            shown = "; ".join(
                f"{key}: {self.model.show(frame.states[place])}" for key, place in self.keys.items()
            )
            order = tuple(
                ancestor.placed.operation
                for ancestor in stack[-SHOWN_OPERATIONS:]
                if ancestor.placed
            )
            self._stuck = (frame, DeadEnd(shown, order, len(stack) - 1))

    def failing_operation(self) -> Contradiction:
        """Return the operation at which the longest order fails."""
        assert self._stuck is not None
        frame, dead_end = self._stuck
        left = [
            step
            for lane, at, end in zip(self.steps_by_process, frame.positions, self.ends, strict=True)
            for step in lane[at:end]
        ]
        waiting = [
            lane[at]
            for lane, at, end in zip(self.steps_by_process, frame.positions, self.ends, strict=True)
            if at < end
        ]
        waiting.sort(key=lambda step: step.operation.end or NEVER_ANSWERED)
        cause = waiting[0]
        if cause.effect.after(frame.states[cause.key]) is not None:
            # The operation fits, but another one must still read the state that it would replace.
            state = frame.states[cause.key]
            needing = [step for step in left if step.key == cause.key]
            cause = next((step for step in needing if step.effect.needs == state), cause)
        concurrent = tuple(step.operation for step in waiting if step is not cause)
        return Contradiction(cause.operation, concurrent, (dead_end,))


def _replace_item[T](items: tuple[T, ...], place: int, item: T) -> tuple[T, ...]:
    return (*items[:place], item, *items[place + 1 :])
