"""Runs the original rules of a role on its rows, one by one and sorted by time.

That is what a queue in the order of time promises.  Only the time column and the rank of each entry
are taken from the coordinated program.  This file knows nothing of frontiers or keys.
"""

import heapq
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import replace
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.ir.inserted_waits import ORDER, outermost_path
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, TickFailed
from bloomish.runtime.simulation.coordinated.judge.observations import wire_name

MOST_ROWS = 20_000
"""Timers that cause more rows than this never end."""


class TimeOrderedRun:
    """The part of a role that follows from the rows of its queue.  `waiting` names other rules."""

    def __init__(self, before: ir.Program, after: ir.Program, waiting: Set[str]) -> None:
        self._declared = {collection.name: collection for collection in before.collections}
        self._entries: dict[str, tuple[int, object, int | None]] = {}
        """For each entry: its time column, its rank at equal times, and its sequence column."""
        self.timers: set[str] = set()
        for rule in after.rules:
            if rule.head == f"{ORDER}.submit":
                match rule.args[-1], atoms_of(rule)[0]:
                    case ir.TupleExpr((time, tie, ir.Const(str(name)), *_)), source:
                        self._entries[name] = source.args.index(time), *_read_tie(tie, source)
                        self.timers |= (
                            {name} if outermost_path(source.collection) == ORDER else set()
                        )
        # A deletion from the results of a waiting rule acts when a window closes, not at a row.
        filled = {rule.head for rule in before.rules if rule.name in waiting}
        rules = [
            rule
            for rule in before.rules
            if rule.name not in waiting and not (rule.op == "<-" and rule.head in filled)
        ]
        behind = self._downstream_rules(rules)
        events = ephemeral_collections(before)
        heads = [rule.head for rule in behind]
        self.results = {
            name
            for name in heads
            if self._declared[name].kind in ("table", "channel")
            or (self._declared[name].kind == "output" and name in events)
        }
        """The tables, the channels and the outputs of events that these rows lead to."""
        needed = [*self.results]
        for name in needed:
            read = (
                atom.collection for rule in rules if rule.head == name for atom in atoms_of(rule)
            )
            needed += {
                read_name for read_name in read if self._declared[read_name].kind != "channel"
            }.difference(needed)
        own = tuple(rule for rule in rules if rule.head in needed)
        self.program = replace(before, rules=own, guards=())
        self.rules = {rule.name for rule in own if rule in behind or not is_ephemeral(before, rule)}
        """The rules whose effects are the same in all runs, whatever their operators."""

    def _downstream_rules(self, rules: Sequence[ir.Rule]) -> list[ir.Rule]:
        """Return the rules that the entries lead to without a message."""
        names = [*self._entries]
        found = list[ir.Rule]()
        for name in names:
            for rule in rules:
                if rule not in found and any(atom.collection == name for atom in atoms_of(rule)):
                    found.append(rule)
                    is_new = rule.head not in names and self._declared[rule.head].kind != "channel"
                    names += [rule.head] if is_new else []
        return found

    def run(
        self, node: Evaluator, given: Mapping[str, Set[Row]]
    ) -> tuple[dict[str, set[Row]], set[tuple[str, str, Row]]] | None:
        """Return the rows of the `results`, and all sends.  Return None if timers never end."""
        rows = defaultdict[str, set[Row]](set)
        sends = set[tuple[str, str, Row]]()
        timers = {wire_name(self._declared[name]): name for name in self.timers}
        queue: list[tuple[Any, str, Row]] = []

        def hold(name: str, row: Row) -> None:
            place, rank, sequence = self._entries[name]
            tie = (rank, 0) if sequence is None else (rank, row[sequence], name)
            if (entry := (order_key((row[place], tie, row)), name, row)) not in queue:
                heapq.heappush(queue, entry)

        def take(arrivals: Iterable[tuple[str, Row]]) -> None:
            node.set_arrivals([*arrivals])
            for _ in _run_two_ticks(node):
                for name in self.results:
                    if self._declared[name].kind == "output":
                        rows[name].update(node.contents(name))
                for receiver, wire, row in node.sends():
                    hold(timers[wire], row) if wire in timers else sends.add((receiver, wire, row))

        arrivals = [(name, row) for name in given.keys() & self._declared for row in given[name]]
        take(arrival for arrival in arrivals if arrival[0] not in self._entries)
        for arrival in arrivals:
            if arrival[0] not in self._entries:
                continue
            name, row = arrival
            hold(name, row)
        for _ in range(MOST_ROWS):
            if not queue:
                tables = (name for name in self.results if self._declared[name].kind == "table")
                return rows | {name: {*node.contents(name)} for name in tables}, sends
            take([heapq.heappop(queue)[1:]])
        return None


def _read_tie(tie: ir.Expr, source: ir.Atom) -> tuple[object, int | None]:
    """Return the rank of an entry, and the column that has the sequence of a change log."""
    match tie:
        case ir.TupleExpr((ir.Const(rank), ir.Var() as sequence)):
            return rank, source.args.index(sequence)
        case ir.Const((rank, _)) | ir.Const(rank):
            return rank, None
    raise AssertionError(tie)


def _run_two_ticks(node: Evaluator) -> Iterator[None]:
    """Take a tick with the arrived rows, and one that sees its effects.  Skip rows that fail."""
    with suppress(TickFailed):
        for _ in range(2):
            node.tick()
            yield
