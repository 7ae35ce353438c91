"""Lets a change of a change log apply as far as it can, if a rule fails on it in the order of time.

The queue skips any other failing row as a whole.  For a change, that would leave every table and
output of its key wrong.  So a node of a pipeline first tries two cheaper remedies:

1. If the change is a delete, the failing rule passes it on with zeros for its computed values.  A
   delete may have only its key, so these values come from fields that were made up.
2. The failing rule does not get the change, nor do the rules that must agree with that rule.  The
   node keeps the change as *omitted*, by the path of `dropped_rows.py`.

`change_rules.py` has the rules for both.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from bloomish import ir
from bloomish.checks.change_log_lookup import declared_change_logs
from bloomish.ir.inserted_waits import ORDER
from bloomish.ir.pipe_collection_names import STALE_KEYS, UNKNOWN_KEY, UNREADABLE_KEYS
from bloomish.ir.text import value_text
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluate.evaluator import Arrival, Evaluator, RejectedRow
from bloomish.runtime.network.node_status import StaleKeysStatus
from bloomish.runtime.node.recovery.change_rules import BLANK, EXPLAIN, OMIT, ChangeRules
from bloomish.runtime.node.recovery.dropped_rows import printable
from bloomish.runtime.node.recovery.failed_tick import Probe, SkippedCommands

NAMED_KEYS = 3
"""How many stale keys of a collection the status names."""


def omission_rows(rules: ChangeRules, commands: SkippedCommands, probe: Probe) -> list[Arrival]:
    """Return the rows with which a tick succeeds without skipping a command, or none."""
    skip, rank, end, failure = commands
    if skip != f"{ORDER}.{SKIP}" or end != rank + 1:
        return []
    blanked = set[int]()
    omitted = set[int]()
    reasons: dict[str, str] = {}
    rows: list[Arrival] = []
    while failure is not None:
        names = failure.rule.split(", ")
        blamed = next(filter(rules.omitted_with.__contains__, names), "")
        if not blamed:
            return []
        if blamed in rules.number_of and rules.number_of[blamed] not in blanked:
            blanked.add(rules.number_of[blamed])
        elif rules.omitted_with[blamed] - omitted:
            omitted |= rules.omitted_with[blamed]
            head = rules.head_of[blamed]
            reasons[head] = printable(f"omitted: {head} lacks this change: {failure}")
        else:
            return []
        rows = [
            *((BLANK, (rank, number)) for number in sorted(blanked - omitted)),
            *((OMIT, (rank, number)) for number in sorted(omitted)),
            *((EXPLAIN, (rank, head, reason)) for head, reason in reasons.items()),
        ]
        failure = probe(rows)
    return rows


def stale_key_statuses(evaluator: Evaluator) -> list[StaleKeysStatus]:
    """Return the stale keys of each collection, but not those that `skip_failing` accepts."""
    collections = evaluator.program.collections
    if not any(collection.name == STALE_KEYS for collection in collections):
        return []
    accepting = {collection.name for collection in collections if collection.skip_failing}
    keys: dict[tuple[str, str], list[Any]] = {}
    rows: list[Any] = evaluator.contents(STALE_KEYS)
    for collection, key, head in rows:
        if head not in accepting:
            keys.setdefault((collection, head), []).append(key)
    unreadable: list[Any] = evaluator.contents(UNREADABLE_KEYS)
    for collection, key, _ in unreadable:
        keys.setdefault((collection, ""), []).append(key)
    statuses = list[StaleKeysStatus]()
    for (collection, head), stale in keys.items():
        known = [key for key in dict.fromkeys(stale) if key != UNKNOWN_KEY]
        statuses.append(
            {
                "collection": collection,
                "head": head,
                "keys": len(known),
                "first_keys": [_key_text(key) for key in known[:NAMED_KEYS]],
                "has_unknown_keys": UNKNOWN_KEY in stale,
            }
        )
    return statuses


def count_rejected_changes(program: ir.Program, rejected: Sequence[RejectedRow]) -> int:
    """Return how many rejected rows are changes whose stale keys the node keeps."""
    if not (rejected and any(collection.name == STALE_KEYS for collection in program.collections)):
        return 0
    change_logs = declared_change_logs(program)
    return sum(row.collection in change_logs for row in rejected)


def _key_text(key: tuple[Any, ...]) -> str:
    return printable(value_text(key[0] if len(key) == 1 else key))
