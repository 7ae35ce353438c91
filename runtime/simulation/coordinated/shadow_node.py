"""A node of the original program that follows a coordinated node, tick by tick.

The shadow takes the rows that the user's rules have read in the coordinated node.  Both must then
hold the same rows, and hand out the same events.  Commands that the node got only as part of a
snapshot count as arrivals, too: the shadow takes them one round after the other.  It also merges
the rows that the node has fetched, if the shadow of a peer has had them.

The shadow also notes these rows for the judge.  The judge sees nothing else of the plan.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.checks.absorbed_channels import FETCHED
from bloomish.ir.python_references import Externals
from bloomish.ir.value_order import order_key
from bloomish.programs.log.interface import DELIVER, DUE, ENTRIES, INSTALLED
from bloomish.runtime.evaluate.evaluator import Evaluator, RejectedRow, Row, Tick, TickFailed
from bloomish.runtime.simulation.coordinated.judge.fetched_rows import (
    FROM_PEER,
    first_unheld_row,
    with_peer_inputs,
)
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    Observation,
    ObservedMessage,
    Rows,
    arrived_message,
    format_rows,
    has_lattice,
    make_message,
)
from bloomish.runtime.simulation.coordinated.original_program import (
    ChangedRole,
    OriginalCluster,
)
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode

STEPS = 1_000
"""How many ticks the effects of one command may take."""


class LogRound(NamedTuple):
    """The commands that a log has at one position, and the agreed time while they are applied."""

    commands: Sequence[Row]
    time: float
    admission_tables: Rows
    """The tables that decide which of these commands reach the user's rules."""
    after_suspension: bool
    """Whether the replica had already suspended a view at this position. If so, the original
    program cannot be compared with it from here on.
    """


Event = tuple[str, Row]
Rounds = dict[tuple[str, int], LogRound]
"""The rounds that the nodes of a role have applied, by log and position."""


