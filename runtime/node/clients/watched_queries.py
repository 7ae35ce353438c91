"""Tells a client when the answer of a query may have changed, so that a watch need not poll.

A client first sends the request `changed`, and then runs the query.  The node replies after the
next write to a row that the query may read with these arguments: see `call_footprints.py`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.call_footprints import (
    EXACT,
    Route,
    exact_equality_type,
    table_accesses,
    values_at_route,
)
from bloomish.ir.service_structure import LAPSED, SERVING, Written
from bloomish.ir.walk import atoms_of, mentions
from bloomish.programs.serving.records import Pending
from bloomish.runtime.evaluate.changes import join_changes, packed_size, unpack_changes
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import pack

PENDING = f"{SERVING}.pending"
HELD = 64 << 20
"""About how many bytes the waiting requests of one client may take."""
ENTRY = 1_500
"""About how many bytes each request takes in addition to its arguments."""
LARGE = 1 << 20
"""A change of more bytes than this wakes all clients that wait on its table, because unpacking the
change would take too much memory.
"""
ANY_KEY = -1
"""Used in place of a column's position if a query may read any row of a table."""
Waiter = tuple[ClientConnection, int]
"""A client, and the number of its request."""


class WatchedRows(NamedTuple):
    """The rows that a client waits on: those of one table with a given value in one column."""

    table: str
    place: int
    value: object


class WatchedQueries:
    """The clients that wait for a change, by the rows that concern them."""

    def __init__(self, program: ir.Program) -> None:
        self._compiled = program.service
        self._routes = cache(self._read_paths_of)
        self._known_columns = cache(self._known_columns_of)
        self._interests: dict[Waiter, set[WatchedRows]] = {}
        self._waiters: dict[str, dict[int, dict[object, set[Waiter]]]] = {}
        """The waiting requests, by table, then by column, then by value."""
        self._weights: dict[Waiter, int] = {}
        self._held = Counter[ClientConnection]()

    def __bool__(self) -> bool:
        return bool(self._interests)

    def add(self, waiter: Waiter, query: str, arguments: Sequence[object]) -> bool:
        """Let a client wait.  Return False if it must poll instead.

        The client must poll if the answer can change without a write here, or if it has too many
        waiters.
        """
        self.remove(waiter)
        weight = ENTRY + len(pack(arguments))
        client = waiter[0]
        if (routes := self._routes(query)) is None or self._held[client] + weight > HELD:
            return False
        self._interests[waiter] = interests = {
            WatchedRows(table, place, value)
            for table, place, route in routes
            for value in values_at_route(route, "", arguments)
        }
        self._weights[waiter] = weight
        self._held[client] += weight
        for table, place, value in interests:
            columns = self._waiters.setdefault(table, {})
            columns.setdefault(place, {}).setdefault(value, set()).add(waiter)
        return True

    def remove(self, waiter: Waiter) -> None:
        """Forget a client's request, if it waits."""
        if waiter in self._weights:
            self._held[waiter[0]] -= self._weights.pop(waiter)
        for table, place, value in self._interests.pop(waiter, ()):
            waiters = self._waiters[table][place]
            waiters[value].remove(waiter)
            if not waiters[value]:
                del waiters[value]

    def remove_client(self, client: ClientConnection) -> None:
        """Forget all requests of a client."""
        for waiter in [interest for interest in self._interests if interest[0] is client]:
            self.remove(waiter)
        del self._held[client]

    def pop_affected_waiters(self, packed: Mapping[str, bytes]) -> set[Waiter]:
        """Return the waiters that these changes of tables concern, and forget them."""
        watched = {name: packed[name] for name in packed.keys() & {PENDING, *self._waiters}}
        found: set[Waiter] = set()
        for name in [
            table
            for table in watched
            if table != PENDING and packed_size({table: watched[table]}) > LARGE
        ]:
            del watched[name]
            found.update(self._waiters_affected_by(name, ()))
        if watched:
            for name, (removed, added) in unpack_changes(join_changes(watched)):
                for row in (*removed, *added):
                    changed_rows = self._pending_rows(row) if name == PENDING else [(name, row)]
                    for table, known in changed_rows:
                        found.update(self._waiters_affected_by(table, known))
        for waiter in found:
            self.remove(waiter)
        return found

    def _waiters_affected_by(self, table: str, row: Sequence[object]) -> Iterator[Waiter]:
        """Yield the waiters that a row may concern.  `row` may have only its first columns."""
        for place, waiters in self._waiters.get(table, {}).items():
            if place >= len(row):
                yield from (waiter for waiter_set in waiters.values() for waiter in waiter_set)
            else:
                yield from waiters.get(None if place == ANY_KEY else row[place], ())

    def _pending_rows(self, pending: Sequence[Any]) -> Iterator[tuple[str, Sequence[object]]]:
        """Yield the rows that a pending call writes.  For a replaced row, yield only the key."""
        for table, _, *row in Pending(*pending[-1]).writes:
            if table in self._waiters:
                yield table, row[: self._known_columns(table)]

    def _service(self) -> Written:
        assert self._compiled is not None and self._compiled.source is not None
        return Written(self._compiled.source)

    def _known_columns_of(self, table: str) -> int | None:
        """Return how many leading columns of a pending write to `table` are reliable.

        If a free call can change an existing row, only the key columns are reliable.  Otherwise all
        columns are reliable, and the result is None.
        """
        assert self._compiled is not None
        service = self._service()
        rules = (rule for name in self._compiled.free for rule in service.operation_rules(name))
        replaces = any(rule.head == table and rule.op != "<+" for rule in rules)
        return service.key_size(table) if replaces or table in service.counters else None

    def _read_paths_of(self, query: str) -> list[tuple[str, int, Route]] | None:
        """Return (table, column, source of its value) for each way in which a query reads rows.

        Return None if a write here is not the only thing that can change the answer: the query
        reads the clock, or the service is partitioned.
        """
        if self._compiled is None or self._compiled.partition is not None:
            return None
        service = self._service()
        if query not in service.operations or _reads_clock(service, query):
            return None
        found: list[tuple[str, int, Route]] = [(LAPSED, 0, ("const", query))]
        for access in table_accesses(service, query):
            columns = service.collections[access.table].columns
            for place, origins in enumerate(access.columns):
                type_ = exact_equality_type(columns[place].type, EXACT)
                if (
                    origins
                    and type_
                    and all(exact_equality_type(origin.type, EXACT) == type_ for origin in origins)
                ):
                    found += [(access.table, place, origin.origin_route) for origin in origins]
                    break
            else:
                found.append((access.table, ANY_KEY, ("const", None)))
        return found


def _reads_clock(service: Written, query: str) -> bool:
    rules = service.operation_rules(query)
    read = (atom.collection for rule in rules for atom in atoms_of(rule))
    return any(mentions(rule, ir.Now) for rule in (*rules, *service.transitive_view_rules(read)))
