"""Finds the group of a partitioned service to which a call belongs.  There is no I/O here.

A wrong guess costs only a message, because any node forwards a call.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from bloomish.ir.service import SERVING
from bloomish.programs.serving.groups.keys import group_of_key

ROUTES = f"{SERVING}.routes"
"""The const of a node that says where the keys of each call are."""


class Routes:
    """The rows of `ROUTES`, and the role of each group.

    The steps of a route begin at "arguments", at "id", or at "const" and its value.  Each further
    step takes an item of a tuple, or "each" of them.
    """

    def __init__(self, routes: Iterable[Sequence[Any]], groups: Iterable[Sequence[Any]]) -> None:
        self.roles: list[str] = [role for _, role in sorted(groups)]
        self._steps: dict[str, list[Sequence[Any]]] = {}
        for operation, steps in routes:
            self._steps.setdefault(operation, []).append(steps)

    def role(self, operation: str, id: str, arguments: Sequence[object]) -> str:
        """Return the role of the lowest group that has a key of a call."""
        groups = []
        for start, constant, *steps in self._steps.get(operation, ()):
            keys: list[Any] = [
                arguments if start == "arguments" else id if start == "id" else constant
            ]
            try:
                for step in steps:
                    keys = [k for key in keys for k in (key if step == "each" else (key[step],))]
            except (TypeError, LookupError):  # the routes are those of another version
                continue
            groups += (group_of_key(key, len(self.roles)) for key in keys)
        return self.roles[min(groups, default=0)]
