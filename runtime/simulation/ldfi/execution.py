"""Runs a Dedalus program once, under given faults, and keeps everything that happened.

All nodes run together, tick by tick, as one database in which the first column of a row is its
node.  A rule fires only where that column names a declared node.  A message that is sent at tick t
is there at t + 1, unless its sender has crashed or the message is lost.  There are no other delays.

A crashed node goes on computing and receiving, but its messages never arrive ("zombie", the meaning
in Molly).  Or it stops completely ("frozen").
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import count
from math import fsum
from typing import Any

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.reference.evaluator import NAIVE_ROUNDS
from bloomish.runtime.simulation.ldfi.compiled_program import CompiledProgram, derived_collection
from bloomish.runtime.simulation.ldfi.fault_model import (
    NEVER,
    NO_FAULTS,
    Crash,
    FaultBounds,
    FaultSet,
    InjectedFault,
    crash_times,
    loss_triples,
)
from bloomish.runtime.simulation.ldfi.indexed_tick_rows import TickContent
from bloomish.runtime.simulation.ldfi.rule_compiler import CompiledRule, Row, RowLookup, RuleMatch
from bloomish.runtime.simulation.ldfi.semi_naive import run_to_fixpoint

Rows = dict[Row, None]
"""A set of rows that keeps the order of derivation, so that each run gives the same result."""

LOST = 99999
"""The arrival time that Molly's `clock` relation has for a lost message."""


@dataclass(frozen=True, slots=True)
class FiredRule:
    """A row that a rule derived, and the matches of the rule's body that led to it."""

    rule: CompiledRule
    row: Row
    members: tuple[RuleMatch, ...]
    """One match; or, for an aggregate, all matches of its group."""
    receiver: str | None = None
    """The node to which the row is sent; None if it is not sent."""
    delivered: bool = True


@dataclass
class RecordedTick(TickContent[None]):
    """One tick of all nodes: the rows of every collection, and the rules that fired."""

    fired: list[FiredRule] = field(default_factory=list)
    given: dict[str, Rows] = field(default_factory=dict)
    """Facts of the program, and rows that the simulator provides."""

    def add(self, collection: str, rows: Iterable[Row]) -> bool:
        """Add rows; return whether any of them is new."""
        known = self.content[collection]
        before = len(known)
        known.update(dict.fromkeys(rows))
        if len(known) == before:
            return False
        self.forget_indexes(collection)
        return True


@dataclass
class RecordedRun:
    """A finished run: `ticks[t]` is tick t, and `ticks[0]` is empty."""

    faults: FaultSet
    ticks: list[RecordedTick]
    nodes: frozenset[str]
    arrives: Callable[[str, str, int], bool]
    """Whether a message arrives, given its sender, its receiver and its tick."""

    def rows(self, collection: str, time: int) -> Collection[Row]:
        return self.ticks[time].rows(collection)


def run_all_ticks(
    code: CompiledProgram,
    bounds: FaultBounds,
    faults: FaultSet = NO_FAULTS,
    good: RecordedRun | None = None,
) -> RecordedRun:
    """Run all ticks of the bounds.

    `good` is the run without faults.  The ticks that no fault changes are taken from it.
    """
    execution = _Execution(code, bounds, faults)
    if good is None or (code.reads_crash and execution.crashed):
        ticks = [RecordedTick(0, ())]
    else:
        first = min((_first_affected_tick(fault, bounds) for fault in faults), default=1)
        ticks = good.ticks[:first]
    while len(ticks) <= bounds.eot:
        ticks.append(execution.tick(ticks))
    return RecordedRun(faults, ticks, execution.nodes, execution.arrives)


def _first_affected_tick(fault: InjectedFault, bounds: FaultBounds) -> int:
    """Return the first tick that a fault changes.

    A frozen node does not receive what was sent to it in the tick before its crash.
    """
    if isinstance(fault, Crash) and bounds.mode == "frozen":
        return max(fault.time - 1, 1)
    return fault.time


