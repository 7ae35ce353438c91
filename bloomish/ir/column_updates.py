"""The parts of a rule that sets columns.  `Rule.sets` describes such a rule."""

from bloomish import ir


def set_column_indices(rule: ir.Rule) -> list[int]:
    """Return the indices of the columns that a rule sets."""
    return [place for place, name in enumerate(rule.sets, len(updated_row_key(rule))) if name]


def updated_row_key(rule: ir.Rule) -> tuple[ir.HeadArg, ...]:
    """Return the key of the row that a rule changes."""
    return rule.args[: len(rule.args) - len(rule.sets)]


def row_lookup_atom(rule: ir.Rule) -> ir.Atom:
    """Return the literal that reads the row which a rule changes."""
    places = set_column_indices(rule)
    args = (ir.Wild() if place in places else arg for place, arg in enumerate(rule.args))
    return ir.Atom(rule.head, tuple(args))  # type: ignore[arg-type]  # only new values aggregate


def body_without_lookup(rule: ir.Rule) -> tuple[ir.Literal, ...]:
    """Return the body of a rule without the literal that fetches the row."""
    body = list(reversed(rule.body))
    body.remove(row_lookup_atom(rule))
    return tuple(reversed(body))
