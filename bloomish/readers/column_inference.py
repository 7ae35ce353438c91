"""Names and types of columns, for notations that declare none.

A column has the name of the first variable that stands in it. Columns that share a variable share a
type. Facts, constants and computed values say which type this is.
"""

import keyword
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from heapq import heappop, heappush

from bloomish import ir
from bloomish.checks.expression_types import ExpressionChecker, TypeMismatch
from bloomish.checks.type_relations import ADDRESS, ANY, FLOAT, INT, STR, type_of_constant
from bloomish.ir.errors import ProgramError, pluralize
from bloomish.ir.variable_binding import generated_variables, possible_assignments
from bloomish.ir.walk import variables_of
from bloomish.lattices.values import Values, ValueTypeError

Place = tuple[str, int] | tuple[int, str]
"""Either a collection and the index of a column, or the index of a rule and a variable."""
Types = Mapping[Place, set[ir.Type]]


def infer_collections(
    rules: Iterable[ir.Rule], facts: Iterable[ir.Facts]
) -> dict[str, ir.Collection]:
    """Return a scratch for each collection name, with the column count of its first use."""
    found: dict[str, ir.Collection] = {}
    places = [(fact.collection, len(fact.rows[0]), fact.span) for fact in facts]
    for rule in rules:
        places.append((rule.head, len(rule.args), rule.span))
        atoms = (literal for literal in rule.body if isinstance(literal, ir.Atom))
        places += [(atom.collection, len(atom.args), atom.span) for atom in atoms]
    for name, size, span in places:
        if name not in found:
            columns = (ir.Column("", ANY),) * size
            found[name] = ir.Collection(name, "scratch", columns, span=span)
    return found


def infer_columns(
    program: ir.Program, given: Mapping[Place, ir.Type] | None = None
) -> tuple[ir.Program, Types]:
    """Return the program with names and types for all columns, and the evidence for each type.

    The evidence begins with the types that are `given`.
    """
    names = _infer_column_names(program)
    types = _infer_value_types(program, given or {})
    collections = tuple(
        replace(
            collection,
            columns=tuple(
                replace(column, name=name, type=_common_column_type(types[collection.name, place]))
                for place, (column, name) in enumerate(
                    zip(collection.columns, names[collection.name], strict=True)
                )
            ),
        )
        for collection in program.collections
    )
    columns = {collection.name: collection.columns for collection in collections}
    facts = _group_facts(program.facts, columns)
    return replace(program, collections=collections, facts=facts), types


def _head_and_body_atoms(rule: ir.Rule) -> Iterator[tuple[str, tuple[ir.HeadArg, ...]]]:
    yield rule.head, rule.args
    yield from (
        (literal.collection, literal.args) for literal in rule.body if isinstance(literal, ir.Atom)
    )


def _infer_column_names(program: ir.Program) -> dict[str, list[str]]:
    """Return the names of all columns.  A column that already has a name keeps it."""
    found = {
        collection.name: [column.name for column in collection.columns]
        for collection in program.collections
    }
    for rule in program.rules:
        for collection, args in _head_and_body_atoms(rule):
            names = found[collection]
            for place, arg in enumerate(args[: len(names)]):
                word = arg.name.lower().strip("_") if isinstance(arg, ir.Var) else ""
                good = word.isidentifier() and not keyword.iskeyword(word)
                if good and not names[place] and word not in names:
                    names[place] = word
    return {
        collection: [name or f"c{place}" for place, name in enumerate(names)]
        for collection, names in found.items()
    }


