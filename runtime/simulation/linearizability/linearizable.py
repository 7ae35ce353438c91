"""Did a distributed system answer its clients as one machine would have?

This property is called linearizability (Herlihy, Wing, "Linearizability", TOPLAS 1990).  Each
operation must seem to take effect at one moment between its invocation and its answer.  So a
history is linearizable if its operations can be put in an order that

- explains every answer, when a single object executes them in this order, and
- never places an operation after one that was invoked only when the first had been answered.

`OrderSearch` builds such an order step by step (Wing, Gong, "Testing and Verifying Concurrent
Objects", JPDC 1993).  Take the earliest answer whose operation has no place yet.  Only operations
that were invoked before this answer can come next.  Try each of them, and go back when no operation
fits.

Four things keep the search short, without losing an order:

- The search never goes on twice from the same operations and the same state (Lowe, "Testing for
  Linearizability", Concurrency and Computation, 2017).
- Each key is an object of its own, and can be judged alone (Herlihy and Wing, theorem 1).
- A read that fits now is placed now.  If a later place is possible, this one is too.
- An operation of unknown outcome may take effect at any time after its invocation, or never.  If
  the same state was reached before with fewer of them, that way could do everything this one can.

If the search ends without an order, there is none.  If it reaches its limit, the result is
"unknown".  Without an order, the report shows the shortest beginning of the history that has none.
"""

import time
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from bloomish.runtime.simulation.linearizability.history import ClientOperation, History
from bloomish.runtime.simulation.linearizability.models import (
    Effect,
    ObjectModel,
    ObjectState,
    json_text,
)

HistoryVerdict = Literal["yes", "no", "unknown"]
STATES = 5_000_000
SECONDS = 60.0
SHOWN_OPERATIONS = 6
"""How many operations the report shows of an order that could not be completed."""
EXAMPLES = 3
"""How many such orders the report shows."""
CLOCK_EVERY = 1 << 10
"""The search looks at the clock once in this many states."""


@dataclass
class SearchBudget:
    """The limits of a check, for all keys together."""

    states: int = STATES
    seconds: float = SECONDS
    visited: int = 0
    _until: float = field(init=False)

    def __post_init__(self) -> None:
        self._until = time.monotonic() + self.seconds

    def count_and_check_limit(self) -> bool:
        """Count a state; return whether the limit has been reached."""
        self.visited += 1
        if self.visited % CLOCK_EVERY == 0 and time.monotonic() > self._until:
            self.states = 0
        return self.visited > self.states


@dataclass(frozen=True)
class DeadEnd:
    """An order that could not be completed."""

    state: str
    """The state of the object after this order."""
    order: tuple[ClientOperation, ...]
    """The last operations of the order."""
    placed: int
    """The number of operations in the whole order."""


@dataclass(frozen=True)
class Contradiction:
    """Why a history has no valid order.

    Every order that explains the earlier answers fails at the answer of one operation.
    """

    operation: ClientOperation
    concurrent: tuple[ClientOperation, ...]
    """Other operations that could have come before it."""
    dead_ends: tuple[DeadEnd, ...]


@dataclass(frozen=True)
class KeyJudgement:
    """The judgement on one key; or on all keys, if they were judged together (`key` is None)."""

    key: Any
    verdict: HistoryVerdict
    operations: int
    open: int
    """The number of operations of unknown outcome."""
    order: tuple[ClientOperation, ...] = ()
    """An order that explains all answers, if there is one."""
    contradiction: Contradiction | None = None


@dataclass(frozen=True)
class HistoryJudgement:
    """The judgement on a whole history."""

    keys: tuple[KeyJudgement, ...]
    states: int
    seconds: float

    @property
    def verdict(self) -> HistoryVerdict:
        """Return "no" if a key has no order, else "unknown" if that is unknown of a key."""
        verdicts = {judgement.verdict for judgement in self.keys}
        return "no" if "no" in verdicts else "unknown" if "unknown" in verdicts else "yes"


def linearizable(
    history: History,
    model: ObjectModel,
    initial: object = None,
    *,
    states: int = STATES,
    seconds: float = SECONDS,
) -> HistoryJudgement:
    """Judge a history, key by key."""
    started = time.monotonic()
    budget = SearchBudget(states, seconds)
    keys = tuple(
        _check_key(key, operations, model, initial, budget)
        for key, operations in _operations_by_key(history)
    )
    return HistoryJudgement(keys, budget.visited, time.monotonic() - started)


