"""The states of a recorded run: one for each tick of each node.

A trace has the changes of tables and what arrived.  The rules give everything else.
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property

from bloomish import ir
from bloomish.checks.absorbed_channels import FETCHED
from bloomish.checks.ephemeral_collections import SOURCES
from bloomish.ir.errors import BloomishError
from bloomish.ir.rule_origins import OUTPUT_DEDUPLICATION
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.inspect.why.backward_matching import RuleMatcher, SourceRules
from bloomish.runtime.inspect.why.node_state import DerivableState, LostRow, Writer
from bloomish.runtime.inspect.why.row_patterns import (
    IndexedRows,
    Pattern,
    WorkBudget,
    matches_pattern,
    pattern_key,
    project_pattern,
)
from bloomish.runtime.inspect.why.value_parsing import decode_trace_row
from bloomish.runtime.trace.diagram_layout import UP
from bloomish.runtime.trace.table_changes import ROWS
from bloomish.runtime.trace.trace import EventRecord, Receive, Record, Rows, TickRecord

DEEPEST = 8
"""A view that `<+` fills is computed backwards for up to this many ticks.  Beyond that, it is
computed from the start."""


class RunStates:
    """A recorded run.  `rules` has the program of each node."""

    def __init__(self, records: Iterable[Record], rules: Mapping[str, SourceRules]) -> None:
        self.budget = WorkBudget()
        self.nodes = {node: Timeline(self, node, node_rules) for node, node_rules in rules.items()}
        self.senders: dict[str, TickState] = {}
        """For the id of each frame, the last tick of its sender before it left."""
        for record in records:
            if isinstance(record, TickRecord | EventRecord) and record.node in self.nodes:
                self.nodes[record.node].add(record)

    @cached_property
    def tick_by_frame(self) -> dict[str, TickState]:
        """For the id of each frame that arrived, the tick that took it."""
        ticks = (tick for node in self.nodes.values() for tick in reversed(node.ticks))
        return {frame.id: tick for tick in ticks for frame in tick.record.receives}


class Timeline:
    """The ticks of one node."""

    def __init__(self, history: RunStates, node: str, rules: SourceRules) -> None:
        self.history = history
        self.node = node
        self.rules = rules
        self.ticks: list[TickState] = []
        self.sent: list[tuple[TickState, str, str, Rows]] = []
        """Each sent frame as (the last tick before it left, its id, its receiver, its rows)."""
        self.unrecorded: dict[str, int] = {}
        """The first tick at which a table was too large for the trace."""
        collections = rules.program.collections
        self.wires = {
            collection.name: collection.wire or collection.name
            for collection in collections
            if collection.kind == "channel"
        }
        self.depth = 0
        self._starts = True
        self._inserts: dict[str, list[Sequence[object]]] = {}
        self._receives: list[Receive] = []
        self._tables: dict[str, _TableHistory] = {}

    def add(self, record: TickRecord | EventRecord) -> None:
        """Take the next record of this node."""
        if isinstance(record, EventRecord):
            self._starts |= record.what in UP
            if record.what == "unrecorded":
                self.unrecorded.setdefault(record.text, len(self.ticks))
            return
        for name, rows in record.inserts.items():
            self._inserts.setdefault(name, []).extend(rows)
        own = {frame.id for frame in record.sends}
        self._receives += (frame for frame in record.receives if frame.id not in own)
        # Frames that are sent again have a record of their own, with the number of the last tick.
        if record.tick == 1 if self._starts else record.tick > self.ticks[-1].tick:
            full_record = replace(record, inserts=self._inserts, receives=self._receives)
            self.ticks.append(TickState(self, full_record, len(self.ticks), self._starts))
            self._starts = False
            self._inserts = {}
            self._receives = []
        self._receives += (frame for frame in record.receives if frame.id in own)
        if self.ticks:
            for frame in record.sends:
                self.history.senders.setdefault(frame.id, self.ticks[-1])
                self.sent.append((self.ticks[-1], frame.id, frame.to, frame.rows))

    def decode_rows(self, name: str, rows: Iterable[Sequence[object]]) -> list[Row]:
        """Return rows of the trace in the form of their columns."""
        return [decode_trace_row(self.rules.schemas[name], row, self.node) for row in rows]

    def table_history(self, name: str) -> _TableHistory:
        """Return the history of a table: its rows at every tick."""
        if name not in self._tables:
            self._tables[name] = _TableHistory(self, name)
        return self._tables[name]

    @cached_property
    def recorded_collections(self) -> frozenset[str]:
        """The collections whose rows are in the trace."""
        changed = {name for tick in self.ticks for name in tick.record.added}
        kinds = ("table", "output", "invariant", *SOURCES)
        names = self.rules.schemas
        return frozenset(
            name for name in names if name in changed or self.rules.kind(name) in kinds
        )

    @cached_property
    def taken_channels(self) -> frozenset[str]:
        """The durable channels from which some tick in the trace has taken rows."""
        return frozenset(name for tick in self.ticks for name in tick.record.taken)

    @cached_property
    def command_inputs(self) -> list[str]:
        """The collections into which the user's rules put the commands for a protocol.

        Those of deduplicated channels have the receiver of a row in a first column.
        """
        rules = self.rules.program.rules
        protocols = self.rules.protocol_collections
        read = {
            atom.collection for rule in rules if rule.head in protocols for atom in atoms_of(rule)
        }
        single = {
            name for name in read - protocols.keys() if len(self.rules.wildcard_pattern(name)) == 1
        }
        deduplicators = {
            rule.head
            for rule in rules
            if rule.origin == OUTPUT_DEDUPLICATION and rule.head.endswith(".say")
        }
        return sorted(single | deduplicators)


class _TableHistory:
    """The rows of a table, or of a view among the outputs, at each tick that changed it."""

    def __init__(self, timeline: Timeline, name: str) -> None:
        self._ticks = [-1]
        self._versions = [IndexedRows()]
        self.spans: dict[Hashable, tuple[Row, list[int]]] = {}
        """Each row, with the ticks at which it was added, removed, added again, and so on."""
        durable = timeline.rules.schemas[name].collection.durable
        held: dict[Hashable, Row] = {}
        for tick in timeline.ticks:
            added = tick.record.added.get(name, ())
            removed = tick.record.removed.get(name, ())
            if not (added or removed or (tick.starts and held)):
                continue
            come = {pattern_key(row): row for row in timeline.decode_rows(name, added)}
            gone = set(
                held if tick.starts else map(pattern_key, timeline.decode_rows(name, removed))
            )
            stay = gone & come.keys() if durable else set()
            for key in (gone & held.keys()) - stay:
                self.spans[key][1].append(tick.index)
                del held[key]
            for key in come:
                if key in held:
                    continue
                self.spans.setdefault(key, (come[key], []))[1].append(tick.index)
                held[key] = come[key]
            self._ticks.append(tick.index)
            self._versions.append(IndexedRows(held.values()))

    def rows_at_tick(self, index: int) -> IndexedRows:
        """Return the rows at a tick."""
        return self._versions[bisect_right(self._ticks, index) - 1]

    def last_change(self, row: Row, index: int) -> tuple[int, bool] | None:
        """Return the last tick up to `index` that changed `row`, and whether it added the row."""
        _, changes = self.spans.get(pattern_key(row), (row, []))
        count = bisect_right(changes, index)
        return (changes[count - 1], count % 2 == 1) if count else None


class _RecordedTickSource:
    """What the trace has of one tick."""

    def __init__(self, timeline: Timeline, record: TickRecord, index: int) -> None:
        self._timeline = timeline
        self._record = record
        self._index = index
        self._rows: dict[str, IndexedRows] = {}

    def has(self, name: str) -> bool:
        return name in self._timeline.recorded_collections

    def rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        timeline = self._timeline
        record = self._record
        if self._index >= timeline.unrecorded.get(name, len(timeline.ticks)):
            raise BloomishError(
                f"{name} has more than {ROWS:,} rows, so the trace does not have them",
                fix="ask about an earlier tick with --tick, or ask a running node",
            )
        if name not in self._rows:
            held = timeline.table_history(name).rows_at_tick(self._index)
            wire = "" if name in timeline.taken_channels else timeline.wires.get(name, "")
            frames = (frame.rows for frame in record.receives)
            parts = [
                tables.get(name, ()) for tables in (record.inserts, record.events, record.taken)
            ]
            parts += (tables.get(wire, ()) for tables in frames)
            rows = timeline.decode_rows(name, (row for part in parts for row in part))
            merged = timeline.rules.merge_rows(name, (*held.all, *rows)) if rows else None
            self._rows[name] = held if merged is None else IndexedRows(merged.values())
        return self._rows[name].matching_rows(pattern)


class TickState(DerivableState):
    """One tick of one node."""

    has_past = True

    def __init__(self, timeline: Timeline, record: TickRecord, index: int, starts: bool) -> None:
        source = _RecordedTickSource(timeline, record, index)
        now = record.clock or record.time
        budget = timeline.history.budget
        super().__init__(timeline.rules, source, budget, record.node, now, record.tick)
        self.timeline = timeline
        self.record = record
        self.index = index
        self.starts = starts
        """Whether this is the first tick after a start."""
        self.label = f"{record.node}, tick {record.tick}"
        self.life: int = timeline.ticks[-1].life + starts if index else 1
        """How often the node has started."""
        if self.life > 1:
            self.label += f" after start {self.life}"
        self._staged: dict[str, list[Row]] = {}

    def state_read_by(self, atom: ir.Atom) -> DerivableState:
        ticks = reversed(self.timeline.ticks[: self.index]) if atom.at else ()
        return next((tick for tick in ticks if tick.tick == atom.at), self)

    def previous_state(self, name: str) -> TickState | None:
        collection = self.rules.schemas[name].collection
        survives = collection.kind == "table" and (collection.durable or not self.starts)
        return self.timeline.ticks[self.index - 1] if survives and self.index else None

    def staged_rows(self, name: str) -> Sequence[Row]:
        rules = self.rules.writing_rules(name, "<+")
        timeline = self.timeline
        if self.starts or not rules:
            return ()
        if name not in self._staged:
            depth = timeline.depth
            try:
                timeline.depth = 0 if depth >= DEEPEST else depth + 1
                if depth >= DEEPEST:
                    for tick in timeline.ticks[: self.index]:
                        tick.staged_rows(name)
                last = timeline.ticks[self.index - 1]
                self._staged[name] = [
                    row
                    for matcher in rules
                    for row, _ in matcher.derive_rows(
                        last, matcher.extend_matches(last, matcher.empty_match())
                    )
                ]
            finally:
                timeline.depth = depth
        return self._staged[name]

    def state_when_added(self, name: str, row: Row) -> DerivableState:
        if not self._is_persistent(name):
            return self
        change = self.timeline.table_history(name).last_change(row, self.index)
        return self if change is None else self.timeline.ticks[change[0]]

    def _is_persistent(self, name: str) -> bool:
        """Return whether a collection keeps its rows across ticks, and the trace records them."""
        keeps = any(map(_is_persistence_rule, self.rules.writing_rules(name, "<+")))
        return self.rules.kind(name) == "table" or (keeps and self.source.has(name))

    def possible_writers(self, name: str, row: Row) -> Iterator[Writer]:
        if name in self.timeline.wires:
            yield from self._sending_ticks(name, row)
            return
        last = self.previous_state(name) if self.starts else self.timeline.ticks[self.index - 1]
        if last is not None:
            yield from ((last, matcher) for matcher in self.rules.writing_rules(name, "<+", "<+-"))
        yield from super().possible_writers(name, row)

    def _sending_ticks(self, name: str, row: Row) -> Iterator[Writer]:
        """Yield the ticks that sent a row, the latest first.  Later ones may be resends."""
        timeline = self.timeline
        wire = self.timeline.wires[name]
        schema = self.rules.schemas[name]
        wanted = project_pattern(row, schema.key_places) if schema.merged else row

        def carries(rows: Rows) -> bool:
            return any(
                matches_pattern(found_row, wanted)
                for found_row in timeline.decode_rows(name, rows.get(wire, ()))
            )

        ticks = timeline.ticks[self.index :: -1] if name in timeline.taken_channels else [self]
        for earlier_tick in ticks:
            for frame in earlier_tick.record.receives:
                sender = timeline.history.senders.get(frame.id)
                if sender is None or not carries(frame.rows):
                    continue
                for tick, _, to, rows in reversed(sender.timeline.sent):
                    if tick.index <= sender.index and to == self.node and carries(rows):
                        yield from (
                            (tick, matcher) for matcher in _sending_rules(sender.timeline, wire)
                        )

    def submitted_commands(self, row: Row) -> Iterator[tuple[DerivableState, str, Row]]:
        for command in row:
            if not isinstance(command, tuple):
                continue
            for node in self.timeline.history.nodes.values():
                for tick in reversed(node.ticks if node.command_inputs else ()):
                    if tick.record.time <= self.record.time:
                        for name in node.command_inputs:
                            pattern = (self.node, command)[
                                -len(node.rules.wildcard_pattern(name)) :
                            ]
                            yield from (
                                (tick, name, found_row) for found_row in tick.rows(name, pattern)
                            )

    def describe_origin(self, name: str, row: Row) -> str:
        kind = self.rules.kind(name)
        if kind in SOURCES:
            if kind == "channel" and name not in self.record.inserts:
                return "received; the trace does not show the rule that sent it"
            return "the timer fired" if kind == "periodic" else "inserted by a client"
        if kind == "roster":
            return super().describe_origin(name, row)
        if self.starts and self.rules.schemas[name].collection.durable:
            return "read from the disk"
        return self.fetch_note(name) or "no rule derives it; has the program changed since the run?"

    def fetch_note(self, name: str) -> str:
        peers = (one.sender for one in self.record.receives if name + FETCHED in one.rows)
        return next((f"fetched from {peer}" for peer in peers), "")

    def candidate_writers(
        self, name: str, states: Sequence[DerivableState]
    ) -> Iterator[tuple[RuleMatcher, Sequence[DerivableState]]]:
        ticks = self.timeline.ticks
        if name in self.timeline.wires:
            senders: dict[RuleMatcher, list[TickState]] = {}
            for node in self.timeline.history.nodes.values():
                for matcher in _sending_rules(node, self.timeline.wires[name]):
                    early = (tick for tick in node.ticks if tick.record.time <= self.record.time)
                    senders.setdefault(matcher, []).extend(early)
            for matcher, sender_ticks in senders.items():
                sender_ticks.sort(key=lambda tick: tick.record.time)
                if sender_ticks:
                    yield matcher, sender_ticks
            return
        keeps = any(map(_is_persistence_rule, self.rules.writing_rules(name, "<+")))
        if keeps or self.rules.kind(name) == "table":
            states = ticks[: self.index + 1]
        yield from ((matcher, states) for matcher in self.rules.writing_rules(name, "<="))
        earlier = [
            state.timeline.ticks[state.index - 1]
            for state in states
            if isinstance(state, TickState) and state.index
        ]
        if earlier:
            for matcher in self.rules.writing_rules(name, "<+", "<+-"):
                if not _is_persistence_rule(matcher):
                    yield matcher, earlier

    def lost_rows(self, name: str, pattern: Pattern) -> Iterator[LostRow]:
        timeline = self.timeline
        kind = self.rules.kind(name)
        if self._is_persistent(name):
            for row, went in self.removed_rows(name, pattern):
                if went.starts:
                    yield LostRow(row, f"lost in the restart before {went.label}")
                else:
                    last = timeline.ticks[went.index - 1]
                    rules = self.rules.writing_rules(name, "<-", "<+-")
                    yield LostRow(
                        row, f"gone since {went.label}", [(last, matcher) for matcher in rules]
                    )
        elif kind in SOURCES:
            for tick in reversed(timeline.ticks[: self.index]):
                for row in tick.source.rows(name, pattern):
                    yield LostRow(row, f"arrived only for {tick.label}")
        if kind == "channel":
            yield from self._in_flight_rows(name, pattern)

    def removed_rows(self, name: str, pattern: Pattern) -> Iterator[tuple[Row, TickState]]:
        """Yield the matching rows that a table has lost, each with the first tick without it."""
        table = self.timeline.table_history(name)
        for row, _ in reversed(table.spans.values()):
            change = table.last_change(row, self.index) if matches_pattern(row, pattern) else None
            if change is not None and not change[1]:
                yield row, self.timeline.ticks[change[0]]

    def _in_flight_rows(self, name: str, pattern: Pattern) -> Iterator[LostRow]:
        """Yield the matching rows that were sent here, and have not arrived."""
        history = self.timeline.history
        wire = self.timeline.wires[name]
        for node in history.nodes.values():
            for tick, frame, to, rows in node.sent:
                arrival = history.tick_by_frame.get(frame)
                if to != self.node or tick.record.time > self.record.time:
                    continue
                if arrival is not None and arrival.index <= self.index:
                    continue
                fate = "never arrived" if arrival is None else f"arrives only for {arrival.label}"
                for row in self.timeline.decode_rows(name, rows.get(wire, ())):
                    if matches_pattern(row, pattern):
                        writers = [(tick, matcher) for matcher in _sending_rules(node, wire)]
                        yield LostRow(row, f"sent as {frame}, but {fate}", writers)


def _is_persistence_rule(matcher: RuleMatcher) -> bool:
    """Return whether a rule only carries rows to the next tick, as `p(X)@next :- p(X)` does."""
    rule = matcher.rule
    return rule.op == "<+" and any(
        (atom.collection, atom.args) == (rule.head, rule.args)
        for atom in filter(is_positive, rule.body)
    )


def _sending_rules(node: Timeline, wire: str) -> list[RuleMatcher]:
    """Return the rules with which a node sends on a channel."""
    names = (name for name, its_wire in node.wires.items() if its_wire == wire)
    return [matcher for name in names for matcher in node.rules.writing_rules(name, "<~")]
