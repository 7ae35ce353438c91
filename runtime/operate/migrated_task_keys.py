"""Finds the tasks whose keys a migration or an edited function can change, from the rules alone.

The key of a task's work is a hash of its `due` row.  Work may be under way when the replicas switch
to a new version, even if no row was due at the check.  A provider then gets that work twice.
"""

from collections.abc import Collection, Iterator

from bloomish import ir
from bloomish.ir.migrations import new_migrations, old_tables, stored_name, written_table
from bloomish.ir.service_structure import DUE, Written, part_name, source_services
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions

Place = tuple[str, int]
"""A collection, and the position of one of its columns."""


def rekeyed_tasks(old: ir.Program, new: ir.Program, edited: Collection[str] = ()) -> Iterator[str]:
    """Yield each task whose `due` rows get a value from a new migration or `edited` function."""
    if (services := source_services(old, new)) is None:
        return
    before, after = services
    for name, task in before.operations.items():
        if not task.function or name not in after.operations:
            continue
        read = _source_columns(after, part_name(name, DUE))
        if functions := sorted(_computing_functions(after, read).intersection(edited)):
            yield (
                f"{name} may get other keys for work that is due at the switch, because its `due` "
                f"rows have a value of {', '.join(functions)}"
            )
        for migration in new_migrations(old, new):
            if changed := sorted(read.intersection(_computed_columns(migration, before, after))):
                names = (
                    f"{table}.{after.collections[table].columns[at].name}" for table, at in changed
                )
                yield (
                    f"{name} gets other keys for work that is due at the switch, because the "
                    f"migration `{migration.name}` computes {', '.join(names)}"
                )


def _computing_functions(service: Written, places: set[Place]) -> set[str]:
    """Return the functions that may compute a value of these columns, as far as they are views."""
    found: set[str] = set()
    for name, at in places:
        for rule in service.views.get(name, ()):
            bound = {arg for atom in atoms_of(rule) if not atom.negated for arg in atom.args}
            if not (isinstance(value := rule.args[at], ir.Var) and value in bound):
                calls = (expr for expr in walk_expressions(rule) if isinstance(expr, ir.Call))
                found.update(call.function for call in calls)
    return found


def _source_columns(service: Written, view: str) -> set[Place]:
    """Return the columns whose values can reach a view."""
    places = [(view, at) for at in range(len(service.collections[view].columns))]
    for name, at in places:  # the list grows while it is read
        for rule in service.views.get(name, ()):
            places += _columns_read_for(rule, rule.args[at]).difference(places)
    return set(places)


def _columns_read_for(rule: ir.Rule, value: ir.HeadArg) -> set[Place]:
    """Return the columns of a rule's body that a value of its head is computed from."""
    cells = [
        ((atom.collection, at), arg)
        for atom in atoms_of(rule)
        for at, arg in enumerate(atom.args)
        if not atom.negated
    ]
    wanted = variables_of(value)
    bound = {arg.name for _, arg in cells if isinstance(arg, ir.Var)}
    # An aggregate depends on all rows, and an equation may bind a variable to any other one.
    if isinstance(value, ir.Aggregate):
        return {place for place, _ in cells}
    wanted = wanted if wanted <= bound else variables_of(rule)
    return {place for place, arg in cells if not wanted.isdisjoint(variables_of(arg))}


def _computed_columns(migration: ir.Migration, before: Written, after: Written) -> Iterator[Place]:
    """Yield the columns that a migration fills with anything but their own old values."""
    shapes = {table.name: table for table in old_tables(migration)}
    for rule in migration.rules:
        if (name := written_table(after.service, rule.head)) not in after.tables:
            continue
        table = after.collections[name]
        atoms = [atom for atom in atoms_of(rule) if not atom.negated]
        own = [atom for atom in atoms if atom.collection in shapes]
        if name in before.tables:  # otherwise the rows move here from another table
            own = [atom for atom in own if stored_name(atom.collection) == name]
        copied = {
            (column.name, column.type, arg)
            for atom in own * (len(own) == 1)
            for column, arg in zip(shapes[atom.collection].columns, atom.args, strict=True)
        }
        for at, (column, arg) in enumerate(zip(table.columns, rule.args, strict=True)):
            if (column.was or column.name, column.type, arg) not in copied:
                yield name, at
