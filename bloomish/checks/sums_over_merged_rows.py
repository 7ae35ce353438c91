"""Warns of a total that is too small, because equal rows have merged before it.

amounts(user, n) <= orders(_, user, n)       # two orders of 5 become one row
total(user, sum_(n)) <= amounts(user, n)
"""

from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import location_text
from bloomish.ir.service_structure import ADD, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of


def lost_duplicate_warnings(program: ir.Program, rules: Iterable[ir.Rule]) -> Iterable[Diagnostic]:
    """Return a warning for each of these rules whose total misses rows that have merged."""
    counters = program.service.counters if program.service else ()
    adds = {part_name(counter.name, ADD) for counter in counters}
    found: dict[tuple[str, int], Diagnostic] = {}
    kinds = {collection.name: collection.kind for collection in program.collections}
    for rule in rules:
        if table := _table_counted_row_by_row(program, rule):
            found[rule.span.file, rule.span.line] = Diagnostic(
                "merged-rows",
                rule.span,
                f"this `count()` is always 1, because `{table}` keeps equal rows only once",
                f"give `{table}` a column that tells its rows apart, such as an id",
            )
        sums = [arg.value for arg in rule.args if isinstance(arg, ir.Aggregate) and arg.kind.is_sum]
        values: list[ir.HeadArg] = [value for value in sums if value is not None]
        values += rule.args[-1:] if rule.head in adds and not sums else ()
        for arg in values:
            for merge in _deduplicating_rules(program, rule, arg, set()):
                merging, dropped = merge
                warning = Diagnostic(
                    "merged-rows",
                    rule.span,
                    f"{'`sum_`' if sums else '`add`'} sees equal rows of the {kinds[merging.head]} "
                    f"`{merging.head}` only once, because the rule at "
                    f"{location_text(merging.span)} drops {dropped}",
                    f"give `{merging.head}` a column for {dropped}, so that each match has a "
                    "row of its own",
                )
                found.setdefault((rule.span.file, rule.span.line), warning)
    return found.values()


def _table_counted_row_by_row(program: ir.Program, rule: ir.Rule) -> str:
    """Return the table that a rule counts, if each of its rows is a group of its own."""
    atoms = [*filter(is_positive, rule.body)]
    is_counted = ir.Aggregate("count") in rule.args and len(atoms) == 1
    return atoms[0].collection if is_counted and _has_no_identity(program, rule, atoms[0]) else ""


def _has_no_identity(program: ir.Program, rule: ir.Rule, atom: ir.Atom) -> bool:
    """Return whether an atom reads a table without a key, and the head has all of its columns."""
    (collection,) = (one for one in program.collections if one.name == atom.collection)
    is_set = collection.kind == "table" and not any(
        column.key or isinstance(column.type, ir.Lattice) for column in collection.columns
    )
    shown = [arg.value if isinstance(arg, ir.Aggregate) else arg for arg in rule.args]
    return is_set and all(isinstance(arg, ir.Var) and arg in shown for arg in atom.args)


def _deduplicating_rules(
    program: ir.Program, rule: ir.Rule, value: ir.HeadArg, seen: set[tuple[str, int]]
) -> Iterator[tuple[ir.Rule, str]]:
    """Yield the rules that merge rows on the way to a value, and what each drops."""
    declared = {collection.name: collection for collection in program.collections}
    for atom in filter(is_positive, rule.body):
        # A table with an id may drop the other columns on purpose, so that a retry counts once.
        is_bare = not seen and _has_no_identity(program, rule, atom)
        if declared[atom.collection].kind != "scratch" and not is_bare:
            continue
        for column, arg in enumerate(atom.args):
            if not variables_of(arg) & variables_of(value):
                continue
            # An embedded module is judged by itself, where its own author sees the warning.
            if (atom.collection, column) in seen or "." in atom.collection:
                continue
            seen.add((atom.collection, column))
            for maker in program.rules:
                if maker.head != atom.collection or maker.op == "<-":
                    continue
                if not any(isinstance(arg, ir.Aggregate) for arg in maker.args):
                    yield from (
                        (maker, name)
                        for name in _dropped_columns(program, maker, maker.args[column])
                    )
                    yield from _deduplicating_rules(program, maker, maker.args[column], seen)


def _dropped_columns(program: ir.Program, rule: ir.Rule, value: ir.HeadArg) -> Iterator[str]:
    """Yield the columns that tell the sources of a value apart, but that the head does not have.

    Other atoms may only test that some row exists, so their columns do not count.
    """
    declared = {collection.name: collection for collection in program.collections}
    atoms = [
        (atom, _identifying_columns(program, declared[atom.collection]))
        for atom in filter(is_positive, rule.body)
    ]
    head_items = (arg.items if isinstance(arg, ir.TupleExpr) else (arg,) for arg in rule.args)
    known = {arg.name for items in head_items for arg in items if isinstance(arg, ir.Var)}
    for atom, _ in atoms:
        if program.service and declared[atom.collection].kind == "input":  # a call is one row
            known |= variables_of(atom)

    def is_known(arg: ir.Expr) -> bool:
        return not isinstance(arg, ir.Wild) and variables_of(arg) <= known

    for _ in rule.body:  # a known key makes the other columns of its row known
        for atom, identity in atoms:
            if all(is_known(atom.args[place]) for place in identity):
                known |= variables_of(atom)
        for literal in rule.body:
            if not isinstance(literal, ir.Condition):
                continue
            test = literal.test
            if isinstance(test, ir.Binary) and test.op == "==":
                sides = (test.left, test.right), (test.right, test.left)
                known |= {a.name for a, b in sides if isinstance(a, ir.Var) and is_known(b)}
    for atom, identity in atoms:
        if variables_of(atom) & variables_of(value):
            for place in identity:
                arg = atom.args[place]
                # Sources that differ only in the value itself give different rows.
                if not is_known(arg) and not variables_of(arg) & variables_of(value):
                    name = declared[atom.collection].columns[place].name
                    yield f"`{name}` of `{atom.collection}`"


def _identifying_columns(program: ir.Program, collection: ir.Collection) -> list[int]:
    """Return the columns in which two rows of a collection differ."""
    columns = [*enumerate(collection.columns)][collection.kind == "channel" :]
    if program.service and collection.kind == "input":  # a call is one row
        return []
    if program.service and collection.name in (
        counter.name for counter in program.service.counters
    ):
        columns = columns[:-1]
    plain = [place for place, column in columns if not isinstance(column.type, ir.Lattice)]
    return [place for place, column in columns if column.key] or plain
