"""Old ways to write an atom, a collection or a promise, in programs that embed the first log."""

from __future__ import annotations

import sys
from typing import Any

from bloomish import ir
from bloomish.deprecated import warn

LOG = "bloomish.programs.log.paxos"
"""The module of `Log`.  A program that uses the log has imported it, so we only look it up."""


def with_keys(declared: ir.Collection, arguments: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return an atom's arguments, adding the empty `keys` to an old `Log.propose(command)`."""
    if len(arguments) == 1 and [column.name for column in declared.columns] == ["command", "keys"]:
        log = getattr(sys.modules.get(LOG), "Log", None)
        if log is not None and declared.span == log.propose._data.span:
            warn("`propose(command)`", "write `propose(command, ())`, or name the command's keys")
            return (*arguments, ())
    return arguments


def moved_collection(program: type, name: str) -> Any:
    """Return a collection that has moved from one library program to another, or None."""
    if (program.__module__, program.__name__, name) == (LOG, "MultiPaxos", "replicas"):
        warn("`MultiPaxos.replicas`", "write `Log.replicas`, or `Log.members`")
        return sys.modules[LOG].Log.replicas
    return None


def sealed_as_third(regained: Any, sealed: Any) -> tuple[Any, Any]:
    """Return `(regained, sealed)` for `protocol`.

    In earlier releases, `sealed` was the third positional argument, where `regained` is now.
    """
    if sealed is None and (regained is None or isinstance(regained, dict)):
        warn("`sealed` as the third argument of `protocol`", "write `sealed=`")
        return (), regained
    return regained, sealed
