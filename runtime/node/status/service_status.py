"""What the status of a node says about its service.

Of the service's data, it shows only escrow rights, errors of tasks, the oldest row of each task and
timer, the keys of old locks, and where a `due` rule or an invariant fails.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from heapq import nlargest
from operator import itemgetter
from typing import Any

from bloomish.ir.errors import location_text
from bloomish.ir.rollback_hidden_data import HiddenPart
from bloomish.ir.service_structure import FAILED, SERVING, part_name
from bloomish.ir.text import row_text, value_text
from bloomish.programs.serving.partitions import stuck
from bloomish.runtime.evaluate.evaluator import Evaluator, TickFailed
from bloomish.runtime.network.node_status import (
    CommitsStatus,
    CopyStatus,
    HiddenStatus,
    RightsStatus,
    ScheduledStatus,
    ServiceStatus,
    StuckCommitsStatus,
)

SHOWN = 5
"""The status lists this many keys of a holder of rights or locks, and commits of each state."""
LONGEST_ROW = 200
"""How many characters of a row are shown."""


def service_status(evaluator: Evaluator, running: Mapping[str, int] | None = None) -> ServiceStatus:
    """Return how many free calls are not in the log yet, and which timers and tasks are stuck.

    The argument `running` says how many functions of each task are running.
    """
    still_due: dict[str, tuple[int, int]] = {}
    unchecked = {*serving_rows(evaluator, "unchecked_row")}
    for operation, row, calls, *_ in serving_rows(evaluator, "row_pause"):
        if (operation, row) not in unchecked:
            rows, most = still_due.get(operation, (0, 0))
            still_due[operation] = (rows + 1, max(most, calls))
    errors = dict(serving_rows(evaluator, "last_error"))
    pending = len(serving_rows(evaluator, "pending_call"))
    has_free_calls = any(is_free for _, _, is_free in serving_rows(evaluator, "operations"))
    rights = _escrow_rights(evaluator)
    commits = _cross_group_commit_status(evaluator)
    return {
        "pending": pending,
        "drains": has_free_calls and bool(serving_rows(evaluator, "closed")),
        "lost": [id_ for _, id_, _ in serving_rows(evaluator, "lost")],
        "still_due": still_due,
        "last_errors": {name: error for name, error in errors.items() if name in still_due},
        "scheduled": dict(_timer_and_task_statuses(evaluator, running or {}, still_due, errors)),
        "failing": {
            name: _due_rule_failure(failure)
            for name, failure in evaluator.left_out.current_failures().items()
        },
        "rights": rights,
        "commits": commits,
        "copies": _copy_statuses(evaluator),
        "version": min((name for (name,) in serving_rows(evaluator, "version")), default=""),
        "spans_groups": bool(serving_rows(evaluator, "spread_operation")),
        "migrating": bool(serving_rows(evaluator, "migration_closing")),
        "missing_migrations": sorted(
            migration for (migration,) in serving_rows(evaluator, "missing_migration")
        ),
        "hidden": _hidden_data_status(evaluator),
        "offered_mark": min(
            (migration for _, migration in serving_rows(evaluator, "offered_migration")), default=""
        )
        * (not serving_rows(evaluator, "lone_mark")),
        "migration_problem": min(
            (problem for (problem,) in serving_rows(evaluator, "migration_problem")), default=None
        ),
        "excused": sorted(name for (name,) in serving_rows(evaluator, "audit_refusal")),
        "invariant_failure": min(
            (message for (message,) in serving_rows(evaluator, "audit_failure")), default=None
        ),
    }


def serving_rows(evaluator: Evaluator, name: str) -> list[Any]:
    """Return the rows of a collection of the protocol, or none if the service lacks its module."""
    with suppress(KeyError):
        return evaluator.contents(f"{SERVING}.{name}")
    return []


def _timer_and_task_statuses(
    evaluator: Evaluator,
    running: Mapping[str, int],
    still_due: Mapping[str, tuple[int, int]],
    errors: Mapping[str, str],
) -> Iterator[tuple[str, ScheduledStatus]]:
    """Yield each timer and task with its state.  Only the leader knows which rows are due."""
    kinds = {name: kind for name, kind, _ in serving_rows(evaluator, "operations")}
    started = Counter(name for name, *_ in serving_rows(evaluator, "open_attempt"))
    backlog = {name: rest for name, *rest in serving_rows(evaluator, "due_backlog")}
    for _, name in sorted(serving_rows(evaluator, "schedule")):
        due, (since, row) = backlog.get(name, (0, (0.0, ())))
        state: ScheduledStatus = {
            "kind": kinds[name],
            "due": due,
            "running": (started if kinds[name] == "timer" else running).get(name, 0),
            "failing": still_due.get(name, (0, 0))[0],
            "oldest_row": row_text(name, row)[:LONGEST_ROW] if due else None,
            "oldest_seconds": max(0.0, time.time() - since) if due else None,
            "last_error": errors.get(name) or errors.get(part_name(name, FAILED)),
        }
        yield name, state


def _due_rule_failure(failure: TickFailed) -> str:
    """Return where a `due` rule fails, on which rows of the service's tables, and why."""
    rows = [
        row_text(*named_row)
        for named_row in failure.rows
        if not named_row[0].startswith(f"{SERVING}.")
    ]
    place = f"{location_text(failure.span)}: " if failure.span.file else ""
    return f"{place}{failure.message}" + (f", for {', '.join(rows)}" if rows else "")


