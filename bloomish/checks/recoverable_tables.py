"""Which tables a replica can get again from the others, if a crash loses their last rows.

A decided command is on the disks of a majority.  So a replica can answer a client before it writes
the command and its effects to its own disk.  After a crash, it applies the command again.
"""

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES, is_volatile
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.ir.memoization import once_per_program
from bloomish.ir.walk import atoms_of

NUMBERING = "one number for each command"
"""The promise of the senders in `programs/log/ordering.py`."""


@once_per_program
def regained_tables(program: ir.Program) -> frozenset[str]:
    """Return the durable tables that derive from the collections in `protocol(regained=...)`."""
    named = {name for guard in program.guards for name in (*guard.ordered, *guard.regained)}
    # After a crash, a queue does not deliver its volatile commands again, such as those of timers.
    heads = (rule.head for rule in program.rules)
    forgetful = tuple(head.removesuffix("volatile") for head in heads if head.endswith(".volatile"))
    named = {name for name in named if not name.startswith(forgetful)}
    if not named:
        return frozenset()
    regained = {
        collection.name for collection in program.collections if collection.kind not in SOURCES
    } | named
    rules = [rule for rule in program.rules if rule.head not in named]
    regained -= {rule.head for rule in rules if is_volatile(rule)}
    reads = [(rule.head, {atom.collection for atom in atoms_of(rule)}) for rule in rules]
    while lost := {head for head, read in reads if head in regained and not read <= regained}:
        regained -= lost
    # The other replicas delete a command once this one reports it as applied.  If a crash then
    # took that position back, only a snapshot could help.  So where a snapshot would lose rows,
    # the position must be on disk before the report leaves.
    logs = log_dependents(program)
    regained -= {f"{path}.log.current" for path in logs if not logs[path].snapshot_loses_nothing}
    return frozenset(
        collection.name
        for collection in program.collections
        if collection.durable and collection.name in regained
    )


def log_outboxes(program: ir.Program) -> frozenset[str]:
    """Return the tables in which the shipped senders keep their commands until a log has them.

    A log ignores a command that comes again.  So a crash may undo a removal from such a table.
    """
    senders = {guard.scope for guard in program.guards if NUMBERING in guard.by}
    names = (collection.name for collection in program.collections)
    return frozenset({f"{path}.unsent" for path in senders if path}.intersection(names))
