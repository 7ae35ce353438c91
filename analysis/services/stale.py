"""Which calls read which tables stale.

Stale rows may only decide whether a call is refused, and the log checks each refusal again.  So the
only difference from a single machine is that a call may succeed although newer rows would refuse
it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.checks.caller import CALLER
from bloomish.ir.service import ANSWER, REFUSE, Written, part
from bloomish.ir.walk import atoms_of, walk


def stale_writes(service: Written, operation: str) -> list[str]:
    """Return the stale tables that an operation writes.

    If there are any, the operation is ordered.
    """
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


def revocation_warnings(service: Written) -> Iterator[str]:
    """Yield a warning for each table of permissions that a query may read at any age."""
    if service.service.partition is not None:  # there, each query goes through a log
        return
    queries: dict[str, list[str]] = {}
    for name, operation in service.operations.items():
        if operation.kind == "query" and operation.has_caller:
            for table in sorted(_permissions(service, name) - {*dict(service.service.stale)}):
                queries.setdefault(table, []).append(name)
    for table, names in queries.items():
        yield (
            f"the refusals of {', '.join(names)} depend on caller() and on the table {table}, "
            "which is not stale. A replica that is cut off answers a revoked user without any "
            f"bound\n  help: declare `{table} = table(...).stale(seconds=10)`"
        )


def _permissions(service: Written, query: str) -> set[str]:
    """Return the tables that hold a query's permissions.

    These are the tables read by the query's `refuse` rules that use the caller.  If such a rule
    reads a table that is declared stale, the age of that table is bounded.  The rule's other tables
    then count only if the rule looks up the caller in them.  For example, a table that only gives
    the room of a message holds no permissions.
    """
    own, found = service.rules_of(query), set[str]()
    for refusal in (rule for rule in own if rule.head == part(query, REFUSE)):
        read = _read(own, [refusal])
        rules = [refusal, *(rule for rule in own if rule.head in read)]
        if not any(CALLER in walk(rule) for rule in rules):
            continue
        names = read
        if not _below(service, own, [refusal]).isdisjoint(dict(service.service.stale)):
            atoms = (one for rule in rules for one in atoms_of(rule))
            names = [one.collection for one in atoms if CALLER in one.args]
        found.update(*map(service.tables_below, names))
    return found


def _below(service: Written, own: list[ir.Rule], rules: Iterable[ir.Rule]) -> set[str]:
    """Return the tables that some rules of an operation depend on.  `own` are all of its rules."""
    return set[str]().union(*map(service.tables_below, _read(own, rules)))


def _read(own: list[ir.Rule], rules: Iterable[ir.Rule]) -> list[str]:
    """Return the collections that some rules read, also through scratches of their operation."""
    names = list(dict.fromkeys(one.collection for rule in rules for one in atoms_of(rule)))
    for name in names:
        deriving = (rule for rule in own if rule.head == name and rule.op == "<=")
        read = dict.fromkeys(one.collection for rule in deriving for one in atoms_of(rule))
        names += [one for one in read if one not in names]
    return names
