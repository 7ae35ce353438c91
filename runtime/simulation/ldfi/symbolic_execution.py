"""Runs a program under all faults at once, and says for each row which faults let it exist.

`execution.py` runs a program under given faults.  Here the faults are unknown.  So a row of a tick
is neither there nor absent, but has a formula over the faults:

- A row holds if one of its derivations does.
- A derivation holds if all rows that it matched hold, none of the rows that it denies does, and
  its message arrives.

This is the lineage of all runs together, with the reasons for absence ("why not") as well as for
existence.  Rows without negation have a small formula.  A row that holds whatever the faults are
has the formula "true", and the rows that it keeps out are never derived.

The formulas are exact: given the faults, they say what `execute` does.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from fractions import Fraction
from itertools import combinations, product
from typing import Any

import networkx as nx

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.reference.evaluator import NAIVE_ROUNDS
from bloomish.runtime.simulation.ldfi.boolean_circuit import FALSE, TRUE, Circuit
from bloomish.runtime.simulation.ldfi.compiled_program import (
    CompiledProgram,
    Stratum,
    derived_collection,
)
from bloomish.runtime.simulation.ldfi.execution import LOST, arithmetic_error
from bloomish.runtime.simulation.ldfi.fault_model import (
    NEVER,
    Crash,
    FaultBounds,
    FaultSet,
    Omission,
    Progress,
    crash_times,
    ignore_progress,
)
from bloomish.runtime.simulation.ldfi.indexed_tick_rows import TickContent
from bloomish.runtime.simulation.ldfi.rule_compiler import CompiledRule, Row, RowLookup, RuleMatch
from bloomish.runtime.simulation.ldfi.semi_naive import run_to_fixpoint

Fact = tuple[str, Row]
Tick = TickContent[int]
"""The rows that can exist in a tick, each with its formula."""
MOST_TOTALS = 10_000
"""The most different sums of one group."""


class PossibleFaults:
    """A variable for each fault within the bounds."""

    def __init__(self, gates: Circuit, bounds: FaultBounds) -> None:
        self.gates = gates
        self.bounds = bounds
        self.losses: dict[Omission, int] = {}
        self._crashed: dict[tuple[str, int], int] = {}
        """For each node and tick: the formula that says that the node has crashed by that tick."""
        if bounds.crashes:
            self._crashed = {
                (node, time): gates.new_variable()
                for node in bounds.nodes
                for time in range(1, bounds.eot + 1)
            }

    def crashed_by_literal(self, node: object, time: int) -> int:
        """Return a literal that is true if the node has crashed at this tick or before."""
        return self._crashed.get((str(node), min(time, self.bounds.eot)), FALSE)

    def crashes_at_literal(self, node: str, time: int) -> int:
        """Return a literal that is true if the node crashes at this tick."""
        return self.gates.all_of(
            (self.crashed_by_literal(node, time), -self.crashed_by_literal(node, time - 1))
        )

    def arrives(self, sender: str, receiver: str, time: int) -> int:
        """Return a literal that is true if a message that is sent at this tick arrives."""
        if sender == receiver:
            return TRUE
        stopped = [self.crashed_by_literal(sender, time)]
        if 1 <= time < self.bounds.eff:
            loss = Omission(sender, receiver, time)
            if loss not in self.losses:
                self.losses[loss] = self.gates.new_variable()
            stopped.append(self.losses[loss])
        if self.bounds.mode == "frozen":
            stopped.append(self.crashed_by_literal(receiver, time + 1))
        return -self.gates.any_of(stopped)

    def crash_bound_clauses(self) -> Iterator[list[int]]:
        """Yield the clauses that keep the crashes within the bounds."""
        for (node, time), literal in self._crashed.items():
            if time < self.bounds.eot:
                yield [-literal, self._crashed[node, time + 1]]
        if self._crashed:
            for nodes in combinations(self.bounds.nodes, self.bounds.crashes + 1):
                yield [-self._crashed[node, self.bounds.eot] for node in nodes]

    def faults_in_solution(self, solution: Iterable[int]) -> FaultSet:
        """Return the faults of a solution."""
        model = set(solution)
        lost = {loss for loss, literal in self.losses.items() if literal in model}
        times: dict[str, int] = {}
        for (node, time), literal in self._crashed.items():
            if literal in model:
                times[node] = min(time, times.get(node, time))
        return frozenset(lost | {Crash(node, time) for node, time in times.items()})

    def literals_for_faults(self, faults: FaultSet) -> list[int]:
        """Return the literals that are true if exactly these faults happen."""
        crashes = crash_times(faults)
        return [
            *(literal for loss, literal in self.losses.items() if loss in faults),
            *(
                literal
                for (node, time), literal in self._crashed.items()
                if crashes.get(node, NEVER) <= time
            ),
        ]

    def no_other_faults(self, faults: FaultSet) -> list[int]:
        """Return literals that say that no faults happen but these."""
        absent = [-literal for loss, literal in self.losses.items() if loss not in faults]
        crashes = crash_times(faults)
        for (node, time), literal in self._crashed.items():
            if time < crashes.get(node, NEVER):
                absent.append(-literal)
        return absent


class SymbolicRun:
    """The ticks of all runs at once: `ticks[t]` has the rows that can exist at tick t."""

    def __init__(
        self,
        code: CompiledProgram,
        bounds: FaultBounds,
        progress: Progress = ignore_progress,
    ) -> None:
        self.code = code
        self.bounds = bounds
        self.gates = Circuit()
        self.faults = PossibleFaults(self.gates, bounds)
        self.nodes = frozenset(bounds.nodes)
        self.ticks: list[Tick] = [TickContent(0, ())]
        self.fired: set[str] = set()
        """The rules that derive something in some run."""
        self._next: defaultdict[Fact, list[int]] = defaultdict(list)
        """For each row that is derived for the next tick: one formula per derivation."""
        for time in range(1, bounds.eot + 1):
            self.ticks.append(self._encode_tick(time))
            rows = sum(map(len, self.ticks[-1].content.values()))
            progress(f"tick {time} of {bounds.eot}: {rows:,} possible rows")

    def rows(self, collection: str, time: int) -> dict[Row, int]:
        """Return the possible rows of a collection, with their formulas."""
        return self.ticks[time].content.get(collection, {})

    # ------------------------------------------------------------------ a tick

    def _encode_tick(self, time: int) -> Tick:
        tick: Tick = TickContent(time, self.ticks)
        causes, self._next = self._next, defaultdict(list)
        for fact, literal in self._given_facts(time):
            causes[fact].append(literal)
        self._add_rows(tick, causes)
        for stratum in self.code.strata:
            if stratum.recursive:
                self._add_rows(tick, self._recursive_closure(stratum, tick))
            else:
                derived: defaultdict[Fact, list[int]] = defaultdict(list)
                for rule in stratum.rules:
                    for row, literal in self._derivable_rows(rule, tick):
                        derived[rule.rule.head, row].append(literal)
                self._add_rows(tick, derived)
        for rule in (*self.code.inductive, *self.code.asynchronous):
            for row, literal in self._derivable_rows(rule, tick):
                self._next[derived_collection(rule.rule), row].append(literal)
        return tick

    def _add_rows(self, tick: Tick, causes: dict[Fact, list[int]]) -> None:
        """Add rows to a tick; each holds if one of its causes does."""
        for (collection, row), literals in causes.items():
            known = tick.content[collection]
            literal = self.gates.any_of((known.get(row, FALSE), *literals))
            if literal != FALSE:
                known[row] = literal
            else:
                known.pop(row, None)
        for collection in {collection for collection, _ in causes}:
            tick.forget_indexes(collection)

    def _given_facts(self, time: int) -> Iterator[tuple[Fact, int]]:
        """Yield the facts of a tick, and the relations that the simulator provides."""
        for name, rows in self.code.facts.get(time, {}).items():
            for row in rows:
                yield (name, row), TRUE
        for roster in self.code.rosters:
            for node in self.bounds.nodes:
                yield (roster, (node,)), TRUE
        if self.code.reads_crash:
            for observer, node in product(self.bounds.nodes, repeat=2):
                for when in range(1, self.bounds.eot + 1):
                    yield (
                        (ir.CRASH, (observer, node, when)),
                        self.faults.crashes_at_literal(node, when),
                    )
        if self.code.reads_clock:
            yield from self._clock_rows(time)

    def _clock_rows(self, time: int) -> Iterator[tuple[Fact, int]]:
        arity = next(
            len(collection.columns)
            for collection in self.code.program.collections
            if collection.name == ir.CLOCK
        )
        for sender, receiver in product(self.bounds.nodes, repeat=2):
            arrives = self.faults.arrives(sender, receiver, time)
            silent = FALSE
            if sender != receiver or self.bounds.mode == "frozen":
                silent = self.faults.crashed_by_literal(sender, time)
            for arrival, literal in ((time + 1, arrives), (LOST, -arrives)):
                row = (sender, receiver, time, arrival)[:arity]
                yield (ir.CLOCK, row), self.gates.all_of((literal, -silent))

    # ----------------------------------------------------------------- a rule

    def _derivable_rows(self, rule: CompiledRule, tick: Tick) -> Iterator[tuple[Row, int]]:
        """Yield each row that a rule can derive, with a formula, once for each derivation."""
        matches = []
        for match in self._possible_matches(rule, tick):
            literal = self._match_literal(rule, match, tick)
            if rule.rule.op == "<~":
                literal = self.gates.all_of(
                    (literal, self._arrival_literal(rule, match, tick.time))
                )
            if literal != FALSE:
                matches.append((match, literal))
        if rule.aggregates:
            yield from self._aggregate_rows(rule, matches)
        else:
            yield from ((match.head, literal) for match, literal in matches)

    def _possible_matches(
        self, rule: CompiledRule, tick: Tick, content: RowLookup | None = None
    ) -> list[RuleMatch]:
        """Return all matches among the possible rows.  Negated atoms exclude none of them."""
        try:
            return rule.find_possible(content or tick, self.nodes)
        except (ZeroDivisionError, TypeError) as failure:
            fix = "keep such values out with a comparison, since the search looks past `notin`"
            raise arithmetic_error(rule, tick.time, failure, fix) from None

    def _match_literal(
        self, rule: CompiledRule, match: RuleMatch, tick: Tick, unless: frozenset[str] = frozenset()
    ) -> int:
        """Return a literal that is true if the body matches.

        Positive atoms that read a collection in `unless` in this tick are ignored.
        """
        parts = [
            tick.marked_rows(atom.collection, atom.at)[row]
            for atom, row in zip(rule.positive, match.rows, strict=True)
            if atom.at not in (None, tick.time) or atom.collection not in unless
        ]
        for atom, values in zip(rule.negative, match.denied, strict=True):
            marked = tick.marked_rows(atom.collection, atom.at)
            parts += (-marked[row] for row in tick.negated_matches(atom, values))
        if self.bounds.mode == "frozen" and match.node is not None:
            parts.append(-self.faults.crashed_by_literal(match.node, tick.time))
        literal = self.gates.all_of(parts)
        if literal != FALSE:
            self.fired.add(rule.rule.name)
        return literal

    def _arrival_literal(self, rule: CompiledRule, match: RuleMatch, time: int) -> int:
        """Return a literal that is true if the message arrives.  It is false for unknown nodes."""
        if isinstance(rule.rule.args[0], ir.Aggregate):
            return FALSE
        receiver = match.head[0][0] if rule.aggregates else match.head[0]
        if receiver not in self.nodes:
            return FALSE
        sender = receiver if match.node is None else str(match.node)
        return self.faults.arrives(sender, receiver, time)

    # -------------------------------------------------------------- recursion

    def _recursive_closure(self, stratum: Stratum, tick: Tick) -> dict[Fact, list[int]]:
        """Return the formula of each row that the recursive rules of a stratum derive."""
        heads = frozenset(rule.rule.head for rule in stratum.rules)
        derivations = self._derivations(stratum, tick, heads)
        graph: nx.DiGraph[Fact] = nx.DiGraph()
        graph.add_nodes_from(derivations)
        for fact, ways in derivations.items():
            graph.add_edges_from((need, fact) for _, needs in ways for need in needs)
        circles = nx.condensation(graph)
        holds: dict[Fact, int] = {}
        for number in nx.topological_sort(circles):
            facts: set[Fact] = circles.nodes[number]["members"]
            # No row needs a derivation that is longer than the number of rows in its cycle.
            holds.update(dict.fromkeys(facts, FALSE))
            for _ in facts:
                after = {
                    fact: self.gates.any_of(
                        self.gates.all_of((literal, *(holds[need] for need in needs)))
                        for literal, needs in derivations[fact]
                    )
                    for fact in facts
                }
                if all(after[fact] == holds[fact] for fact in facts):
                    break
                holds.update(after)
        return {fact: [literal] for fact, literal in holds.items()}

    def _derivations(
        self, stratum: Stratum, tick: Tick, heads: frozenset[str]
    ) -> dict[Fact, list[tuple[int, tuple[Fact, ...]]]]:
        """Return the derivations of each row.

        A derivation is a formula, and the rows of the same stratum that it also needs.
        """
        known = {(name, row): mark for name in heads for row, mark in tick.content[name].items()}
        for rule in stratum.rules:
            if rule.aggregates:  # aggregates read only earlier strata
                for row, literal in self._derivable_rows(rule, tick):
                    fact = (rule.rule.head, row)
                    known[fact] = self.gates.any_of((known.get(fact, FALSE), literal))

        def rows(rule: CompiledRule, content: RowLookup) -> list[Row]:
            matches = self._possible_matches(rule, tick, content)
            return [
                match.head
                for match in matches
                if self._match_literal(rule, match, tick, heads) != FALSE
            ]

        rounds = 0
        while True:
            if (rounds := rounds + 1) == NAIVE_ROUNDS:
                run_to_fixpoint(self.code.program, stratum, tick, rows, FALSE)
            found: defaultdict[Fact, list[tuple[int, tuple[Fact, ...]]]] = defaultdict(list)
            for fact, literal in known.items():
                found[fact].append((literal, ()))
            for rule in stratum.rules:
                if rule.aggregates:
                    continue
                for match in self._possible_matches(rule, tick):
                    literal = self._match_literal(rule, match, tick, heads)
                    if literal != FALSE:
                        needs = _same_stratum_rows(rule, match, heads, tick.time)
                        if (rule.rule.head, match.head) not in needs:
                            found[rule.rule.head, match.head].append((literal, needs))
            new = [(name, row) for name, row in found if row not in tick.content[name]]
            if not new:
                return found
            for collection, row in new:
                tick.content[collection][row] = FALSE  # its formula comes later
            for collection in heads:
                tick.forget_indexes(collection)

    # ------------------------------------------------------------- aggregates

    def _aggregate_rows(
        self, rule: CompiledRule, matches: Sequence[tuple[RuleMatch, int]]
    ) -> Iterator[tuple[Row, int]]:
        """Yield the possible rows of each group."""
        groups: defaultdict[Row, list[tuple[Row, int]]] = defaultdict(list)
        for match, literal in matches:
            groups[match.head[0]].append((match.head[1], literal))
        for group, members in groups.items():
            results = [
                self._aggregate_values(
                    aggregate.name, [(values[place], literal) for values, literal in members]
                )
                for place, aggregate in enumerate(rule.aggregates)
            ]
            for chosen in product(*results):
                plain = iter(group)
                computed = iter(chosen)
                literal = self.gates.all_of(choice for _, choice in chosen)
                row = tuple(
                    next(computed)[0] if isinstance(arg, ir.Aggregate) else next(plain)
                    for arg in rule.rule.args
                )
                yield row, literal

    def _aggregate_values(
        self, name: str, members: Sequence[tuple[Any, int]]
    ) -> list[tuple[Any, int]]:
        """Return each value that an aggregate can have, with its formula."""
        if name in ("sum", "avg"):
            return self._possible_totals(name, members)
        by_value: defaultdict[Any, list[int]] = defaultdict(list)
        for value, literal in members:
            by_value[value].append(literal)
        present = {value: self.gates.any_of(literals) for value, literals in by_value.items()}
        if name == "count":
            return self._count_formulas(present.values())
        results = []
        better = FALSE
        for value in sorted(present, key=order_key, reverse=name == "max"):
            results.append((value, self.gates.all_of((present[value], -better))))
            better = self.gates.any_of((better, present[value]))
        return results

    def _count_formulas(self, literals: Iterable[int]) -> list[tuple[Any, int]]:
        """Return one formula for each number n: exactly n of the literals are true."""
        at_least = [TRUE]
        for literal in literals:
            at_least = [
                TRUE,
                *(
                    self.gates.any_of((more, self.gates.all_of((fewer, literal))))
                    for fewer, more in zip(at_least, [*at_least[1:], FALSE], strict=True)
                ),
            ]
        return [
            (number, self.gates.all_of((enough, -more)))
            for number, (enough, more) in enumerate(
                zip(at_least[1:], [*at_least[2:], FALSE], strict=True), start=1
            )
        ]

    def _possible_totals(
        self, name: str, members: Sequence[tuple[Any, int]]
    ) -> list[tuple[Any, int]]:
        """Return each sum or average that the members can have."""
        exact = Fraction if name == "avg" else lambda value: value
        totals: dict[tuple[Any, int], int] = {(exact(0), 0): TRUE}
        for value, literal in members:
            after: defaultdict[tuple[Any, int], list[int]] = defaultdict(list)
            for (total, size), known in totals.items():
                after[total, size].append(self.gates.all_of((known, -literal)))
                # Only an average needs the number of members; a sum needs to know if there are any.
                grown = size + 1 if name == "avg" else 1
                after[total + exact(value), grown].append(self.gates.all_of((known, literal)))
            totals = {key: self.gates.any_of(literals) for key, literals in after.items()}
            totals = {key: literal for key, literal in totals.items() if literal != FALSE}
            if len(totals) > MOST_TOTALS:
                raise BloomishError(
                    f"{name} can have more than {MOST_TOTALS:,} different values in one group",
                    fix="use smaller bounds",
                )
        return [
            (float(total / size) if name == "avg" else total, literal)
            for (total, size), literal in totals.items()
            if size
        ]


def _same_stratum_rows(
    rule: CompiledRule, match: RuleMatch, heads: frozenset[str], time: int
) -> tuple[Fact, ...]:
    """Return the rows of the match that the rule's own stratum derives in this tick."""
    return tuple(
        (atom.collection, row)
        for atom, row in zip(rule.positive, match.rows, strict=True)
        if atom.at in (None, time) and atom.collection in heads
    )
