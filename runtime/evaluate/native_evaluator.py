"""Makes the engine, which is written in Rust, an `Evaluator`.

The engine runs the plan of a program (`runtime/evaluate/plan`).  Everything that happens for every
row or tick is in Rust.  The engine calls back into Python only for rare tasks: to convert
values, to read unusual frames, and to write error messages.  These calls use the code of the
reference evaluator, so both evaluators accept the same rows and report the same errors.

A running node builds the indexes of a *large* table or view, one with at least 32,768 rows, before
a rule reads them:

- When the node starts, switches to a new version, or installs a snapshot, it builds these indexes
  before it is ready, on up to four cores.
- When a table becomes large, it builds the indexes in that tick, while that is still quick.
- When a large table has changed by 4,096 rows, it puts the new rows into the sorted indexes.
- When half of a table's room holds replaced or deleted rows, it moves the rows together, and keeps
  the indexes.  If one tick has deleted most rows, or the table has shrunk to a fraction of its
  size, it builds them anew.

For such a table, the node does not wait until a lookup finds more than 32 rows: 4 are enough for a
sorted index or a branch.  It also computes the totals of a large table in advance, if one call may
have to read many of its rows for them.  It keeps these totals even while they are empty, as those
of an idle queue are.  A replica also gives each aggregate group with more than 1,024 matches its
state at once, so that no write reads such a group.

The engine adds state for a rule that is slow without it:

- Slow: computing an aggregate group of more than 32 matches anew, or of more than 8 for `min_` and
  `max_`.  Kept: the group's values in order, and exact sums.  Floats and Decimals give the same
  results as a new computation.
- Slow: ranking an aggregate group of more than 32 matches anew.  Kept: the group's rows in order.
  For the first ranks, the best eighth is enough.  If those run out, it reads the group once more
  and keeps all.
- Slow: finding the rows behind a column or group that is computed from several rows, such as
  `price * amount`.  Kept: the matches of the rule, by group.  Without an aggregate, only their
  number.
- Slow: an aggregate that calls or events compute over many rows of one table, such as a balance or
  the first ranks.  Each row may look up others by their keys, such as a price.  Kept: the totals of
  all groups, which each write then updates.  A call looks its total up.  Calls read the rows again
  if a total would fail, as by an overflow, or if changing prices cost more than the calls save.

A scratch that a replica keeps must never fail, because there would be no call to blame.  But a sum
can overflow.  So for a leaderboard, the replica stores `None` in place of a sum that fails.  A call
that asks for such a sum computes it again, and so the call fails with the real reason.

For the limit of a tick, each column of a row counts as one value, and each row as at least two.  If
`+` builds a long text or tuple, every eight bytes count as one value.  The engine raises the limit
by the values that the node holds, and by four times those that arrive.  The first tick after a
restart has no limit, because it rebuilds all views.

An index on a user's function is built from 4,096 rows on.  The node spends at most a minute on such
indexes before it is ready, and then 10 ms after each tick until they are complete.

These are built only when a rule first reads them:

- the indexes of a small table.  That takes some milliseconds;
- the indexes on a user's functions, once a function has taken a second for one row, or has ended
  the last process while it built one;
- a total that needs a user's function, because each write would then call that function;
- the index of a branch that replaces a lookup in the rows of an event;
- at a node that is no replica, those that only the changes of a view read.  Many workers of a
  stream never need them.
"""

import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from functools import partial
from typing import cast

from bloomish import _engine, ir
from bloomish.ir.python_references import Externals
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.call_timeouts import CallWatchdog
from bloomish.runtime.evaluate.evaluator import (
    Arrival,
    Received,
    Row,
    RowLimit,
    RowRefused,
    Series,
    SkippedMatchFailures,
    Tick,
    TickFailed,
    split_table_rows,
)
from bloomish.runtime.evaluate.native_row_selection import NativeSelections
from bloomish.runtime.evaluate.plan.join_splitting import PART_OF
from bloomish.runtime.evaluate.plan.maintained_totals import TOTALS_OF
from bloomish.runtime.evaluate.plan.plan_cache import PlanCache
from bloomish.runtime.evaluate.plan.plan_types import Plan
from bloomish.runtime.evaluate.plan.planner import ARRIVING
from bloomish.runtime.evaluate.reference.expressions import keyed_hash
from bloomish.runtime.evaluate.reference.relation import CollectionSchema
from bloomish.runtime.evaluate.row_parts import PartWalk
from bloomish.runtime.evaluate.row_selection import WORK, Selection


