"""Checks the invariants of the code that moves users' rows.

A broken invariant is a bug in bloomish.  Each check comes before the write that it protects, so the
files keep their last commit.  The checks are not `assert` statements, because `python -O` drops
those.  docs/explanation/durability.md lists them.
"""

from __future__ import annotations

from bloomish.runtime.store.errors import StoreError


class BrokenInvariant(StoreError):
    """A step that moves rows has stopped before it wrote anything, because of a bug in bloomish."""


def require_invariant(holds: object, invariant: str, subject: object) -> None:
    """Raise BrokenInvariant unless an invariant `holds` for the `subject`, a table or a file."""
    if not holds:
        raise BrokenInvariant(
            f"{subject}: this step writes nothing, because an invariant is broken: {invariant}",
            fix="this is a bug in bloomish. Keep the files, and report this text",
        )
