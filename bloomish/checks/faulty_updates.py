"""Warns of updates that lose a value, or that take it from the wrong row.

    users(id=k, name=name) <+- rename(k, name) & users(id=k)

This rule resets each column of `users` that has a default.

    stock(item).set(n=n + 1) <+ restock(item) & stock(n=n)

This rule reads the `n` of every item.
"""

from collections import Counter
from collections.abc import Container, Iterator

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import CALLER
from bloomish.ir.walk import atoms_of, mentions, variables_of, walk_expressions


def reset_column_warnings(
    rule: ir.Rule, table: ir.Collection, omitted: Container[str]
) -> Iterator[Diagnostic]:
    """Yield a warning if a rule replaces a row that it has read, and resets `omitted` columns."""
    key = _written_key(rule, table)
    old_rows = [atom.args for atom in _own_table_atoms(rule) if atom.args[: len(key)] == key]
    if not key or not old_rows or rule.sets:
        return
    changed = [
        column.name
        for index, column in enumerate(table.columns)
        if all(row[index] != rule.args[index] for row in old_rows)
    ]
    if reset := [name for name in changed if name in omitted]:
        fix = f"give `{reset[0]}` a value in the head"
        values = ", ".join(f"{name}=..." for name in changed if name not in omitted)
        if values and not any(isinstance(column.type, ir.Lattice) for column in table.columns):
            key_names = ", ".join(
                "caller()" if arg == CALLER else column.name
                for column, arg in zip(table.columns, key, strict=False)
            )
            update = f"{table.name}({key_names}).set({values}) <+ ..."
            fix = f"write `{update}`, which keeps the other columns; or {fix}"
        names = ", ".join(f"`{name}`" for name in reset)
        yield Diagnostic(
            "reset-column",
            rule.span,
            f"this rule replaces a row of `{table.name}` that it has read, but its head leaves "
            f"out {names}, so the default overwrites the stored value",
            fix,
        )


def unbound_key_warnings(rule: ir.Rule, table: ir.Collection) -> Iterator[Diagnostic]:
    """Yield a warning if a rule computes the new value of one row from every row of its table."""
    key = _written_key(rule, table)
    key_variables = {name for arg in key for name in variables_of(arg)}
    # A table whose key is a constant may have only one row.  An aggregate is meant to read many.
    if not key_variables or mentions(rule, ir.Aggregate):
        return
    value_variables = {
        name
        for column, arg in zip(table.columns, rule.args, strict=True)
        if not column.key and not isinstance(column.type, ir.Lattice)
        for name in variables_of(arg)
    }
    uses = Counter(
        part for item in rule.body for part in walk_expressions(item) if isinstance(part, ir.Var)
    )
    for atom in _own_table_atoms(rule):
        variables = variables_of(atom)
        reads_every_row = all(
            isinstance(arg, ir.Wild) or (isinstance(arg, ir.Var) and uses[arg] == 1)
            for arg in atom.args
        )
        if reads_every_row and variables & value_variables and not variables & key_variables:
            given = ", ".join(f"{column.name}=..." for column in table.columns if column.key)
            yield Diagnostic(
                "open-key",
                rule.span,
                f"this rule changes one row of `{table.name}`, but takes "
                f"`{min(variables & value_variables)}` from every row, because the body leaves "
                "the key open",
                f"give `{table.name}` the same key in the body as in the head: `{given}`",
            )


def same_value_warnings(
    rule: ir.Rule, table: ir.Collection, calls: Container[str]
) -> Iterator[Diagnostic]:
    """Yield a warning if one variable is a parameter, and the old and the new value of a `set`."""
    key = _written_key(rule, table)
    given = {arg for atom in atoms_of(rule) if atom.collection in calls for arg in atom.args}
    old_rows = [atom.args for atom in _own_table_atoms(rule) if atom.args[: len(key)] == key]
    for place, (column, new) in enumerate(zip(table.columns, rule.args, strict=True)):
        is_set = column.name in rule.sets and isinstance(new, ir.Var) and new in given - {CALLER}
        if is_set and any(row[place] == new for row in old_rows):
            yield Diagnostic(
                "never-fires",
                rule.span,
                f"this rule sets `{column.name}` only if the row has the new value already",
                f"give the old `{column.name}` another variable, or leave it out of the body",
            )


def _written_key(rule: ir.Rule, table: ir.Collection) -> tuple[ir.HeadArg, ...]:
    """Return the key of the row that a rule replaces, or () if the rule is no update."""
    if rule.op != "<+-" or table.kind != "table":
        return ()
    return rule.args[: sum(column.key for column in table.columns)]


def _own_table_atoms(rule: ir.Rule) -> list[ir.Atom]:
    """Return the literals that read current rows of the table that a rule writes."""
    return [
        atom
        for atom in atoms_of(rule)
        if atom.collection == rule.head and not atom.negated and atom.at is None
    ]
