"""Keys of rows: values that are computed from a row, or from the elements of a set in the row.

    touched(account) <= transfer(_, accounts) & each(account, accounts)

Here each account is a key of a transfer.  As a key of the row `transfer(id, accounts)`, it is the
value `#r0` with the range `each(#r0, #1)`, where `#1` stands for column 1.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from bloomish import ir
from bloomish.ir import expression_rewriting

ELEMENT = "#r"
"""The prefix of the names of the variables that stand for the elements of a set."""


@dataclass(frozen=True, slots=True)
class RowKey:
    """A tuple of values.  It stands for one key for each combination of elements of `ranges`."""

    values: tuple[ir.Expr, ...]
    ranges: tuple[ir.Each, ...] = ()


class NeedsOtherRows(Exception):
    """Raised if a value does not follow from the row alone, but needs other rows."""


def column_variable(place: int) -> ir.Var:
    """Return the variable that stands for a column of the row."""
    return ir.Var(f"#{place}")


def substitute_columns(key: RowKey, columns: Mapping[int, ir.HeadArg]) -> RowKey:
    """Return `key` with each column variable replaced by its expression in `columns`."""
    values = {column_variable(place): value for place, value in columns.items()}

    def change(part: ir.Expr) -> ir.Expr | None:
        value = values.get(part) if isinstance(part, ir.Var) else None
        assert not isinstance(value, ir.Aggregate)
        return value

    return _transform_key(key, change)


def key_in_atom_terms(
    key: RowKey, atom: ir.Atom, places: Iterable[int], body: Sequence[ir.Literal]
) -> RowKey | None:
    """Rewrite a key in terms of the columns of `atom`.  Return None if it needs other rows.

    Only the columns in `places` may be used.
    """
    columns = {atom.args[place]: column_variable(place) for place in sorted(places, reverse=True)}
    elements: dict[ir.Expr, ir.Expr] = {}
    ranges: list[ir.Each] = []
    used = sum(len(range_.items) for range_ in key.ranges)

    def change(part: ir.Expr) -> ir.Expr | None:
        if isinstance(part, (ir.Here, ir.Wild)):
            raise NeedsOtherRows
        if not isinstance(part, ir.Var) or part.name.startswith(ELEMENT):
            return None
        if part not in columns and part not in elements:
            elements.update(bind_element(part))
        return columns.get(part) or elements[part]

    def bind_element(part: ir.Var) -> Mapping[ir.Expr, ir.Expr]:
        """Add the `each` that binds `part` to `ranges`, and return new names for its variables."""
        each = next(
            (literal for literal in body if isinstance(literal, ir.Each) and part in literal.items),
            None,
        )
        if each is None:
            raise NeedsOtherRows
        source = expression_rewriting.transform_expr(each.source, change)
        first = used + sum(len(range_.items) for range_ in ranges)
        names = tuple(ir.Var(f"{ELEMENT}{first + offset}") for offset in range(len(each.items)))
        ranges.append(ir.Each(names, source))
        return dict(zip(each.items, names, strict=True))

    try:
        made = _transform_key(key, change)
    except NeedsOtherRows:
        return None
    return RowKey(made.values, (*ranges, *made.ranges))


def is_always_computable(key: RowKey) -> bool:
    """Return whether the key of a command can always be computed, whatever clients send.

    Otherwise computing the key of a malformed command would fail before the command reaches the
    log.  The log must deliver such a command, and skip it if its effects cannot be computed.
    """
    elements: dict[ir.Expr, ir.Type] = {}
    for range_ in key.ranges:
        kind = range_.source.type if isinstance(range_.source, ir.Field) else None
        if not isinstance(kind, ir.Lattice) or kind.name != "SetUnion":
            return False
        elements[range_.items[0]] = kind.args[0]

    def fits(value: ir.Expr) -> bool:
        if isinstance(value, ir.Field) and (of := elements.get(value.of)) is not None:
            return isinstance(of, ir.TupleOf) and value.type == of.items[value.place]
        return isinstance(value, ir.Const) or value in elements or _is_command_item(value)

    return all(map(fits, key.values))


def _is_command_item(value: ir.Expr) -> bool:
    """Return whether a value is an item of the command itself, and so has the type of a column."""
    return isinstance(value, ir.Field) and isinstance(value.of, ir.Var)


def with_plain_names(rule: ir.Rule) -> ir.Rule:
    """Return a rule in which the elements of ranges have names that a program can use."""

    def change(part: ir.Expr) -> ir.Expr | None:
        if isinstance(part, ir.Var) and part.name.startswith(ELEMENT):
            return ir.Var(f"part_{int(part.name.removeprefix(ELEMENT)) + 1}")
        return None

    return expression_rewriting.transform_rule(rule, change)


def _transform_key(key: RowKey, change: expression_rewriting.Change) -> RowKey:
    values = tuple(expression_rewriting.transform_expr(value, change) for value in key.values)
    ranges = tuple(
        ir.Each(range_.items, expression_rewriting.transform_expr(range_.source, change))
        for range_ in key.ranges
    )
    return RowKey(values, ranges)
