"""The kinds of objects that a history can be about: a register, a lock, a list, and so on.

To judge a history, one must know how the object should behave.  A model says this for each
operation, together with its answer: what is the state of the object afterwards?  If the object
could not have given this answer in its current state, the model returns None.

register  read; write VALUE; cas [OLD, NEW] (compare and swap), answers whether it has swapped
once      claim VALUE, answers whether the object has this value for ever; read
lock      acquire OWNER, answers whether OWNER has the lock, or with a fencing token that is greater
          than all earlier ones; release OWNER; read, answers the owner
list      append VALUE; read, answers all values in order
text      append TEXT; read, answers the whole text
counter   add NUMBER; read
set       add VALUE; remove VALUE; read, answers all values in any order

States are hashable.  Values are kept as JSON text, so that 1, true and "1" are three values.
"""

import json
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass
from json.encoder import encode_basestring
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.linearizability.history import ClientOperation

ObjectState = Hashable


@dataclass(frozen=True, slots=True)
class Effect:
    """What an operation with its answer does to the object."""

    after: Callable[[Any], Any]
    """Returns the next state; or None, if the object cannot answer like this in that state."""
    only_reads: bool = False
    """Whether the operation never changes the state."""
    needs: ObjectState | None = None
    """The only state in which the object can answer like this, if there is only one."""
    makes: ObjectState | None = None
    """The state afterwards, if it is always the same."""


def _read_effect(fits: Callable[[Any], bool], needs: ObjectState | None = None) -> Effect:
    """Return the effect of an operation that only reads, and whose answer fits some states."""
    return Effect(lambda state: state if fits(state) else None, True, needs)


class InvalidOperation(BloomishError):
    """The object does not have this operation, or does not take this value."""


@dataclass(frozen=True)
class ObjectModel:
    """One kind of object.  Each key of a history is an object of its own."""

    name: str
    first: Callable[[Any], ObjectState]
    """A function from an initial value to the first state of an object."""
    operations: Mapping[str, Callable[[ClientOperation], Effect | None]]
    """For each operation, a function that returns its effect.

    It returns None if the operation does not matter, as a read without an answer.
    """
    show: Callable[[Any], str]
    """Returns a state as text."""
    possible: Callable[[Sequence[ClientOperation]], Callable[[Any], bool]] | None = None
    """Returns a test that rules out states which contradict later answers; see `_prefix_test`."""

    def operation_effect(self, operation: ClientOperation) -> Effect | None:
        """Return what an operation does; raise InvalidOperation if the object does not have it."""
        try:
            return self.operations[operation.f](operation)
        except KeyError:
            known = ", ".join(self.operations)
            others = [name for name, model in MODELS.items() if operation.f in model.operations]
            fix = f"\n  help: write --model {' or --model '.join(others)}" if others else ""
            raise InvalidOperation(
                f"line {operation.begin}: a {self.name} has no operation {operation.f!r}; "
                f"it has: {known}{fix}"
            ) from None
        except TypeError, ValueError:
            raise InvalidOperation(
                f"{operation.lines}: {operation.f} of a {self.name} cannot have the value "
                f"{json_text(operation.value)} and the answer {json_text(operation.answer)}"
            ) from None


def json_text(value: Any) -> str:
    """Return a value as JSON; equal values have equal texts."""
    if type(value) is str:
        return encode_basestring(value)
    if type(value) is int:
        return str(value)
    return json.dumps(value, sort_keys=True, ensure_ascii=False)


def _is_open(operation: ClientOperation) -> bool:
    return operation.outcome == "open"


def _has_succeeded(operation: ClientOperation) -> bool:
    """Return whether an operation that can fail has succeeded.

    It has if it answered `true`, nothing, or its own value.  It has not if it answered `false`.
    Raise ValueError for any other answer.
    """
    answer = operation.answer
    if type(answer) is bool or answer is None or json_text(answer) == json_text(operation.value):
        return answer is not False
    raise ValueError


