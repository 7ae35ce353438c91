"""Reports how full the outboxes of deduplicated output are, and what a receiver has missed.

See `programs/log/voice.py` and `programs/log/backlog.py`.
"""

from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir.memoization import once_per_key
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.node_status import VoiceStatus

# The ends of the names that a channel of each of these modules has on the wire.
OUTBOX = "Speech.said"
MARKS = "Marks.mark"
ACCEPT = "accept_gaps"


def output_dedup_status(program: ir.Program, evaluator: Evaluator) -> VoiceStatus | None:
    """Return the entry "voice" of a status, or None if the node has no deduplicated channel."""
    senders = _module_paths(program, "limit")
    receivers = _module_paths(program, "missed")
    shared = _module_paths(program, "outbox")
    outboxes: dict[str, list[int]] = {}

    def rows(path: str, collection: str) -> list[Any]:
        return evaluator.contents(f"{path}.{collection}")

    for path in senders:
        if path in shared:
            ends = dict(rows(path, "next"))
            starts = dict(rows(path, "oldest"))
        else:
            ends, starts = (
                {to: number for _, to, number in rows(path, table)} for table in ("sent", "taken")
            )
        for (limit,) in rows(path, "limit"):
            for to, end in ends.items():
                outboxes[to] = max(outboxes.get(to, []), [end - starts.get(to, 0), limit])
    gaps = [row for path in receivers for row in rows(path, "missed")]
    missed = sum(below - first for first, below in gaps)
    return {"outboxes": outboxes, "missed": missed} if senders or receivers else None


def accept_gaps(program: ir.Program, evaluator: Evaluator) -> bool:
    """Let the next tick forget the node's gaps.  Return whether it has any."""
    paths = [path for path in _module_paths(program, "missed") if evaluator.count(f"{path}.missed")]
    for path in paths:
        evaluator.insert(f"{path}.{ACCEPT}", [(True,)])
    return bool(paths)


def gap_acceptance_inputs(program: ir.Program) -> list[str]:
    """Return the inputs through which an operator accepts gaps."""
    return [f"{path}.{ACCEPT}" for path in _module_paths(program, ACCEPT)]


def _module_paths(program: ir.Program, collection: str) -> list[str]:
    """Return the paths of the deduplication modules that have a collection of this name."""
    find = partial(_find_module_paths, program, collection)
    return once_per_key(program, (_module_paths, collection), find)


def _find_module_paths(program: ir.Program, collection: str) -> list[str]:
    names = {declaration.name for declaration in program.collections}
    said = (
        declaration.name
        for declaration in program.collections
        if declaration.wire.endswith((OUTBOX, MARKS))
    )
    return [path for name in said if f"{(path := name.rpartition('.')[0])}.{collection}" in names]
