"""Refuses a new version of a stream's program if the stored progress does not fit its windows.

For each rule, a store records the last window that the rule has emitted, and it no longer has the
rows of emitted windows.  If the windows changed, that record would make the rule skip results.  A
new rule would emit its first window only in part.  Partial results serve only the rules that they
were made for.
"""

from collections.abc import Iterator

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.ir.inserted_waits import (
    ALL_ROWS,
    CHOICES,
    NEXT,
    ORDER,
    PREFIX,
    inserted_paths,
    is_inserted,
    outermost_path,
    reclaim_module_path,
    reclaimed_tables,
)
from bloomish.ir.walk import atoms_of

GONE = "the rows of closed windows are gone"
START_ANEW = (
    "give all nodes of the new version empty data folders, and insert the stream again from the "
    "beginning of a window"
)
KEEP_THE_RULES = (
    "if the new rule corrects another one, change that rule instead, as in "
    "`when(n != 0, 100 // n, -1)`: that keeps the data"
)
BOUNDS = {"span": "given", "due": "given", "consumers": "least"}
"""A collection by which a module is known, and the collection with its bound.  A bound limits the
windows that a rule may emit, or what a producer may promise."""


def changed_windows(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield a problem for each rule or channel whose windows are new or have changed."""
    before, after = _bound_rules(old), _bound_rules(new)
    paths = {path for path, _ in after - before} | {*_rules_missing_rows(old, new)}
    if not before:
        return
    for path in sorted(paths):
        name = path.removeprefix(PREFIX).removeprefix("marks_")
        problem = f"the windows of {name} are new or have changed, and {GONE}"
        fix = START_ANEW
        if path == ORDER:
            problem = "the rows that come in the order of time have other kinds, columns or keys"
        elif path not in inserted_paths(old) and not path.startswith(f"{PREFIX}marks_"):
            fix = f"{KEEP_THE_RULES}. Otherwise {fix}"
        yield Message(problem, fix)
    for table in _lost_partial_results(old, new):
        yield Message(
            f"the store has partial results instead of the rows of {table}, and the new version "
            "needs the rows or other partial results",
            f'keep `assume("unread", {table})`, the columns of {table}, and what the rules read '
            f"and aggregate of it. Otherwise {START_ANEW}",
        )


def has_same_windows(old: ir.Program, new: ir.Program) -> bool:
    """Return whether two programs have the same waits and bounds, and need the same rows."""
    if inserted_paths(old) != inserted_paths(new) or _lost_partial_results(old, new):
        return False
    return _bound_rules(old) == _bound_rules(new) and not any(_rules_missing_rows(old, new))


def _lost_partial_results(old: ir.Program, new: ir.Program) -> list[str]:
    """Return the tables whose stored partial results have another form in the new version."""
    after = _partial_forms(new)
    return sorted(name for name, form in _partial_forms(old).items() if after.get(name) != form)


def _partial_forms(program: ir.Program) -> dict[str, object]:
    """Map each table with partial results to its columns, and to what is kept of them."""
    tables = {f"{reclaim_module_path(name)}.{ALL_ROWS}": name for name in reclaimed_tables(program)}
    columns = {collection.name: collection.columns for collection in program.collections}
    return {
        tables[rule.head]: (columns[tables[rule.head]], rule.args)
        for rule in program.rules
        if rule.head in tables
    }


def _bound_rules(program: ir.Program) -> set[tuple[str, object]]:
    """Return the path and the meaning of each rule that computes a bound."""
    names = {collection.name for collection in program.collections}
    heads = {
        f"{path}.{bound}"
        for path in inserted_paths(program)
        for sign, bound in BOUNDS.items()
        if f"{path}.{sign}" in names
    }
    if ORDER in inserted_paths(program):  # the rows in the queue must keep their form and order
        heads |= {f"{ORDER}.{name}" for name in ("frontier", "submit")}
        heads |= {name for name in names if name.startswith(NEXT)}
    # In `Closing`, one rule for the bound only makes it depend on `windows`.
    rules = (rule for rule in program.rules if rule.head in heads)
    return {
        (
            outermost_path(rule.head),
            (rule.args, tuple(_normalise_bound(program, literal) for literal in rule.body)),
        )
        for rule in rules
        if not any(
            atom.collection == f"{outermost_path(rule.head)}.windows" for atom in atoms_of(rule)
        )
    }


def _normalise_bound(program: ir.Program, literal: ir.Literal) -> object:
    """Return a literal of a bound.  An atom over constants stands for what it can bind."""
    if not isinstance(literal, ir.Atom):
        return literal
    name = literal.collection
    if name.partition(".")[2].startswith(CHOICES) and is_inserted(program, name):
        name = next(atoms_of(rule)[0].collection for rule in program.rules if rule.head == name)
    if is_inserted(program, name) or _is_channel(program, name):
        return literal
    return tuple(arg for arg in literal.args if arg != ir.Wild()), _constant_definition(
        program, name
    )


def _is_channel(program: ir.Program, name: str) -> bool:
    return any(
        collection.name == name and collection.kind == "channel"
        for collection in program.collections
    )


def _constant_definition(program: ir.Program, constant: str) -> frozenset[object]:
    """Return the facts and rules from which a collection of constants follows."""
    names = [constant]
    found = set[object]()
    for name in names:
        facts = (table_facts for table_facts in program.facts if table_facts.collection == name)
        found |= {(name, row) for table_facts in facts for row in table_facts.rows}
        for rule in program.rules:
            if rule.head != name:
                continue
            found.add((name, rule.args, rule.body))
            names += {atom.collection for atom in atoms_of(rule)}.difference(names)
    return frozenset(found)


def _rules_missing_rows(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield the path of each rule that reads a table in a new way, and may miss rows there."""
    before = _windowed_reads(old)
    tables = {collection.name for collection in old.collections if collection.durable}
    unreclaimed = tables - reclaimed_tables(old)
    for path, table, _, is_endless in _windowed_reads(new) - before:
        was_read = any(row[:2] == (path, table) for row in before)
        # If a store does not list its reads, none of them was endless.
        if (was_read or table not in unreclaimed) and (before or is_endless):
            yield str(path)


def _windowed_reads(program: ir.Program) -> set[tuple[object, ...]]:
    """Return the rows of `reads` in `Spans`, each after the path of its rule."""
    names = {f"{path}.reads": path for path in inserted_paths(program)}
    facts = (table_facts for table_facts in program.facts if table_facts.collection in names)
    return {
        (names[table_facts.collection], *row) for table_facts in facts for row in table_facts.rows
    }
