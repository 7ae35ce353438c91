"""Which standing sends are repeated, and when.  `Evaluator` defines the methods that use this."""

from collections.abc import Iterable, Iterator, Mapping, Set
from typing import Any, NamedTuple

from bloomish.ir.value_order import order_key
from bloomish.lattices.increase import increase
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.relation import CollectionSchema, Relation

TOLERANCE = 0.001
"""A row that is due this many seconds later is repeated now, because timers are not exact."""

Send = tuple[str, Row]
"""A row, with the name of its channel."""


class BackOff(NamedTuple):
    """When a row is repeated next, and how long it waits for that."""

    due: float
    wait: float
    was_repeated: bool


class Repetitions:
    """The repetitions of all standing sends of one node.  They are no part of a snapshot."""

    def __init__(self, schemas: Mapping[str, CollectionSchema]) -> None:
        self._schemas = schemas
        self._absorbed: dict[object, Set[str]] = {}
        """For each receiver: the wire names of the channels on which it needs no repetitions."""
        self._gets_increases: dict[object, bool] = {}
        self._stood: dict[tuple[str, Any], tuple[Row, BackOff]] = {}
        """The rows that needed repetitions at the last look, by their channel and their key."""
        self._slowest_due = 0.0
        """When the rows with the longest wait are due.  They share that time, and so their frames.
        """

    def set_absorbed(self, peer: str, wires: Set[str], increases: bool) -> None:
        """Note the channels on which a peer needs no repetitions."""
        self._absorbed[peer] = frozenset(wires)
        self._gets_increases[peer] = increases

    def is_absorbed(self, send: Send) -> bool:
        """Return whether the receiver of a row needs no repetition of it."""
        name, row = send
        return (self._schemas[name].collection.wire or name) in self._absorbed.get(row[0], ())

    def reduced(self, send: Send, before: Relation) -> Send:
        """Return a standing row without the parts of its lattice values that its receiver has."""
        name, row = send
        schema = before.schema
        if not (self.is_absorbed(send) and self._gets_increases[row[0]]):
            return send
        old = before.rows.get(schema.row_key(row))
        if old is None or any(
            order_key(old[at]) != order_key(row[at]) for at in schema.plain_places
        ):
            return send
        return name, tuple(map(increase, schema.types, old, row))

    def due(
        self, standing: Iterable[Send], now: float, waits: tuple[float, float], at_once: bool
    ) -> Iterator[Send]:
        """Yield the standing rows that are due, and begin their next waits."""
        first, last = waits[0], max(waits)
        stands = {self._key(send): send for send in standing}
        stood, self._stood = self._stood, {}
        restarts = any(
            known.was_repeated and key not in stands for key, (_, known) in stood.items()
        )
        if self._slowest_due <= now + TOLERANCE:
            self._slowest_due = now + last
        for key, send in stands.items():
            if self.is_absorbed(send):
                continue
            is_known = key in stood and order_key(stood[key][0]) == order_key(send[1])
            back_off = stood[key][1] if is_known else BackOff(now + first / 2, first, False)
            begins_anew = at_once or (restarts and back_off.was_repeated)
            if begins_anew or (is_known and back_off.due <= now + TOLERANCE):
                yield send
                ended = first if begins_anew else back_off.wait
                wait = min(2 * ended, last)
                back_off = BackOff(now + wait if ended < last else self._slowest_due, wait, True)
            self._stood[key] = send[1], back_off

    def __len__(self) -> int:
        return len(self._stood)

    def next_due(self) -> float | None:
        """Return when the first row is due, unless no row needed repetitions at the last look."""
        return min((back_off.due for _, back_off in self._stood.values()), default=None)

    def _key(self, send: Send) -> tuple[str, Any]:
        """Return what identifies a row.  A lattice value that grows stays in the same row."""
        name, row = send
        schema = self._schemas[name]
        return name, schema.row_key(row) if schema.merged else order_key(row)
