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

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import (
    AccessKind,
    TableAccess,
    Visit,
)
from bloomish.analysis.coordination.facts.message_paths.gossip_detection import is_superseded
from bloomish.analysis.coordination.facts.message_paths.rule_matching import (
    CollectionFacts,
    SymbolicMatch,
)
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import (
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
        self.soft_tables: set[str] = set()
        """The tables beside these logs.  `ReplicationAnalysis` notes them here."""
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
                for rule_node, message in sent:
                    self._add_message_visits(run, visit, rule_node, message)

    def _reading_roles(self, collection: str) -> list[str]:
        units = self.system.readers[collection]
        return [
            *dict.fromkeys(
                rule_node.role for rule_node in units if not self._is_protocol(rule_node)
            )
        ]

    def _is_protocol(self, rule_node: RuleNode) -> bool:
        return any(
            covers_rule(guard, rule_node.rule)
            for guard in self.system.program(rule_node.role).guards
        )

    def _address(self, role: str, arrival: str, at: RowTerm) -> RowTerm:
        is_single_node = self.system.sizes[role] == 1 or arrival in self._logs.get(role, ())
        return single_node_address(role) if is_single_node else at

    def _add_message_visits(
        self, run: list[Visit], cause: Visit, rule_node: RuleNode, message: _SymbolicRow
    ) -> None:
        """Add the visits of a message to the run of its input row."""
        if (
            sum(visit.arrival == rule_node.head for visit in cause.path_from_input)
            >= MOST_CYCLE_PASSES
        ):
            return
        is_repeated = self._is_repeated(cause, rule_node, message)
        roles = self.system.roles
        to = message.terms[0]
        addressed = next(
            (role for role in roles if to in (RowTerm("every", role), single_node_address(role))),
            None,
        )
        is_chosen = not to.is_multi_valued or to.contains_kind("column", "origin", "stored")
        for role in self._reading_roles(rule_node.head):
            if addressed not in (None, role):
                continue
            at = self._address(role, rule_node.head, message.terms[0])
            row = (at, *message.terms[1:])
            tests = message.tests
            alike = [visit for visit in run if visit.sender is rule_node and visit.role == role]
            if len(alike) >= FORMS:
                row = _unknown_row(rule_node, len(row))
                tests = frozenset()
                at = self._address(role, rule_node.head, row[0])
            new = Visit(
                role,
                rule_node.head,
                at,
                row,
                sender=rule_node,
                tests=tests,
                table=message.table,
                is_repeated=is_repeated,
                is_signed=_is_signed(rule_node),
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

    def _is_repeated(self, cause: Visit, rule_node: RuleNode, message: _SymbolicRow) -> bool:
        """Return whether a lost message is sent again, or a later one makes up for it.

        A timer that sends a total and resets it repeats nothing.  Nor does a node that acts only on
        the first of several equal requests.
        """
        if message.table:
            return not self._repetition.stops_by_itself(rule_node)
        read = {table for table, _ in message.reads}
        ends = (touch for touch in cause.writes() if touch.table in read)
        return cause.is_repeated and not any(
            self._may_stop_resending(touch, rule_node) for touch in ends
        )

    def _may_stop_resending(self, write: TableAccess, sender: RuleNode) -> bool:
        """Return whether a write may keep a rule from sending the same row again."""
        if write.how == "replace":
            return not is_superseded(self.system, write.unit, sender)
        if write.how == "delete":
            return True
        return any(
            write.table in self.known.tables_behind(body_atom.node)
            for body_atom in sender.negatives
        )

    # ------------------------------------------------------------------ within a node

    def _trace_at_node(self, visit: Visit) -> Iterator[tuple[RuleNode, _SymbolicRow]]:
        """Note what a row does at its node.  Yield the messages that it sends, with their rules."""
        first = _SymbolicRow(visit.arrival, visit.row, visit.tests)
        rows = {visit.arrival: [first]}
        steps = [
            _RuleStep(rule_node, body_atom, first)
            for rule_node, body_atom in self._triggered_atoms(visit, first)
        ]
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
            rule_node, body_atom, row, passed = step
            if rule_node.id in passed:
                continue
            # A rule that joins two views of one message fires once, from the atom that came first.
            trigger = triggers.setdefault((rule_node.id, row.table), body_atom)
            if trigger is not body_atom:
                continue
            derived = self._derived_row(visit, rule_node, body_atom, row, rows)
            if counts[rule_node.id] >= FORMS:
                terms = _unknown_row(rule_node, len(derived.terms))
                reads = frozenset((table, ()) for table, _ in derived.reads)
                derived = replace(derived, terms=terms, tests=frozenset(), reads=reads)
            if (rule_node.id, derived) in seen:
                continue
            seen.add((rule_node.id, derived))
            counts[rule_node.id] += 1
            self._record_accesses(visit, rule_node, derived)
            if rule_node.op == "<~":
                yield rule_node, derived
            elif rule_node.op != "<-":
                if self.system.nodes[rule_node.head].persisted:
                    derived = replace(derived, reads=frozenset(), table=rule_node.head)
                elif not derived.table:
                    rows.setdefault(rule_node.head, []).append(derived)
                onward = self._triggered_atoms(visit, derived)
                steps += (_RuleStep(*reader, derived, passed | {rule_node.id}) for reader in onward)
        visit.touches = [*dict.fromkeys(visit.touches)]

    def _has_events(self, rule_node: RuleNode, rows: Collection[str]) -> bool:
        return all(
            body_atom.node in rows
            for body_atom in rule_node.positives
            if body_atom.node in self.known.events
        )

    def _triggered_atoms(
        self, visit: Visit, row: _SymbolicRow
    ) -> Iterator[tuple[RuleNode, BodyAtom]]:
        """Yield the atoms that read a row.  A stored row triggers no rule that needs an event."""
        for rule_node in self.system.readers[row.collection]:
            if rule_node.role != visit.role or self._is_protocol(rule_node):
                continue
            if not (
                row.table
                and any(body_atom.node in self.known.events for body_atom in rule_node.positives)
            ):
                yield from (
                    (rule_node, body_atom)
                    for body_atom in rule_node.positives
                    if body_atom.node == row.collection
                )

    def _derived_row(
        self,
        visit: Visit,
        rule_node: RuleNode,
        trigger: BodyAtom,
        row: _SymbolicRow,
        rows: Mapping[str, Sequence[_SymbolicRow]],
    ) -> _SymbolicRow:
        """Return the row that a rule derives.  `rows` has the events of this visit so far."""
        events = {id: forms[0].terms for id, forms in rows.items() if len(forms) == 1}
        match = SymbolicMatch(self.known, rule_node, trigger, row.terms, visit.at, events)
        reads = set(row.reads)
        # A standing join sees every row sooner or later, so only its negations depend on order.
        order_dependent_uses = rule_node.negatives if row.table else rule_node.uses
        for body_atom in order_dependent_uses:
            if body_atom is not trigger and not self.system.is_own_row(rule_node, body_atom):
                for table in self.known.tables_behind(body_atom.node):
                    columns = match.known_columns(body_atom) if table == body_atom.node else {}
                    reads.add((table, self._key_terms(table, columns)))
        tests = row.tests.union(match.path_conditions())
        return _SymbolicRow(rule_node.head, match.derived_row(), tests, frozenset(reads), row.table)

    def _key_terms(
        self, table: str, columns: Mapping[int, RowTerm]
    ) -> tuple[tuple[int, RowTerm], ...]:
        keys = self.system.nodes[table].keys
        return tuple((place, term) for place, term in columns.items() if place in keys or not keys)

    def _record_accesses(self, visit: Visit, rule_node: RuleNode, row: _SymbolicRow) -> None:
        """Record the touches of a rule that derives `row`."""
        visit.rules.add(rule_node.rule.name)
        head = self.system.nodes[rule_node.head]
        how: AccessKind
        if head.persisted:
            key = self._key_terms(head.id, dict(enumerate(row.terms)))
            visit.touches.append(
                TableAccess(head.id, self._kind_of_write(rule_node), key, rule_node, row.tests)
            )
            how = "decide"
        elif rule_node.op == "<~":
            how = "signed answer" if _is_signed(rule_node) else "answer"
        elif head.kind == "output" and not row.table:
            visit.shown.add(head.id)
            how = "answer"
        else:
            return
        reads = sorted(row.reads, key=repr)
        visit.touches += (
            TableAccess(table, how, key, rule_node, row.tests) for table, key in reads
        )

    def _kind_of_write(self, rule_node: RuleNode) -> AccessKind:
        if rule_node.op in ("<-", "<+-"):
            return "delete" if rule_node.op == "<-" else "replace"
        head = self.system.nodes[rule_node.head]
        determined = self.known.dependencies.determined_columns(
            head.id, head.keys, DependencyScope.RUN
        )
        return "merge" if determined.issuperset(head.plain_value_columns) else "fill"


def _visit_identity(visit: Visit) -> tuple[object, ...]:
    """Return what tells two visits of one rule's messages apart."""
    return visit.at, visit.row, visit.tests, visit.is_repeated, visit.is_for_all, visit.is_for_some


def _is_signed(sender: RuleNode) -> bool:
    return any(mentions(argument, ir.Here) for argument in sender.rule.args[1:])


def _unknown_row(rule_node: RuleNode, columns: int) -> tuple[RowTerm, ...]:
    """Return a row of a rule of which nothing is known."""
    return tuple(RowTerm("some", (rule_node.id, place)) for place in range(columns))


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
