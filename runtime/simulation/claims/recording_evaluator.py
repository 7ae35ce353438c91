"""An evaluator that records, for each tick, the rows that the claims observe."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish.notation.claims import ObservedCollection
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Tick
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator, StagedRows
from bloomish.runtime.evaluate.reference.relation import Relation

Rows = frozenset[Row]


class ObservedTick(NamedTuple):
    """The rows of a node in one tick, under the collection names that the claims use.

    For a table, these are the rows with which it begins the next tick. For any other collection,
    they are its rows in this tick.
    """

    node: str
    rows: tuple[tuple[str, Rows], ...]


class ObservedCrash(NamedTuple):
    """A crash of a node."""

    node: str
    disk_lost: bool = False


class ObservingEvaluator(ReferenceEvaluator):
    """The reference evaluator of one node, which records what the claims observe.

    The engine cannot serve here, because it does not expose the tables of the next tick.
    """

    def __init__(
        self,
        source: Compiled,
        observed: Sequence[ObservedCollection],
        node: str,
        rosters: Mapping[str, Sequence[str]],
        seed: int = 0,
    ) -> None:
        super().__init__(source.program, source.externals, node=node, rosters=rosters, seed=seed)
        self._observed = [
            (collection, name)
            for collection in observed
            for role, name in collection.sources.items()
            if node in rosters[role]
        ]
        self._leaving: list[tuple[str, Row]] = []
        self.ticks: list[ObservedTick] = []

    def tick(self, now: float = 0.0) -> Tick:
        tick = super().tick(now)
        rows = tuple(
            (observed.name, frozenset(self._observed_rows(observed, name)))
            for observed, name in self._observed
        )
        self.ticks.append(ObservedTick(self.node, rows))
        return tick

    def _send(self, rows: Iterable[tuple[str, Row]]) -> int:
        self._leaving = list(rows)
        return super()._send(self._leaving)

    def _observed_rows(self, observed: ObservedCollection, name: str) -> Iterable[Row]:
        if observed.view == "lost":
            return ()
        if observed.view == "staged":
            staged = self._state.staged.get(name, StagedRows())
            return Relation(self._schemas[name], (*staged.events, *staged.view))
        if observed.kind == "table":  # a simulated node syncs after each tick
            return self.next_rows(name)
        if observed.kind != "channel" or observed.is_input:
            return self.contents(name)
        left = (row for channel, row in self._leaving if channel == name)
        return (*left, *self._state.standing.get(name, ()))

    def stage_rows(self, scratches: Mapping[str, Iterable[Row]]) -> None:
        """Set the rows with which scratches begin the next tick, as a `<+` rule would."""
        staged = {name: StagedRows(tuple(rows)) for name, rows in scratches.items()}
        self._state = replace(self._state, staged=staged)

    def next_rows(self, table: str) -> Iterable[Row]:
        """Return the rows with which a table begins the next tick."""
        return self._state.tables[table]


def observed_ticks(evaluator: Evaluator) -> list[ObservedTick]:
    """Return the ticks of an evaluator since the last call; none if it observes nothing."""
    if not isinstance(evaluator, ObservingEvaluator):
        return []
    ticks, evaluator.ticks = evaluator.ticks, []
    return ticks
