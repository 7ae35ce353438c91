"""Refuses rules and collections that exceed a limit, before anything recurses over them."""

from typing import NoReturn

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.errors import ProgramError
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import LEAVES, child_expressions


def check_rule_size(rule: ir.Rule) -> None:
    """Raise ProgramError if a rule joins too much, or has too deep an expression."""
    if sum(map(is_positive, rule.body)) > limits.JOINED:
        what = f"this rule joins more than the limit of {limits.JOINED} literals"
        _raise_limit_error(rule.span, what, "split it into several rules")
    level: list[ir.HeadArg] = [
        *rule.args,
        *(part for literal in rule.body for part in child_expressions(literal)),
    ]
    for _ in range(limits.EXPRESSION + 1):
        # The same part may occur many times in an expression, so visit it once per level.
        inner = {
            id(part): part
            for arg in level
            if not isinstance(arg, LEAVES)
            for part in child_expressions(arg)
        }
        if not (level := list(inner.values())):
            return
    what = f"an expression is nested deeper than the limit of {limits.EXPRESSION} operators"
    _raise_limit_error(rule.span, what, "put a long list of values into a collection, and join it")


def check_width(collection: ir.Collection) -> None:
    """Raise ProgramError if a collection has too many columns."""
    if len(collection.columns) > limits.COLUMNS:
        what = f"`{collection.name}` has more than the limit of {limits.COLUMNS:,} columns"
        _raise_limit_error(
            collection.span, what, "split it into several collections with the same key"
        )


def _raise_limit_error(span: ir.Span, what: str, fix: str) -> NoReturn:
    text = span.text if len(span.text) <= 200 else span.text[:197] + "..."
    raise ProgramError(ir.Span(span.file, span.line, span.column, text), what, fix, code="RUL16")
