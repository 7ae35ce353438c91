"""What the rules need from a plan, and which mechanism gives it to them."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal as OneOf

from bloomish import ir
from bloomish.ir.errors import location_text

Guarantee = OneOf["once", "one at a time", "order", "copies", "transaction", "final", "audit"]
"""The guarantee from which a need follows.  It is "audit" if the audit cannot follow a rule."""


@dataclass(frozen=True, slots=True)
class Need:
    """Something that a plan must provide for one rule."""

    guarantee: Guarantee
    what: str
    span: ir.Span
    fix: str
    """What the author can do if the need is open."""
    met_by: str = ""
    """The mechanism, the proof or the line that meets the need.  It is "" if the need is open."""

    def __str__(self) -> str:
        place = location_text(self.span)
        text = f"{place}: {self.what}" if place else self.what
        if self.met_by:
            return f"{text}; met by {self.met_by}"
        return f"{text}, and nothing ensures that\n  help: {self.fix}"


def one_for_each_rule(needs: Iterable[Need]) -> list[Need]:
    """Return the last need of each rule.  The audit asks for the strongest guarantee last."""
    return [*{need.span: need for need in needs}.values()]


class NotUnderstood(Exception):
    """The audit cannot follow a rule, so it can say nothing about the plan."""

    def __init__(self, what: str, span: ir.Span) -> None:
        super().__init__(what)
        fix = "test the plan with `bloomish sim`"
        self.need = Need("audit", f"the audit must be able to follow {what}", span, fix)
