"""The judgement on a history, as text and as JSON."""

from collections.abc import Iterator
from typing import Any

from bloomish.ir.errors import pluralize
from bloomish.runtime.simulation.linearizability.history import ClientOperation
from bloomish.runtime.simulation.linearizability.linearizable import (
    Contradiction,
    HistoryJudgement,
    HistoryVerdict,
    KeyJudgement,
)
from bloomish.runtime.simulation.linearizability.models import json_text

MOST_CONCURRENT = 12
"""How many concurrent operations are listed."""
LONGEST_VALUE = 60
"""How many characters of a value are shown."""


def summary_line(
    judgement: HistoryJudgement, verdict: HistoryVerdict, property_: str, model: str
) -> str:
    """Return the result in one line."""
    operations = sum(key.operations for key in judgement.keys)
    opens = sum(key.open for key in judgement.keys)
    word = {"yes": property_, "no": f"not {property_}", "unknown": "unknown"}[verdict]
    unknown = f", {opens:,} with unknown outcome" if opens else ""
    return (
        f"{word}: {pluralize(operations, 'operation')} on {pluralize(len(judgement.keys), model)}"
        f"{unknown}; "
        f"{judgement.states:,} states in {judgement.seconds:.2f} s"
    )


def report_lines(judgement: HistoryJudgement) -> Iterator[str]:
    """Yield lines about the keys without an order, and about those with an unknown result.

    The key whose history goes wrong first is explained in full.
    """
    wrong = [
        (key.contradiction.operation.end or 0, number, key.contradiction)
        for number, key in enumerate(judgement.keys)
        if key.contradiction
    ]
    wrong.sort(key=lambda entry: entry[:2])
    for position, (line, number, contradiction) in enumerate(wrong):
        name = _key_prefix(judgement.keys[number])
        if position == 0:
            yield f"{name}no order of the operations explains all answers"
            yield from _contradiction_lines(contradiction)
        else:
            yield f"{name}no valid order exists either, from line {line} on"
    for key in judgement.keys:
        if key.verdict == "unknown":
            yield f"{_key_prefix(key)}unknown, because the search reached its limit"


def _key_prefix(judgement: KeyJudgement) -> str:
    return "" if judgement.key is None else f"key {json_text(judgement.key)}: "


def _contradiction_lines(contradiction: Contradiction) -> Iterator[str]:
    operation = contradiction.operation
    line = operation.end
    yield f"  no valid order exists up to line {line}; one exists up to the previous answer"
    yield "  this answer does not fit:"
    yield f"    {operation_text(operation)}"
    yield "  other operations that could have taken effect before it:"
    for concurrent_operation in contradiction.concurrent[:MOST_CONCURRENT]:
        yield f"    {operation_text(concurrent_operation)}"
    if not contradiction.concurrent:
        yield "    none"
    elif len(contradiction.concurrent) > MOST_CONCURRENT:
        yield f"    and {len(contradiction.concurrent) - MOST_CONCURRENT} more"
    for end in contradiction.dead_ends:
        yield f"  a valid order up to there leaves the state {_abbreviate(end.state)}:"
        if end.placed > len(end.order):
            yield f"    ... ({end.placed - len(end.order):,} earlier operations)"
        for ordered_operation in end.order:
            yield f"    {operation_text(ordered_operation)}"


def operation_text(operation: ClientOperation) -> str:
    """Return an operation with its process, its answer and its lines in the history."""
    value = "" if operation.value is None else f" {_abbreviate(json_text(operation.value))}"
    if operation.outcome == "open":
        answer = "outcome unknown"
    elif operation.is_echoed_update or (operation.f != "read" and operation.answer is None):
        answer = "ok"
    else:
        answer = _abbreviate(json_text(operation.answer))
    return f"process {operation.process}: {operation.f}{value} -> {answer}  ({operation.lines})"


def _abbreviate(value: str) -> str:
    """Leave out the middle of a long value; its end shows what was appended last."""
    if len(value) <= LONGEST_VALUE:
        return value
    return f"{value[: LONGEST_VALUE // 4]} ... {value[-LONGEST_VALUE // 2 :]}"


def judgement_as_json(judgement: HistoryJudgement, property_: str, model: str) -> dict[str, Any]:
    """Return the judgement for `--format json`."""
    return {
        "property": property_,
        "model": model,
        "verdict": judgement.verdict,
        "operations": sum(key_judgement.operations for key_judgement in judgement.keys),
        "open": sum(key_judgement.open for key_judgement in judgement.keys),
        "states": judgement.states,
        "seconds": round(judgement.seconds, 3),
        "keys": [_key_data(key) for key in judgement.keys],
    }


def _key_data(judgement: KeyJudgement) -> dict[str, Any]:
    data: dict[str, Any] = {
        "key": judgement.key,
        "verdict": judgement.verdict,
        "operations": judgement.operations,
        "open": judgement.open,
    }
    contradiction = judgement.contradiction
    if contradiction is not None:
        data["trouble"] = {
            "line": contradiction.operation.end,
            "operation": _operation_data(contradiction.operation),
            "beside": [_operation_data(operation) for operation in contradiction.concurrent],
            "dead_ends": [
                {
                    "state": end.state,
                    "placed": end.placed,
                    "last": [_operation_data(operation) for operation in end.order],
                }
                for end in contradiction.dead_ends
            ],
        }
    return data


def _operation_data(operation: ClientOperation) -> dict[str, Any]:
    lines = [operation.begin] if operation.end is None else [operation.begin, operation.end]
    return {
        "process": operation.process,
        "f": operation.f,
        "value": operation.value,
        "answer": operation.answer,
        "outcome": operation.outcome,
        "lines": lines,
    }
