"""The keys with which a node's status tells what its failing rules have cost."""

from collections.abc import Sequence
from typing import Any

from bloomish import ir
from bloomish.checks.change_log_lookup import declared_change_logs
from bloomish.ir.pipe_collection_names import STALE_KEYS, UNKNOWN_KEY, UNREADABLE_KEYS
from bloomish.ir.text import value_text
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow
from bloomish.runtime.network.node_status import StaleKeysStatus, Status
from bloomish.runtime.node.recovery.dropped_rows import printable
from bloomish.runtime.node.recovery.node_recovery import NodeRecovery

NAMED_KEYS = 3
"""How many stale keys of a collection the status names."""


def add_recovery_keys(
    status: Status, program: ir.Program, evaluator: Evaluator, recovery: NodeRecovery
) -> None:
    """Add each key that has something to report."""
    rejected = recovery.rejected_rows.rows
    if dropped := recovery.dropped_rows.status(rejected):
        status["dropped_rows"] = dropped
    if stale := _stale_key_statuses(evaluator):
        status["stale_keys"] = stale
    if changes := _count_rejected_changes(program, rejected):
        status["rejected_changes"] = changes
    if views := recovery.suspended.views:
        status["suspension_reasons"] = {view: str(recovery.windows.explain(view)) for view in views}


def _stale_key_statuses(evaluator: Evaluator) -> list[StaleKeysStatus]:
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


def _count_rejected_changes(program: ir.Program, rejected: Sequence[RejectedRow]) -> int:
    """Return how many rejected rows are changes whose stale keys the node keeps."""
    if not (rejected and any(collection.name == STALE_KEYS for collection in program.collections)):
        return 0
    change_logs = declared_change_logs(program)
    return sum(row.collection in change_logs for row in rejected)


def _key_text(key: tuple[Any, ...]) -> str:
    return printable(value_text(key[0] if len(key) == 1 else key))
