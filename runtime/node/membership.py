"""The collections with which a runtime and an operator change the replicas of a log.

`programs/log/membership.py` and `programs/log/versions.py` declare them, and say what they mean.
"""

from __future__ import annotations

from bloomish import ir

NEW_DISK = "new_disk"
"""Gets one row, with a name that no other disk has, before the first tick on an empty disk.

Only the nodes that found a cluster do not get it.
"""
ADD, REMOVE = "add", "remove"
"""Get a row for every replica that an operator adds or removes."""
RUNS, OFFERS = "runs", "offers"
"""Get the version of the program that a node runs, and the newest one that it has."""
INPUTS = (NEW_DISK, ADD, REMOVE, RUNS, OFFERS)
ROLL = "roll"
"""Has one row: the epoch, with its replicas and the version that applies its commands."""
FOUNDERS, MEMBERS = "replicas", "members"
"""Have the nodes of the first epoch, and those of the current one."""
NEWEST = "newest"
"""Has one row: 0, and the version that was offered last."""
SWITCH, ABLE, DEMANDED = "switch", "able", "demanded"
"""Have the version that a node should run, those that it can run, and the one of the log."""


def log_prefixes(program: ir.Program) -> list[str]:
    """Return how the names of each log's collections begin: "" if the program inherits the log."""
    names = {collection.name for collection in program.collections}
    prefixes = {f"{guard.scope}." if guard.scope else "" for guard in program.guards}
    return sorted(prefix for prefix in prefixes if prefix + NEW_DISK in names)


def membership_inputs(program: ir.Program, *names: str) -> tuple[str, ...]:
    """Return the collections with these names, one for each log of the program."""
    return tuple(prefix + name for prefix in log_prefixes(program) for name in names)