class _Execution:
    def __init__(self, code: CompiledProgram, bounds: FaultBounds, faults: FaultSet) -> None:
        self.code = code
        self.bounds = bounds
        self.nodes = frozenset(bounds.nodes)
        self.crashed = crash_times(faults)
        self.lost = loss_triples(faults)

    def tick(self, earlier: Sequence[RecordedTick]) -> RecordedTick:
        """Run the next tick: add the kept and the arrived rows, then run rules to a fixpoint."""
        time = len(earlier)
        tick = RecordedTick(time, earlier)
        self.add_given_facts(tick)
        for fired in earlier[-1].fired:
            if fired.rule.rule.op != "<=" and fired.delivered:
                tick.content[derived_collection(fired.rule.rule)][fired.row] = None
        running = self.running_nodes(time)

        def heads(rule: CompiledRule, content: RowLookup) -> list[Row]:
            return [match.head for match in _find_matches(rule, content, running, time)]

        for stratum in self.code.strata:
            for rounds in count(1):
                if rounds == NAIVE_ROUNDS:
                    run_to_fixpoint(self.code.program, stratum, tick, heads, None)
                derived = [
                    fired for rule in stratum.rules for fired in self.fire_rule(rule, tick, running)
                ]
                grown = False
                for fired in derived:
                    grown |= tick.add(fired.rule.rule.head, (fired.row,))
                if not (grown and stratum.recursive):
                    break
            tick.fired += derived
        for rule in self.code.inductive:
            tick.fired += self.fire_rule(rule, tick, running)
        for rule in self.code.asynchronous:
            tick.fired += self.send(rule, tick, running)
        return tick

    def running_nodes(self, time: int) -> frozenset[str]:
        """Return the nodes at which rules fire."""
        if self.bounds.mode == "zombie" or not self.crashed:
            return self.nodes
        return frozenset(node for node in self.nodes if self.crashed.get(node, NEVER) > time)

    def arrives(self, sender: str, receiver: str, time: int) -> bool:
        """Return whether a message that is sent at this tick arrives."""
        if sender == receiver:
            return True
        if self.crashed.get(sender, NEVER) <= time or (sender, receiver, time) in self.lost:
            return False
        frozen = self.bounds.mode == "frozen"
        return not (frozen and self.crashed.get(receiver, NEVER) <= time + 1)

    def add_given_facts(self, tick: RecordedTick) -> None:
        """Add the facts of this tick, and the relations that the simulator provides."""
        given = dict(self.code.facts.get(tick.time, {}))
        for roster in self.code.rosters:
            given[roster] = {(node,): None for node in self.bounds.nodes}
        if self.code.reads_crash:
            given[ir.CRASH] = {
                (observer, node, time): None
                for observer in self.bounds.nodes
                for node, time in sorted(self.crashed.items())
            }
        if self.code.reads_clock:
            given[ir.CLOCK] = dict.fromkeys(self.clock_rows(tick.time))
        tick.given = given
        for name, rows in given.items():
            tick.content[name].update(rows)

    def clock_rows(self, time: int) -> Iterable[Row]:
        """Yield the rows of Molly's relation `clock`: when a message that is sent now arrives."""
        arity = next(
            len(collection.columns)
            for collection in self.code.program.collections
            if collection.name == ir.CLOCK
        )
        for sender in self.bounds.nodes:
            if self.bounds.mode == "frozen" and self.crashed.get(sender, NEVER) <= time:
                continue
            for receiver in self.bounds.nodes:
                if sender != receiver and self.crashed.get(sender, NEVER) <= time:
                    continue
                arrives = self.arrives(sender, receiver, time)
                yield (sender, receiver, time, time + 1 if arrives else LOST)[:arity]

    # ----------------------------------------------------------------- firing

    def fire_rule(
        self, rule: CompiledRule, tick: RecordedTick, running: frozenset[str]
    ) -> list[FiredRule]:
        """Return the rows that a rule derives for the same node."""
        matches = _find_matches(rule, tick, running, tick.time)
        if not rule.aggregates:
            return [FiredRule(rule, match.head, (match,)) for match in matches]
        return [FiredRule(rule, row, members) for row, members in _aggregate_groups(rule, matches)]

    def send(
        self, rule: CompiledRule, tick: RecordedTick, running: frozenset[str]
    ) -> list[FiredRule]:
        """Return the rows that a rule sends; rows for unknown nodes are dropped."""
        matches = _find_matches(rule, tick, running, tick.time)
        if not rule.aggregates:
            return [
                FiredRule(
                    rule,
                    match.head,
                    (match,),
                    receiver,
                    self.reaches_receiver(match, receiver, tick.time),
                )
                for match in matches
                if (receiver := match.head[0]) in self.nodes
            ]
        # In Molly, a send joins the relation `clock`.  So an aggregate in a send sees only the
        # messages that arrive.
        if isinstance(rule.rule.args[0], ir.Aggregate):
            return []
        sent = []
        for delivered in (True, False):
            group = [
                match
                for match in matches
                if (receiver := match.head[0][0]) in self.nodes
                and self.reaches_receiver(match, receiver, tick.time) == delivered
            ]
            for row, members in _aggregate_groups(rule, group):
                sent.append(FiredRule(rule, row, members, row[0], delivered))
        return sent

    def reaches_receiver(self, match: RuleMatch, receiver: str, time: int) -> bool:
        sender = receiver if match.node is None else str(match.node)
        return self.arrives(sender, receiver, time)


def _find_matches(
    rule: CompiledRule, content: RowLookup, running: frozenset[str], time: int
) -> list[RuleMatch]:
    try:
        return rule.find(content, running)
    except (ZeroDivisionError, TypeError) as failure:
        raise arithmetic_error(rule, time, failure) from None


def arithmetic_error(
    rule: CompiledRule, time: int, failure: Exception, fix: str = ""
) -> ProgramError:
    """Return the error for a rule that could not compute a value."""
    if isinstance(failure, ZeroDivisionError):
        return ProgramError(rule.rule.span, f"division by zero at tick {time}", fix)
    what = f"arithmetic with a value that is not a number, at tick {time}: {failure}"
    return ProgramError(rule.rule.span, what, fix)


_AGGREGATES: dict[str, Callable[[Sequence[Any]], Any]] = {
    "count": lambda values: len(set(values)),
    "max": lambda values: max(values, key=order_key),
    "min": lambda values: min(values, key=order_key),
    "sum": sum,
    "avg": lambda values: fsum(values) / len(values),
}


def _aggregate_groups(
    rule: CompiledRule, matches: Sequence[RuleMatch]
) -> Iterable[tuple[Row, tuple[RuleMatch, ...]]]:
    """Yield the head row of each group, with the matches of the group."""
    groups: defaultdict[Row, list[RuleMatch]] = defaultdict(list)
    for match in matches:
        groups[match.head[0]].append(match)
    for group, members in groups.items():
        results = [
            _AGGREGATES[aggregate.name]([member.head[1][position] for member in members])
            for position, aggregate in enumerate(rule.aggregates)
        ]
        plain = iter(group)
        computed = iter(results)
        row = tuple(
            next(computed) if isinstance(arg, ir.Aggregate) else next(plain)
            for arg in rule.rule.args
        )
        yield row, tuple(members)
