"""Warns of a rule that stands twice in a class, as when a line was pasted and not edited."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.walk import mentions


def duplicate_rule_warnings(rules: Iterable[ir.Rule]) -> Iterator[Diagnostic]:
    """Yield a warning for each rule with the text and the meaning of one in an earlier line.

    A loop or a helper function may state a rule twice in one line.  Two rules with `random()` draw
    different numbers.  Neither gets a warning.
    """
    first_by_text: dict[str, ir.Rule] = {}
    for rule in rules:
        first = first_by_text.setdefault("".join(rule.span.text.split()), rule)
        if first.span.file != rule.span.file or first.span.line >= rule.span.line:
            continue
        if replace(rule, name=first.name) == first and not mentions(rule, ir.Random):
            yield Diagnostic(
                "duplicate-rule",
                rule.span,
                f"this rule is the same as the rule in line {first.span.line}",
                "change it to the rule that you meant, or remove it",
            )
