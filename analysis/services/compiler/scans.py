"""Warns of the `first` and `due` rules that no index fits, and of pages that lose rows."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.indexes import for_due
from bloomish.analysis.services.compiler.pages import given_by, indexed_rules
from bloomish.analysis.services.compiler.views import Views, comparisons
from bloomish.analysis.services.keys import one_row_per_key
from bloomish.ir.service import ANSWER, DUE, Written, part
from bloomish.ir.text import expr_text
from bloomish.ir.walk import atoms_of, mentions


def without_order(service: Written, operation: ir.Operation) -> Iterator[tuple[int, str]]:
    """Yield the line of each rule that needs an ordered index and gets none, with a warning."""
    views, answer = Views(service), part(operation.name, ANSWER)
    for rule in indexed_rules(service, views, operation) if operation.first else ():
        has_window = any(one.collection not in service.collections for one in atoms_of(rule))
        if rule.head == answer and not has_window and rule.stop_after is None:
            warning = (
                f"no index fits `first`, so each call sorts all matches of line {rule.span.line}; "
                f"an index needs `{operation.by}` in a table's column of numbers, texts or times "
                "that is no lattice, and no aggregate but `count`, `sum_` and `collect`"
            )
            yield rule.span.line, warning
    for rule in views.rules(part(operation.name, DUE)):
        if mentions(rule, ir.Now) and for_due(service, rule) is rule:
            warning = (
                f"no index fits line {rule.span.line}, so the leader tests all its rows ten times "
                "a second; an index needs a column of a table in a test such as `until <= now()`"
            )
            yield rule.span.line, warning


def lost_ties(service: Written, operation: ir.Operation) -> Iterator[str]:
    """Yield a warning for each rule whose pages skip the rows that tie."""
    answer = part(operation.name, ANSWER)
    for rule in service.rules_of(operation.name) if operation.first else ():
        if rule.head == answer and (test := _skipping_ties(service, operation, rule)):
            yield (
                f"pages by `{expr_text(test)}` in line {rule.span.line} skip the rows that tie "
                "with the last row of a page; pass the `cursor` of that page instead"
            )


def _skipping_ties(service: Written, operation: ir.Operation, rule: ir.Rule) -> ir.Expr | None:
    """Return the test in an `answer` rule that makes its pages skip tied rows, or None.

    An example is `time > after`, if `after` is an argument and several rows may have the same
    `time`.
    """
    by = rule.args[[one.name for one in service.collections[rule.head].columns].index(operation.by)]
    if one_row_per_key(service, replace(rule, args=(by, *rule.args)), 1):
        return None
    given = {ir.Var(name) for name in given_by(operation.name, rule)}
    for low, high, test in comparisons(rule, ("<", ">")):
        later, bound = (low, high) if operation.descending else (high, low)
        if later == by and bound in given:
            return test
    return None
