"""What the status of a node says about its service.

Of the service's data, it shows only escrow rights, errors of tasks, and where a `due` rule fails.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container
from heapq import nlargest
from operator import itemgetter
from typing import Any

from bloomish.ir.errors import where
from bloomish.ir.service import SERVING
from bloomish.ir.text import row_text, value_text
from bloomish.runtime.evaluator import Evaluator, TickFailed

SHOWN = 5
"""How many keys of each holder and counter are named."""


def service_status(evaluator: Evaluator) -> dict[str, Any]:
    """Return how many free calls no log has yet, and which timers and tasks get nowhere.

    `still_due` has, by operation, the number of rows that stay due, and the most calls for one.
    `failing` says, by operation, why a `due` rule fails.
    """
    still_due: dict[str, tuple[int, int]] = {}
    tries: list[Any] = evaluator.contents(f"{SERVING}.tries")
    for operation, _, calls, *_ in tries:
        rows, most = still_due.get(operation, (0, 0))
        still_due[operation] = (rows + 1, max(most, calls))
    pending = len(evaluator.contents(f"{SERVING}.live"))
    rights, commits = _rights(evaluator), _commits(evaluator)
    return {
        "pending": pending,
        "still_due": still_due,
        "last_errors": _last_errors(evaluator, still_due),
        "failing": {name: _failure(one) for name, one in evaluator.left_out.recent().items()},
        "rights": rights,
        "commits": commits,
    }


def _last_errors(evaluator: Evaluator, still_due: Container[str]) -> dict[str, str]:
    """Return the last error of each task whose rows stay due."""
    try:
        errors: list[Any] = evaluator.contents(f"{SERVING}.last_error")
    except KeyError:  # during an update from release 0.5.0, the old rules still run
        return {}
    return {task: error for task, error in errors if task in still_due}


def _failure(failure: TickFailed) -> str:
    """Return where a `due` rule fails, on which rows of the service's tables, and why."""
    rows = [row_text(*one) for one in failure.rows if not one[0].startswith(f"{SERVING}.")]
    place = f"{where(failure.span)}: " if failure.span.file else ""
    return f"{place}{failure.message}" + (f", for {', '.join(rows)}" if rows else "")


def _commits(evaluator: Evaluator) -> dict[str, Any] | None:
    """Count the locked keys, the calls that wait, and what other groups have yet to log."""
    try:
        groups: list[Any] = evaluator.contents(f"{SERVING}.groups")
    except KeyError:  # the service is not partitioned
        return None
    debts: list[Any] = evaluator.contents(f"{SERVING}.debts")
    roles = dict(groups)
    return {
        "locked": len(evaluator.contents(f"{SERVING}.locks")),
        "queued": len(evaluator.contents(f"{SERVING}.parked")),
        "owed": dict(Counter(roles[group] for group, *_ in debts)),
    }


def _rights(evaluator: Evaluator) -> list[dict[str, Any]]:
    """Return the escrow rights of each replica to each counter, as the log has them."""
    try:
        holding: list[Any] = evaluator.contents(f"{SERVING}.holding")
    except KeyError:  # during an update from release 0.2.0, the old rules still run
        return []
    held: dict[tuple[str, str], list[tuple[int, list[object]]]] = {}
    for (counter, *key), (replica, _), _, amount in holding:
        if amount:
            held.setdefault((counter, replica), []).append((amount, key))
    return [
        {
            "counter": counter,
            "replica": replica,
            "keys": len(some),
            "amount": sum(amount for amount, _ in some),
            "largest": [
                (", ".join(map(value_text, key)), amount)
                for amount, key in nlargest(SHOWN, some, itemgetter(0))
            ],
        }
        for (counter, replica), some in sorted(held.items())
    ]
