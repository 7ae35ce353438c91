"""Histories for the tests: written by hand or simulated, and a judge that tries every order."""

import itertools
import json
import random
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from bloomish.runtime.simulation.linearizability.history import (
    ClientOperation,
    History,
    HistoryEvent,
    pair_events,
)


def history_of(events: Iterable[HistoryEvent]) -> History:
    """Return a history from events; the line of an event is its position, from 1."""
    return History(tuple(pair_events(enumerate(events, start=1))))


def written(text: str) -> History:
    """Read lines with a process, then `f value` to invoke, or an outcome and the answer.

    0 write 1
    0 ok
    1 read
    1 ok 1
    """
    events: list[HistoryEvent] = []
    under_way: dict[int, HistoryEvent] = {}
    for number, line in enumerate(text.strip().splitlines(), start=1):
        who, word, *rest = line.split(maxsplit=2)
        process = int(who)
        value: Any = eval(rest[0], {"null": None, "true": True, "false": False}) if rest else None
        if word in ("ok", "fail", "info"):
            asked = under_way.pop(process)
            events.append(HistoryEvent(number, process, word, asked.f, asked.key, value))  # type: ignore[arg-type]
        else:
            name, _, key = word.partition(".")
            under_way[process] = HistoryEvent(number, process, "invoke", name, key or None, value)
            events.append(under_way[process])
    return history_of(events)


def brute_force(operations: Sequence[ClientOperation], model: str) -> bool:
    """Try every order that respects real time."""
    return any(_in_time(order) and _explains(order, model) for order in _orders(operations))


def brute_force_sequential(operations: Sequence[ClientOperation], model: str) -> bool:
    """Try every order that respects the order of each process, for all keys together."""
    return any(_in_turn(order) and _explains(order, model) for order in _orders(operations))


def _orders(operations: Sequence[ClientOperation]) -> Iterator[Sequence[ClientOperation]]:
    """Yield all orders, with every choice of the updates that have no end."""
    executed = [one for one in operations if one.outcome != "fail"]
    ended = [one for one in executed if one.end is not None]
    never = [one for one in executed if one.end is None and one.f != "read"]
    for size in range(len(never) + 1):
        for some in itertools.combinations(never, size):
            yield from itertools.permutations([*ended, *some])


def _in_turn(order: Sequence[ClientOperation]) -> bool:
    return all(
        one.process != other.process or one.begin < other.begin
        for one, other in itertools.combinations(order, 2)
    )


def _in_time(order: Sequence[ClientOperation]) -> bool:
    return all(
        other.end is None or other.end > one.begin
        for one, other in itertools.combinations(order, 2)
    )


def _explains(order: Sequence[ClientOperation], model: str) -> bool:
    """Execute an order with `done`.  A mistake in the product's models must not hide itself."""
    states: dict[Any, Any] = {}
    tokens: dict[Any, int] = {}
    for one in order:
        value = one.process if model == "lock" and one.value is None else one.value
        state, answer = done(model, states.get(one.key, FIRST[model]), one.f, value)
        states[one.key], said = state, one.answer
        if one.outcome == "open":
            continue
        if one.f == "read":
            fits = _same(sorted(said) if model == "set" else said, answer)
        elif one.f == "acquire" and type(said) is int:
            fits = answer and said > tokens.get(one.key, -1)
            tokens[one.key] = said
        elif answer is not None:
            fits = answer == (said is not False)
        else:
            fits = said is None or said is True or _same(said, state)
        if not fits:
            return False
    return True


def _same(one: object, other: object) -> bool:
    return json.dumps(one, sort_keys=True) == json.dumps(other, sort_keys=True)


def before(history: History, line: int) -> list[ClientOperation]:
    """Return the operations that began before a line.  Those that end later may have no effect."""
    return [
        replace(one, end=None) if (one.end or 0) >= line else one
        for one in history.operations
        if one.begin < line
    ]


