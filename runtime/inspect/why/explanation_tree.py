"""The tree of an explanation.  A step finds its children only when somebody looks at them."""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.ir.errors import BloomishError, Message, location_text

LINES = 200
"""How many lines an explanation has at most, unless more are asked for."""


@dataclass(eq=False)
class ExplanationNode:
    """One node of an explanation: a row, a rule or a literal, with a note about it."""

    text: str
    note: str = ""
    more: Callable[[], Iterable[ExplanationNode]] = tuple
    span: ir.Span = field(default_factory=ir.Span)
    at: str = ""
    """The node and the tick, in a trace."""
    rule: str = ""
    """The name of the rule, if the step is one."""

    @cached_property
    def children(self) -> list[ExplanationNode]:
        """The steps below this one."""
        children: list[ExplanationNode] = []
        try:
            children.extend(self.more())
        except BloomishError as error:  # what was found so far is still worth reading
            children.append(ExplanationNode("...", Message.of(error).headline))
        return children

    @property
    def expanded_children(self) -> list[ExplanationNode]:
        """The steps below this one, if somebody has looked at them."""
        return self.children if "children" in vars(self) else []

    @property
    def is_leaf(self) -> bool:
        """Whether it is known that nothing is below this step."""
        return self.more is tuple or vars(self).get("children") == []

    def line(self, above: str = "", remark: str = "") -> str:
        """Return the step as text.  `above` is the node and the tick of the step above it."""
        place = location_text(replace(self.span, column=0))
        notes = (self.note, self.at if self.at != above else "", "" if self.rule else place, remark)
        text = f"{place or self.rule}: {self.text}" if self.rule else self.text
        return f"{text}  [{'; '.join(filter(None, notes))}]" if any(notes) else text


class TreeLine(NamedTuple):
    """A step at its place in the tree."""

    depth: int
    step: ExplanationNode
    text: str

    def __str__(self) -> str:
        return "  " * self.depth + self.text

    def as_json(self) -> dict[str, Any]:
        """Return the line for JSON."""
        step = self.step
        named = {"text": step.text, "note": step.note, "at": step.at, "rule": step.rule}
        return {"depth": self.depth, **named, "file": step.span.file, "line": step.span.line}


def render_lines(roots: Iterable[ExplanationNode], limit: int = LINES) -> list[TreeLine]:
    """Return trees as about `limit` lines.  The deepest steps are left out first."""
    stack = [(0, root, "") for root in reversed(list(roots))]
    queue = deque(root for _, root, _ in reversed(stack))
    opened = set()
    count = len(stack)
    while queue and count < limit:
        if (step := queue.popleft()) not in opened:
            opened.add(step)
            queue += step.children
            count += len(step.children)
    found: list[TreeLine] = []
    shown: set[ExplanationNode] = set()
    while stack:
        depth, step, above = stack.pop()
        remark = ""
        if step not in opened:
            remark = "" if step.is_leaf else "not followed further"
        elif step in shown:
            remark = "see above" if step.children else ""
        else:
            shown.add(step)
            stack += [(depth + 1, child, step.at or above) for child in reversed(step.children)]
        found.append(TreeLine(depth, step, step.line(above, remark)))
    return found
