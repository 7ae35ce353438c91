"""What the status of a node says about its service.  It shows no row."""

from __future__ import annotations

from typing import Any

from bloomish.ir.service import SERVING
from bloomish.runtime.evaluator import Evaluator


def service_status(evaluator: Evaluator) -> dict[str, Any]:
    """Return how many free calls no log has yet, and which timers and tasks get nowhere.

    `still_due` has, by operation, the number of rows that stay due, and the most calls for one.
    """
    still_due: dict[str, tuple[int, int]] = {}
    tries: list[Any] = evaluator.contents(f"{SERVING}.tries")
    for operation, _, calls, *_ in tries:
        rows, most = still_due.get(operation, (0, 0))
        still_due[operation] = (rows + 1, max(most, calls))
    return {"pending": len(evaluator.contents(f"{SERVING}.live")), "still_due": still_due}
