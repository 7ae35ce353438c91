"""Ties a `StopAfter` to its rule.  If it were copied into another rule, that would lose rows."""

from collections.abc import Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.ir.errors import BloomishError


def ordered_atom_indices(body: Sequence[ir.Literal]) -> list[int]:
    """Return the indices of the atoms that are read in order, and not only to break ties."""
    orders = (literal.order if isinstance(literal, ir.Atom) else None for literal in body)
    return [
        index for index, order in enumerate(orders) if order is not None and not order.breaks_ties
    ]


def stopping_atom_index(rule: ir.Rule) -> int | None:
    """Return the index of the atom whose rows a rule may stop reading, if it has one.

    Raise BloomishError if the rule has the `StopAfter` of another rule.
    """
    if rule.stop_after is None:
        return None
    places = ordered_atom_indices(rule.body)
    if rule.stop_after.head != rule.head or len(places) != 1:
        raise BloomishError(
            f"the rule {rule.name} would stop after the first rows of `{rule.stop_after.head}`, "
            "but does not derive these from one ordered table",
            fix="report this as a bug",
        )
    return places[0]


def with_head(rule: ir.Rule, head: str) -> ir.Rule:
    """Return `rule` with its head renamed, also in its `StopAfter`.

    The new head must have the same readers as the old one.
    """
    stopping_atom_index(rule)
    stop_after = rule.stop_after and replace(rule.stop_after, head=head)
    return replace(rule, head=head, stop_after=stop_after)
