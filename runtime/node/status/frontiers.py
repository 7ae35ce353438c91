"""How far the streams of a node have come, and who holds them back: see `programs/streams.py`."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from typing import Any

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator

MARKS, ROUNDS, LATE = "stream_marks_", "stream_rounds.", "stream_late.rows_in_all"


def frontiers(program: ir.Program, evaluator: Evaluator) -> list[dict[str, Any]]:
    """Return each frontier as text and as a number, or None, with the producers that hold it."""
    found = []
    for name in (one.name for one in program.collections if one.name.endswith(".holders")):
        path, holders = name.removesuffix("holders"), sorted(map(str, _column(evaluator, name)))
        if path.startswith(MARKS):
            reached = min(_column(evaluator, f"{path}frontier"), default=None)
            text = reached.isoformat() if isinstance(reached, date) else str(reached)
            shown = {"time": None if reached is None else text, "number": _number(reached)}
            found.append({"stream": path[len(MARKS) : -1], **shown, "held_by": holders})
        elif path == ROUNDS and holders:
            step = min(_column(evaluator, f"{path}current", 1))
            found.append(
                {"stream": "rounds", "time": f"step {step}", "number": step, "held_by": holders}
            )
    return found


def late_rows(program: ir.Program, evaluator: Evaluator) -> dict[str, Any]:
    """Return how many rows of each input were refused, because they came behind the watermark."""
    has_count = any(one.name == LATE for one in program.collections)
    return {str(input): rows for input, rows in evaluator.contents(LATE)} if has_count else {}


def _column(evaluator: Evaluator, collection: str, place: int = 0) -> list[Any]:
    return [row[place] for row in evaluator.contents(collection)]


def _number(reached: Any) -> float | None:
    """Return a time as a number: dates in seconds since 1970, and durations in seconds."""
    if isinstance(reached, timedelta):
        return reached.total_seconds()
    if isinstance(reached, datetime):
        return reached.timestamp()
    if isinstance(reached, date):
        return datetime.combine(reached, time(), UTC).timestamp()
    return None if reached is None else float(reached)
