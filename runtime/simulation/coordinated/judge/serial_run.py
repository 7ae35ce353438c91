"""A node of the original takes the rows that a real node took, but one at a time.

Each row gets a *step*: its tick, and all ticks that follow from it.  If the real node took a row
beside another one, or before the last one had taken effect, some order of steps must give the same
tables, events and messages.  By induction over the ticks, the whole run is then a serial run.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import combinations, islice, permutations
from math import inf
from operator import attrgetter
from typing import NamedTuple, cast

from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Arrival, Row, Tick, TickFailed
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent
from bloomish.runtime.simulation.coordinated.judge.fetched_rows import with_peer_inputs
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    Observation,
    ObservedMessage,
    ObservedNode,
    arrived_message,
    format_rows,
    make_message,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.triggered_rules import TAP, add_taps, rules_of

MOST_TICKS = 200
"""How many ticks the effects of one row may take."""
MOST_ORDERS = 120
"""How many orders of the rows of one tick are tried."""
REACH = 50
"""With how many earlier steps of its node a step is compared."""
MOST_ROWS = 3_000_000
"""How many rows of tables the judge reads at one node.  It reads all tables after each step."""

Unit = Sequence[Arrival]
"""Rows that take effect in one tick."""


class CannotJudge(Exception):
    """The serial run of a node cannot go on.  The text says why."""


@dataclass(slots=True)
class TickEffect:
    """What some ticks did, and the tables after them."""

    tables: Mapping[str, frozenset[Row]] = field(default_factory=dict)
    shown: set[Arrival] = field(default_factory=set)
    sent: set[ObservedMessage] = field(default_factory=set)
    fired: set[str] = field(default_factory=set)
    """The names of the writers that have fired."""
    appeared: set[Arrival] = field(default_factory=set)
    """The rows that outputs and invariants have got as views, even if only for a moment."""

    def differing_tables(self, other: TickEffect) -> list[str]:
        return [name for name, rows in self.tables.items() if rows != other.tables[name]]


class Change(NamedTuple):
    """The difference that one message makes at its receiver."""

    tables: list[str]
    outputs: list[str]
    sent: set[ObservedMessage]


@dataclass(eq=False)
class Step:
    """One message that a node takes, with all that follows at this node.

    A step has no rows if only the start of the node, its clock or a fetch has caused it.
    """

    node: SerialNode
    seen: Observation
    rows: Unit
    before: object
    """A snapshot of the node."""
    effect: TickEffect
    changed: Mapping[str, frozenset[Row]]
    """The rows that it has added or removed, by table."""
    is_one_message: bool = True
    """False if the rows of a tick could not be taken apart."""

    @cached_property
    def wires_sent_again(self) -> set[str]:
        """The channels on which the node would send again if it took the same rows again."""
        trial = self.node.try_message(self.before, self.seen.time, self.rows, after=[self.rows])
        return {message.wire for message in (trial[1] if trial else self.effect).sent}

    @cached_property
    def sent_if_earlier(self) -> list[tuple[Step, set[ObservedMessage]]]:
        """What a firing would have sent before each change since the last one, the latest first."""
        node = self.node
        tables = node.rules.touched_tables(self.messages[0].wire)
        found = []
        place = bisect_left(node.steps, self.seen.number, key=attrgetter("seen.number"))
        for step in reversed(node.steps[max(0, place - REACH) : place]):
            if step.is_firing and step.rows[0][0] == self.rows[0][0]:
                break
            if not tables.isdisjoint(step.changed):
                effect = node.try_units(step.before, self.seen.time, self.rows) or self.effect
                found.append((step, effect.sent))
        return found

    @property
    def has_effect(self) -> bool:
        """Whether it has changed a table, or has sent or shown a row."""
        return bool(self.changed or self.effect.sent or self.effect.shown)

    @cached_property
    def is_firing(self) -> bool:
        """Whether it takes one firing of a timer, and nothing else."""
        return [self.node.rules.declared[name].kind for name, _ in self.rows] == ["periodic"]

    @cached_property
    def is_competing(self) -> bool:
        """Whether it has overwritten or deleted a row, or has taken a free key."""
        rules = self.node.rules
        fired = (rule for rule in rules.program.rules if rule.name in self.effect.fired)
        return any(map(rules.is_competing, fired))

    @cached_property
    def messages(self) -> list[ObservedMessage]:
        return [self.node.message_of(arrival) for arrival in self.rows]


class SerialNode:
    """Turns the observations of one node into steps, and runs trials on the states between them."""

    def __init__(
        self,
        observed: ObservedNode,
        intent: AuthorIntent,
        ticks_that_sent: Mapping[ObservedMessage, set[int]],
    ) -> None:
        self.observed = observed
        self.name = observed.name
        self.role = observed.role
        self.rules = rules_of(observed.program)
        self.steps: list[Step] = []
        self.rejections: list[Step] = []
        """A step without effect for each row that has made a tick fail."""
        self.objections: list[Deviation] = []
        self.restarts: list[int] = []
        """The numbers of the observations at which the node has restarted."""
        self.also_sent: set[ObservedMessage] = set()
        """What the real node has sent.  A standing rule may send other rows in the serial run."""
        self.doubts: set[str] = set()
        self.why_stopped = ""
        self.time = 0.0
        self.crashed_states: list[object] = []
        """For each restart: a snapshot from before the crash."""
        self._intent = intent
        self._ticks_that_sent = ticks_that_sent
        program = add_taps(observed.replayable)
        self.replayed_rules = {rule.name for rule in observed.replayable.rules}
        self._taps = {rule.head for rule in program.rules if rule.head.startswith(TAP)}
        self._reads_clock = any(map(is_volatile, program.rules))
        self._evaluator = observed.make_evaluator(
            with_peer_inputs(program, observed.fetched_tables)
        )
        self._fresh = self._evaluator.snapshot()
        self.state = self._fresh
        """A snapshot after the last tick that the real node took."""
        self._last: TickEffect | None = None
        """The tables that this state leads to, or None before the first tick."""
        self._is_busy = True
        self._changes: dict[tuple[Step, ObservedMessage], Change | None] = {}
        self._sent_again: dict[object, tuple[object, set[ObservedMessage]]] = {}
        """Each result of `sent_again`, with the state whose `id` is in its key."""
        self._next = 0
        self._rows_read = 0

    def message_of(self, arrival: Arrival) -> ObservedMessage:
        name, row = arrival
        return arrived_message(self.name, self.rules.declared[name], row)

    def has_rejected(self, message: ObservedMessage) -> bool:
        return any(message in step.messages for step in self.rejections)

    def has_restarted(self, after: float, before: float = inf) -> bool:
        """Return whether the node has restarted between two observations."""
        return any(after < number < before for number in self.restarts)

    def arrival_of(self, message: ObservedMessage) -> Arrival:
        """Return a message as a row that arrives at this node."""
        source = self.rules.sources[message.wire]
        address = (self.name,) if source.kind == "channel" else ()
        return source.name, (*address, *message.values)

    # ------------------------------------------------------------------ trials

    def try_units(self, state: object, time: float, *units: Unit) -> TickEffect | None:
        """Take some units one after the other.  Return None if a tick fails."""
        self._evaluator.restore(state)
        effect = TickEffect()
        try:
            for unit in units:
                self._take(unit, time, effect)
        except TickFailed:
            return None
        return self._with_tables(effect)

    def steps_after(self, number: int) -> list[Step]:
        """Return the next steps after an observation, at most REACH."""
        place = bisect_right(self.steps, number, key=attrgetter("seen.number"))
        return self.steps[place : place + REACH]

    def snapshot(self) -> object:
        """Return the state that the last trial has left."""
        return self._evaluator.snapshot()

    def sent_again(self, source: Step, number: float) -> set[ObservedMessage]:
        """Return what the standing rules and a step's timer would send after an observation."""
        state, time = self.state_at(number)
        if (key := (source if source.is_firing else None, id(state))) not in self._sent_again:
            fired = source.rows if source.is_firing else ()
            firing = [(timer, (cast(int, row[0]) + 1,)) for timer, row in fired]
            effect = self.try_units(state, time, ())
            self._evaluator.resend()
            sent = {*self._sends()} if effect else set()
            if effect and firing and (effect := self.try_units(state, time, (), firing)):
                sent |= effect.sent
            self._sent_again[key] = state, sent
        return self._sent_again[key][1]

    def try_message(
        self, state: object, time: float, unit: Unit, after: Sequence[Unit] = ((),)
    ) -> tuple[TickEffect, TickEffect] | None:
        """Return what a state leads to without some rows, and with them.  None if a tick fails.

        The node first takes the units `after`.
        """
        without = self.try_units(state, time, *after)
        taken = without and self.try_units(self._evaluator.snapshot(), time, unit)
        return (without, taken) if without and taken else None

    def state_at(self, number: float) -> tuple[object, float]:
        """Return the state that the node had just after an observation, with its time."""
        place = bisect_right(self.steps, number, key=attrgetter("seen.number"))
        if place == len(self.steps):
            return self.state, self.time
        return self.steps[place].before, self.steps[place].seen.time

    def states_since(self, number: int) -> Iterator[tuple[object, float]]:
        """Yield each state in which the node could have taken a message, with its time."""
        yield self.state, self.time
        for step in self.steps:
            if step.seen.number >= number:
                yield step.before, step.seen.time

    def changes_since(self, number: int, message: ObservedMessage) -> Iterator[Change | None]:
        """Yield what a message would change in each of these states, or None if its tick fails."""
        yield self._change_by(message, self.state, self.time)
        for step in self.steps:
            if step.seen.number >= number:
                if (step, message) not in self._changes:
                    self._changes[step, message] = self._change_by(
                        message, step.before, step.seen.time
                    )
                yield self._changes[step, message]

    def _change_by(self, message: ObservedMessage, state: object, time: float) -> Change | None:
        if not (trial := self.try_message(state, time, [self.arrival_of(message)])):
            return None
        without, taken = trial
        outputs = [name for name, _ in taken.shown - without.shown]
        return Change(taken.differing_tables(without), outputs, taken.sent - without.sent)

    def _sends(self) -> list[ObservedMessage]:
        return [make_message(to, wire, row[1:]) for to, wire, row in self._evaluator.sends()]

    def _tick(self, unit: Unit, time: float, effect: TickEffect) -> Tick:
        for name, row in unit:
            self._evaluator.insert(name, [row])
        tick = self._evaluator.tick(time)
        effect.shown.update((name, row) for name, rows in tick.events.items() for row in rows)
        effect.appeared.update((name, row) for name, rows in tick.added.items() for row in rows)
        effect.sent.update(self._sends())
        effect.fired.update(tap[len(TAP) :] for tap in self._taps if self._evaluator.count(tap))
        return tick

    def _take(self, unit: Unit, time: float, effect: TickEffect) -> None:
        self._tick(unit, time, effect)
        self._settle(time, effect)

    def _settle(self, time: float, effect: TickEffect) -> None:
        """Tick until nothing changes.  Only the next tick shows the rows of `<+`."""
        for _ in range(MOST_TICKS):
            if not self._tick((), time, effect).again:
                return
        raise CannotJudge("its rules keep changing tables although nothing arrives")

    def _with_tables(self, effect: TickEffect) -> TickEffect:
        contents = self._evaluator.contents
        effect.tables = {name: frozenset(contents(name)) for name in self.rules.tables}
        return effect

    # ------------------------------------------------------------------ following the real node

    def catch_up(self) -> None:
        """Turn the new observations into steps."""
        if self.why_stopped:
            return
        new = self.observed.observations[self._next :]
        self._next += len(new)
        try:
            for seen in new:
                if self._rows_read > MOST_ROWS:
                    raise CannotJudge("the run is too long for the size of its tables")
                if seen.what == "restarted":
                    self._restart(seen)
                elif seen.what in ("taken", "fetched"):
                    self._follow_tick(seen)
                elif seen.what == "rejected":
                    units = ([(name, row)] for name in seen.rows for row in seen.rows[name])
                    self.rejections += (
                        Step(self, seen, unit, self.state, TickEffect(), {}) for unit in units
                    )
        except CannotJudge as reason:
            self.why_stopped = str(reason)
        except TickFailed:
            self.why_stopped = "a rule fails on its stored rows"

    def _restart(self, seen: Observation) -> None:
        self.restarts.append(seen.number)
        self.crashed_states.append(self.state)
        self._evaluator.restore(self._fresh)
        if seen.rows:
            self._evaluator.load(seen.rows)
        self.state = self._evaluator.snapshot()
        self._last = None
        self._is_busy = True

    def _follow_tick(self, seen: Observation) -> None:
        rows = [(name, row) for name in seen.rows for row in seen.rows[name]]
        before = self.state
        if self._last is None:
            self.time = seen.time
            self._evaluator.restore(before)
            self._add_steps([self._take_step(seen, ())])
        was_busy = self._is_busy
        real = TickEffect()
        self._evaluator.restore(before)
        self._is_busy = self._tick(rows, seen.time, real).again
        self.state = self._evaluator.snapshot()
        self.also_sent |= real.sent
        if rows or self._reads_clock:
            self._settle(seen.time, real)
            self._with_tables(real)
            if seen.what == "fetched":
                self._add_steps([Step(self, seen, (), before, real, {})])
            elif len(rows) > 1 or (rows and was_busy):
                self._add_steps(self._serial_steps(seen, rows, before, real))
            else:
                self._add_steps([Step(self, seen, rows, before, real, {})])
        self.time = seen.time

    def _take_step(self, seen: Observation, unit: Unit) -> Step:
        before = self._evaluator.snapshot()
        effect = TickEffect()
        self._take(unit, seen.time, effect)
        return Step(self, seen, unit, before, self._with_tables(effect), {})

    def _add_steps(self, steps: Iterable[Step]) -> None:
        for step in steps:
            last = self._last or step.effect
            tables = step.effect.tables
            self._rows_read += sum(map(len, tables.values()))
            step.changed = {
                name: tables[name] ^ last.tables[name]
                for name in last.differing_tables(step.effect)
            }
            if step.rows or step.changed or step.effect.sent:
                self.steps.append(step)
            self._last = step.effect

    def _serial_steps(
        self, seen: Observation, rows: Unit, before: object, real: TickEffect
    ) -> list[Step]:
        """Return steps that have the effect of a real tick.  Object if there are none."""
        self._evaluator.restore(before)
        unfinished = TickEffect()
        self._take((), self.time, unfinished)
        settled = self._evaluator.snapshot()
        found = self._find_order(seen, rows, settled, real, unfinished)
        if isinstance(found, list):
            return found
        # If the rows have too many orders, two of them may still be in each other's way.
        pairs = islice(combinations(rows, 2), MOST_ORDERS if found is None else 0)
        for pair in pairs:
            if together := self.try_units(settled, seen.time, pair):
                found = self._find_order(seen, pair, settled, together, TickEffect())
                if isinstance(found, Deviation):
                    break
        if isinstance(found, Deviation):
            self.objections.append(found)
        else:
            self.doubts.add("a tick with several rows, because no serial order was found for it")
        real.sent -= unfinished.sent
        return [Step(self, seen, rows, settled, real, {}, is_one_message=False)]

    def _find_order(
        self,
        seen: Observation,
        rows: Unit,
        settled: object,
        real: TickEffect,
        unfinished: TickEffect,
    ) -> list[Step] | Deviation | None:
        """Return steps with the effect `real`, or else an objection, or None if in doubt."""
        differences = []
        is_exhaustive = True
        for units in self._ways_to_split(rows):
            orders = [*islice(permutations(units), MOST_ORDERS + 1)]
            is_exhaustive &= len(orders) <= MOST_ORDERS
            for order in orders:
                self._evaluator.restore(settled)
                try:
                    steps = [self._take_step(seen, unit) for unit in order]
                except TickFailed:
                    continue
                serial = _sum_of([unfinished, *(step.effect for step in steps)])
                if not (difference := self._difference(real, serial)):
                    return steps
                differences.append(difference)
        if not (is_exhaustive and differences):
            return None
        if len(rows) > 1 and self._were_just_inserted(rows, seen):
            return None  # the inputs of one tick may act together, as on one machine
        if self._only_see_each_other(rows, settled, seen.time, real, unfinished):
            return None
        name, how = differences[0]
        taken = " and ".join(row_text(*arrival) for arrival in rows)
        when = "in one tick" if len(rows) > 1 else "before the last row had taken effect"
        text = f"it took {taken} {when}, and no order of single rows ends like that: {how}"
        return Deviation("not one at a time:", self.name, name, None, text)

    def _were_just_inserted(self, rows: Unit, seen: Observation) -> bool:
        """Return whether clients have inserted all these rows in the tick that takes them."""
        observations = self.observed.observations
        place = bisect_left(observations, seen.number, key=attrgetter("number"))
        earlier = (observations[number] for number in reversed(range(place)))
        last = next((other for other in earlier if other.what != "rejected"), seen)
        return last.what == "offered" and all(
            self.rules.declared[name].kind == "input" and row in last.rows.get(name, ())
            for name, row in rows
        )

    def _ways_to_split(self, rows: Unit) -> Iterator[list[Unit]]:
        """Yield the rows one by one.  Then let those of bundles and transactions be one."""
        yield [[arrival] for arrival in rows]
        bundle = [arrival for arrival in rows if self._may_be_bundled(arrival[0])]
        if len(bundle) > 1:
            yield [bundle, *([arrival] for arrival in rows if arrival not in bundle)]
        by_tick: dict[int, list[Arrival]] = defaultdict(list)
        for arrival in rows:
            for number in self._ticks_that_sent.get(self.message_of(arrival), ()):
                by_tick[number].append(arrival)
        bundles: list[Unit] = []
        left = [*rows]
        for bundle in sorted(by_tick.values(), key=len, reverse=True):
            if len(dict(bundle)) > 1 and all(arrival in left for arrival in bundle):
                bundles.append(bundle)
                left = [arrival for arrival in left if arrival not in bundle]
        if bundles:
            yield [*bundles, *([arrival] for arrival in left)]

    def _may_be_bundled(self, name: str) -> bool:
        source = self.rules.declared[name]
        is_part = wire_name(source) in self._intent.transactional_wires
        is_whole = source.fifo or wire_name(source) in self._intent.whole_wires
        return is_whole or is_part or self._intent.forced == "2pc"

    def _results(self, effect: TickEffect) -> set[tuple[str, Row]]:
        """Return the rows of tables, the events, and the messages that nobody repeats."""
        repeated = self.rules.standing_wires | self.rules.timer_wires
        held = {(name, row) for name, rows in effect.tables.items() for row in rows}
        sent = {(wire, (to, *values)) for to, wire, values in effect.sent if wire not in repeated}
        return held | effect.shown | sent

    def _difference(self, real: TickEffect, serial: TickEffect) -> tuple[str, str] | None:
        """Return a collection in which two effects differ, and a text that says how."""
        ours = self._results(serial)
        theirs = self._results(real)
        for verb, results in (("lacks", ours - theirs), ("also has", theirs - ours)):
            if results:
                name = min(name for name, _ in results)
                rows = (row for other, row in results if other == name)
                return name, f"the node {verb} {format_rows(name, rows)}"
        return None

    def _only_see_each_other(
        self, rows: Unit, settled: object, time: float, real: TickEffect, unfinished: TickEffect
    ) -> bool:
        """Return whether the rows of a tick only add rows, and each has seen what the others add.

        A harmless second copy of each message has the same result.
        """
        units = [[arrival] for arrival in rows]
        once = self.try_units(settled, time, *units)
        twice = self.try_units(settled, time, *units, *units)
        if once is None or twice is None:
            return False
        least, most = (self._results(_sum_of([unfinished, effect])) for effect in (once, twice))
        return least <= self._results(real) <= most


def _sum_of(effects: Sequence[TickEffect]) -> TickEffect:
    """Return the effect of several steps in a row."""
    return TickEffect(
        effects[-1].tables,
        {event for effect in effects for event in effect.shown},
        {message for effect in effects for message in effect.sent},
    )
