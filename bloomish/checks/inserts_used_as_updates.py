"""Warns of `<+` in place of an update.

    stock(item, n + 1) <+ restock(item) & stock(item, n)

The rule has just read a row with this key, and `<+` does not replace it.  A subclass may add the
deletion, so the warning holds only for a class that is run or checked itself.
"""

from collections.abc import Iterator

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.walk import atoms_of


def conflicting_insert_warnings(program: ir.Program) -> Iterator[Diagnostic]:
    """Yield a warning for each rule that inserts a second row under a key that it has read."""
    tables = {table.name: table for table in program.collections if table.kind == "table"}
    for rule in program.rules:
        if rule.op != "<+" or rule.origin or rule.head not in tables:
            continue
        table = tables[rule.head]
        changed = _changed_columns(rule, table)
        if not changed or _may_delete_old_row(program, rule):
            continue
        fix = "write `<+-`, which replaces the row"
        has_lattice = any(isinstance(column.type, ir.Lattice) for column in table.columns)
        if program.service is not None and not has_lattice:
            key = ", ".join(column.name for column in table.columns if column.key)
            values = ", ".join(f"{name}=..." for name in changed)
            fix += f"; or `{table.name}({key}).set({values}) <+ ...`"
        yield Diagnostic(
            "insert-as-update",
            rule.span,
            f"this rule inserts a row into `{table.name}` under a key that it has just read "
            f"there, so each change of `{changed[0]}` is a key conflict",
            fix,
        )


def _changed_columns(rule: ir.Rule, table: ir.Collection) -> list[str]:
    """Return the columns that do not merge, and in which the head differs from the row it read."""
    key_size = sum(column.key for column in table.columns)
    differences = [
        [
            column.name
            for column, old, new in zip(table.columns, atom.args, rule.args, strict=True)
            if old != new and not isinstance(column.type, ir.Lattice)
        ]
        for atom in atoms_of(rule)
        if atom.collection == table.name and not atom.negated and atom.at is None
        if key_size and atom.args[:key_size] == rule.args[:key_size]
    ]
    return min(differences, key=len, default=[])


def _may_delete_old_row(program: ir.Program, insert: ir.Rule) -> bool:
    """Return whether another rule may delete from the table in the same call or tick."""
    deletions = [
        rule for rule in program.rules if rule.head == insert.head and rule.op in ("<-", "<+-")
    ]
    if program.service is not None:
        names = {rule.name for rule in deletions}
        return any(
            insert.name in operation.rules and not names.isdisjoint(operation.rules)
            for operation in program.service.operations
        )
    events = {event.name for event in program.collections if event.kind in ("input", "channel")}
    triggers = _read_in_same_tick(program, insert) & events
    for deletion in deletions:
        needed = {atom.collection for atom in atoms_of(deletion) if not atom.negated} & events
        if not needed or not triggers or needed & triggers:
            return True
    return False


def _read_in_same_tick(program: ir.Program, rule: ir.Rule) -> set[str]:
    """Return the collections that a rule reads, also through `<=` rules."""
    names = {atom.collection for atom in atoms_of(rule)}
    while True:
        deriving = (other for other in program.rules if other.op == "<=" and other.head in names)
        read = {atom.collection for other in deriving for atom in atoms_of(other)}
        if read <= names:
            return names
        names |= read