def _operations_by_key(history: History) -> Iterable[tuple[Any, Sequence[ClientOperation]]]:
    """Return the operations of each key; leave out those that were certainly not executed."""
    keys: dict[str, tuple[Any, list[ClientOperation]]] = {}
    for operation in history.operations:
        _, operations = keys.setdefault(json_text(operation.key), (operation.key, []))
        if operation.outcome != "fail":
            operations.append(operation)
    return keys.values()


def _check_key(
    key: Any,
    operations: Sequence[ClientOperation],
    model: ObjectModel,
    initial: object,
    budget: SearchBudget,
) -> KeyJudgement:
    opens = sum(operation.outcome == "open" for operation in operations)
    first = model.first(initial)
    search = OrderSearch(operations, model)
    verdict = search.run(first, budget)
    return KeyJudgement(
        key,
        verdict,
        len(operations),
        opens,
        search.order if verdict == "yes" else (),
        _find_contradiction(search, first, budget) if verdict == "no" else None,
    )


def _find_contradiction(
    failed: OrderSearch, first: ObjectState, budget: SearchBudget
) -> Contradiction:
    """Explain why a history has no valid order, using its shortest prefix that has none.

    If the search reaches its limit first, use the shortest such prefix found so far.
    """
    if failed.model.possible is None:
        return failed.failing_answer()  # later answers had no influence, so this is the shortest
    # An order exists up to `low` answers, and none up to `high` answers.
    low, high = 0, len(failed.completed)
    while high - low > 1:
        middle = (low + high) // 2
        search = OrderSearch(failed.operations, failed.model, failed.completed[middle - 1].end)
        verdict = search.run(first, budget)
        if verdict == "unknown":
            break
        low, high = (middle, high) if verdict == "yes" else (low, middle)
    answer = failed.completed[high - 1]
    search = OrderSearch(failed.operations, failed.model, answer.end, answer)
    if search.run(first, budget) == "unknown":
        return Contradiction(answer, (), ())
    return search.failing_answer()


@dataclass(slots=True)
class _SearchFrame:
    """One level of the search: which operations are already in the order, and which can follow."""

    first: int
    """An index into `completed`. All operations before it are already in the order."""
    mask: int
    """A bit mask of the completed operations from `first` on that are already in the order."""
    used: int
    """A bit mask of the operations of unknown outcome that are already in the order."""
    state: ObjectState
    choices: Iterator[int]
    placed: ClientOperation | None