def _hidden_data_status(evaluator: Evaluator) -> list[HiddenStatus]:
    """Return the data that a rollback has hidden in each table, with its number of keys."""
    parts = {name: HiddenPart.read(text) for name, text in serving_rows(evaluator, "hidden_shape")}
    rows = Counter[str]()
    for name, _, count in serving_rows(evaluator, "hidden_block"):
        rows[name] += count
    return [
        {"table": name, "what": str(parts.get(name) or f"the rest of {name}"), "rows": rows[name]}
        for name in sorted({*parts, *rows})
    ]


def _cross_group_commit_status(evaluator: Evaluator) -> CommitsStatus | None:
    """Count the locked keys, the calls that wait, and what other groups have yet to log."""
    roles = dict(serving_rows(evaluator, "groups"))
    if not roles:
        return None
    status: CommitsStatus = {
        "locked": len(serving_rows(evaluator, "locks")),
        "queued": len(serving_rows(evaluator, "parked")),
        "owed": dict(Counter(roles[group] for group, *_ in serving_rows(evaluator, "debts"))),
    }
    with suppress(KeyError):  # stored rules may lack these tables
        tables: dict[str, list[Any]] = {name: evaluator.contents(name) for name in stuck.TABLES}
        ((own,),) = serving_rows(evaluator, "own_group")
        commits = stuck.stuck_commits(roles[own], tables)
        status["stuck"] = _stuck_commit_statuses(commits, _log_time(evaluator))
    return status


def _stuck_commit_statuses(
    commits: Sequence[stuck.StuckCommit], now: float
) -> list[StuckCommitsStatus]:
    """Return a summary for each state that some commits have.  It shows no arguments."""
    return [
        {
            "state": state,
            "count": len(own),
            "groups": sorted({role for commit in own for role in commit.other_groups}),
            "lacking": sorted({commit.role for commit in own}),
            "rewound": sum(commit.is_rewound_change for commit in own),
            "oldest_seconds": max(0.0, now - own[0].time),
            "oldest": [
                {
                    "id": commit.attempt.id,
                    "operation": commit.summary.operation,
                    "keys": [*map(_key_text, commit.keys[:SHOWN])],
                }
                for commit in own[:SHOWN]
            ],
        }
        for state in stuck.STATES
        if (own := [commit for commit in commits if commit.state == state])
    ]


def _key_text(key: object) -> str:
    return "the shared tables" if key == () else value_text(key)


def _log_time(evaluator: Evaluator) -> float:
    """Return the time that this replica would give to a command now."""
    ((offset,),) = serving_rows(evaluator, "clock_correction") or [(0.0,)]
    return time.time() + float(offset)


def _copy_statuses(evaluator: Evaluator) -> list[CopyStatus]:
    """Return the age of each copied table, unless this is group 0, which has the originals."""
    bounds = serving_rows(evaluator, "table_bound")
    if not bounds or serving_rows(evaluator, "own_group") == [(0,)]:
        return []
    times = serving_rows(evaluator, "refresh_time")
    age = next((abs(_log_time(evaluator) - asked) for (asked,) in times), None)
    return [
        {"table": table, "age_seconds": age, "bound_seconds": seconds} for table, seconds in bounds
    ]


def _escrow_rights(evaluator: Evaluator) -> list[RightsStatus]:
    """Return the escrow rights of each replica to each counter, as the log has them."""
    held: dict[tuple[str, str], list[tuple[int, list[object]]]] = {}
    for (counter, *key), (replica, _), _, amount in serving_rows(evaluator, "valid_right"):
        if amount:
            held.setdefault((counter, replica), []).append((amount, key))
    return [
        {
            "counter": counter,
            "replica": replica,
            "keys": len(holdings),
            "amount": sum(amount for amount, _ in holdings),
            "largest": [
                (", ".join(map(value_text, key)), amount)
                for amount, key in nlargest(SHOWN, holdings, itemgetter(0))
            ],
        }
        for (counter, replica), holdings in sorted(held.items())
    ]