# ----------------------------------------------------------------- at random


def asked(model: str, chance: random.Random) -> tuple[str, Any]:
    """Return a random operation of a model, and its value."""
    small = chance.randrange(3)
    forms: dict[str, list[tuple[str, Any]]] = {
        "register": [
            ("read", None),
            ("write", small),
            ("cas", [chance.randrange(3), chance.randrange(3)]),
        ],
        "once": [("claim", small), ("read", None)],
        "lock": [("acquire", small), ("release", small), ("read", None)],
        "list": [("append", small), ("read", None)],
        "text": [("append", "abc"[small]), ("read", None)],
        "counter": [("add", small - 1), ("read", None)],
        "set": [("add", small), ("remove", small), ("read", None)],
    }
    return chance.choice(forms[model])


def done(model: str, state: Any, f: str, value: Any) -> tuple[Any, Any]:
    """Return the state after an operation on a single object, and the answer."""
    if f == "read":
        if model == "set":
            return state, sorted(state)
        return state, list(state) if model == "list" else state
    if model == "register":
        if f == "write":
            return value, None
        return (value[1], True) if state == value[0] else (state, False)
    if model == "once":
        now = value if state is None else state
        return now, now == value
    if model == "lock":
        if f == "acquire":
            return (value, True) if state is None else (state, False)
        return (None, True) if state == value else (state, False)
    if model == "list":
        return (*state, value), None
    if model == "set":
        return (state | {value}, None) if f == "add" else (state - {value}, None)
    return state + value, None


FIRST: dict[str, Any] = {
    "register": None, "once": None, "lock": None,
    "list": (), "text": "", "counter": 0, "set": frozenset(),
}  # fmt: skip


def simulated(
    model: str,
    chance: random.Random,
    operations: int,
    clients: int,
    keys: Sequence[Any] = (None,),
    unknown: float = 0.1,
) -> list[HistoryEvent]:
    """Return what clients see of objects that do one operation at a time.

    Each operation takes effect between its invocation and its answer.  If its outcome is unknown,
    it takes effect at any time after its invocation, or never.
    """
    states = dict.fromkeys(keys, FIRST[model])
    events: list[HistoryEvent] = []
    waiting: list[tuple[int, str, Any, Any]] = []  # not yet taken effect
    effected: dict[int, tuple[str, Any, Any, Any]] = {}  # taken effect, not yet answered
    idle = list(range(clients))
    fresh = clients
    begun = 0
    forgotten: list[tuple[int, str, Any, Any]] = []

    def tell(process: int, type_: Any, f: str, key: Any, value: Any) -> None:
        events.append(HistoryEvent(len(events) + 1, process, type_, f, key, value))

    while begun < operations or waiting or effected:
        moves = ["effect"] * bool(waiting) + ["answer"] * bool(effected)
        moves += ["begin"] * (bool(idle) and begun < operations) + ["late"] * bool(forgotten)
        move = chance.choice(moves)
        if move == "begin":
            process = idle.pop(chance.randrange(len(idle)))
            f, value = asked(model, chance)
            key = chance.choice(keys)
            tell(process, "invoke", f, key, value)
            begun += 1
            waiting.append((process, f, key, value))
        elif move == "late":
            _, f, key, value = forgotten.pop(chance.randrange(len(forgotten)))
            states[key], _ = done(model, states[key], f, value)
        elif move == "effect":
            one = waiting.pop(chance.randrange(len(waiting)))
            process, f, key, value = one
            if chance.random() < unknown:
                tell(process, "info", f, key, None)
                idle.append(fresh)
                fresh += 1
                if chance.random() < 0.5:
                    forgotten.append(one)
                continue
            states[key], answer = done(model, states[key], f, value)
            effected[process] = (f, key, value, answer)
        else:
            process = chance.choice(list(effected))
            f, key, _, answer = effected.pop(process)
            tell(process, "ok", f, key, answer)
            idle.append(process)
    return events
