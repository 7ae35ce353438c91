"""The paths of all input rows through a cluster.

A row starts at an input, a timer, a channel from outside, or a channel on which only a protocol or
a fact sends.  It is followed through views, and through the tables that it writes, to each rule
that sends.  It does not enter a protocol.  The row is symbolic: a term stands for each value.

Suppose that a client sends `put(k, v)` to a store, which overwrites `value(k, v)` and tells a
cache.

- A *visit* is the arrival of a row at a node.  There are three: at client, store and cache.
- A *way* is the chain of visits that leads to one visit.  A *run* has all visits of one input row.
- A *touch* is a read or a write of a table.  The visit at the store has one: it replaces key `k`.
- A rule may derive several *forms* of a row, with other terms or under other conditions.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.message_paths.effects_at_node import (
    AccessKind,
    TableAccess,
    Visit,
)
from bloomish.analysis.coordination.message_paths.gossip_detection import is_superseded
from bloomish.analysis.coordination.message_paths.rule_matching import (
    CollectionFacts,
    SymbolicMatch,
)
from bloomish.analysis.coordination.message_paths.symbolic_terms import (
    ANY_NODE,
    ORIGIN,
    Kind,
    PathCondition,
    RowTerm,
    are_mutually_exclusive,
    single_node_address,
)
from bloomish.analysis.dependency_graph_queries import SOURCES, AnalysisGraph, BodyAtom, RuleNode
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.analysis.properties.functional_dependencies import DependencyScope
from bloomish.analysis.verdicts.retransmission_analysis import RetransmissionAnalysis
from bloomish.ir.walk import mentions

MOST_CYCLE_PASSES = 2
"""How often one way may pass the same channel.  This ends a cycle of messages.  The second lap
shows that a row comes back.  We assume that further laps touch no other tables."""
FORMS = 12
"""In how many forms one input row is followed through one rule.  Later forms lose their terms."""

Logs = Mapping[str, Collection[str]]
"""For each role that has a log: the arrivals that go through it."""
Read = tuple[str, tuple[tuple[int, RowTerm], ...]]
"""A table that a rule has read, with the key columns that it has asked for."""


@dataclass(frozen=True, slots=True)
class _SymbolicRow:
    """A symbolic row on its way through the rules of one node."""

    collection: str
    terms: tuple[RowTerm, ...]
    tests: frozenset[PathCondition]
    reads: frozenset[Read] = frozenset()
    table: str = ""
    """The table that the row has passed, or "".  The rules behind a table are standing rules."""


class _RuleStep(NamedTuple):
    """A rule whose atom `use` reads a row.  The row has already `passed` some rules at its node."""

    unit: RuleNode
    use: BodyAtom
    row: _SymbolicRow
    passed: frozenset[int] = frozenset()


class MessagePaths:
    """All visits of all input rows.  Replicas behind one of the `logs` count as one node."""

    def __init__(self, system: AnalysisGraph, logs: Logs | None = None) -> None:
        self.system = system
        self._logs = logs or {}
        self.known = CollectionFacts(system)
        self._repetition = RetransmissionAnalysis(system)
        self.runs: list[list[Visit]] = []
        """The visits of each input row."""
        for id, node in system.nodes.items():
            if id in system.external_collections or node.kind == "periodic":
                self._trace_from_source(id)
        for id, node in system.nodes.items():  # what protocols and facts send
            if node.kind in SOURCES and not any(
                visit.arrival == id for run in self.runs for visit in run
            ):
                self._trace_from_source(id)
        self.visits = [visit for run in self.runs for visit in run]
        self._run_of = {visit: run for run in self.runs for visit in run}
        self.touches: dict[str, list[tuple[Visit, TableAccess]]] = defaultdict(list)
        """The touches of each table."""
        for visit in self.visits:
            for touch in visit.touches:
                self.touches[touch.table].append((visit, touch))

    # ------------------------------------------------------------------ questions

    def visits_at_role(self, role: str, arrivals: Collection[str]) -> list[Visit]:
        """Return the visits by which rows of these collections arrive at a role."""
        return [visit for visit in self.visits if visit.role == role and visit.arrival in arrivals]

    def is_logged(self, visit: Visit) -> bool:
        return visit.arrival in self._logs.get(visit.role, ())

    def conflicting_accesses(self, visit: Visit) -> Iterator[TableAccess]:
        """Yield the touches of a visit whose order among other touches decides what is stored."""
        for touch in visit.touches:
            if any(touch.conflicts_with(other) for _, other in self.touches[touch.table]):
                yield touch

    def is_spread(self, role: str, arrival: str) -> bool:
        """Return whether one row of an arrival may reach several nodes of a role."""
        visits = self.visits_at_role(role, [arrival])
        return any(visit.at.is_multi_valued for visit in visits) or any(
            first.causes == second.causes and first.at != second.at
            for first, second in combinations(visits, 2)
        )

    def why_written_at_two_nodes(self, visit: Visit, touch: TableAccess) -> str:
        """Say how one input row may make this write, with one key, at two nodes; or return ""."""
        if self.system.sizes[visit.role] == 1:
            return ""
        sender = visit.sender or next(iter(self.system.producers[visit.arrival]), None)
        rule = sender.rule.name if sender else ""
        if visit.accessing_node(touch).as_function_of_key(touch.known_key_columns).is_multi_valued:
            if not rule:
                return f"{visit.arrival} comes from outside, and is meant for all nodes"
            if visit.at.kind == "every":
                return f"{rule} sends {visit.arrival} to all nodes"
            return f"{rule} may send a row of {visit.arrival} to several nodes"
        for other in self._run_of[visit]:
            if other.role == visit.role and other.at != visit.at:
                if any(_may_write_same_key(touch, write) for write in other.writes()):
                    rules = dict.fromkeys(
                        compared_visit.sender.rule.name
                        for compared_visit in (visit, other)
                        if compared_visit.sender
                    )
                    if len(rules) == 2 and visit.causes == other.causes:
                        return f"{' and '.join(rules)} send one row to two nodes"
                    return f"{[*rules][-1]} passes a row on to another node"
        return ""

    # ------------------------------------------------------------------ from node to node

    def _trace_from_source(self, source: str) -> None:
        node = self.system.nodes[source]
        row = tuple(RowTerm("column", place) for place in range(len(node.columns)))
        for role in self._reading_roles(source):
            at = self._address(role, source, ANY_NODE if node.kind == "channel" else ORIGIN)
            row = (at, *row[1:]) if node.kind == "channel" else row
            self.runs.append(run := [Visit(role, source, at, row)])
            run[0].is_repeated = node.kind == "periodic"
            run[0].is_for_some = node.kind == "input"
            for visit in run:  # the list grows while it is read
                sent = [*self._trace_at_node(visit)]
                for unit, message in sent:
                    self._add_message_visits(run, visit, unit, message)

    def _reading_roles(self, collection: str) -> list[str]:
        units = self.system.readers[collection]
        return [*dict.fromkeys(unit.role for unit in units if not self._is_protocol(unit))]

    def _is_protocol(self, unit: RuleNode) -> bool:
        return any(covers_rule(guard, unit.rule) for guard in self.system.program(unit.role).guards)

    def _address(self, role: str, arrival: str, at: RowTerm) -> RowTerm:
        is_single_node = self.system.sizes[role] == 1 or arrival in self._logs.get(role, ())
        return single_node_address(role) if is_single_node else at

    def _add_message_visits(
        self, run: list[Visit], cause: Visit, unit: RuleNode, message: _SymbolicRow
    ) -> None:
        """Add the visits of a message to the run of its input row."""
        if sum(visit.arrival == unit.head for visit in cause.path_from_input) >= MOST_CYCLE_PASSES:
            return
        is_repeated = self._is_repeated(cause, unit, message)
        roles = self.system.roles
        to = message.terms[0]
        addressed = next(
            (role for role in roles if to in (RowTerm("every", role), single_node_address(role))),
            None,
        )
        is_chosen = not to.is_multi_valued or to.contains_kind("column", "origin", "stored")
        for role in self._reading_roles(unit.head):
            if addressed not in (None, role):
                continue
            at = self._address(role, unit.head, message.terms[0])
            row = (at, *message.terms[1:])
            tests = message.tests
            alike = [visit for visit in run if visit.sender is unit and visit.role == role]
            if len(alike) >= FORMS:
                row = _unknown_row(unit, len(row))
                tests = frozenset()
                at = self._address(role, unit.head, row[0])
            new = Visit(
                role,
                unit.head,
                at,
                row,
                sender=unit,
                tests=tests,
                table=message.table,
                is_repeated=is_repeated,
                is_signed=_is_signed(unit),
                is_for_all=addressed is not None,
                is_for_some=addressed is None and is_chosen,
            )
            visit = next(
                (other for other in alike if _visit_identity(other) == _visit_identity(new)), new
            )
            if visit is new:
                run.append(new)
            if visit not in cause.effects:
                visit.causes.append(cause)
                cause.effects.append(visit)

    def _is_repeated(self, cause: Visit, unit: RuleNode, message: _SymbolicRow) -> bool:
        """Return whether a lost message is sent again, or a later one makes up for it.

        A timer that sends a total and resets it repeats nothing.  Nor does a node that acts only on
        the first of several equal requests.
        """
        if message.table:
            return not self._repetition.stops_by_itself(unit)
        read = {table for table, _ in message.reads}
        ends = (touch for touch in cause.writes() if touch.table in read)
        return cause.is_repeated and not any(
            self._may_stop_resending(touch, unit) for touch in ends
        )

    def _may_stop_resending(self, write: TableAccess, sender: RuleNode) -> bool:
        """Return whether a write may keep a rule from sending the same row again."""
        if write.how == "replace":
            return not is_superseded(self.system, write.unit, sender)
        if write.how == "delete":
            return True
        return any(write.table in self.known.tables_behind(use.node) for use in sender.negatives)

    # ------------------------------------------------------------------ within a node

    def _trace_at_node(self, visit: Visit) -> Iterator[tuple[RuleNode, _SymbolicRow]]:
        """Note what a row does at its node.  Yield the messages that it sends, with their rules."""
        first = _SymbolicRow(visit.arrival, visit.row, visit.tests)
        rows = {visit.arrival: [first]}
        steps = [_RuleStep(unit, use, first) for unit, use in self._triggered_atoms(visit, first)]
        triggers: dict[tuple[int, str], BodyAtom] = {}
        seen: set[tuple[int, _SymbolicRow]] = set()
        counts = Counter[int]()  # how many forms each rule has derived
        while steps:
            # A join of two views waits for both, if the message can still reach the other one.
            step = next(
                (candidate for candidate in steps if self._has_events(candidate.unit, rows)),
                steps[0],
            )
            steps.remove(step)
            unit, use, row, passed = step
            if unit.id in passed:
                continue
            # A rule that joins two views of one message fires once, from the atom that came first.
            trigger = triggers.setdefault((unit.id, row.table), use)
            if trigger is not use:
                continue
            derived = self._derived_row(visit, unit, use, row, rows)
            if counts[unit.id] >= FORMS:
                terms = _unknown_row(unit, len(derived.terms))
                reads = frozenset((table, ()) for table, _ in derived.reads)
                derived = replace(derived, terms=terms, tests=frozenset(), reads=reads)
            if (unit.id, derived) in seen:
                continue
            seen.add((unit.id, derived))
            counts[unit.id] += 1
            self._record_accesses(visit, unit, derived)
            if unit.op == "<~":
                yield unit, derived
            elif unit.op != "<-":
                if self.system.nodes[unit.head].persisted:
                    derived = replace(derived, reads=frozenset(), table=unit.head)
                elif not derived.table:
                    rows.setdefault(unit.head, []).append(derived)
                onward = self._triggered_atoms(visit, derived)
                steps += (_RuleStep(*reader, derived, passed | {unit.id}) for reader in onward)
        visit.touches = [*dict.fromkeys(visit.touches)]

    def _has_events(self, unit: RuleNode, rows: Collection[str]) -> bool:
        return all(use.node in rows for use in unit.positives if use.node in self.known.events)

    def _triggered_atoms(
        self, visit: Visit, row: _SymbolicRow
    ) -> Iterator[tuple[RuleNode, BodyAtom]]:
        """Yield the atoms that read a row.  A stored row triggers no rule that needs an event."""
        for unit in self.system.readers[row.collection]:
            if unit.role != visit.role or self._is_protocol(unit):
                continue
            if not (row.table and any(use.node in self.known.events for use in unit.positives)):
                yield from ((unit, use) for use in unit.positives if use.node == row.collection)

    def _derived_row(
        self,
        visit: Visit,
        unit: RuleNode,
        trigger: BodyAtom,
        row: _SymbolicRow,
        rows: Mapping[str, Sequence[_SymbolicRow]],
    ) -> _SymbolicRow:
        """Return the row that a rule derives.  `rows` has the events of this visit so far."""
        events = {id: forms[0].terms for id, forms in rows.items() if len(forms) == 1}
        match = SymbolicMatch(self.known, unit, trigger, row.terms, visit.at, events)
        reads = set(row.reads)
        # A standing join sees every row sooner or later, so only its negations depend on order.
        order_dependent_uses = unit.negatives if row.table else unit.uses
        for use in order_dependent_uses:
            if use is not trigger and not self.system.is_own_row(unit, use):
                for table in self.known.tables_behind(use.node):
                    columns = match.known_columns(use) if table == use.node else {}
                    reads.add((table, self._key_terms(table, columns)))
        tests = row.tests.union(match.path_conditions())
        return _SymbolicRow(unit.head, match.derived_row(), tests, frozenset(reads), row.table)

    def _key_terms(
        self, table: str, columns: Mapping[int, RowTerm]
    ) -> tuple[tuple[int, RowTerm], ...]:
        keys = self.system.nodes[table].keys
        return tuple((place, term) for place, term in columns.items() if place in keys or not keys)

    def _record_accesses(self, visit: Visit, unit: RuleNode, row: _SymbolicRow) -> None:
        """Record the touches of a rule that derives `row`."""
        visit.rules.add(unit.rule.name)
        head = self.system.nodes[unit.head]
        how: AccessKind
        if head.persisted:
            key = self._key_terms(head.id, dict(enumerate(row.terms)))
            visit.touches.append(
                TableAccess(head.id, self._kind_of_write(unit), key, unit, row.tests)
            )
            how = "decide"
        elif unit.op == "<~":
            how = "signed answer" if _is_signed(unit) else "answer"
        elif head.kind == "output" and not row.table:
            visit.shown.add(head.id)
            how = "answer"
        else:
            return
        reads = sorted(row.reads, key=repr)
        visit.touches += (TableAccess(table, how, key, unit, row.tests) for table, key in reads)

    def _kind_of_write(self, unit: RuleNode) -> AccessKind:
        if unit.op in ("<-", "<+-"):
            return "delete" if unit.op == "<-" else "replace"
        head = self.system.nodes[unit.head]
        determined = self.known.dependencies.determined_columns(
            head.id, head.keys, DependencyScope.RUN
        )
        return "merge" if determined.issuperset(head.plain_value_columns) else "fill"


def _visit_identity(visit: Visit) -> tuple[object, ...]:
    """Return what tells two visits of one rule's messages apart."""
    return visit.at, visit.row, visit.tests, visit.is_repeated, visit.is_for_all, visit.is_for_some


def _is_signed(sender: RuleNode) -> bool:
    return any(mentions(argument, ir.Here) for argument in sender.rule.args[1:])


def _unknown_row(unit: RuleNode, columns: int) -> tuple[RowTerm, ...]:
    """Return a row of a rule of which nothing is known."""
    return tuple(RowTerm("some", (unit.id, place)) for place in range(columns))


def _may_write_same_key(first: TableAccess, second: TableAccess) -> bool:
    """Return whether one input row may make two writes to the same key of a table.

    Keys that are computed in different ways, such as the source and the target of a transfer, count
    as different.
    """
    mine, theirs = first.known_key_columns, second.known_key_columns
    unknown: tuple[Kind, ...] = ("stored", "some")
    return (
        first.table == second.table
        and not are_mutually_exclusive(first.tests, second.tests)
        and all(
            term == theirs[place]
            or (term.contains_kind(*unknown) and theirs[place].contains_kind(*unknown))
            for place, term in mine.items()
        )
    )
