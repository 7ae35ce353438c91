"""Finds the group of a partitioned service to which a call belongs.  There is no I/O here.

A wrong guess costs only a message, because any node forwards a call.
"""

from collections.abc import Iterable, Sequence
from typing import Any

from bloomish.checks.call_footprints import values_at_route
from bloomish.ir.service_structure import SERVING
from bloomish.programs.serving.partitions.keys import PLACEMENTS
from bloomish.programs.serving.partitions.records import PLACEMENT

ROUTES = f"{SERVING}.routes"
"""The name of the constant collection that says how to find the partition keys of each call."""


class Routes:
    """The rows of `ROUTES`, and the role of each group."""

    def __init__(self, routes: Iterable[Sequence[Any]], groups: Iterable[Sequence[Any]]) -> None:
        self.roles: list[str] = [role for _, role in sorted(map(tuple, groups))]
        self._routes: dict[str, list[Sequence[Any]]] = {}
        for operation, route in routes:
            self._routes.setdefault(operation, []).append(route)
        ((place,),) = self._routes.get(PLACEMENT, [("checksum",)])
        self._group_of = PLACEMENTS[place].__wrapped__

    def role_for_call(self, operation: str, id: str, arguments: Sequence[object]) -> str:
        """Return the role of the lowest-numbered group that owns one of the call's keys."""
        try:
            routes = self._routes.get(operation, ())
            keys = [key for route in routes for key in values_at_route(route, id, arguments)]
        except TypeError, LookupError:  # the routes belong to another version
            keys = []
        return self.roles[min([self._group_of(key, len(self.roles)) for key in keys], default=0)]
