"""Warns of pages that lose rows."""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import argument_variables
from bloomish.analysis.services.compiler.view_materialization import ordered_comparisons
from bloomish.analysis.services.key_determinism import has_one_row_per_key
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.service_structure import ANSWER, Written, part_name
from bloomish.ir.text import expr_text


def skipped_tie_warnings(service: Written, operation: ir.Operation) -> Iterator[Diagnostic]:
    """Yield a warning for each rule whose pages skip the rows that tie."""
    answer = part_name(operation.name, ANSWER)
    if not operation.first:
        return
    for rule in service.operation_rules(operation.name):
        if rule.head == answer and (test := _tie_skipping_test(service, operation, rule)):
            yield Diagnostic(
                "skipped-ties",
                rule.span,
                f"pages by `{expr_text(test)}` skip the rows that tie with the last row of a page",
                f"remove that condition, and pass `{operation.name}` the `cursor` of the last page",
            )


def _tie_skipping_test(service: Written, operation: ir.Operation, rule: ir.Rule) -> ir.Expr | None:
    """Return the test in an `answer` rule that makes its pages skip tied rows, or None.

    An example is `time > after`, if `after` is an argument and several rows may have the same
    `time`.
    """
    by = rule.args[
        [column.name for column in service.collections[rule.head].columns].index(operation.by)
    ]
    if has_one_row_per_key(service, replace(rule, args=(by, *rule.args)), 1):
        return None
    given = {ir.Var(name) for name in argument_variables(operation.name, rule)}
    for low, high, test in ordered_comparisons(rule, ("<", ">")):
        later, bound = (low, high) if operation.descending else (high, low)
        if later == by and bound in given:
            return test
    return None
