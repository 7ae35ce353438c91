"""Which calls read which tables stale.

Stale rows may only decide whether a call is refused, and the log checks each refusal again.  So the
only difference from a single machine is that a call may succeed although newer rows would refuse
it.
"""

from collections.abc import Iterable, Iterator, Set

from bloomish import ir
from bloomish.checks.caller_identity import CALLER
from bloomish.ir.diagnostics import Diagnostic, is_ignored
from bloomish.ir.service_structure import ANSWER, REFUSE, Written, part_name
from bloomish.ir.walk import atoms_of, conjuncts, variables_of


def stale_writes(service: Written, operation: str) -> list[str]:
    """Return the stale tables that an operation writes.

    If there are any, the operation is ordered.
    """
    written = {
        write[0]
        for write in map(service.table_write_of_rule, service.operation_rules(operation))
        if write
    }
    return [table for table, _ in service.service.stale if table in written]


def stale_reads(service: Written, operation: str) -> dict[str, float]:
    """Return the tables that a call may read stale, each with its bound in seconds."""
    declared = service.operations[operation]
    if declared.kind not in ("operation", "query") or stale_writes(service, operation):
        return {}
    rules = service.operation_rules(operation)
    read = _base_tables(service, rules, rules)
    if declared.kind == "operation":
        results = (
            rule
            for rule in rules
            if service.table_write_of_rule(rule) or rule.head == part_name(operation, ANSWER)
        )
        read -= _base_tables(service, rules, results)
    return {table: seconds for table, seconds in service.service.stale if table in read}


def survives_restart(service: Written, operation: str) -> bool:
    """Return whether a call reads stale tables, and the bounds of all of them survive a restart."""
    tables = stale_reads(service, operation).keys()
    return bool(tables) and tables <= {*service.service.survives_restart}


def revocation_warnings(service: Written, alone: Set[str]) -> Iterator[Diagnostic]:
    """Yield a warning for each table of permissions that a query may read at any age.

    `alone` has the calls that a replica answers alone.  A table from which no rule deletes gets
    the warning, too: an operator can delete its rows, and a new row may be a ban.
    """
    for table, queries in unbounded_permissions(service, skip_ignored=True).items():
        if not (names := [name for name in queries if name in alone]):
            continue
        is_overwritten = any(
            rule.head == table and rule.op in ("<-", "<+-") for rule in service.program.rules
        )
        reason = (
            ""
            if is_overwritten
            else f". No rule deletes from {table}, but `bloomish exec` or a migration can change it"
        )
        writers = ", ".join(
            name
            for name in service.operations
            if name in alone and writes_table(service, name, table)
        )
        yield Diagnostic(
            "unbounded-revocation",
            service.collections[table].span,
            f"the refusals of {', '.join(names)} depend on caller() and on the table {table}, "
            "which is not stale. A replica that is cut off answers a revoked user without any "
            f"bound{reason}",
            f"declare `{table} = table(...).stale(seconds=10)`. A replica that is "
            "cut off then stops answering these queries after 10 s"
            + f", and all calls of {writers} are then ordered"
            * bool(writers),
        )


def unbounded_permissions(service: Written, skip_ignored: bool = False) -> dict[str, list[str]]:
    """Return the tables that grant access to queries and are not stale, each with its queries.

    With `skip_ignored`, a `refuse` rule does not count if its comment answers the warning.
    """
    queries: dict[str, list[str]] = {}
    for name, operation in service.operations.items():
        # With partitions, each query goes through a log.
        if operation.kind == "query" and operation.has_caller and not service.service.partition:
            tables = _permission_tables(service, name, skip_ignored)
            for table in sorted(tables - {*dict(service.service.stale)}):
                queries.setdefault(table, []).append(name)
    return queries


def writes_table(service: Written, operation: str, table: str) -> bool:
    """Return whether an operation writes a table."""
    written = map(service.table_write_of_rule, service.operation_rules(operation))
    return any(write and write[0] == table for write in written)


def _permission_tables(service: Written, query: str, skip_ignored: bool) -> set[str]:
    """Return the tables that grant access to a query: those in which it looks up its caller.

    Only its `refuse` rules count, with the scratches that they read.  A table that only gives the
    room of a message holds no permissions.
    """
    own = service.operation_rules(query)
    refusals = [rule for rule in own if rule.head == part_name(query, REFUSE)]
    if skip_ignored:
        refusals = [rule for rule in refusals if not is_ignored("unbounded-revocation", rule.span)]
    read = collections_read(own, refusals)
    rules = [
        *refusals,
        *(rule for rule in own if rule.head in read),
        *service.transitive_view_rules(read),
    ]
    columns: set[tuple[str, int]] = set()
    while (
        more := {column for rule in rules for column in _caller_columns(service, rule, columns)}
        - columns
    ):
        columns |= more
    return {name for name, _ in columns}.intersection(service.tables)


def _caller_columns(
    service: Written, rule: ir.Rule, known: set[tuple[str, int]]
) -> Iterator[tuple[str, int]]:
    """Yield the columns that a rule compares with the caller, or fills with the caller.

    `known` has such columns of other rules, as (collection, place).
    """
    cells = [((rule.head, place), arg) for place, arg in enumerate(rule.args)]
    cells += (
        ((atom.collection, place), arg)
        for atom in atoms_of(rule)
        for place, arg in enumerate(atom.args)
        if atom.collection not in service.operations
    )
    held = (arg for column, arg in cells if column in known and column[0] not in service.tables)
    names = {CALLER.name}.union(*map(variables_of, held))
    tests: list[frozenset[str]] = []
    for literal in rule.body:
        if isinstance(literal, ir.Condition):
            tests += map(variables_of, conjuncts(literal.test))
        elif not isinstance(literal, ir.Atom):
            tests.append(variables_of(literal))
    while (more := names.union(*(tested for tested in tests if tested & names))) != names:
        names = more
    yield from (column for column, arg in cells if variables_of(arg) & names)


def _base_tables(service: Written, own: list[ir.Rule], rules: Iterable[ir.Rule]) -> set[str]:
    """Return the tables that some rules of an operation depend on.  `own` are all of its rules."""
    return set[str]().union(*map(service.base_tables, collections_read(own, rules)))


def collections_read(own: list[ir.Rule], rules: Iterable[ir.Rule]) -> list[str]:
    """Return the collections that some rules read, also through scratches of their operation."""
    names = list(dict.fromkeys(atom.collection for rule in rules for atom in atoms_of(rule)))
    for name in names:
        deriving = (rule for rule in own if rule.head == name and rule.op == "<=")
        read = dict.fromkeys(atom.collection for rule in deriving for atom in atoms_of(rule))
        names += [read_name for read_name in read if read_name not in names]
    return names
