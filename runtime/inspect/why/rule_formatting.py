"""Rules as their user wrote them, and conditions with their values."""

import re
from contextlib import suppress

from bloomish import ir
from bloomish.checks.expression_types import COMPARISONS
from bloomish.ir.text import TextWriter, expr_text, literal_text, rule_text
from bloomish.runtime.evaluate.reference.expressions import EvaluationFailure, FailedValue
from bloomish.runtime.inspect.why.backward_matching import AtomReader, Match, RuleMatcher
from bloomish.runtime.inspect.why.row_patterns import OPEN, cell_text


def format_rule(matcher: RuleMatcher) -> str:
    """Return a rule on one line: its source text, unless that text stands for several rules."""
    rule = matcher.rule
    program = matcher.rules.program
    text = rule.span.text
    is_alone = sum(other.span == rule.span for other in program.rules) == 1
    if program.notation != "python" or rule.origin or not (text and is_alone) or "#" in text:
        return rule_text(rule)
    text = re.sub(r"(?<=\()\n\s*|,?\n\s*(?=\))", "", text.strip())
    return re.sub(r"\s*\n\s*", " ", text)


def format_with_values(
    state: AtomReader, matcher: RuleMatcher, literal: ir.Condition | ir.Each, match: Match
) -> str:
    """Return a condition or an `each`, and then the same with the values of a match."""
    writer = _ValueSubstitutingWriter(state, matcher, match)
    if isinstance(literal, ir.Condition):
        written = expr_text(literal.test)
        valued = writer.format_test(literal.test)
    else:
        written = literal_text(literal)
        valued = writer.format_literal(literal)
    return written if written == valued else f"{written}, here {valued}"


class _ValueSubstitutingWriter(TextWriter):
    """Writes values in place of variables, and in place of the sides of a comparison."""

    def __init__(self, state: AtomReader, matcher: RuleMatcher, match: Match) -> None:
        self._state = state
        self._matcher = matcher
        self._match = match

    def variable_text(self, name: str) -> str:
        value = self._match[self._matcher.variable_slots[name]]
        type_ = self._matcher.variable_types.get(name)
        return name if value is OPEN or isinstance(value, FailedValue) else cell_text(value, type_)

    def format_test(self, test: ir.Expr) -> str:
        match test:
            case ir.Binary("or", left, right):
                return f"either({self.format_test(left)}, {self.format_test(right)})"
            case ir.Binary("and", left, right):
                return f"({self.format_test(left)}) & ({self.format_test(right)})"
            case ir.Binary(op, left, right) if op in COMPARISONS:
                return f"{self._format_side(left)} {op} {self._format_side(right)}"
        return self.expr(test)

    def _format_side(self, side: ir.Expr) -> str:
        if not isinstance(side, ir.Var) and self._matcher.is_bound(side, self._match):
            with suppress(EvaluationFailure):
                return cell_text(self._matcher.value(self._state, side, self._match))
        return self.expr(side)
