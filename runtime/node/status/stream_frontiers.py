"""Reports the progress of a node's streams, and who holds them back: see `protocols/streams.py`."""

from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta
from typing import Any

from bloomish import ir
from bloomish.ir.inserted_waits import inserted_paths, is_inserted
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.node_status import FrontierStatus, SourceStatus

INPUT = "stream_input_"
MARKS = "stream_marks_"
ROUNDS = "stream_rounds."
LATE = "stream_late.rows_in_all"


def frontier_statuses(
    program: ir.Program, evaluator: Evaluator, sources: Sequence[SourceStatus] = ()
) -> list[FrontierStatus]:
    """Return each frontier with its time, and with the producers that hold it back.

    The time is given as text and as a number, or is None.  A watermark input lists the partitions
    of its `sources` that hold it back.  Without sources, only the node's clients can do that.
    """
    if not inserted_paths(program):
        return []
    found = []
    for collection in program.collections:
        if not is_inserted(program, collection.name):
            continue
        name = collection.name
        path, _, own = name.rpartition(".")
        if path.startswith(INPUT) and own == "passed":
            feeding = [source for source in sources if source["watermark"] == path[len(INPUT) :]]
            holders = [source["name"] for source in feeding if source["holds_back"]]
            found.append(
                _frontier_status(path[len(INPUT) :], _column_values(evaluator, name, 1), holders)
            )
            if feeding and all(source["state"] == "ended" for source in feeding):
                found[-1]["has_ended"] = True
            elif feeding and not holders:
                found[-1]["is_idle"] = True
        elif path.startswith(MARKS) and own == "holders":
            times = _column_values(evaluator, f"{path}.frontier")
            found.append(
                _frontier_status(path[len(MARKS) :], times, _column_values(evaluator, name))
            )
        elif name == f"{ROUNDS}holders" and (holders := _column_values(evaluator, name)):
            (step,) = _column_values(evaluator, f"{ROUNDS}current", 1)
            found.append(_frontier_status("rounds", [step], holders))
            found[-1]["time"] = f"step {step}"
    return found


def _frontier_status(stream: str, times: list[Any], holders: list[Any]) -> FrontierStatus:
    reached = min(times, default=None)
    return {
        "stream": stream,
        "time": time_text(reached) if times else None,
        "number": _time_as_number(reached),
        "held_by": sorted(map(str, holders)),
    }


def time_text(reached: Any) -> str:
    """Return the time of a stream as `status` shows it."""
    return reached.isoformat() if isinstance(reached, date) else str(reached)


def late_row_counts(program: ir.Program, evaluator: Evaluator) -> dict[str, int]:
    """Return how many rows of each input were refused, because they came behind the watermark."""
    counts: list[Any] = evaluator.contents(LATE) if is_inserted(program, LATE) else []
    return {str(input): rows for input, rows in counts}


def _column_values(evaluator: Evaluator, collection: str, place: int = 0) -> list[Any]:
    return [row[place] for row in evaluator.contents(collection)]


def _time_as_number(reached: Any) -> float | None:
    """Return a time as a number: dates in seconds since 1970, and durations in seconds."""
    if isinstance(reached, timedelta):
        return reached.total_seconds()
    if isinstance(reached, datetime):
        return reached.timestamp()
    if isinstance(reached, date):
        return datetime.combine(reached, time(), UTC).timestamp()
    return None if reached is None else float(reached)