class ShadowNode:
    """Runs the original program beside one coordinated node.

    `make` creates an evaluator that runs a given program at this node.  `numbers` counts the
    observations of all nodes.
    """

    def __init__(
        self,
        node: SimulatedNode,
        original: OriginalCluster,
        role: ChangedRole,
        rounds: Rounds,
        make: Callable[[ir.Program, Externals], Evaluator],
        numbers: Iterator[int],
    ) -> None:
        self.node = node
        self.role = role
        self.make = make
        self.observations: list[Observation] = []
        self.sent: set[ObservedMessage] = set()
        self.objections: list[Deviation] = []
        self.follows = not role.has_own_log
        """False once the two nodes can no longer be compared."""
        self.passed = 0
        """How many rows the rules have taken from inserted coordination."""
        self.missed: list[tuple[Event, bool]] = []
        """The events that the node skipped when it installed a snapshot. Each has a flag that says
        whether the event answers the node's own client.
        """
        self.inputs: list[tuple[int, str, Row]] = []
        """All rows that have arrived, each with its tick.  Only a cluster with seals keeps them."""
        self.applied: dict[str, int] = {}
        """The last round of each log that the shadow has taken."""
        self._rounds = rounds
        self._numbers = numbers
        self.peers: Sequence[ShadowNode] = ()
        """The shadows of the other nodes of the role."""
        self.has_lost_disk = False
        declared = {one.name for one in node.evaluator.program.collections}
        self.fetched_tables = [
            name for name in role.tables if name + FETCHED in declared and name not in role.left_out
        ]
        self._before_crashes: dict[str, list[Row]] = {name: [] for name in self.fetched_tables}
        """The rows of these tables at each crash.  They may still be on their way to a peer."""
        program = with_peer_inputs(role.lockstep_program, self.fetched_tables)
        self._evaluator = make(program, role.externals) if self.follows else node.evaluator
        self._synced = 0
        """How many observations a crash cannot undo."""
        self._decoder: Evaluator | None = None
        self._fresh = self._evaluator.snapshot()
        self._incarnation = node.incarnation
        self._ticks = 0
        self._again = True
        self._is_ahead = False
        self._time = self._clock = 0.0
        self._disk: dict[str, dict[Row, None]] | None = None
        self._applied_on_disk: dict[str, int] = {}
        self._unsaved: list[Tick] = []
        self._own_events: dict[Event, bool | None] = {}
        """The shadow's events since the last comparison.  An event that a snapshot has skipped maps
        to the flag described at `missed`, and any other to None.
        """
        self._their_events: set[Event] = set()
        self._states = [name for name in role.state_collections if name not in role.left_out]
        self._events = role.event_outputs - role.left_out
        self._keeps_inputs = original.has_seals
        self._outside = {
            collection.name: collection.name
            for wire, collection in role.stand_ins_by_wire.items()
            if collection.kind != "channel" or wire not in original.wires
        }
        """The inputs, timers and channels that no node sends on, in the form of `stand_ins`."""
        self._snapshots = [log for log in role.logs if log + INSTALLED in role.declared_after]

    # ------------------------------------------------------------------ following the node

    def on_tick(self, tick: Tick, rejected: Sequence[RejectedRow], now: float) -> None:
        """Follow a tick of the node, in which its clock showed `now`."""
        if self.node.incarnation != self._incarnation:
            self._restart()
        self._clock = now
        try:
            self._mirror_tick(tick, rejected, now)
        except TickFailed as failure:
            if self.node.ever_suspended or self._is_ahead:
                self.follows = False  # the original node would suspend a view, too
            else:
                text = f"the original's tick fails: {failure.place}: {failure.message}"
                self._record_deviation("invented:", "a tick", None, text)
        self.on_sync()

    def _mirror_tick(self, tick: Tick, rejected: Sequence[RejectedRow], now: float) -> None:
        role = self.role
        theirs = self.node.evaluator
        given = self._contents(theirs, role.stand_ins)
        if role.agreed_time:
            now = max((time for (time,) in self._rows(role.agreed_time)), default=0.0)
        fetched = self._fetched_rows(now)
        self._record_protocol_steps(now, given)
        if self._keeps_inputs:
            arrivals = given | self._contents(theirs, role.end_inputs)
            self.inputs += ((self._ticks, name, row) for name in arrivals for row in arrivals[name])
        if rejected:
            self._check_rejected(rejected, given, now)
        is_timed = role.reads_own_clock or (role.agreed_time and now != self._time)
        is_due = given or fetched or self._again or is_timed
        if is_due:
            for name, rows in fetched.items():
                self._evaluator.insert(name, rows)
            self._run_tick(given, now)
        if self.node.ever_suspended:
            self._check_suspended()
        for shown in (tick.events, tick.added):
            for name in shown.keys() & self._events:
                self._their_events.update((name, row) for row in shown[name])
        self._check_monotonicity(tick)
        installed = [
            (log, row[0]) for log in self._snapshots for row in self._rows(log + INSTALLED)
        ]
        for log, position in installed:
            self._catch_up(log, position, now)
        if self._is_ahead:
            if not (installed or tick.again or self._again):
                self.compare()
        elif is_due or self._their_events:
            self.compare()

    def _fetched_rows(self, now: float) -> Rows:
        """Note and return the fetched rows of this tick.  Object if no peer has had it."""
        fetched = {}
        for table in self.fetched_tables:
            if not (rows := [row[1:] for row in self._rows(table + FETCHED)]):
                continue
            fetched[table + FROM_PEER] = rows
            if all(peer.follows for peer in self.peers):
                held = [row for peer in self.peers for row in peer.rows_so_far(table)]
                row = first_unheld_row(self._make_original, self.role.before, table, rows, held)
                if row is not None:
                    text = "it was fetched, but the original has not had it at any peer"
                    self._record_deviation("invented:", table, row, text)
        if fetched:
            self._observe("fetched", fetched, now)
        return fetched

    def _make_original(self, program: ir.Program) -> Evaluator:
        return self.make(program, self.role.externals)

    def rows_so_far(self, table: str) -> list[Row]:
        """Return all rows that the shadow has had in a table that only grows between crashes."""
        return [*self._before_crashes[table], *self._evaluator.contents(table)]

    def _rows(self, name: str) -> list[Any]:
        return self.node.evaluator.contents(name) if self.node.evaluator.count(name) else []

    @staticmethod
    def _contents(evaluator: Evaluator, places: Mapping[str, str]) -> dict[str, list[Row]]:
        count = evaluator.count
        contents = evaluator.contents
        return {name: contents(place) for name, place in places.items() if count(place)}

    def _observe(
        self, what: Any, rows: Rows, time: float, sent: Set[ObservedMessage] = frozenset()
    ) -> None:
        number = next(self._numbers)
        self.observations.append(Observation(what, number, rows, time, self._clock, sent))

    def taken_messages(self) -> Iterator[ObservedMessage]:
        for seen in self.observations:
            if seen.what == "taken":
                yield from self._messages(seen.rows)

    def _messages(self, rows: Rows) -> list[ObservedMessage]:
        declared = self.role.declared
        return [
            arrived_message(self.node.name, declared[name], row)
            for name in rows
            if declared[name].kind != "periodic"
            for row in rows[name]
        ]

    def _record_protocol_steps(self, now: float, given: Rows) -> None:
        """Note what has come from outside in this tick, and check the rounds of logs."""
        role = self.role
        if offered := self._contents(self.node.evaluator, self._outside):
            self._observe("offered", offered, self._clock)
        due = {log: rows for log in role.logs if (rows := self._rows(log + DUE))}
        admission_tables = self._contents(self.node.evaluator, role.admission_tables) if due else {}
        for log in due.keys() & role.shared_logs:
            position = self.applied[log] = due[log][0][0]
            commands = self._in_sending_order(log, due[log])
            own = LogRound(commands, now, admission_tables, bool(self.node.ever_suspended))
            if self._rounds.setdefault((log, position), own).commands != own.commands:
                text = f"another replica has applied other commands at position {position}"
                self._record_deviation("false plan:", log + DELIVER, None, text)
        delivered = [(log, row) for log in due for row in self._rows(log + DELIVER)]
        for due_log in due:
            for due_row in due[due_log]:
                command = (due_log, due_row)
                if command not in delivered:
                    self._check_refusal(
                        self._decode_commands([command], admission_tables), given, now
                    )

    def _in_sending_order(self, log: str, due: Sequence[Row]) -> list[Row]:
        """Sort the commands of a round by session and number, for a replay one by one."""
        entries = self._rows(log + ENTRIES) if log + ENTRIES in self.role.declared_after else []
        places = {order_key(one): (session, number) for _, session, number, _, one in entries}
        return sorted(due, key=lambda row: places.get(order_key(row[1]), ("", 0)))

    # ------------------------------------------------------------------ the shadow's ticks

    def _run_tick(self, given: Rows, now: float, is_skipped: bool = False) -> None:
        """Take a tick with these rows."""
        tick = self._tick(given, now)
        self._ticks += 1
        self._again = tick.again
        self._time = now
        self._unsaved.append(tick)
        sent = {make_message(to, wire, row[1:]) for to, wire, row in self._evaluator.sends()}
        self._observe("taken", given, now, sent)
        self.sent |= sent
        self.passed += sum(
            len(given[name]) for name in given.keys() & self.role.coordinated_collections
        )
        is_answer = self._was_offered(given) if is_skipped else None
        for name in tick.events.keys() & self._events:
            self._own_events |= {(name, row): is_answer for row in tick.events[name]}

    def _tick(self, given: Rows, now: float) -> Tick:
        for name, rows in given.items():
            self._evaluator.insert(name, rows)
        return self._evaluator.tick(now)

    def _was_offered(self, rows: Rows) -> bool:
        """Return whether this node's own client has inserted one of these rows."""
        messages = set(self._messages(rows))
        offers = (seen.rows for seen in self.observations if seen.what == "offered")
        return any(messages.intersection(self._messages(offered)) for offered in offers)

    def _decode_commands(
        self, commands: Iterable[tuple[str, Row]], admission_tables: Rows
    ) -> dict[str, list[Row]]:
        """Decode (log, command) pairs into the rows that the user's rules get, by collection."""
        role = self.role
        if self._decoder is None:
            self._decoder = self.make(role.decoder_program, role.externals_after)
        for log, row in commands:
            self._decoder.insert(log + DELIVER, [row])
        for name, rows in admission_tables.items():
            self._decoder.insert(name, rows)
        self._decoder.tick()
        return self._contents(self._decoder, role.log_stand_ins)

    def _catch_up(self, log: str, position: int, now: float) -> None:
        """Apply the rounds before `position` that the real node has skipped by a snapshot."""
        self._is_ahead = True
        for number in range(self.applied.get(log, -1) + 1, position):
            if (round_ := self._rounds.get((log, number))) is None:
                continue
            self.follows &= not round_.after_suspension
            self.applied[log] = number
            time = round_.time if self.role.agreed_time else now
            for command in round_.commands:
                given = self._decode_commands([(log, command)], round_.admission_tables)
                if self._would_fail(given, time):
                    self._observe("rejected", given, time)
                    continue
                for _ in range(STEPS):
                    self._run_tick(given, time, is_skipped=True)
                    given = {}
                    if not self._again:
                        break

    def _would_fail(self, rows: Rows, now: float) -> bool:
        arrivals = [(name, row) for name in rows for row in rows[name]]
        return self._evaluator.probe(now, arrivals) is not None

    # ------------------------------------------------------------------ crashes

    def on_sync(self) -> None:
        """If the node has synced all its writes, mark the shadow's ticks so far as durable, too."""
        if self.node.incarnation != self._incarnation or self.node.core.unsaved().unsynced:
            return
        self._synced = len(self.observations)
        self._applied_on_disk |= self.applied
        for tick in self._unsaved:
            self._disk = self._disk or {name: {} for name in self.role.durable_tables}
            for name, (removed, added) in tick.durable.items():
                for row in removed:
                    self._disk[name].pop(row, None)
                self._disk[name].update(dict.fromkeys(added))
        self._unsaved.clear()

    def on_lost_disk(self) -> None:
        """Begin with no rows, as the node does.  A log would bring rows without a tick."""
        self.has_lost_disk = True
        self.follows &= not self.role.logs
        self._disk = None

    def _restart(self) -> None:
        self._before_crashes = {name: self.rows_so_far(name) for name in self.fetched_tables}
        self._incarnation = self.node.incarnation
        for seen in self.observations[self._synced :]:
            seen.is_undone = True
        self.applied = dict(self._applied_on_disk)
        self._unsaved.clear()
        self._own_events.clear()
        self._their_events.clear()
        self._again = True
        self._is_ahead = False
        self._evaluator.restore(self._fresh)
        stored = {name: list(rows) for name, rows in (self._disk or {}).items()}
        if stored:
            self._evaluator.load(stored)
        self._observe("restarted", stored, self._time)

    def fired_rules(self) -> frozenset[str]:
        """Return the names of the original rules that have derived something."""
        own = self._evaluator.fired() - {name + FROM_PEER for name in self.fetched_tables}
        return own | self.role.originals_of(self.node.evaluator.fired())

    # ------------------------------------------------------------------ objections

    def _record_deviation(self, kind: str, collection: str, row: Row | None, text: str) -> None:
        """Record an objection, and stop comparing, because later differences may follow from it."""
        if self.follows:
            self.objections.append(Deviation(kind, self.node.name, collection, row, text))
        self.follows = False

    def compare(self) -> None:
        """Compare the tables, the views, and the events since the last comparison."""
        for name in self._states:
            ours, theirs = self._evaluator.contents(name), self.node.evaluator.contents(name)
            if ours != theirs and (lost := rows_only_in(ours, theirs)):
                text = (
                    f"it lacks {format_rows(name, lost)}, which the original has after the same "
                    "rows"
                )
                self._record_deviation("lost:", name, None, text)
            elif ours != theirs and (invented := rows_only_in(theirs, ours)):
                text = (
                    f"it has {format_rows(name, invented)}, which the original lacks after the "
                    "same rows"
                )
                self._record_deviation("invented:", name, None, text)
        for event in sorted(self._their_events - self._own_events.keys(), key=order_key):
            self._record_deviation(
                "invented:", *event, "the original does not hand it out after the same rows"
            )
        for event, is_answer in self._own_events.items():
            if event not in self._their_events and is_answer is None:
                self._record_deviation(
                    "lost:", *event, "the original hands it out after the same rows"
                )
            elif event not in self._their_events:
                self.missed.append((event, bool(is_answer)))
        self._own_events.clear()
        self._their_events.clear()
        self._is_ahead = False

    def finish(self) -> None:
        """Compare once more at the end of a run: a node may have changed without any cause."""
        if self.follows and self.node.up and self.node.incarnation == self._incarnation:
            if not (self._is_ahead or self.node.stopped):
                self.compare()

    def _check_monotonicity(self, tick: Tick) -> None:
        for name in tick.removed.keys() & self.role.promises.keys():
            if self.role.promises[name].word == "monotone":
                if not has_lattice(self.role.declared[name]):
                    text = "its verdict is `monotone`, and the row was taken back"
                    self._record_deviation("false verdict:", name, tick.removed[name][0], text)

    def _check_suspended(self) -> None:
        """Stop following a node that has suspended a view, although the shadow's tick succeeded."""
        if not (self.role.left_out or self._is_ahead):
            view, failure = next(iter(self.node.ever_suspended.items()))
            self._record_deviation(
                "lost:", view, None, f"it is suspended, unlike in the original: {failure}"
            )
        self.follows = False

    def _check_rejected(self, rejected: Sequence[RejectedRow], given: Rows, now: float) -> None:
        for rejected_row in rejected:
            if rejected_row.collection in self.role.stand_ins:
                self._check_refusal({rejected_row.collection: [rejected_row.row]}, given, now)

    def _check_refusal(self, refused: Rows, given: Rows, now: float) -> None:
        """Check that the original node also rejects the rows that this node rejected or skipped."""
        self._observe("rejected", refused, now)
        together = defaultdict[str, list[Row]](list, {name: [*given[name]] for name in given})
        for name in refused:
            together[name] += refused[name]
        if refused and not (self.role.left_out or self._is_ahead or self.node.ever_suspended):
            if not self._would_fail(together, now):
                name = min(refused)
                self._record_deviation(
                    "lost:", name, refused[name][0], "it was rejected; the original takes it"
                )


def rows_only_in(rows: Iterable[Row], others: Iterable[Row]) -> list[Row]:
    """Return the `rows` that are not in `others`, in value order."""
    known = set(map(order_key, others))
    return sorted((row for row in rows if order_key(row) not in known), key=order_key)