def _read_model(parsed: Callable[[Any], Any]) -> Callable[[ClientOperation], Effect | None]:
    """Return the model of a read, whose answer must be equal to the state."""

    def read(operation: ClientOperation) -> Effect | None:
        if _is_open(operation):
            return None
        seen = parsed(operation.answer)
        return _read_effect(lambda state: bool(state == seen), seen)

    return read


def _answered_state(operation: ClientOperation, parsed: Callable[[Any], Any]) -> Any:
    """Return the state that an update has answered; None if it did not answer with a state."""
    answer = operation.answer
    if answer is None or answer is True:
        return None
    return parsed(answer)


# ----------------------------------------------------------------- register


def _write_effect(operation: ClientOperation) -> Effect:
    new = json_text(operation.value)
    return Effect(lambda state: new, makes=new)


def _cas_effect(operation: ClientOperation) -> Effect:
    if not isinstance(operation.value, list | tuple):
        raise ValueError
    before, after = operation.value
    old, new = json_text(before), json_text(after)
    if _has_succeeded(operation):
        return Effect(lambda state: new if state == old else None, False, old, new)
    return _read_effect(lambda state: bool(state != old))


REGISTER = ObjectModel(
    "register",
    json_text,
    {"read": _read_model(json_text), "write": _write_effect, "cas": _cas_effect},
    str,
)


# ----------------------------------------------------------------- once

UNCLAIMED = "null"


def _claim_effect(operation: ClientOperation) -> Effect:
    """Return the effect of a claim: the first wins for ever, and repeating it succeeds too."""
    mine = json_text(operation.value)
    if mine == UNCLAIMED:
        raise ValueError
    if _is_open(operation):
        return Effect(lambda state: mine if state == UNCLAIMED else state)
    if _has_succeeded(operation):
        return Effect(lambda state: mine if state in (UNCLAIMED, mine) else None)
    return _read_effect(lambda state: state not in (UNCLAIMED, mine))


ONCE = ObjectModel("once", json_text, {"claim": _claim_effect, "read": _read_model(json_text)}, str)


# ----------------------------------------------------------------- lock

FREE = "null"
# A state is (owner, the last fencing token).


def _lock_owner(operation: ClientOperation) -> str:
    return json_text(operation.process if operation.value is None else operation.value)


def _acquire_effect(operation: ClientOperation) -> Effect:
    owner = _lock_owner(operation)
    token = operation.answer
    if type(token) is int:
        fenced = (owner, token)
        return Effect(lambda state: fenced if state[0] == FREE and token > state[1] else None)
    if not _has_succeeded(operation):
        return _read_effect(lambda state: bool(state[0] != FREE))
    return Effect(lambda state: (owner, state[1]) if state[0] == FREE else None)


def _release_effect(operation: ClientOperation) -> Effect:
    owner = _lock_owner(operation)
    if _has_succeeded(operation):
        return Effect(lambda state: (FREE, state[1]) if state[0] == owner else None)
    return _read_effect(lambda state: bool(state[0] != owner))


def _read_owner(operation: ClientOperation) -> Effect | None:
    if _is_open(operation):
        return None
    seen = json_text(operation.answer)
    return _read_effect(lambda state: bool(state[0] == seen))


LOCK = ObjectModel(
    "lock",
    lambda initial: (json_text(initial), -1),
    {"acquire": _acquire_effect, "release": _release_effect, "read": _read_owner},
    lambda state: "free" if state[0] == FREE else f"held by {state[0]}",
)


# ----------------------------------------------------------------- append-only


def _parse_items(values: Any) -> tuple[str, ...]:
    if values is None:
        return ()
    if not isinstance(values, list):
        raise ValueError
    return tuple(map(json_text, values))


