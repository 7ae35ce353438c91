"""Tells what a node keeps for its own rules from what a plan keeps only for its messages.

A plan gives every node FIFO channels and a queue, unless it knows that they are not needed.  Such
a queue has a path that begins with `serial`, and holds only arrivals that have not had their turn
yet.  A node with nothing else on its disk may run without one, and may come back with an empty one.
"""

from bloomish.ir.inserted_waits import outermost_path
from bloomish.ir.memoization import once_per_program
from bloomish.ir.nodes import Collection, Program
from bloomish.ir.rule_origins import ORDER

SERIAL = "serial"


def is_serial_queue(path: str) -> bool:
    return path.partition("_")[0].rstrip("0123456789") == SERIAL


@once_per_program
def serial_queues(program: Program) -> frozenset[str]:
    """Return the paths of the inserted queues that only let a node take one message at a time."""
    heads = (rule.head for rule in program.rules if rule.origin == ORDER)
    paths = {outermost_path(head) for head in heads if head.endswith(".submit")}
    return frozenset(filter(is_serial_queue, paths))


def own_durable_tables(program: Program) -> list[Collection]:
    """Return the durable tables, without those of serial queues."""
    queues = serial_queues(program)
    return [
        collection
        for collection in program.collections
        if collection.kind == "table" and collection.durable
        if outermost_path(collection.name) not in queues
    ]


def is_stored(collection: Collection) -> bool:
    """Return whether the rows of a table or a channel are written to a disk."""
    return collection.durable and not collection.for_reads
