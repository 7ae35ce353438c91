"""Checks that windows and rounds give the results of one batch over all rows that were not late.

- A row is refused if, and only if, it is behind an earlier watermark or the end of its node.
- No window is emitted twice.
- A waiting rule never emits a row that the batch lacks.  The batch has the rejected rows, too.
- No row of a window that has closed is missing, whichever nodes were killed.
- When the input has ended, all windows have closed, except behind a rule that fails on a whole one.

Tables that are reclaimed are exempt from these checks.  The collections that read such tables are
not.

If a rule fails on a whole window of the batch, it is compared only up to the last window that it
has closed.  So is each rule behind it.  The results of a log in the same program are not compared.
"""

from collections.abc import Callable, Iterator, Sequence
from datetime import date, timedelta
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.inserted_waits import LATE, PREFIX, flatten_name, inserted_paths
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow, Row
from bloomish.runtime.input.end_of_input import CENTURY, FAR, EndInput, end_inputs
from bloomish.runtime.simulation.coordinated.batch_oracle import (
    BatchOracle,
    BatchOutcome,
    Place,
    Rows,
    has_waits,
)
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    format_rows,
    has_lattice,
)
from bloomish.runtime.simulation.coordinated.shadow_node import rows_only_in
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World

GRACE_TICKS = 20
"""How many seconds a healed run may take to deliver what is missing."""
TICKS = 4_000
"""How many ticks a healed run may take in each of these seconds."""


class _NodeWindowTracker:
    """Notes what one node takes and emits."""

    def __init__(self, node: str, role: str, batch: BatchOracle) -> None:
        self.node = node
        after = batch.after[role]
        names = {collection.name for collection in after.collections}
        self.taken: dict[str, set[Row]] = {
            collection.name: set()
            for collection in batch.before[role].collections
            if collection.kind in ("input", "channel") and collection.name in names
        }
        """For each input and channel: the rows that the node's rules should have received."""
        self._late = {name: f"{LATE}.{flatten_name(name)}" for name in self.taken}
        self._late = {name: late for name, late in self._late.items() if late in names}
        self._ends = {
            end.collection.name: (end, covered)
            for end in end_inputs(after)
            if (covered := _covered_inputs(end, self._late))
            if end.watermark or f"{PREFIX}rounds_input.passed" in names
        }
        self.has_other_ends = len(self._ends) < len(end_inputs(after))
        """Whether the node has further end-of-input collections, for which a seal may wait."""
        self._passed: dict[str, Any] = {}
        """For each watermark or end that has arrived: its greatest time."""
        self._waits = sorted(path for path in inserted_paths(after) if f"{path}.span" in names)
        channels = (name for name in self.taken if batch.place(role, name) in batch.sent)
        self._rejectable = set() if has_waits(after) else {*channels}
        """A node without waits is an ordinary one, which may reject a result that has arrived."""

    def on_tick(self, evaluator: Evaluator, rejected: Sequence[RejectedRow]) -> Iterator[Deviation]:
        """Follow a tick, and yield what is wrong with it."""
        for name, row in ((one.collection, one.row) for one in rejected):
            is_timely = name in self._late and not self._is_late(name, row)
            if is_timely or name in self._rejectable:
                self.taken[name].add(row)
        for name in filter(evaluator.count, self.taken):
            rows = evaluator.contents(name)
            late = {row for row in rows if self._is_late(name, row)}
            self.taken[name].update(row for row in rows if row not in late)
            refused = {*evaluator.contents(self._late[name])} if name in self._late else late
            for row in rows_only_in(late ^ refused, ()):
                text = "it is late, but not refused" if row in late else "it is refused too early"
                yield Deviation("false plan:", self.node, name, row, text)
        for name in filter(evaluator.count, self._ends):
            watermark = self._ends[name][0].watermark
            times: list[Any] = [
                row[watermark.place] for row in evaluator.contents(name) if watermark
            ]
            times += [self._passed[name]] if name in self._passed else []
            self._passed[name] = max(times, default=0)
        for path in self._waits:
            for is_first, old, new in evaluator.contents(f"{path}.span"):
                if any(is_first or old != time for _, time in evaluator.contents(f"{path}.passed")):
                    text = "windows below this bound are emitted twice, or skipped"
                    yield Deviation("false plan:", self.node, path, (new,), text)

    def _is_late(self, input: str, row: Row) -> bool:
        return any(
            (place := covered[input]) is None or row[place] < self._passed[name]
            for name, (_, covered) in self._ends.items()
            if input in covered and name in self._passed
        )

    def event_times(self) -> Iterator[Any]:
        """Yield the event time of each row that was not late."""
        for _, covered in self._ends.values():
            for input, place in covered.items():
                yield from (row[place] for row in self.taken[input] if place is not None)

    def has_ended(self, times: list[Any]) -> bool:
        """Return whether the input has ended, or its watermarks are far beyond all these times."""
        return self._passed.keys() == self._ends.keys() and all(
            _is_far_beyond(self._passed[name], time)
            for name, (end, _) in self._ends.items()
            if end.watermark
            for time in times
        )


def _covered_inputs(end: EndInput, refusing: dict[str, str]) -> dict[str, int | None]:
    """Return the inputs that refuse late rows after the end-of-input collection `end`.

    Each maps to the index of its time column, or to None if `end` is no watermark.
    """
    if end.watermark is None:
        return {} if end.key else dict.fromkeys(refusing)
    return {name: place for name, place in end.watermark.covered.items() if name in refusing}


