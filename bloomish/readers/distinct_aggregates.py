"""Aggregates over different rows.

An aggregate of the IR ranges over all matches of a body. Those of Dedalus and pyDatalog range over
a set of rows, which makes a difference for sums and averages.
"""

from dataclasses import replace

from bloomish import ir


def split_for_distinct(
    rule: ir.Rule, row: tuple[ir.Expr, ...], helper: str, origin: str
) -> list[ir.Rule]:
    """Split a rule in two, so that it aggregates over the distinct values of `row`.

    The first rule collects these values in the collection `helper`, and the second aggregates them.
    """
    rows = replace(rule, name=helper, head=helper, args=row, op="<=", origin=origin)
    return [rows, replace(rule, body=(ir.Atom(helper, row, span=rule.span),))]
