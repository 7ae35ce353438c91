"""Tells the rows that a log, a queue, a commit or a channel still holds from its bookkeeping.

A table counts as holding rows unless it is listed here.  So a new table of a protocol makes a
migration fail, and loses nothing.
"""

from collections.abc import Container, Iterable

from bloomish import ir
from bloomish.ir.rule_origins import ATOMIC_COMMIT, ORDER, OUTPUT_DEDUPLICATION
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.store.schema_compatibility import durable_tables
from bloomish.runtime.store.upgrade import QUEUE_RECORDS

RECORDS = frozenset(
    (
        *QUEUE_RECORDS,
        *("disk_session", "reserved", "seen", "lows", "log"),
        *("next_number", "life", "over", "answered", "closed", "prepared", "settled"),
        *("next", "oldest", "cursor", "missed", "top", "skipped", "latest", "said", "passed"),
        *("sent", "taken", "dropped", "reported"),
    )
)
"""The tables of queues, logs, commits and output deduplication that only say what has happened."""


def mechanism_tables(program: ir.Program, source: ir.Program) -> set[str]:
    """Return the durable tables of the inserted logs, queues, commits and deduplication."""
    origins = (ORDER, ATOMIC_COMMIT, OUTPUT_DEDUPLICATION)
    paths = {rule.head.partition(".")[0] for rule in program.rules if rule.origin in origins}
    paths -= {collection.name.partition(".")[0] for collection in source.collections}
    return {name for name in durable_tables(program) if "." in name and name.split(".")[0] in paths}


def holding_tables(program: ir.Program, source: ir.Program) -> list[str]:
    """Return those that are empty once every row has taken effect."""
    return sorted(
        name
        for name in mechanism_tables(program, source)
        if ".log." not in name and name.rpartition(".")[2] not in RECORDS
    )


def count_held(rows: Iterable[Row], absent: Container[str]) -> int:
    """Return how many rows such a table holds, apart from the messages for `absent` nodes."""
    return sum(not (isinstance(row[0], str) and row[0] in absent) for row in rows)