def _is_far_beyond(mark: Any, time: Any) -> bool:
    if type(mark) is not type(time):
        return True  # the time belongs to another stream
    return bool(mark - time >= (CENTURY / 2 if isinstance(mark, date | timedelta) else FAR // 2))


class WindowChecker:
    """Judges one run.  `make` returns an evaluator for a program at a node."""

    def __init__(
        self,
        world: World,
        batch: BatchOracle,
        make: Callable[[str, ir.Program, Externals], Evaluator],
    ) -> None:
        self._world = world
        self._batch = batch
        self._make = make
        self._roles = {node: role for role in batch.before for node in world.cluster.rosters[role]}
        self._followers = {
            node: _NodeWindowTracker(node, role, batch) for node, role in self._roles.items()
        }
        self._known: tuple[tuple[Rows, bool], BatchOutcome | None] | None = None
        """The last inputs for which the batch was run, and its result."""
        self.was_compared = False
        """Whether a waiting rule has emitted a row, and that row was judged."""

    def on_tick(self, node: str, rejected: Sequence[RejectedRow]) -> list[Deviation]:
        """Follow a tick of a node, and return what is wrong with it."""
        return [*self._followers[node].on_tick(self._world.nodes[node].evaluator, rejected)]

    def check_at_quiescence(self) -> list[Deviation]:
        """Run a healed world until nothing is missing.  Return the objections that persist."""
        world = self._world
        found = [*self._deviations()]
        for _ in range(GRACE_TICKS):
            if found:
                world.run(world.now + SECOND, TICKS)
                found = [*self._deviations()]
        return found

    def _expected_rows(self, has_ended: bool) -> BatchOutcome | None:
        batch = self._batch
        given = {
            (node, name): {*rows}
            for node, follower in self._followers.items()
            for name, rows in follower.taken.items()
            if batch.place(self._roles[node], name) not in batch.sent
        }
        if self._known is None or self._known[0] != (given, has_ended):
            outcome = batch.run(self._roles, given, self._make, has_windows=not has_ended)
            self._known = (given, has_ended), outcome
        return self._known[1]

    def _closed_window_rows(self, expected: BatchOutcome, node: str, place: Place) -> Iterator[Row]:
        """Yield the rows of the batch for a collection whose windows the nodes have closed."""
        for windowed in expected.windowed:
            if windowed.head != place:
                continue
            if windowed.node == node or place in self._batch.sent:
                maker = self._world.nodes[windowed.node].evaluator
                bounds: list[Any] = maker.contents(f"{windowed.path}.passed")
                yield from (
                    row[1:] for _, bound in bounds for row in windowed.rows if row[0] < bound
                )

    def _deviations(self) -> Iterator[Deviation]:
        world = self._world
        batch = self._batch
        followers = self._followers.values()
        for _, name in sorted(batch.final_collections & batch.nondeterministic_collections):
            text = "its rule waits, but the order of ticks, a clock or chance decides its rows"
            yield Deviation("false plan:", "", name, None, text)
        times = [time for follower in followers for time in follower.event_times()]
        is_whole = all(node.up and not node.stopped for node in world.nodes.values())
        has_ended = is_whole and all(follower.has_ended(times) for follower in followers)
        if (expected := self._expected_rows(has_ended)) is None:
            return
        is_lossless = not world.lost and all(node.incarnation == 1 for node in world.nodes.values())
        has_seals = any(follower.has_other_ends for follower in followers)
        for (node, name), rows in expected.rows.items():
            role = self._roles[node]
            place = batch.place(role, name)
            collection = batch.declared[role][name]
            if place in batch.reclaimed_tables:
                continue
            promise = batch.promises.get(role, {}).get(name)
            word = promise.word if promise else ""
            if place in batch.final_collections:
                only_grows = True
                settles = place not in expected.held
            elif world.rejected_rows or place in expected.held:
                continue
            else:
                only_grows = word == "monotone" and place not in batch.lossy_collections
                settles = (
                    word in ("monotone", "eventual")
                    and not has_seals
                    and (is_lossless or place not in batch.lossy_collections)
                )
            if (only_grows or settles) and (found := self._rows(node, collection)) is not None:
                now, ever = found
                is_settled = settles and has_ended
                has = ever if only_grows and not has_lattice(collection) else None
                has = now if has is None and is_settled else has
                self.was_compared |= place in batch.final_collections and bool(has)
                if invented := rows_only_in(has or (), rows):
                    text = f"it has {format_rows(name, invented)}, unlike a batch of all rows"
                    yield Deviation("invented:", node, name, None, text)
                    continue
                if not is_settled:
                    is_due = is_whole and place in batch.final_collections
                    rows = rows.intersection(
                        self._closed_window_rows(expected, node, place) if is_due else ()
                    )
                if lost := rows_only_in(rows, now):
                    text = f"it lacks {format_rows(name, lost)}, which a batch of all rows has"
                    yield Deviation("lost:", node, name, None, text)

    def _rows(self, node: str, collection: ir.Collection) -> tuple[set[Row], set[Row]] | None:
        """Return a collection's current rows, and all rows that it has ever shown.

        Return None if they are unknown. For a collection of events, both sets have all rows so far.
        """
        world = self._world
        name = collection.name
        if collection.kind == "channel":
            taken = self._followers[node].taken.get(name)
            return None if taken is None or has_lattice(collection) else (taken, taken)
        if collection.kind not in ("table", "output") or not world.nodes[node].up:
            return None
        now = {*world.rows(node, name)}
        shown = {*world.outputs(node, name)}
        if name in ephemeral_collections(self._batch.before[self._roles[node]]):
            return None if has_lattice(collection) else (shown, shown)
        return now, now | shown