def _prefix_test(
    parsed: Callable[[Any], Any],
) -> Callable[[Sequence[ClientOperation]], Callable[[Any], bool]]:
    """Return a test for the states of an object that only grows at its end.

    Every state must be a prefix of the longest answer, or begin with it.
    """

    def possible(operations: Sequence[ClientOperation]) -> Callable[[Any], bool]:
        answers = [
            parsed(operation.answer)
            if operation.f == "read"
            else _answered_state(operation, parsed)
            for operation in operations
        ]
        longest = max((answer for answer in answers if answer is not None), key=len, default=None)
        if longest is None:
            return lambda state: True
        length = len(longest)
        return lambda state: bool(
            state == longest[: len(state)] if len(state) < length else state[:length] == longest
        )

    return possible


def _append_item(operation: ClientOperation) -> Effect:
    item = json_text(operation.value)
    answered = _answered_state(operation, _parse_items)

    def append(state: tuple[str, ...]) -> tuple[str, ...] | None:
        after = (*state, item)
        return after if answered is None or after == answered else None

    return Effect(append)


LIST = ObjectModel(
    "list",
    _parse_items,
    {"append": _append_item, "read": _read_model(_parse_items)},
    lambda state: f"[{', '.join(state)}]",
    _prefix_test(_parse_items),
)


def _parse_text(value: Any) -> str:
    if value is None:
        return ""
    if not isinstance(value, str):
        raise ValueError
    return value


def _append_text(operation: ClientOperation) -> Effect:
    word = _parse_text(operation.value)
    answered = _answered_state(operation, _parse_text)

    def append(state: str) -> str | None:
        after = state + word
        return after if answered is None or after == answered else None

    return Effect(append)


TEXT = ObjectModel(
    "text",
    _parse_text,
    {"append": _append_text, "read": _read_model(_parse_text)},
    json_text,
    _prefix_test(_parse_text),
)


# ----------------------------------------------------------------- counter


LARGE = 1e300
"""All numbers must be smaller, because Python cannot add an int to a float that is too large."""


def _parse_number(value: Any) -> int | float:
    if value is None:
        return 0
    if type(value) not in (int, float) or not abs(value) < LARGE:
        raise ValueError
    return value  # type: ignore[no-any-return]


def _add_number(operation: ClientOperation) -> Effect:
    amount = _parse_number(operation.value)
    answered = _answered_state(operation, _parse_number)

    def add(state: int | float) -> int | float | None:
        after = state + amount
        return after if answered is None or after == answered else None

    return Effect(add)


COUNTER = ObjectModel(
    "counter", _parse_number, {"add": _add_number, "read": _read_model(_parse_number)}, str
)


# ----------------------------------------------------------------- set


def _parse_members(values: Any) -> frozenset[str]:
    return frozenset(_parse_items(values))


def _add_member(operation: ClientOperation) -> Effect:
    member = frozenset((json_text(operation.value),))
    return Effect(lambda state: state | member)


def _remove_member(operation: ClientOperation) -> Effect:
    member = frozenset((json_text(operation.value),))
    return Effect(lambda state: state - member)


SET = ObjectModel(
    "set",
    _parse_members,
    {"add": _add_member, "remove": _remove_member, "read": _read_model(_parse_members)},
    lambda state: "{" + ", ".join(sorted(state)) + "}",
)

MODELS = {model.name: model for model in (REGISTER, ONCE, LOCK, LIST, TEXT, COUNTER, SET)}


def infer_model(operations: Sequence[ClientOperation]) -> str:
    """Return the only model that has all of these operations, or the register."""
    used = {operation.f for operation in operations}
    fitting = [name for name, model in MODELS.items() if used <= model.operations.keys()]
    return fitting[0] if len(fitting) == 1 else REGISTER.name


def find_model(name: str) -> ObjectModel:
    """Return the model with this name."""
    try:
        return MODELS[name]
    except KeyError:
        raise BloomishError(f"there is no model {name!r}; there are {', '.join(MODELS)}") from None
