"""Lets a node reject an insert that makes a lattice value too large to be sent or stored.

While all is well, a peer gets only the increases of a value.  So nothing else would notice that the
value fits no frame, until a restart needs all of it.  A table that peers fetch travels in parts.

Only the node's own inserts are refused.  A peer has already acknowledged the rows that it sends.
"""

from collections import defaultdict
from functools import partial

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.memoization import once_per_key
from bloomish.ir.walk import atoms_of
from bloomish.lattices.value_sizes import is_unbounded
from bloomish.runtime.evaluate.evaluator import MIB, RowLimit
from bloomish.runtime.node.catch_up.merge_rules import Sharing
from bloomish.runtime.node.step.durable_delivery import LARGEST

SENT = LARGEST - 1024
"""The bytes of a row, so that there is room for the frame around it."""
STORED = 128 * MIB
"""SQLite stores at most 1,000,000,000 bytes, and JSON needs up to six for a byte of a message."""
FIX = "give each element its own row, or spread the elements over several keys"


def growth_limits(program: ir.Program, sharing: Sharing) -> list[RowLimit]:
    """Return the limits for the channels and durable tables whose values can grow."""
    mirrors = frozenset(table.mirror for table in sharing.tables)
    return once_per_key(program, ("growth limits", mirrors), partial(_limits, program, mirrors))


def _limits(program: ir.Program, mirrors: frozenset[str]) -> list[RowLimit]:
    declared = {one.name: one for one in program.collections}
    sources = defaultdict[str, set[str]](set)
    for rule in program.rules:
        read = (declared[atom.collection] for atom in atoms_of(rule) if not atom.negated)
        sources[rule.head] |= {one.name for one in read if one.kind != "channel"}
    limits = []
    for name, one in declared.items():
        if not any(is_unbounded(column.type) for column in one.columns):
            continue
        # The node itself fills the inputs of protocols, whose names have a prefix.
        inputs = [
            source
            for source in reachable_from([name], lambda name: sorted(sources[name]))
            if declared[source].kind == "input" and source.isidentifier()
        ]
        if one.kind == "table" and one.durable:
            limits.append(RowLimit(name, True, inputs, STORED, _message(name, "stored", STORED)))
        elif one.kind == "channel" and (wire := one.wire or name) not in mirrors:
            limits.append(RowLimit(wire, False, inputs, SENT, _message(name, "sent", SENT)))
    return limits


def _message(name: str, verb: str, size: int) -> str:
    what = f"a row of `{name}` would have more than {size:,} bytes, and could not be {verb}"
    return str(Message(what, FIX))