class OrderSearch:
    """The search for an order of one object's operations."""

    def __init__(
        self,
        operations: Sequence[ClientOperation],
        model: ObjectModel,
        until: int | None = None,
        doubted: ClientOperation | None = None,
    ) -> None:
        """Prepare the search.

        With `until`, only the history before that line counts.  Operations that are answered later
        then have an unknown outcome.  The answer of `doubted` is not used to rule out states.
        """
        begun = [operation for operation in operations if until is None or operation.begin < until]
        known = [
            (operation, effect)
            for operation in begun
            if (effect := model.operation_effect(operation)) is not None
        ]
        ended = [pair for pair in known if _is_answered(pair[0], until)]
        ended.sort(key=lambda pair: pair[0].end or 0)
        never_ended = [pair for pair in known if not _is_answered(pair[0], until)]
        never_ended.sort(key=lambda pair: pair[0].begin)
        self.operations = operations
        self.model = model
        self.completed = [operation for operation, _ in ended]
        """The completed operations, in the order of their answers."""
        self.open = [operation for operation, _ in never_ended]
        """The operations that never ended, in the order of their invocations."""
        self.effects: list[Effect] = [effect for _, effect in ended + never_ended]
        self.order: tuple[ClientOperation, ...] = ()
        trusted = [operation for operation in self.completed if operation is not doubted]
        self._possible = (model.possible or _accept_any_state)(trusted)
        self._concurrent = _concurrent_operations(self.completed)
        begins = [operation.begin for operation in self.open]
        self._open_by = [bisect_left(begins, operation.end or 0) for operation in self.completed]
        """For each answer, the number of open operations that were invoked before it."""
        self._farthest = 0
        self._dead_ends: dict[ObjectState, DeadEnd] = {}

    def run(self, state: ObjectState, budget: SearchBudget) -> HistoryVerdict:
        """Search for an order, beginning with this state of the object."""
        count = len(self.completed)
        if not count:
            return "yes"
        operations = self.completed + self.open
        seen: dict[tuple[int, int, ObjectState], list[int]] = {}
        stack = [self._make_frame(0, 0, 0, state, None)]
        while stack:
            frame = stack[-1]
            choice = next(frame.choices, -1)
            if choice < 0:
                self._record_dead_end(stack)
                stack.pop()
                continue
            effect = self.effects[choice]
            after = effect.after(frame.state)
            if after is None or not self._possible(after):
                continue
            first = frame.first
            mask = frame.mask
            used = frame.used
            if choice >= count:
                if after == frame.state:
                    continue  # the operation changes nothing, so it can be left out
                used |= 1 << (choice - count)
            else:
                if effect.only_reads:
                    frame.choices = iter(())
                mask |= 1 << (choice - first)
                while mask & 1:
                    mask >>= 1
                    first += 1
            placed = operations[choice]
            if first == count:
                self.order = (
                    *(open_frame.placed for open_frame in stack if open_frame.placed),
                    placed,
                )
                return "yes"
            earlier = seen.setdefault((first, mask, after), [])
            if any(subset & used == subset for subset in earlier):
                continue
            if budget.count_and_check_limit():
                return "unknown"
            earlier.append(used)
            if first > self._farthest:
                self._farthest = first
                self._dead_ends.clear()
            stack.append(self._make_frame(first, mask, used, after, placed))
        return "no"

    def _make_frame(
        self, first: int, mask: int, used: int, state: ObjectState, placed: ClientOperation | None
    ) -> _SearchFrame:
        return _SearchFrame(
            first, mask, used, state, self._next_candidates(first, mask, used), placed
        )

    def _next_candidates(self, first: int, mask: int, used: int) -> Iterator[int]:
        """Yield the operations that can come next.

        These are the operations that are not yet in the order, and that were invoked before the
        next answer.
        """
        for number in self._concurrent[first]:
            if not mask >> (number - first) & 1:
                yield number
        count = len(self.completed)
        for number in range(self._open_by[first]):
            if not used >> number & 1:
                yield count + number

    def _record_dead_end(self, stack: Sequence[_SearchFrame]) -> None:
        """Keep an order that cannot be completed, if it explains the most answers so far."""
        frame = stack[-1]
        if frame.first < self._farthest or frame.state in self._dead_ends:
            return
        if len(self._dead_ends) < EXAMPLES:
            order = tuple(
                open_frame.placed for open_frame in stack[-SHOWN_OPERATIONS:] if open_frame.placed
            )
            self._dead_ends[frame.state] = DeadEnd(
                self.model.show(frame.state), order, len(stack) - 1
            )

    def failing_answer(self) -> Contradiction:
        """Return the answer at which every order fails, after a search without a result."""
        operation = self.completed[self._farthest]
        concurrent = [self.completed[number] for number in self._concurrent[self._farthest][1:]]
        concurrent += self.open[: self._open_by[self._farthest]]
        concurrent.sort(key=lambda candidate: candidate.begin)
        return Contradiction(operation, tuple(concurrent), tuple(self._dead_ends.values()))


def _is_answered(operation: ClientOperation, until: int | None) -> bool:
    return operation.end is not None and (until is None or operation.end <= until)


def _accept_any_state(operations: Sequence[ClientOperation]) -> Callable[[Any], bool]:
    return lambda state: True


def _concurrent_operations(completed: Sequence[ClientOperation]) -> list[tuple[int, ...]]:
    """For each operation, return itself and the operations that were under way at its answer.

    The operations are sorted by their answers, and named by their position.
    """
    begun = sorted(range(len(completed)), key=lambda number: completed[number].begin)
    concurrent: list[tuple[int, ...]] = []
    active: dict[int, None] = {}
    next_begun = 0
    for number, operation in enumerate(completed):
        end = operation.end or 0
        while next_begun < len(begun) and completed[begun[next_begun]].begin < end:
            active[begun[next_begun]] = None
            next_begun += 1
        del active[number]
        concurrent.append((number, *active))
    return concurrent
