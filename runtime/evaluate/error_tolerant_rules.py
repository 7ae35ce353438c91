"""Finds the *lenient* rules, which skip a match that they cannot compute instead of failing.

These are the rules with which the leader looks for due rows, so one bad row does not stop a timer.
Under `notin` or an aggregate, a missing match could wrongly make a row due.  So the rules there
are not lenient, and fail the whole search.
"""

from bloomish import ir
from bloomish.ir.memoization import once_per_program
from bloomish.ir.service_structure import DUE_ROWS, SCANNING
from bloomish.ir.variable_binding import is_positive

LENIENT = "-lenient "
"""The name prefix with which a simulation makes a rule lenient."""


@once_per_program
def lenient_rules(program: ir.Program) -> frozenset[str]:
    """Return the names of the lenient rules.  No node of a `Program` has any."""
    rules = [
        rule for rule in program.rules if rule.head == DUE_ROWS or rule.head.startswith(SCANNING)
    ]
    # The `wanted*` rules compute which stored rows another rule reads.  They may always skip a
    # match, because the reading rule fails on the same match and so never needs those rows.
    found = [rule for rule in rules if rule.head.rpartition(".")[2].startswith("wanted")]
    found += (rule for rule in program.rules if rule.name.startswith(LENIENT))
    heads = [DUE_ROWS] if program.service else []
    for head in heads:
        for rule in rules:
            if rule.head != head or rule in found:
                continue
            if not any(isinstance(arg, ir.Aggregate) for arg in rule.args):
                found.append(rule)
                read = (atom.collection for atom in filter(is_positive, rule.body))
                heads += [name for name in dict.fromkeys(read) if name not in heads]
    return frozenset(rule.name for rule in found)
