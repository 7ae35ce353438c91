"""Keeps a node from starting with rules in which `check` finds an error.

A store may have got its rules before this release could find their errors.  Its node must start
all the same.  So a store notes the errors with which this release has first opened it, and only
other errors are refused.  `bloomish status` fails as long as any is left.
"""

import json
from collections.abc import Sequence
from pathlib import Path

from bloomish.analysis.recognised_errors import errors_of_role
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import BloomishError
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from bloomish.runtime.store.upgrade import saved_note
from bloomish.targets.roles_and_nodes import Roles, TargetRole
from bloomish.version import __version__

NOTE = "errors"


def tolerated_errors(declared: Roles, role: TargetRole, store: Path | None) -> list[Diagnostic]:
    """Return the errors that a store has already.  Raise BloomishError if a role has another."""
    errors = errors_of_role(declared.target, role)
    new = errors
    if errors and store is not None and store.exists():
        try:
            noted = json.loads(saved_note(store, NOTE) or "{}").get(__version__)
        except StoreError as fault:
            raise BloomishError(str(fault)) from fault
        new = [error for error in errors if noted is not None and _key(error) not in noted]
    if new:
        lines = (f"error: {error}\n{error.how_to_ignore}" for error in new)
        raise BloomishError("\n".join((f"the rules of {role.name} would go wrong", *lines)))
    return errors


def note_errors(store: Store, errors: Sequence[Diagnostic]) -> None:
    """Note the errors with which a node starts."""
    text = json.dumps({__version__: sorted(map(_key, errors))})
    if store.notes().get(NOTE) != text:
        store.set_note(NOTE, text)


def _key(error: Diagnostic) -> str:
    """Return a text that stays the same if the statement moves."""
    return f"{error.code}: {error.span.text or error.what}"