def _infer_value_types(program: ir.Program, given: Mapping[Place, ir.Type]) -> Types:
    """Return the types of the values that can reach each column and variable."""
    found: defaultdict[Place, set[ir.Type]] = defaultdict(set)
    for place, type_ in given.items():
        found[place].add(type_)
    for fact in program.facts:
        for row in fact.rows:
            for column, value in enumerate(row):
                found[fact.collection, column].add(type_of_constant(value))
    checker = ExpressionChecker(program)
    values = [
        pair for number, rule in enumerate(program.rules) for pair in _assigned_values(number, rule)
    ]
    readers: defaultdict[Place, list[int]] = defaultdict(list)
    for index, (place, number, value) in enumerate(values):
        for read in (place, *((number, name) for name in variables_of(value))):
            readers[read].append(index)
    # Iterate over the values to a fixpoint, but revisit only values whose evidence has grown.
    due = [(0, index) for index in range(len(values))]
    waiting = set(range(len(values)))
    while due:
        sweep, index = heappop(due)
        waiting.remove(index)
        place, number, value = values[index]
        needed = variables_of(value.source if isinstance(value, ir.Each) else value)
        variables = {name: found[number, name] for name in needed}
        new_types: dict[Place, set[ir.Type]] = {}
        if isinstance(value, ir.Var):
            new_types = {place: variables[value.name], (number, value.name): found[place]}
        elif all(variables.values()):
            known = {name: _common_column_type(types) for name, types in variables.items()}
            new_types = {place: _possible_types(value, known, checker)}
        for grown, types in new_types.items():
            if not types <= found[grown]:
                found[grown] |= types
                for reader in set(readers[grown]) - waiting:
                    waiting.add(reader)
                    heappush(due, (sweep + (reader <= index), reader))
    return found


def _assigned_values(
    number: int, rule: ir.Rule
) -> Iterator[tuple[Place, int, ir.HeadArg | ir.Each]]:
    """Yield `(place, rule index, value)` for each value that a rule gives a column or variable."""
    for collection, args in _head_and_body_atoms(rule):
        for column, arg in enumerate(args):
            if not isinstance(arg, ir.Wild):
                yield (collection, column), number, arg
    bound = frozenset().union(*map(generated_variables, rule.body))
    for literal in rule.body:
        if isinstance(literal, ir.Condition):
            for name, value in possible_assignments(literal.test):
                if name not in bound:
                    yield (number, name), number, value
        elif isinstance(literal, ir.Each):
            for name in sorted(variables_of(literal) - variables_of(literal.source)):
                yield (number, name), number, literal


def _possible_types(
    value: ir.HeadArg | ir.Each, variables: Mapping[str, ir.Type], checker: ExpressionChecker
) -> set[ir.Type]:
    try:
        if isinstance(value, ir.Aggregate):
            return {checker.aggregate_type(value, variables)}
        if isinstance(value, ir.Each):
            return {*checker.element_types(checker.type_of(value.source, variables), value)}
        return {checker.type_of(value, variables)}
    except TypeMismatch:  # if the clash remains once all types are known, the checks report it
        return set()


def _common_column_type(types: set[ir.Type]) -> ir.Type:
    """Return the column type that can hold values of all these `types`."""
    for narrow, wide in ((ADDRESS, STR), (FLOAT, INT)):
        if narrow in types and types <= {narrow, wide}:
            return narrow
    return next(iter(types)) if len(types) == 1 else ANY


def _group_facts(
    facts: Iterable[ir.Facts], columns: Mapping[str, tuple[ir.Column, ...]]
) -> tuple[ir.Facts, ...]:
    """Group the facts by collection and tick, and convert their values to the column types."""
    values = Values()
    rows: dict[tuple[str, int | None], dict[tuple[object, ...], ir.Span]] = {}
    for fact in facts:
        types = [column.type for column in columns[fact.collection]]
        for row in fact.rows:
            if len(row) != len(types):
                what = (
                    f"`{fact.collection}` has {pluralize(len(types), 'column')}, but this fact has"
                )
                fix = "give it the same number of columns everywhere"
                raise ProgramError(fact.span, f"{what} {len(row)}", fix, code="FAC04")
            try:
                lifted = tuple(map(values.conform_value, row, types))
            except ValueTypeError as misfit:
                raise ProgramError(fact.span, str(misfit), code="FAC05") from None
            rows.setdefault((fact.collection, fact.at), {}).setdefault(lifted, fact.span)
    return tuple(
        ir.Facts(name, tuple(found), at, next(iter(found.values())))
        for (name, at), found in rows.items()
    )
