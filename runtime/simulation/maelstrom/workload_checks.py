"""What Maelstrom demands of the answers in each workload.

Each check yields what is wrong.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from dataclasses import replace
from typing import Any

from bloomish.runtime.simulation.linearizability.history import ClientOperation, History
from bloomish.runtime.simulation.linearizability.linearizable import linearizable
from bloomish.runtime.simulation.linearizability.models import (
    REGISTER,
    Effect,
    ObjectModel,
    json_text,
)
from bloomish.runtime.simulation.linearizability.report import report_lines
from bloomish.runtime.simulation.maelstrom.workload_run import RunRecording

Check = Callable[[RunRecording], Iterator[str]]

# The error codes with which a key-value store reports a missing key or a failed `cas`.
NO_SUCH_KEY = 20
OTHER_VALUE = 22


def check_each_kind_succeeds(run: RunRecording) -> Iterator[str]:
    """Each kind of request succeeds at least once."""
    for kind in dict.fromkeys(operation.f for operation in run.operations):
        if not run.successful_operations(kind):
            errors = [
                operation.answer["text"]
                for operation in run.operations_of_kind(kind)
                if operation.answer is not None
            ]
            yield f"no `{kind}` has succeeded: {errors[-1] if errors else 'there is no answer'}"


def check_echoes(run: RunRecording) -> Iterator[str]:
    """Check that every answer echoes its request."""
    for operation in run.successful_operations("echo"):
        if operation.answer["echo"] != operation.value["echo"]:
            yield f"{operation.value['echo']!r} comes back as {operation.answer['echo']!r}"


def check_unique_ids(run: RunRecording) -> Iterator[str]:
    """No id is given twice."""
    ids = Counter(
        json_text(operation.answer["id"]) for operation in run.successful_operations("generate")
    )
    for given_id, times in ids.items():
        if times > 1:
            yield f"the id {given_id} was given {times} times"


def set_check(add: str, element: str, elements: str) -> Check:
    """Return a check that each final read has every element that was added or read before."""

    def check(run: RunRecording) -> Iterator[str]:
        asked = {operation.value[element] for operation in run.operations_of_kind(add)}
        known = {operation.value[element] for operation in run.successful_operations(add)}
        for operation in run.successful_operations("read"):
            known.update(operation.answer[elements])
        for node, answer in enumerate(run.final):
            found = set(answer[elements])
            if lost := known - found:
                yield f"node {node} has lost {len(lost)} of {len(known)}, such as {min(lost)}"
            if unasked := found - asked:
                yield f"node {node} has {min(unasked)}, which nobody has added"

    return check


def check_sum(run: RunRecording) -> Iterator[str]:
    """Check that each final read returns the sum of all added numbers.

    Changes without an answer may count or not.
    """
    sums = {sum(operation.value["delta"] for operation in run.successful_operations("add"))}
    for operation in run.operations_of_kind("add"):
        if operation.outcome == "open":
            sums |= {total + operation.value["delta"] for total in sums}
    for node, answer in enumerate(run.final):
        if answer["value"] not in sums:
            yield f"node {node} has {answer['value']}, not {' or '.join(map(str, sorted(sums)))}"


def check_logs_agree(run: RunRecording) -> Iterator[str]:
    """Check that each offset has one message, and that no message is skipped by a poll or lost."""
    logs: dict[tuple[str, int], Any] = {}
    entries = [
        (operation.value["key"], operation.answer["offset"], operation.value["msg"])
        for operation in run.successful_operations("send")
    ]
    polls = [operation.answer["msgs"] for operation in run.successful_operations("poll")]
    for messages in (*polls, *(answer["msgs"] for answer in run.final)):
        for key, pairs in messages.items():
            offsets = [offset for offset, _ in pairs]
            if offsets != list(range(offsets[0], offsets[0] + len(offsets))):
                yield f"a poll of {key} leaves out an offset: {offsets}"
            entries += [(key, offset, message) for offset, message in pairs]
    for key, offset, message in entries:
        if logs.setdefault((key, offset), message) != message:
            yield f"offset {offset} of {key} is {logs[key, offset]!r}, and also {message!r}"
    for node, answer in enumerate(run.final):
        seen = {(key, offset) for key, pairs in answer["msgs"].items() for offset, _ in pairs}
        for key, offset in sorted(logs.keys() - seen):
            yield f"node {node} has lost offset {offset} of {key}"


def check_linearizable_registers(run: RunRecording) -> Iterator[str]:
    """Each key behaves like a register on one machine."""
    history = History(tuple(map(_as_register_operation, run.operations)))
    yield from report_lines(linearizable(history, REGISTER))


def _as_register_operation(operation: ClientOperation) -> ClientOperation:
    """Convert an operation of Maelstrom to one of the register model.

    Maelstrom reports a failed `cas` as an error.  In the model, it is an answer of false.
    """
    asked = operation.value
    answer = operation.answer or {}
    refused = answer.get("code") in (NO_SUCH_KEY, OTHER_VALUE)
    if refused:
        operation = replace(operation, outcome="ok")
    if operation.f == "read":
        return replace(operation, value=None, answer=answer.get("value"))
    if operation.f == "write":
        return replace(operation, value=asked["value"], answer=None)
    swapped = None if operation.outcome == "open" else not refused
    return replace(operation, value=[asked["from"], asked["to"]], answer=swapped)


def check_strictly_serializable(run: RunRecording) -> Iterator[str]:
    """Each transaction takes effect at one moment between its request and its answer."""
    operations = tuple(
        replace(
            operation,
            value=operation.value["txn"],
            answer=operation.answer and operation.answer.get("txn"),
        )
        for operation in run.operations
    )
    yield from report_lines(linearizable(History(operations), STORE))


def _transaction_effect(operation: ClientOperation) -> Effect:
    steps = operation.value
    answered = operation.answer

    def execute(state: Any) -> Hashable | None:
        store = dict(state)
        for number, (action, key, value) in enumerate(steps):
            if action == "append":
                store[key] = (*store.get(key, ()), value)
            elif action == "w":
                store[key] = value
            elif answered and json_text(answered[number][2]) != json_text(store.get(key)):
                return None
        return tuple(sorted(store.items()))

    return Effect(execute)


STORE = ObjectModel("store", lambda initial: (), {"txn": _transaction_effect}, str)
"""Many keys that change together."""
