"""Which calls read which tables stale.

Stale rows may decide only refusals, and the log decides each refusal again.  So all that can differ
from one machine is a call that succeeds although newer rows would refuse it.
"""

from __future__ import annotations

from collections.abc import Iterable

from bloomish import ir
from bloomish.ir.service import ANSWER, Written, part
from bloomish.ir.walk import atoms_of


def stale_writes(service: Written, operation: str) -> list[str]:
    """Return the stale tables that an operation writes.  It is ordered if there are any."""
    written = {write[0] for write in map(service.write_of, service.rules_of(operation)) if write}
    return [table for table, _ in service.service.stale if table in written]


def stale_reads(service: Written, operation: str) -> dict[str, float]:
    """Return the tables that a call may read stale, each with its bound in seconds."""
    declared = service.operations[operation]
    if declared.kind not in ("operation", "query") or stale_writes(service, operation):
        return {}
    rules = service.rules_of(operation)
    read = _below(service, rules, rules)
    if declared.kind == "operation":
        results = (r for r in rules if service.write_of(r) or r.head == part(operation, ANSWER))
        read -= _below(service, rules, results)
    return {table: seconds for table, seconds in service.service.stale if table in read}


def _below(service: Written, own: list[ir.Rule], rules: Iterable[ir.Rule]) -> set[str]:
    """Return the tables that some rules of an operation depend on.  `own` are all of its rules."""
    names = list(dict.fromkeys(one.collection for rule in rules for one in atoms_of(rule)))
    for name in names:
        deriving = (rule for rule in own if rule.head == name and rule.op == "<=")
        read = dict.fromkeys(one.collection for rule in deriving for one in atoms_of(rule))
        names += [one for one in read if one not in names]
    return set[str]().union(*map(service.tables_below, names))
