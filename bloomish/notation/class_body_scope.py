"""The class body that Python is executing.

`Program`'s metaclass gives every class body a `Scope` as its namespace.  A rule finds
its scope by walking up the frames.  Nothing global is kept, so an exception in one
class body leaves nothing behind for the next.
"""

import sys
from collections.abc import Iterator, Mapping
from types import FrameType
from typing import Any

from bloomish import ir
from bloomish.ir.diagnostics import Diagnostic
from bloomish.notation.class_body_records import Statements
from bloomish.notation.source_locations import fail

_OPTIMIZED = 0x01  # CO_OPTIMIZED: a function's frame, whose locals are not a namespace


class Scope(dict[str, Any]):
    """A class body's namespace; `statements` records what the body says."""

    inherited: Mapping[str, str] = {}
    """Collections of the base classes, and the class that declares each."""

    def __init__(self, name: str, bases: tuple[type, ...], span: ir.Span) -> None:
        super().__init__()
        self.name = name
        self.bases = bases
        self.span = span
        self.statements = Statements()
        self.statement_warnings: tuple[Diagnostic, ...] = ()
        self.declaration_warnings: tuple[Diagnostic, ...] | None = None
        """The warnings about missing rules, or None as long as the class is not used itself."""

    def __hash__(self) -> int:  # type: ignore[override]
        return id(self)

    def __eq__(self, other: object) -> bool:
        return self is other

    def __setitem__(self, name: str, value: Any) -> None:
        self.declare(name, value)
        super().__setitem__(name, value)

    def __missing__(self, name: str) -> Any:
        return self.unknown(name)

    def declare(self, name: str, value: Any) -> None:
        """Handle an assignment in the body; the metaclass's scope overrides this."""

    def unknown(self, name: str) -> Any:
        """Handle a name that the body does not define."""
        raise KeyError(name)


def _caller_frames() -> Iterator[FrameType]:
    frame: FrameType | None = sys._getframe(2)
    while frame is not None:
        yield frame
        frame = frame.f_back


def current_scope() -> Scope | None:
    """Return the scope of the innermost class body, or None outside of any.

    The search ends at a module: one that is imported by a class body is not part of it.
    """
    for frame in _caller_frames():
        if frame.f_code.co_flags & _OPTIMIZED:
            continue
        namespace = frame.f_locals
        if isinstance(namespace, Scope):
            return namespace
        if frame.f_code.co_name == "<module>":
            return None
    return None


def require_scope(what: str) -> Scope:
    """Return the scope of the innermost class body; refuse `what` outside of any."""
    scope = current_scope()
    if scope is None:
        fail(
            "DEC07",
            f"{what} outside the body of a Program class",
            "write it inside `class Name(Program):`",
        )
    return scope
