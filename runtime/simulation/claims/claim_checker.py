"""Follows a cluster from step to step, and says which claims each state violates."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import NamedTuple

from bloomish.analysis.induction.proof_result import Tables
from bloomish.ir.errors import ProgramError
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import Values
from bloomish.notation.claims import CompiledClaims, ObservedCollection
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.reference.relation import CollectionSchema, Relation
from bloomish.runtime.simulation.claims.recording_evaluator import (
    ObservedCrash,
    ObservedTick,
    ObservingEvaluator,
    Rows,
)
from bloomish.runtime.simulation.world.coverage_probes import add_probes

State = tuple[tuple[str, Rows], ...]
"""The rows of each collection that the claims observe, and of the claims' own tables."""
REMEMBERED = 4_096
"""The size of the cache of verdicts, in states."""


class ClaimResult(NamedTuple):
    """The result of evaluating the claims in one state.

    `violated` has the rows of each violated invariant or assumption. `tables` has the rows of the
    claims' own tables for the next state.
    """

    violated: Tables
    tables: Mapping[str, Rows]


def make_tables_durable(source: Compiled) -> Compiled:
    """Return the program with all its tables made durable, so that their rows can be loaded."""
    collections = source.program.collections
    durable = tuple(
        replace(collection, durable=collection.durable or collection.kind == "table")
        for collection in collections
    )
    return replace(source, program=replace(source.program, collections=durable))


def initial_rows(source: Compiled, table: str) -> Rows:
    """Return the rows with which a table begins: its facts, merged."""
    program = source.program
    collection = next(
        declaration for declaration in program.collections if declaration.name == table
    )
    schema = CollectionSchema(collection, Values(program.lattices, source.externals.lattices))
    facts = (
        table_facts
        for table_facts in program.facts
        if table_facts.collection == table and table_facts.at is None
    )
    return frozenset(
        Relation(schema, (schema.row(row) for table_facts in facts for row in table_facts.rows))
    )


class ClaimChecker:
    """Evaluates the claims about a cluster whose roles run these programs on these nodes."""

    def __init__(
        self,
        claims: CompiledClaims,
        programs: Mapping[str, Compiled],
        rosters: Mapping[str, Sequence[str]],
    ) -> None:
        self.claims = claims
        self._programs = programs
        self._rosters = rosters
        self._observed = {observed.name: observed for observed in claims.observed}
        program = claims.source.program
        self._own = [
            collection.name for collection in program.collections if collection.kind == "table"
        ]
        probed = make_tables_durable(replace(claims.source, program=add_probes(program)))
        self._evaluator = ObservingEvaluator(probed, (), "", rosters)
        self._fresh = self._evaluator.snapshot()
        self.verdict = lru_cache(REMEMBERED)(self._evaluate_claims)
        """Returns the verdict on a state."""

    def fired_rules(self) -> frozenset[tuple[str, str]]:
        """Return the rules and probes of the claims that have ever derived a row."""
        name = self.claims.source.program.name
        return frozenset((name, rule) for rule in self._evaluator.fired())

    def start(self) -> State:
        """Return the state in which the cluster starts."""
        rows: dict[str, Rows] = {name: frozenset() for name in self._observed}
        for observed in self._observed.values():
            if observed.kind == "table":
                for role in observed.sources:
                    for node in self._rosters[role]:
                        rows[observed.name] |= _tag_with_node(
                            node, self._initial_rows(observed, role)
                        )
        return (
            *rows.items(),
            *((table, initial_rows(self.claims.source, table)) for table in self._own),
        )

    def _initial_rows(self, observed: ObservedCollection, role: str) -> Rows:
        if observed.view == "staged":
            return frozenset()
        return initial_rows(self._programs[role], observed.sources[role])

    def state_after_step(self, state: State, step: ObservedTick | ObservedCrash) -> State:
        """Return the state after a step."""
        before = dict(state)
        rows = before | dict(self.verdict(state).tables)
        changes = (
            step.rows if isinstance(step, ObservedTick) else self._rows_after_crash(step, before)
        )
        for name, new in changes:
            observed = self._observed[name]
            new = new if observed.kind == "channel" else _tag_with_node(step.node, new)
            if observed.kind == "table":
                rows[name] = new.union(row for row in before[name] if row[0] != step.node)
                continue
            if observed.view == "repeated" and (twin := self.claims.other_view(observed)):
                new &= before[twin.name]
            if not new <= before[name]:
                rows[name] = before[name] | new
        return tuple(rows.items())

    def _rows_after_crash(
        self, crash: ObservedCrash, before: Mapping[str, Rows]
    ) -> Iterable[tuple[str, Rows]]:
        """Yield each observed collection that a crash changes, with the node's new rows in it.

        A table falls back to its initial or last synced rows.  A `lost` view gets the rows that the
        lost disk had.
        """
        role = next(role for role, nodes in self._rosters.items() if crash.node in nodes)
        durable = {
            collection.name
            for collection in self._programs[role].program.collections
            if collection.durable
        }
        for observed in self._observed.values():
            name = observed.sources.get(role)
            if name and observed.kind == "table" and (crash.disk_lost or name not in durable):
                yield observed.name, self._initial_rows(observed, role)
            elif name and (observed.kind == "table" or observed.view == "lost" and crash.disk_lost):
                twin = self.claims.other_view(observed, "" if crash.disk_lost else "synced")
                if twin is not None:
                    yield (
                        observed.name,
                        frozenset(row[1:] for row in before[twin.name] if row[0] == crash.node),
                    )

    def _evaluate_claims(self, state: State) -> ClaimResult:
        evaluator = self._evaluator
        rows = dict(state)
        evaluator.restore(self._fresh)
        evaluator.load({name: rows[name] for name in self._own})
        for name in self._observed:
            evaluator.insert(name, sorted(rows[name], key=order_key))
        try:
            evaluator.tick()
        except TickFailed as failure:
            raise ProgramError(
                failure.span,
                f"a rule of the claims cannot be evaluated: {failure.message}",
                "claims must have a value in every state; give their collections no `Key`",
            ) from None
        evaluator.ticks.clear()
        violated = {name: evaluator.contents(name) for name in self.claims.statements}
        tables = {name: frozenset(evaluator.next_rows(name)) for name in self._own}
        return ClaimResult({name: rows for name, rows in violated.items() if rows}, tables)

    def check_steps(
        self, state: State | None, steps: Iterable[ObservedTick | ObservedCrash | None]
    ) -> tuple[State | None, list[tuple[str, Row]]]:
        """Return the state after `steps`, and the invariant violations that these steps add.

        A step that is None stands for the start of the run.  The returned state is None if the run
        has broken an assumption.  The claims say nothing about such a run.
        """
        found: list[tuple[str, Row]] = []
        for step in steps:
            known: Tables = {}
            if step is None:
                state = self.start()
            elif state is None:
                break
            else:
                known = self.verdict(state).violated
                state = self.state_after_step(state, step)
            violated = self.verdict(state).violated
            if not violated.keys().isdisjoint(self.claims.assumptions):
                return None, found
            for name, rows in violated.items():
                found += [(name, row) for row in rows if row not in known.get(name, ())]
        return state, found


def _tag_with_node(node: str, rows: Iterable[Row]) -> Rows:
    return frozenset((node, *row) for row in rows)
