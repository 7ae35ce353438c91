"""Finds rules that derive rows without end, once they have derived one: `n(x + 1) <= n(x)`.

Each rule of a cycle passes columns on, and may add a constant to them.  The cycle is endless if one
column changes in each round, and no value that the rules test changes.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.errors import location_text
from bloomish.ir.variable_binding import as_assignment, is_positive
from bloomish.ir.walk import conjuncts, mentions, variables_of

_PATHS = 200
"""The maximum number of chains of rules that are followed from one rule."""
_MAY_END = (ir.Aggregate, ir.Random, ir.Call, ir.Method, ir.Field, ir.When)
"""The expressions that can give another value, or no row, in a later round."""
_BELOW = {">": 1, ">=": 1, "<": -1, "<=": -1}
"""For `x op constant`: the direction in which x can move while the condition stays true."""


class _ShiftedColumn(NamedTuple):
    """The value of a column of the previous round, plus a constant."""

    column: int
    by: float


_Row = Sequence[_ShiftedColumn | None]
"""A row, with None for each value that is not a `_ShiftedColumn`."""


def endless_rules(program: ir.Program) -> tuple[ir.Rule, ...]:
    """Return the rules that never stop once they derive a row, and so make the tick fail."""
    sets = {
        collection.name
        for collection in program.collections
        if not any(isinstance(column.type, ir.Lattice) for column in collection.columns)
    }
    rules = [
        rule
        for rule in program.rules
        if rule.op == "<=" and rule.head in sets and not mentions(rule, *_MAY_END)
    ]
    copies: dict[str, list[ir.Rule]] = {}
    for rule in rules:
        if (atom := sole_unfiltered_atom(rule)) is not None:
            copies.setdefault(atom.collection, []).append(rule)
    return tuple(
        rule
        for rule in rules
        if mentions(rule, ir.Binary)
        and (_matches_own_output(rule) or _is_on_shifting_cycle(rule, copies))
    )


def endless_warnings(program: ir.Program) -> Iterator[str]:
    """Yield a warning for each endless rule."""
    for rule in endless_rules(program):
        place = location_text(rule.span)
        (head,) = (one for one in program.collections if one.name == rule.head)
        fix = "bound the new value with a condition"
        if head.kind == "table" and any(column.key for column in head.columns):
            fix = f"to replace the old row, write `<+-` in place of `<=`. Otherwise {fix}"
        yield (
            f"{place + ': ' if place else ''}{rule.name} derives further rows without end, so "
            "every tick in which it derives a row fails\n"
            f"  help: {fix}"
        )


def sole_unfiltered_atom(rule: ir.Rule) -> ir.Atom | None:
    """Return the body of a rule if it is one atom that matches every row."""
    match rule.body:
        case (ir.Atom(negated=False, at=None) as atom,):
            names = [arg for arg in atom.args if not isinstance(arg, ir.Wild)]
            if all(isinstance(arg, ir.Var) for arg in names) and len(set(names)) == len(names):
                return atom
    return None


def _is_on_shifting_cycle(first: ir.Rule, copies: Mapping[str, Sequence[ir.Rule]]) -> bool:
    """Return whether `first` is on a cycle of unconditional rules that shifts a column.

    To shift a column is to add a constant to it in each round.
    """
    start = sole_unfiltered_atom(first)
    if start is None:
        return False

    def paths() -> Iterator[bool]:
        columns: _Row = [_ShiftedColumn(place, 0) for place in range(len(start.args))]
        pending = [(first, columns, frozenset([start.collection]))]
        while pending:
            rule, row, seen = pending.pop()
            atom = sole_unfiltered_atom(rule)
            assert atom is not None
            values = _variable_bindings(atom, row)
            row = [_shifted_value(arg, values) for arg in rule.args]
            yield rule.head == start.collection and any(_column_increments(row))
            if rule.head not in seen:
                pending += [(copy, row, seen | {rule.head}) for copy in copies.get(rule.head, ())]

    return any(islice(paths(), _PATHS))


def _matches_own_output(rule: ir.Rule) -> bool:
    """Return whether each row that a rule derives matches its body again, giving a new row."""
    atoms = [
        literal for literal in rule.body if is_positive(literal) and literal.collection == rule.head
    ]
    if len(atoms) != 1 or atoms[0].at is not None:
        return False
    (atom,) = atoms
    values = _variable_bindings(atom, [_ShiftedColumn(place, 0) for place in range(len(atom.args))])
    others = [literal for literal in rule.body if literal is not atom]
    for literal in list(others):
        pair = as_assignment(literal, values.keys())
        if pair is not None and (value := _shifted_value(pair[1], values)) is not None:
            values[pair[0]] = value
            others.remove(literal)
    row = [_shifted_value(arg, values) for arg in rule.args]
    steps = _column_increments(row)
    tested: set[str] = set()
    for literal in others:
        tests = conjuncts(literal.test) if isinstance(literal, ir.Condition) else [literal]
        for test in tests:
            if not _stays_true(test, values, steps):
                tested |= variables_of(test)
    if any(value and steps[value.column] != 0 for value in map(values.get, tested)):
        return False
    for place, arg in enumerate(atom.args):
        free = isinstance(arg, ir.Wild) or (isinstance(arg, ir.Var) and atom.args.count(arg) == 1)
        same = arg == rule.args[place] and (isinstance(arg, ir.Const) or steps[place] == 0)
        if not (free or same):
            return False
    return any(steps)


def _stays_true(
    test: ir.Expr | ir.Literal,
    values: Mapping[str, _ShiftedColumn | None],
    steps: Sequence[float | None],
) -> bool:
    """Return whether a test is a bound that stays true, because its variable moves away from it."""
    match test:
        case ir.Binary(op, left, ir.Const(int() | float())) if op in _BELOW:
            value = _shifted_value(left, values)
            return value is not None and (steps[value.column] or 0) * _BELOW[op] > 0
    return False


def _column_increments(row: _Row) -> list[float | None]:
    """Return the constant that each round adds to each column; None if the column is replaced."""
    return [value.by if value and value.column == at else None for at, value in enumerate(row)]


def _variable_bindings(atom: ir.Atom, row: _Row) -> dict[str, _ShiftedColumn | None]:
    pairs = zip(atom.args, row, strict=True)
    return {arg.name: value for arg, value in pairs if isinstance(arg, ir.Var)}


def _shifted_value(
    expr: ir.HeadArg, values: Mapping[str, _ShiftedColumn | None]
) -> _ShiftedColumn | None:
    match expr:
        case ir.Var(name):
            return values.get(name)
        case ir.Binary("+", ir.Const(step), other) | ir.Binary("+", other, ir.Const(step)):
            sign = 1
        case ir.Binary("-", other, ir.Const(step)):
            sign = -1
        case _:
            return None
    value = _shifted_value(other, values)
    by = len(step) if isinstance(step, (str, bytes, tuple)) else step
    if value is None or not isinstance(by, (int, float)):
        return None
    return _ShiftedColumn(value.column, value.by + sign * by)