class EngineCallbacks:
    """The functions that the engine calls.

    They must not refer to the evaluator.  Otherwise the two would keep each other alive.
    """

    def __init__(
        self, program: ir.Program, schemas: Mapping[str, CollectionSchema], node: str, seed: int
    ) -> None:
        self.schemas = schemas
        self.left_out = SkippedMatchFailures()
        self._rules = program.rules
        self._wires = {
            collection.wire or collection.name: collection.name
            for collection in program.collections
            if collection.kind == "channel"
        }
        self._spans = {rule.name: rule.span for rule in program.rules}
        self._node = node
        self._seed = seed

    def priority(self, rule: int, group: tuple[object, ...], value: object) -> bytes:
        """Return the sort key of `choose()`: both evaluators choose the same value."""
        named = self._rules[rule]
        return keyed_hash(self._seed, [named.head, named.name, *group, value])

    def conform(self, collection: str, rows: Sequence[Row]) -> list[Row]:
        """Convert inserted rows to the types of their columns, or raise RowRefused."""
        schema = self.schemas.get(collection)
        if schema is None or schema.collection.kind not in ARRIVING:
            kind = schema.collection.kind if schema else "no collection of this program"
            raise RowRefused(f"{collection} is {kind}: rows go into an input")
        try:
            return [schema.row(row) for row in rows]
        except (ValueTypeError, TypeError) as error:
            raise RowRefused(str(error)) from None

    def odd_frame(self, engine: _engine.Node, frame: bytes) -> Received:
        """Insert the valid rows of a frame that the engine's fast path does not accept."""
        # Imported late, because few programs need it, and loading msgpack would delay the start.
        from bloomish.runtime.evaluate.reference.frame_codec import decode_frame

        channels = {wire: self.schemas[name] for wire, name in self._wires.items()}
        sender, taken, refused = decode_frame(frame, self._node, channels)
        for collection, row in taken:
            engine.insert_conformed(collection, (row,))
        return Received(len(taken), tuple(refused), sender)

    def failed(self, rule: str, rows: Sequence[Arrival], message: str, cause: str) -> TickFailed:
        """Return the exception for a failed tick, with the source line of its rule."""
        rule = rule.removeprefix(PART_OF)
        rows = [named_row for named_row in rows if not named_row[0].startswith(PART_OF)]
        named = [self._spans[name] for name in rule.split(", ") if name in self._spans]
        return TickFailed(rule, rows, message, named[-1] if named else None, cause)

    def leave_out(
        self, plan: Plan, rule: int, rows: Sequence[tuple[int, Row]], why: str, cause: str
    ) -> None:
        """Note a match that a lenient rule could not compute."""
        named = [(plan.relations[relation].name, row) for relation, row in rows]
        self.left_out.record_failure(self.failed(plan.rules[rule].name, named, why, cause))


