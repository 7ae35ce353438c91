"""The result of a sweep as text and as JSON."""

from collections.abc import Iterator
from typing import Any

from bloomish.ir.errors import pluralize
from bloomish.ir.text import row_text
from bloomish.runtime.simulation.coverage_report import coverage_data, coverage_lines
from bloomish.runtime.simulation.ldfi.fault_model import faults_as_json, sort_faults
from bloomish.runtime.simulation.ldfi.fault_sweep import SweepResult
from bloomish.runtime.simulation.ldfi.report import (
    CERTIFIED,
    COUNTEREXAMPLE,
    STOPPED,
    UNTESTED,
    bounds_data,
    bounds_text,
)


def verdict_word(result: SweepResult) -> str:
    """Return the result in one word."""
    if result.faults is not None:
        return COUNTEREXAMPLE
    if not result.tried.complete:
        return UNTESTED
    return CERTIFIED if result.complete else STOPPED


def report_lines(result: SweepResult, replay: str) -> Iterator[str]:
    """Yield the lines for the terminal."""
    yield f"{verdict_word(result)}: {bounds_text(result.bounds)}"
    states = pluralize(result.states, "state")
    yield f"  tried all faults: {states}; checked {', '.join(result.tried.properties)}"
    if result.faults is None:
        yield from coverage_lines(result.tried)
        return
    yield ""
    yield "faults:" if result.faults else "faults: none"
    for fault in sort_faults(result.faults):
        yield f"  {fault}"
    yield ""
    yield "broken:"
    for broken in result.broken:
        yield f"  {broken}"
    yield ""
    yield "messages (✗ lost):"
    for tick in result.ticks:
        for sender, receiver, collection, row, arrives in tick.sent:
            mark = " " if arrives else "✗"
            yield f"  {tick.time:>3} {mark} {sender} -> {receiver}  {row_text(collection, row)}"
    yield ""
    yield f"replay: {replay}"


def as_json(result: SweepResult, warnings: list[str]) -> dict[str, Any]:
    """Return the result for `--format json`."""
    data = {
        "verdict": verdict_word(result),
        "bounds": bounds_data(result.bounds),
        **coverage_data(result.tried),
        "states": result.states,
        "faults": faults_as_json(result.faults or frozenset()),
        "broken": list(result.broken),
        "warnings": warnings,
        "messages": [
            {
                "time": tick.time,
                "from": sender,
                "to": receiver,
                "collection": collection,
                "row": list(row),
                "arrives": arrives,
            }
            for tick in result.ticks
            for sender, receiver, collection, row, arrives in tick.sent
        ],
    }
    return data
