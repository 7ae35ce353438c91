"""The reference evaluator: the definition of what a tick does.

A tick (after Dedalus, Alvaro et al., 2010) has three steps:

1. It starts with the tables, the facts, the arrivals, and the `<+` rows of the last tick.
2. It runs the `<=` rules until nothing changes, stratum by stratum.
3. It runs the `<+`, `<-`, `<+-` and `<~` rules on the result.

Every rule is evaluated anew in each round, unless nothing that it reads has changed since.  A tick
computes a new state beside the old one, so a tick that fails changes nothing.

Begin with `TickRun.run`, which takes these steps.  `ReferenceEvaluator` holds the state between two
ticks, and `rule_evaluator.py` computes the rows of one rule.

Programs run on this evaluator if the engine was not built.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from hashlib import blake2b
from itertools import count, filterfalse, groupby, islice
from operator import itemgetter
from typing import Any

from bloomish import ir
from bloomish.checks.empty_tick_detection import events_forcing_tick
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.checks.expression_types import COMPARISONS
from bloomish.checks.infinite_recursion import endless_rules
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import compute_strata
from bloomish.ir import limits
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import CALL_ID, TIMED
from bloomish.ir.value_order import order_key
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import LEAVES, walk_expressions
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.runtime.evaluate.call_budget import service_call_budget
from bloomish.runtime.evaluate.call_timeouts import CallOverdue, CallWatchdog
from bloomish.runtime.evaluate.error_tolerant_rules import lenient_rules
from bloomish.runtime.evaluate.evaluator import (
    FRAME_LIMIT,
    Arrival,
    Received,
    Row,
    RowLimit,
    RowRefused,
    Series,
    SkippedMatchFailures,
    Tick,
    TickFailed,
)
from bloomish.runtime.evaluate.reference.expressions import (
    ExpressionCompiler,
    TickEnvironment,
    pack_value,
)
from bloomish.runtime.evaluate.reference.frame_codec import decode_frame, encode_frames
from bloomish.runtime.evaluate.reference.relation import (
    CollectionSchema,
    KeyConflict,
    Relation,
    removed_and_added_rows,
)
from bloomish.runtime.evaluate.reference.rule_evaluator import (
    LenientRule,
    RuleEvaluator,
    too_many_matches_error,
)
from bloomish.runtime.evaluate.reference.standing_sends import Repetitions, Send
from bloomish.runtime.evaluate.reference.tick_series import run_series
from bloomish.runtime.evaluate.reference.value_meter import TooManyBytes, ValueMeter, all_bytes
from bloomish.runtime.evaluate.row_parts import PartWalk, ReferenceWalk
from bloomish.runtime.evaluate.row_selection import SIZE, WORK, Selection, SelectionTooBig

ARRIVING = ("channel", "input", "periodic")
SHOWN = ("output", "invariant")
NAIVE_ROUNDS = 50
"""After this many rounds, a recursion becomes semi-naive, to avoid a quadratic cost."""
TESTING = (*COMPARISONS, "and", "or")


def computes_new_values(rule: ir.Rule) -> bool:
    """Return whether a rule can compute new values, which do not occur in the rows it reads."""
    return any(
        not isinstance(part, (*LEAVES, ir.Here))
        and not (isinstance(part, ir.Binary) and part.op in TESTING)
        for part in walk_expressions(rule)
    )


@dataclass(frozen=True)
class StagedRows:
    """The `<+` rows of a collection that is not a table, from ephemeral and from other rules."""

    events: tuple[Row, ...] = ()
    view: tuple[Row, ...] = ()


@dataclass(frozen=True)
class NodeState:
    """The state after a tick.  It is never changed in place."""

    number: int = 0
    loaded: bool = False
    tables: dict[str, Relation] = field(default_factory=dict)  # at the start of the next tick
    staged: dict[str, StagedRows] = field(default_factory=dict)
    standing: dict[str, Relation] = field(default_factory=dict)  # sends that are still derived
    views: dict[str, Relation] = field(default_factory=dict)
    history: dict[tuple[str, int], Relation] = field(default_factory=dict)
    contents: dict[str, Relation] = field(default_factory=dict)  # at the end of the last tick


class ReferenceEvaluator:
    """The evaluator of one node."""

    name = "reference"

    def __init__(
        self,
        program: ir.Program,
        externals: Externals | None = None,
        *,
        node: str = "node-0",
        rosters: Mapping[str, Sequence[str]] | None = None,
        seed: int = 0,
    ) -> None:
        self.node = node
        self.program = program
        self._budget = service_call_budget(program)
        self._row_limits: Sequence[RowLimit] = ()
        self.stopwatch = CallWatchdog()
        self.left_out = SkippedMatchFailures()
        self._overdue: dict[object, TickFailed] = {}
        """The calls that make the next tick fail, because they take too long."""
        values = Values(program.lattices, externals.lattices if externals else {})
        self._schemas = {
            collection.name: CollectionSchema(collection, values)
            for collection in program.collections
        }
        self._wires = {
            collection.wire or collection.name: collection.name
            for collection in self._collections_of_kind("channel")
        }
        self._durable_channels = {
            collection.name
            for collection in self._collections_of_kind("channel")
            if collection.durable
        }
        self._rosters = {
            collection.name: [
                self._schemas[collection.name].row((address,))
                for address in (rosters or {}).get(collection.role, ())
            ]
            for collection in self._collections_of_kind("roster")
        }
        sizes = {name: len(set(rows)) for name, rows in self._rosters.items()}
        self._moment = TickEnvironment(node, seed, sizes)
        self._facts = [
            (facts, [self._schemas[facts.collection].row(row) for row in facts.rows])
            for facts in program.facts
        ]
        self._meter = ValueMeter()
        expressions = ExpressionCompiler(
            program, externals or Externals(), values, self._moment, self._meter
        )
        types = RuleChecker(program, values)
        self._rules = {
            rule.name: (LenientRule if rule.name in lenient_rules(program) else RuleEvaluator)(
                rule,
                self._schemas[rule.head],
                self._schemas,
                types.infer_variable_types(rule),
                expressions,
            )
            for rule in program.rules
        }
        ephemeral = ephemeral_collections(program)
        self._ephemeral = {
            rule.name for rule in program.rules if is_ephemeral(program, rule, ephemeral)
        }
        self._waking = events_forcing_tick(program)
        self._strata = [self._stratum_rules(group) for group in compute_strata(program)]
        self._empty = {name: Relation(schema) for name, schema in self._schemas.items()}
        self._last_rules: dict[ir.Operator, list[RuleEvaluator]] = {}
        """The rules that run on the result of the fixpoint, by operator."""
        shown = {collection.name for collection in self._collections_of_kind(*SHOWN)}
        for rule in program.rules:
            if rule.op != "<=" or rule.head in shown:
                self._last_rules.setdefault(rule.op, []).append(self._rules[rule.name])
        self._cached: dict[tuple[str, str], tuple[int, Sequence[Row], Relation]] = {}
        """A cache for `_add_rows`.  By collection and origin: the relation's version before rows
        were added, the added rows, and the resulting relation.
        """
        atoms = [lit for rule in program.rules for lit in rule.body if isinstance(lit, ir.Atom)]
        self._remembered = {(atom.collection, atom.at) for atom in atoms if atom.at is not None}
        times = [at for _, at in self._remembered] + [
            facts.at for facts in program.facts if facts.at
        ]
        self._last_time = max(times, default=0)
        self._arrivals: dict[str, dict[Any, Row]] = {}
        self._queue: dict[Any, tuple[str, str, Row]] = {}
        tables = {
            collection.name: Relation(self._schemas[collection.name])
            for collection in self._collections_of_kind("table")
        }
        self._state = NodeState(tables=tables)
        self._repetitions = Repetitions(self._schemas)
        self._with_events = {
            rule.head for rule in program.rules if rule.op == "<~" and rule.name in self._ephemeral
        }
        self._tells = True
        self._hidden: Set[str] = frozenset()

    def _collections_of_kind(self, *kinds: str) -> list[ir.Collection]:
        return [collection for collection in self.program.collections if collection.kind in kinds]

    def _stratum_rules(self, group: Iterable[str]) -> tuple[list[RuleEvaluator], bool]:
        """Return the `<=` rules of a stratum, and whether they depend on each other."""
        members = set(group)
        rules = [rule for rule in self.program.rules if rule.op == "<=" and rule.head in members]
        recursive = any(
            isinstance(literal, ir.Atom) and literal.collection in members
            for rule in rules
            for literal in rule.body
        )
        return [self._rules[rule.name] for rule in rules], recursive

    # ------------------------------------------------------------- arrivals

    def insert(self, collection: str, rows: Sequence[Row]) -> None:
        schema = self._schemas.get(collection)
        if schema is None or schema.collection.kind not in ARRIVING:
            kind = schema.collection.kind if schema else "no collection of this program"
            raise RowRefused(f"{collection} is {kind}: rows go into an input")
        try:
            conformed = [schema.row(row) for row in rows]
        except (ValueTypeError, TypeError) as error:
            raise RowRefused(str(error)) from None
        self._add_arrivals(schema, conformed)

    def _add_arrivals(self, schema: CollectionSchema, rows: Iterable[Row]) -> None:
        there = self._arrivals.setdefault(schema.name, {})
        for row in rows:
            there[schema.row_identity(row)] = row

    def receive(self, frame: bytes) -> Received:
        channels = {wire: self._schemas[name] for wire, name in self._wires.items()}
        sender, taken, refused = decode_frame(frame, self.node, channels)
        for collection, row in taken:
            self._add_arrivals(self._schemas[collection], [row])
        return Received(len(taken), tuple(refused), sender)

    def arrivals(self) -> list[Arrival]:
        return [
            (collection, row)
            for collection in sorted(self._arrivals)
            for row in sorted(self._arrivals[collection].values(), key=order_key)
        ]

    def set_arrivals(self, arrivals: Sequence[Arrival]) -> None:
        before, self._arrivals = self._arrivals, {}
        try:
            for collection, row in arrivals:
                self.insert(collection, [row])
        except RowRefused:
            self._arrivals = before
            raise

    def load(self, tables: Mapping[str, Iterable[Row]]) -> None:
        if self._state.number:
            raise RuntimeError("load comes before the first tick")
        loaded = dict(self._state.tables)
        for name, rows in tables.items():
            if name not in loaded or not self._schemas[name].collection.durable:
                raise RowRefused(f"{name} is not a durable table of this program")
            try:
                loaded[name] = Relation(self._schemas[name], map(self._schemas[name].row, rows))
            except (ValueTypeError, KeyConflict) as error:
                raise RowRefused(str(error)) from None
        self._state = replace(self._state, loaded=True, tables=loaded, contents=dict(loaded))

    # ----------------------------------------------------------------- tick

    def tick(self, now: float = 0.0) -> Tick:
        arrivals = self.arrivals()
        state, tick, sends = TickRun(self, now, arrivals).run()
        self._send(self._with_increases(sends))
        self._state = state
        self._arrivals = {}
        self._overdue = {}
        for shown in (tick.events, tick.added, tick.removed):
            shown.update({name: [] for name in shown if name in self._hidden})
        return tick

    def series(self, now: float, limit: int, time_limit: float, until_sent: bool = False) -> Series:
        return run_series(self.tick, now, limit, time_limit)

    def probe(self, now: float, arrivals: Sequence[Arrival]) -> TickFailed | None:
        try:
            TickRun(
                self,
                now,
                [(collection, self._schemas[collection].row(row)) for collection, row in arrivals],
            ).run()
        except TickFailed as failure:
            return failure
        return None

    # ---------------------------------------------------------------- sends

    def _send(self, rows: Iterable[tuple[str, Row]]) -> int:
        count = 0
        for channel, row in rows:
            schema = self._schemas[channel]
            wire = schema.collection.wire or channel
            self._queue[wire, schema.row_identity(row)] = (str(row[0]), wire, row)
            count += 1
        return count

    def sends(self) -> list[tuple[str, str, Row]]:
        queued = sorted(self._queue.values(), key=order_key)
        self._queue = {}
        return queued

    def frames(self, limit: int = FRAME_LIMIT) -> list[tuple[str, bytes]]:
        peers: dict[str, list[tuple[str, Row]]] = {}
        for peer, wire, row in self.sends():
            peers.setdefault(peer, []).append((wire, row))
        return [
            (peer, frame)
            for peer, rows in peers.items()
            for frame in encode_frames(self.node, rows, limit)
        ]

    def _with_increases(self, sends: list[Send]) -> list[Send]:
        """Return the rows of a tick, without the parts of lattice values that receivers have."""
        # Frames sort their rows, so an increase could overtake a base that is still in the queue.
        queued = {self._wires[wire] for _, wire, _ in self._queue.values()}
        whole = {*queued, *self._with_events, *self._durable_channels}
        before = {
            name: relation
            for name, relation in self._state.standing.items()
            if relation.schema.merged and name not in whole
        }
        reduced = self._repetitions.reduced
        return [reduced(send, before[send[0]]) if send[0] in before else send for send in sends]

    def set_absorbed(self, peer: str, wires: Set[str], increases: bool) -> None:
        self._repetitions.set_absorbed(peer, wires, increases)

    def limit_rows(self, limits: Sequence[RowLimit]) -> None:
        self._row_limits = limits

    def resend(self) -> int:
        return self._send(filterfalse(self._repetitions.is_absorbed, self._standing_sends()))

    def resend_absorbed(self, peer: str) -> int:
        to_peer = (send for send in self._standing_sends() if send[1][0] == peer)
        return self._send(filter(self._repetitions.is_absorbed, to_peer))

    def resend_stood(
        self, now: float = 0.0, first: float = 0.0, last: float = 0.0, at_once: bool = False
    ) -> tuple[int, int]:
        due = self._repetitions.due(self._standing_sends(), now, (first, last), at_once)
        return self._send(due), len(self._repetitions)

    def next_resend(self) -> float | None:
        return self._repetitions.next_due()

    def _standing_sends(self) -> Iterator[tuple[str, Row]]:
        """Yield the standing sends that no durable channel repeats."""
        for name, relation in self._state.standing.items():
            if name not in self._durable_channels:
                yield from ((name, row) for row in relation)

    def keep_to_itself(self) -> None:
        self._tells = False

    def keep_only(self, collections: Set[str]) -> None:
        known = {**self._state.contents, **self._state.tables}
        retained = {name: rows for name, rows in known.items() if name in collections}
        self._state = replace(self._state, tables={}, contents=retained)

    def save_memory(self, thrift: int, at_once: bool) -> None:
        pass  # Python frees each value at once

    def index_in_advance(self, rows: int, for_views: bool) -> None:
        pass  # it builds each index on demand

    def unbuilt_indexes(self) -> int:
        return 0  # it makes no estimate

    def visited(self) -> Mapping[str, int]:
        return {}

    def seconds(self) -> Mapping[str, float]:
        return {}

    def hide(self, outputs: Set[str]) -> None:
        self._hidden = outputs

    # ---------------------------------------------------------------- state

    def contents(self, collection: str) -> list[Row]:
        if collection not in self._schemas:
            raise KeyError(f"no collection {collection!r}")
        relation = self._state.contents.get(collection)
        return relation.ordered() if relation is not None else []

    def count(self, collection: str) -> int:
        return len(self.contents(collection))

    def version(self, table: str) -> int:
        return self._state.number

    def part_walk(self, table: str) -> PartWalk:
        return ReferenceWalk(self._schemas[table].types, self.contents(table))

    def select(self, selections: Sequence[Selection], work: int = 0) -> list[Iterator[list[Row]]]:
        copies: dict[str, list[Row]] = {}
        work = work or WORK
        for name in dict.fromkeys(selection.collection for selection in selections):
            rows = self._state.contents.get(name.removeprefix(SIZE), ())
            if name.startswith(SIZE):
                copies[name] = [(len(rows),)]
                continue
            # Copying a reference to a row costs about 16 units of work.
            if (work := work - 16 * len(rows)) < 0:
                raise SelectionTooBig(name)
            copies[name] = list(rows)
        return [selection.steps(copies[selection.collection]) for selection in selections]

    def fired(self) -> frozenset[str]:
        return frozenset(name for name, rule in self._rules.items() if rule.fired)

    def fingerprint(self) -> bytes:
        """Return a hash of everything that future ticks depend on.

        The tick number counts only up to the last one that a rule or fact names.
        """
        state = self._state
        parts = [
            _canonical_contents(state.tables),
            sorted(
                (name, _sorted_order_keys(staged.events), _sorted_order_keys(staged.view))
                for name, staged in state.staged.items()
            ),
            _canonical_contents(state.standing),
            _canonical_contents(state.views),
            sorted(
                (name, at, relation.ordered()) for (name, at), relation in state.history.items()
            ),
            state.loaded and not state.number,
            min(state.number, max(1, self._last_time)),
            [order_key(arrival) for arrival in self.arrivals()],
            _sorted_order_keys(self._queue.values()),
        ]
        return blake2b(pack_value(parts), digest_size=16).digest()

    def snapshot(self) -> object:
        arrivals = {name: dict(rows) for name, rows in self._arrivals.items()}
        return (self._state, arrivals, dict(self._queue))

    def restore(self, snapshot: object) -> None:
        assert isinstance(snapshot, tuple)
        self._state, arrivals, queue = snapshot
        self._arrivals = {name: dict(rows) for name, rows in arrivals.items()}
        self._queue = dict(queue)


class TickRun:
    """One tick, computed beside the state before it."""

    def __init__(self, node: ReferenceEvaluator, now: float, arrivals: list[Arrival]) -> None:
        self._node = node
        self._before = node._state
        self._number = node._state.number + 1
        self._arrivals = arrivals
        self._db = node._empty | self._before.tables
        self._own: set[str] = set()  # collections that this tick has copied
        self._origins: dict[tuple[str, Any], str] = {}  # what derived the row of a key
        self._replacers: dict[tuple[str, Any], ir.Rule] = {}
        self._deleted: list[tuple[str, Row]] = []
        self._stirred: set[str] = set()  # collections that events change in the next tick
        self._metered: dict[str, int] = {}  # the values that count towards the budget
        self._running: ir.Rule | None = None  # the rule to blame for too many bytes
        node._moment.now = now
        node._moment.tick = self._number

    def run(self) -> tuple[NodeState, Tick, list[tuple[str, Row]]]:
        meter = self._node._meter
        meter.begin_tick(self._extra_bytes)
        try:
            return self._take_steps()
        except TooManyBytes:
            assert self._running is not None
            raise TickFailed(self._running.name, (), meter.message, self._running.span) from None
        finally:
            meter.begin_tick(int)  # the meter must not keep the values of this tick alive

    def _extra_bytes(self) -> int:
        """Return how far the limit on bytes rises, so that the node can rebuild its views."""
        before = self._before
        if before.loaded and not before.number:
            return limits.rebuilding_bytes() - limits.tick_bytes()
        held: list[Iterable[Any]] = [*before.contents.values(), *before.tables.values()]
        held.append(self._arrivals)
        seen: dict[int, Any] = {}
        return sum(all_bytes(rows, seen) for rows in held)

    def _take_steps(self) -> tuple[NodeState, Tick, list[tuple[str, Row]]]:
        before = self._before
        self._load_initial_rows()
        for rules, recursive in self._node._strata:
            self._run_to_fixpoint(rules, recursive)
        tables = self._tables_after_tick()
        staged = self._staged_rows()
        standing, sends = self._compute_sends()
        self._check_row_sizes(tables, sends)
        events, views = self._output_rows()
        history = dict(before.history)
        for name, at in self._node._remembered:
            if at == self._number:
                history[name, at] = self._db[name]
        shown = self._view_changes(views, before.views)
        durable = {
            collection.name: changed
            for collection in self._node._collections_of_kind("table")
            if collection.durable
            and self._node._tells
            and any(
                changed := removed_and_added_rows(
                    tables[collection.name], before.tables[collection.name]
                )
            )
        }
        tick = Tick(
            number=self._number,
            again=self._needs_another_tick(tables, staged),
            events={name: rel.ordered() for name, rel in sorted(events.items()) if len(rel)},
            added={name: added for name, (_, added) in shown.items() if added},
            removed={name: removed for name, (removed, _) in shown.items() if removed},
            durable=durable,
            rows_in=len(self._arrivals),
            rows_out=len(sends),
        )
        state = NodeState(
            number=self._number,
            loaded=before.loaded,
            tables=tables,
            staged=staged,
            standing=standing,
            views=views,
            history=history,
            contents=self._db,
        )
        return state, tick, sends

    def _check_row_sizes(self, tables: Mapping[str, Relation], sends: Sequence[Send]) -> None:
        for name, is_table, inputs, size, message in self._node._row_limits:
            if not any(collection in inputs for collection, _ in self._arrivals):
                continue
            if is_table:
                rows = removed_and_added_rows(tables[name], self._before.tables[name])[1]
            else:
                rows = [row for channel, row in sends if channel == self._node._wires[name]]
            if any(sum(len(pack_value(value)) for value in row) > size for row in rows):
                raise TickFailed("an arrival", (), message)

    # --------------------------------------------------- 1. rows at the start

    def _load_initial_rows(self) -> None:
        for name, rows in self._node._rosters.items():
            self._add_rows(name, rows, "the roster")
        for facts, rows in self._node._facts:
            if self._facts_apply(facts):
                self._add_rows(facts.collection, rows, "a fact", facts.span)
        for name, arrived in groupby(self._arrivals, itemgetter(0)):
            rows = [row for _, row in arrived]
            self._insert_derived_rows(self._writable_relation(name), rows, "an arrival")
        for name, staged in self._before.staged.items():
            waiting = staged.events + staged.view
            self._insert_derived_rows(self._writable_relation(name), waiting, "<+ of the last tick")

    def _facts_apply(self, facts: ir.Facts) -> bool:
        collection = self._node._schemas[facts.collection].collection
        if facts.at is not None:
            return facts.at == self._number
        if collection.kind != "table":
            return True
        return self._number == 1 and not (collection.durable and self._before.loaded)

    def _writable_relation(self, name: str) -> Relation:
        """Return the rows of a collection, as a copy that this tick may change."""
        if name not in self._own:
            self._own.add(name)
            self._db[name] = self._db[name].copy()
        return self._db[name]

    def _add_rows(
        self, name: str, rows: Sequence[Row], origin: str, span: ir.Span | None = None
    ) -> bool:
        """Add rows to a collection, and return whether that changed anything.

        Adding the same rows to the same relation gives the same result, so the result is cached.
        The cache leaves out tables, which keep their rows anyway, and relations whose rows can
        conflict, because the error must name the rules that derived them.
        """
        relation = self._writable_relation(name)
        cached = self._node._cached
        before = relation.version
        version, added, result = cached.get((name, origin), (None, None, relation))
        if version == before and added is rows:
            self._db[name] = result.copy()
            return result.version != before
        changed = self._insert_derived_rows(relation, rows, origin, span)
        if name not in self._before.tables and not relation.schema.plain_places:
            cached[name, origin] = before, rows, relation.copy()
        return changed

    def _insert_derived_rows(
        self, relation: Relation, rows: Sequence[Row], origin: str, span: ir.Span | None = None
    ) -> bool:
        """Add rows that `origin` derived, and return whether anything changed.

        Two rows with the same key fail the tick.
        """
        schema = relation.schema
        changed = False
        for row in schema.merge_batch(rows):
            try:
                new = relation.insert(row)
            except KeyConflict as conflict:
                raise self._conflict_error(schema, conflict, origin, span) from None
            except ValueTypeError as misfit:
                raise TickFailed(origin, [(schema.name, row)], str(misfit), span) from None
            if new:
                changed = True
                if schema.merged and self._running:
                    self._count_merges(relation.rows[schema.row_key(row)], row)
                if schema.plain_places:
                    self._origins[schema.name, schema.row_key(row)] = origin
        return changed

    def _count_merges(self, stored: Row, row: Row) -> None:
        """Count the lattice values that the insertion of a row has built."""
        for value, inserted in zip(stored, row, strict=True):
            if value is not inserted and isinstance(value, (tuple, frozenset)):
                self._node._meter.count_own(value)

    def _conflict_error(
        self, schema: CollectionSchema, conflict: KeyConflict, origin: str, span: ir.Span | None
    ) -> TickFailed:
        first = self._origins.get((schema.name, schema.row_key(conflict.there)), "the table")
        key = tuple(conflict.new[place] for place in schema.key_places)
        return TickFailed(
            origin if first in (origin, "the table") else f"{first}, {origin}",
            [(schema.name, conflict.there), (schema.name, conflict.new)],
            f"key conflict in {schema.name}: two rows have the key {key!r} "
            f"(one by {first}, one by {origin})",
            span,
        )

    # --------------------------------------------------------- 2. the fixpoint

    def _lookup_relation(self, atom: ir.Atom) -> Relation:
        if atom.at is None or atom.at == self._number:
            return self._db[atom.collection]
        there = self._before.history.get((atom.collection, atom.at))
        return there or Relation(self._node._schemas[atom.collection])

    def _run_to_fixpoint(self, rules: list[RuleEvaluator], recursive: bool) -> None:
        for _ in range(NAIVE_ROUNDS):
            changed = False
            for rule, rows in self._fire_rules(rules):
                changed |= self._add_rows(rule.head, rows, rule.name, rule.span)
                self._check_budget(rule)
            if not (changed and recursive):
                return
        self._semi_naive_fixpoint(rules)

    def _check_budget(self, rule: ir.Rule) -> None:
        """Fail if a rule has taken the calls of a service beyond their budget."""
        budget = self._node._budget
        if budget is None or rule.head not in budget.metered:
            return

        def values(name: str) -> int:
            return len(self._db[name]) * max(2, len(self._db[name].schema.types))

        self._metered[rule.head] = values(rule.head)
        if rule.head in budget.cuts:
            place, cut = budget.cuts[rule.head]
            ranking = self._db[rule.head]
            first = sum(row[place] in range(cut) for row in ranking.rows.values())
            self._metered[rule.head] = first * len(ranking.schema.types)
        used = max(sum(self._metered.values()), 3 * self._node._rules[rule.name].aggregated)
        if used > budget.values and used > budget.values + sum(map(values, budget.tables)):
            raise TickFailed(rule.name, (), budget.message, rule.span)

    def _semi_naive_fixpoint(self, rules: list[RuleEvaluator]) -> None:
        """Go on semi-naively: each match of a round has a row that the last round added."""
        endless = {rule.name for rule in endless_rules(self._node.program)}
        room = limits.python_match_limit()
        delta = {rule.rule.head: self._writable_relation(rule.rule.head) for rule in rules}
        for rounds in count(NAIVE_ROUNDS):
            derived = []
            for evaluator in rules:
                self._running = evaluator.rule
                rows = evaluator.derive_from_new_rows(delta, self._lookup_relation)
                derived.append((evaluator.rule, rows))
            delta = {head: Relation(relation.schema) for head, relation in delta.items()}
            for rule, rows in derived:
                relation = self._db[rule.head]
                for row in relation.schema.merge_batch(rows):
                    if not self._insert_derived_rows(relation, (row,), rule.name, rule.span):
                        continue
                    if rule.name in endless or (
                        rounds >= limits.ROUNDS and computes_new_values(rule)
                    ):
                        raise TickFailed(rule.name, (), limits.too_many_rounds(), rule.span)
                    if (room := room - 1) < 0:
                        raise too_many_matches_error(rule)
                    delta[rule.head].insert(relation.rows[relation.schema.row_key(row)])
                self._check_budget(rule)
            if not any(delta.values()):
                return

    def _fire_rules(self, rules: Iterable[RuleEvaluator]) -> Iterator[tuple[ir.Rule, list[Row]]]:
        """Yield the rules that derive rows now, and these rows."""
        for evaluator in rules:
            # Most rules wait for an event, and most of the time there is none.
            if evaluator.event and not self._db[evaluator.event].rows:
                continue
            self._running = evaluator.rule
            self._node._meter.begin_full_run(evaluator.rule.name)
            is_timed = evaluator.rule.name.startswith(TIMED)
            rows = (
                self._run_with_time_limit(evaluator)
                if is_timed
                else evaluator.derive_rows(self._lookup_relation)
            )
            if isinstance(evaluator, LenientRule) and evaluator.failure is not None:
                self._node.left_out.record_failure(evaluator.failure)
            if rows:
                yield evaluator.rule, rows

    def _run_with_time_limit(self, evaluator: RuleEvaluator) -> list[Row]:
        """Run a rule of a service's calls.  If it takes too long, all of its calls fail."""
        rule = evaluator.rule
        overdue = self._node._overdue
        atoms = (atom for atom in filter(is_positive, rule.body) if atom.args[0] == ir.Var(CALL_ID))
        calls = [row[0] for atom in islice(atoms, 1) for row in self._db[atom.collection]]
        for call in overdue.keys() & calls:
            raise overdue[call]
        try:
            return self._node.stopwatch.run(evaluator.derive_rows, self._lookup_relation)
        except CallOverdue as why:
            failure = TickFailed(rule.name, (), str(why), rule.span)
            overdue |= dict.fromkeys(calls, failure)
            raise failure from None

    # ----------------------------------------------------- 3. the next tick

    def _derived_rows(self, op: ir.Operator) -> Iterator[tuple[ir.Rule, list[Row]]]:
        """Yield each rule with the operator `op` that derives rows, together with its rows."""
        for rule, rows in self._fire_rules(self._node._last_rules.get(op, ())):
            if rule.name in self._node._ephemeral:
                self._stirred.add(rule.head)
            yield rule, rows

    def _tables_after_tick(self) -> dict[str, Relation]:
        """Return the tables after `<-`, `<+-` and `<+`, in this order.

        Inserted rows and replacing rows with the same key are a conflict.
        """
        schemas = self._node._schemas
        tables = {name: self._db[name].copy() for name in self._before.tables}
        for rule, rows in self._derived_rows("<-"):
            for row in rows:
                if row in tables[rule.head]:
                    tables[rule.head].remove_key(row)
                    self._deleted.append((rule.head, row))
        replacing: dict[str, Relation] = {}
        for rule, rows in self._derived_rows("<+-"):
            head = rule.head
            relation = replacing.setdefault(head, Relation(schemas[head]))
            self._insert_derived_rows(relation, rows, rule.name, rule.span)
            for row in rows:
                self._replacers.setdefault((head, relation.schema.row_key(row)), rule)
        for name, relation in replacing.items():
            for row in relation:
                tables[name].remove_key(row)
        for rule, rows in self._derived_rows("<+"):
            if rule.head in tables:
                self._insert_derived_rows(tables[rule.head], rows, rule.name, rule.span)
        for name, relation in replacing.items():
            for row in relation:
                by = self._replacers[name, relation.schema.row_key(row)]
                self._insert_derived_rows(tables[name], [row], by.name, by.span)
        return tables

    def _staged_rows(self) -> dict[str, StagedRows]:
        """Return the `<+` rows of collections that are not tables."""
        staged: dict[str, Relation] = {}
        parts: dict[str, StagedRows] = {}
        for rule, rows in self._derived_rows("<+"):
            head = rule.head
            if head in self._before.tables:
                continue
            relation = staged.setdefault(head, Relation(self._node._schemas[head]))
            self._insert_derived_rows(relation, rows, rule.name, rule.span)
            part = parts.get(head, StagedRows())
            if rule.name in self._node._ephemeral:
                part = replace(part, events=self._distinct_rows(head, part.events, rows))
            else:
                part = replace(part, view=self._distinct_rows(head, part.view, rows))
            parts[head] = part
        return {name: part for name, part in parts.items() if part.events or part.view}

    def _distinct_rows(self, name: str, *rows: Iterable[Row]) -> tuple[Row, ...]:
        identity = self._node._schemas[name].row_identity
        return tuple({identity(row): row for group in rows for row in group}.values())

    def _needs_another_tick(
        self, tables: dict[str, Relation], staged: dict[str, StagedRows]
    ) -> bool:
        """Return whether the next tick would start with different rows than this tick did."""
        if any(self._db[name].rows for name in self._node._waking):
            return True
        if any(any(removed_and_added_rows(tables[name], self._db[name])) for name in tables):
            return True
        # A rule deletes this row, and an event may have inserted it again.  The next tick lacks
        # that event, so it must run to delete the row.
        if any(name in self._stirred and row in tables[name] for name, row in self._deleted):
            return True
        for name in staged.keys() | self._before.staged.keys():
            identity = self._node._schemas[name].row_identity
            before = self._before.staged.get(name, StagedRows())
            part = staged.get(name, StagedRows())
            had = set(map(identity, before.events + before.view))
            will = set(map(identity, part.events + part.view))
            # A new row or a row lost from a view is a change.  The end of an event is not.
            if not had >= will or not will.issuperset(map(identity, before.view)):
                return True
        return False

    def _compute_sends(self) -> tuple[dict[str, Relation], list[tuple[str, Row]]]:
        """Return the sends that are still derived, and the rows to send now.

        Events are sent at each tick.  Other rows are sent only when they are new.
        """
        schemas = self._node._schemas
        standing: dict[str, Relation] = {}
        leaving: dict[str, Relation] = {}
        for rule, rows in self._derived_rows("<~"):
            ephemeral = rule.name in self._node._ephemeral
            part = leaving if ephemeral else standing
            relation = part.setdefault(rule.head, Relation(SentSchema(schemas[rule.head])))
            self._insert_derived_rows(relation, rows, rule.name, rule.span)
        for name, relation in standing.items():
            before = self._before.standing.get(name, Relation(relation.schema))
            new = removed_and_added_rows(relation, before)[1]
            self._insert_derived_rows(
                leaving.setdefault(name, Relation(relation.schema)), new, name
            )
        sends = [(name, row) for name, relation in leaving.items() for row in relation]
        return standing, sends

    def _output_rows(self) -> tuple[dict[str, Relation], dict[str, Relation]]:
        """Return the events and the views of outputs and invariants."""
        events: dict[str, Relation] = {}
        views: dict[str, Relation] = {}
        for collection in self._node._collections_of_kind(*SHOWN):
            name = collection.name
            schema = self._node._schemas[name]
            staged = self._before.staged.get(name, StagedRows())
            events[name] = Relation(schema, staged.events)
            views[name] = Relation(schema, staged.view)
            for facts, rows in self._node._facts:
                if facts.collection == name and self._facts_apply(facts):
                    self._insert_derived_rows(views[name], rows, "a fact")
        for rule, rows in self._derived_rows("<="):
            head = rule.head
            if head in views:
                part = events if rule.name in self._node._ephemeral else views
                self._insert_derived_rows(part[head], rows, rule.name, rule.span)
        return events, views

    def _view_changes(
        self, views: dict[str, Relation], before: dict[str, Relation]
    ) -> dict[str, tuple[list[Row], list[Row]]]:
        return {
            name: removed_and_added_rows(view, before.get(name, Relation(view.schema)))
            for name, view in sorted(views.items())
        }


class SentSchema(CollectionSchema):
    """The schema of rows to be sent: lattices merge, but rows with the same key are all sent."""

    def __init__(self, schema: CollectionSchema) -> None:
        self.__dict__.update(schema.__dict__)
        if not self.merged:
            self.key_places = tuple(range(len(self.types)))
            self.plain_places = ()


def _sorted_order_keys(rows: Iterable[Any]) -> list[Any]:
    return sorted(map(order_key, rows))


def _canonical_contents(relations: Mapping[str, Relation]) -> list[tuple[str, list[Any]]]:
    return [(name, _sorted_order_keys(relation)) for name, relation in sorted(relations.items())]