class NativeEvaluator:
    """The engine as an `Evaluator`."""

    name = "engine"

    # These are the engine's own methods, so that calling them costs nothing extra.
    insert: Callable[[str, Sequence[Row]], None]
    insert_file: Callable[[str, str, str], int]
    receive: Callable[[bytes], Received]
    tick: Callable[..., Tick]
    series: Callable[..., Series]
    probe: Callable[[float, Sequence[Arrival]], TickFailed | None]
    arrivals: Callable[[], list[Arrival]]
    set_arrivals: Callable[[Sequence[Arrival]], None]
    frames: Callable[..., list[tuple[str, bytes]]]
    sends: Callable[[], list[tuple[str, str, Row]]]
    resend: Callable[[], int]
    resend_absorbed: Callable[[str], int]
    resend_stood: Callable[..., tuple[int, int]]
    next_resend: Callable[[], float | None]
    set_absorbed: Callable[[str, Set[str], bool], None]
    keep_to_itself: Callable[[], None]
    keep_only: Callable[[Set[str]], None]
    save_memory: Callable[[int, bool], None]
    index_in_advance: Callable[[int, bool], None]
    unbuilt_indexes: Callable[[], int]
    hide: Callable[[Set[str]], None]
    contents: Callable[[str], list[Row]]
    count: Callable[[str], int]
    fingerprint: Callable[[], bytes]
    snapshot: Callable[[], object]
    take_questions: Callable[..., tuple[int, int, int]]

    def __init__(
        self,
        program: ir.Program,
        externals: Externals | None = None,
        *,
        node: str = "node-0",
        rosters: Mapping[str, Sequence[str]] | None = None,
        seed: int = 0,
        plans: PlanCache | None = None,
    ) -> None:
        self.node = node
        self.program = program
        plans = plans or PlanCache(rosters or {})
        planned = plans.get_plan(program, externals or Externals(), node, seed)
        self.plan, read, callbacks, functions, self._schemas, waking = planned
        hooks = EngineCallbacks(program, self._schemas, node, seed)
        self.stopwatch = CallWatchdog()
        self.left_out = hooks.left_out
        timed = callbacks.recipes.timed
        self.engine = _engine.Node(
            read,
            node,
            [
                partial(self.stopwatch.run, function) if index in timed else function
                for index, function in enumerate(functions)
            ],
            callbacks.merges,
            callbacks.type_error_text,
            hooks.priority,
            hooks.conform,
            hooks.odd_frame,
            Tick,
            Series,
            Received,
            hooks.failed,
            self.stopwatch,
            partial(hooks.leave_out, self.plan),
        )
        for method in (
            "insert", "insert_file", "receive", "tick", "series", "probe", "arrivals",
            "set_arrivals", "frames", "sends", "resend", "resend_stood", "keep_to_itself",
            "hide", "contents", "count", "fingerprint", "snapshot", "take_questions",
            "keep_only", "save_memory", "index_in_advance", "unbuilt_indexes",
            "set_absorbed", "resend_absorbed", "next_resend",
        ):  # fmt: skip
            setattr(self, method, getattr(self.engine, method))
        self.engine.wake_after(waking)

    def limit_rows(self, limits: Sequence[RowLimit]) -> None:
        """See `Evaluator`."""
        self.engine.limit_rows(limits)

    def select(self, selections: Sequence[Selection], work: int = 0) -> list[Iterator[list[Row]]]:
        """For each selection, return an iterator over batches of rows, or raise SelectionTooBig."""
        selecting = NativeSelections(self.engine, work or WORK)
        return [*map(selecting.steps, selections)]

    def version(self, table: str) -> int:
        """Return a number that is another one after each change of a table."""
        return int(self.engine.version(table))

    def part_walk(self, table: str) -> PartWalk:
        """Return a pass over the parts of a table's rows."""
        return cast(PartWalk, self.engine.select(table, [], None, sys.maxsize, 0.0)[0])

    def fired(self) -> frozenset[str]:
        """Return the names of the rules that have derived something since this node was made."""
        return frozenset(self.engine.fired()).intersection(rule.name for rule in self.program.rules)

    def visited(self) -> Counter[str]:
        """Return for each rule how many rows it has read since this node was made."""
        found = Counter[str]()
        for rule, rows in self.engine.visited():
            found[rule.removeprefix(PART_OF).removeprefix(TOTALS_OF)] += rows
        return found

    def seconds(self) -> Mapping[str, float]:
        """Return for each rule about how long its joins and functions have run."""
        found = defaultdict[str, float](float)
        for rule, seconds in self.engine.seconds():
            found[rule.removeprefix(PART_OF).removeprefix(TOTALS_OF)] += seconds
        return found

    def restore(self, snapshot: object) -> None:
        """Go back to a snapshot of this evaluator, or of one created the same way."""
        self.engine.restore(snapshot)

    def load(self, tables: Mapping[str, Iterable[Row]]) -> None:
        """Load durable tables as they were committed.  Call this before the first tick."""
        for name in tables:
            schema = self._schemas.get(name)
            if schema is None or not schema.collection.durable:
                raise RowRefused(f"{name} is not a durable table of this program")
        try:
            self.engine.load(
                {}, self._convert_rows
            )  # even without rows, no facts are inserted again
            for name, rows in tables.items():
                for part, held in split_table_rows(rows):
                    if held and isinstance(other := held.evaluator, NativeEvaluator):
                        shape = (held.places, held.constants, held.revealing, held.hiding)
                        self.engine.take_over(name, other.engine, held.collection, *shape)
                    else:
                        self.engine.load({name: part}, self._convert_rows)
        except (ValueTypeError, ValueError) as error:
            raise RowRefused(str(error)) from None

    def _convert_rows(self, table: str, rows: Sequence[Row]) -> list[Row]:
        """Return the rows of a table in the form of its columns."""
        return list(map(self._schemas[table].row, rows))
