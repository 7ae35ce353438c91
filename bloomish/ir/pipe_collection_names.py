"""The names of the collections that a node adds for sources and sinks, and the way to a sink."""

from collections.abc import Mapping
from dataclasses import replace

from bloomish import ir
from bloomish.ir.inserted_waits import flatten_name
from bloomish.ir.walk import atoms_of

PIPES = "stream_pipes"
"""The path of all these collections.  `analysis/coordination/templates/pipes.py` has the rules."""
MOVED = f"{PIPES}.moved"
POSITIONS = f"{PIPES}.positions"
DECLARE_IDLE = f"{PIPES}.declare_idle"
IDLE = f"{PIPES}.idle"
NEW_REJECTED_RECORDS = f"{PIPES}.put_aside"
ASIDE = f"{PIPES}.aside"
UNREADABLE = f"{PIPES}.unreadable"
UNREADABLE_KEYS = f"{PIPES}.unreadable_keys"
MOST_REJECTED_RECORDS = 1_000
"""How many of the rows that were rejected or dropped a node keeps."""
DROPPING = f"{PIPES}.dropping"
"""The path of the collections for the rows that a node drops."""
DROP = f"{DROPPING}.drop"
DROPPED = f"{DROPPING}.dropped"
DROP_COUNTS = f"{DROPPING}.counts"
BLAME = f"{DROPPING}.blame"
POSTPONE = f"{DROPPING}.postpone"
REPLAYED = f"{DROPPING}.replayed"
STALE_KEYS = f"{PIPES}.stale_keys"
"""The keys whose latest change has not applied: see `node/recovery/change_rules.py`."""
UNKNOWN_KEY = ()
"""Stands for the keys of a change that names none, such as a TRUNCATE."""
ACCEPT_STALE_KEYS = f"{PIPES}.accept_stale_keys"
"""The input with which an operator accepts all stale keys that a collection has now."""


def outbox_path(output: str) -> str:
    """Return the path of the collections that keep the results of an output for its sink."""
    return f"{PIPES}.sink_{flatten_name(output)}"


def owned_keys_table(output: str) -> str:
    """Return the table with the keys for which a node has had a result of an output."""
    return f"{outbox_path(output)}.keys"


def is_sink_counter(table: str) -> bool:
    """Return whether a table only counts results or dropped rows, so an upgrade may drop it."""
    is_of_sink = table.startswith(outbox_path("")) and not table.endswith(".waiting")
    return is_of_sink or table in (DROP_COUNTS, STALE_KEYS)


def with_durable_sink_paths(programs: Mapping[str, ir.Program]) -> Mapping[str, ir.Program]:
    """Make each table and channel durable on which a sink depends, so that a kill loses no result.

    `programs` has the program of each role.  A protocol's own collections stay as they are.
    """
    places = {
        (role, collection.name): ("", collection.wire or collection.name)
        if collection.kind == "channel"
        else (role, collection.name)
        for role, program in programs.items()
        for collection in program.collections
    }
    needed = {
        (role, collection.name)
        for role, program in programs.items()
        for collection in program.collections
        if collection.sink
    }
    if not needed:
        return programs
    edges = {
        (places[role, rule.head], places[role, atom.collection])
        for role, program in programs.items()
        for rule in program.rules
        for atom in atoms_of(rule)
    }
    while more := {read for head, read in edges if head in needed} - needed:
        needed |= more
    for (role, name), place in places.items():
        if any(
            not guard.scope or name.startswith(f"{guard.scope}.") for guard in programs[role].guards
        ):
            needed.discard(place)

    def results_collection(role: str, collection: ir.Collection) -> ir.Collection:
        is_needed = (
            collection.kind in ("table", "channel") and places[role, collection.name] in needed
        )
        return replace(collection, durable=True) if is_needed else collection

    return {
        role: replace(
            program,
            collections=tuple(
                results_collection(role, collection) for collection in program.collections
            ),
        )
        for role, program in programs.items()
    }
