"""What a `protocol(...)` promises, and about which rules.

A promise is about the collections that it names, and about the rules of its own class.  The logs
and seals that come with bloomish promise more, because they are model-checked.  This file names the
collections through which a program talks to them.
"""

from pathlib import Path

from bloomish import ir
from bloomish.analysis.shipped_programs import is_library_file, is_tested_with_protocol
from bloomish.notation.printer_layout import INSERTED

Promise = ir.Guard | ir.Assume | ir.FunctionDecl | ir.LatticeDecl | ir.Collection
"""A statement of the program that a proof may rely on.  A collection stands for the promise that
its maps never get equal keys of different types: see `Place.has_any_keyed_map`."""

ONE_SLOT = "one slot per tick"
"""A module that has this text in `protocol(by=...)` promises that each of its logs delivers at most
one slot per tick."""

# --- a shipped log
SUBMITTED = ("submit", "keep")
"""The log delivers no other commands than the rows of these collections, at any role."""
SUBMISSION = "submission"
"""The channel that brings submitted commands to the log.  The replicas agree no matter who sends on
it."""
BUSY = "busy"
"""The log delivers nothing in a tick in which this collection has a row."""
STEERING = ("inserted_command", "abandoned_rank")
"""The collections by which one replica adds commands to a round or leaves them out, without telling
the other replicas."""
TOUCHED = "touched"
"""The collection with the keys that each command touches.  If a rule fills it, several commands may
share a tick."""
INSTALLED = "installed"
"""The collection in which a snapshot arrives.  A snapshot is the state of another replica after the
commands up to some slot."""
COPYING = "imaged"
"""The collection that has a row in each tick in which the log makes a snapshot."""
SAVED = "part"
"""The collection with the rows that go into a snapshot."""

# --- shipped output deduplication
SAID = "say"
"""The collection with the rows that a replica sends.  The receiver takes its messages one by one,
whichever rows they hold.  The sender states no promise of its own."""

# --- a shipped seal
GIVEN = ("give", "send")
"""The collections with the rows to seal.  The seal accepts a row until the tick in which `ENDS`
lists the row's part, that tick included."""
ENDS = "ends"
"""The collection that lists the parts of a stream for which this node has no more rows."""
PEERS = "peers"
"""A seal that has this collection detects termination: it also accepts rows that are derived from
its own rows."""
AWAITED = ("producers", PEERS)
"""The collections that list the nodes which must end a part.  The seal does not wait for the rows
of other nodes."""
TOLD = "consumers"
"""The collection that lists the nodes which are told when a part ends."""
ITEM = "item"
"""The channel on which the rows travel."""


def is_shipped(guard: ir.Guard) -> bool:
    """Return whether a protocol comes with bloomish."""
    return is_library_file(guard.span.file)


def is_shipped_seal(guard: ir.Guard) -> bool:
    """Return whether a promise is that of a module in `programs/protocols/sealing.py`."""
    return bool(guard.sealed) and is_shipped(guard) and Path(guard.span.file).stem == "sealing"


def embedded_name(guard: ir.Guard, name: str) -> str:
    """Return the name that a collection of a module has in the program that embeds it."""
    return f"{guard.scope}.{name}" if guard.scope else name


def is_within(name: str, guard: ir.Guard) -> bool:
    """Return whether a collection is under the path at which a protocol is embedded."""
    return not guard.scope or name.startswith(f"{guard.scope}.")


def covers_rule(guard: ir.Guard, rule: ir.Rule) -> bool:
    """Return whether a protocol's promise covers a rule, because its class states or embeds it.

    A shipped protocol also covers the shipped rules that it is tested with, and the rules that
    `coordinate` inserts under its path.  If a program was not written as classes, the path alone
    decides.
    """
    if not is_within(rule.head, guard):
        return False
    inserted = bool(guard.scope) and rule.origin.startswith(INSERTED)
    if is_shipped(guard) and (inserted or is_tested_with_protocol(rule.span.file, guard.span.file)):
        return True
    classes = guard.span.protocols
    return not classes or any(name in classes for name in rule.span.protocols)
