"""The definition of a rule: the matches of its body, and the head rows that they derive.

A match is a combination of body rows (and elements of `each`) that agree.  Each variable has one
value, every condition holds, and no negated atom has a row.

A condition may be impossible to compute for a match: division by zero, overflow, a function that
raises.  That fails the tick, unless another literal excludes the match.  So the order of literals
never changes the result.  To be fast, a rule first runs in an order that joins early.  If that
fails, it runs again in a simple order, which decides whether the failure counts.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from bloomish import ir
from bloomish.ir import limits
from bloomish.ir.service_structure import SUMS, has_sort_key
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import mentions
from bloomish.lattices.builtin_lattice_types import takes_none
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.reference.body_matching import BodyPlan, Lookup, TooManyMatches
from bloomish.runtime.evaluate.reference.expressions import (
    Compiled,
    EvaluationFailure,
    ExpressionCompiler,
    Match,
    ValueTooLarge,
    compute_aggregate,
    distinct_values,
    keyed_hash,
)
from bloomish.runtime.evaluate.reference.relation import CollectionSchema, Relation

MOMENTARY = (ir.Now, ir.TickNumber, ir.Random)
"""The expressions whose value can differ from tick to tick, even if no row changes."""
NO_NUMBER = "failed"
"""Stands for a term of a kept sum that cannot be computed, so that the whole sum fails."""


def too_many_matches_error(rule: ir.Rule) -> TickFailed:
    """Return the failure of a rule that exceeds the limit of a tick."""
    message = limits.too_many_rows(
        limits.python_match_limit(), "matches in the reference evaluator"
    )
    return TickFailed(rule.name, (), message, rule.span)


class RuleEvaluator:
    """A compiled rule."""

    def __init__(
        self,
        rule: ir.Rule,
        head: CollectionSchema,
        schemas: Mapping[str, CollectionSchema],
        types: Mapping[str, ir.Type],
        expressions: ExpressionCompiler,
    ) -> None:
        self.rule = rule
        self.head = head
        self._seed = expressions.moment.seed
        self._plan = partial(BodyPlan, rule, schemas, types, expressions)
        self._quick = self._plan(quick=True)
        self._deciding: BodyPlan | None = None
        self.aggregates = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        self.fired = False
        """Has the rule ever derived a row?"""
        self.aggregated = 0
        """How many matches the aggregates of the head had in the last run."""
        self._atoms = [literal for literal in rule.body if isinstance(literal, ir.Atom)]
        waited = (atom.collection for atom in self._atoms if not atom.negated and atom.at is None)
        events = (name for name in waited if not schemas[name].persists)
        self.event = next(events, "")
        """A non-persistent collection in the body.  If it is empty, the rule derives nothing."""
        self._moment = expressions.moment if mentions(rule, *MOMENTARY) else None
        self._last: tuple[object, list[Row]] = None, []

    def derive_rows(self, lookup: Lookup) -> list[Row]:
        """Return the head rows of all matches; raise TickFailed.

        If nothing that the rule reads has changed, these are the same rows as the last time.
        """
        read: list[object] = []
        for atom in self._atoms:
            relation = lookup(atom)
            if not relation.rows and not atom.negated:
                return []
            read.append(relation.version)
        if self._moment is not None:
            read += (self._moment.now, self._moment.tick)
        if read != self._last[0]:
            self._last = read, self._derive(lookup)
            self.fired |= bool(self._last[1])
        return self._last[1]

    def derive_from_new_rows(self, delta: Mapping[str, Relation], lookup: Lookup) -> list[Row]:
        """Return the head rows of all matches that use a row of `delta`, and perhaps others."""
        drivers = [atom for atom in self._atoms if delta.get(atom.collection) and not atom.negated]
        if drivers and (self.aggregates or any(atom.at is not None for atom in drivers)):
            return self.derive_rows(lookup)

        def driven(driver: ir.Atom, atom: ir.Atom) -> Relation:
            return delta[atom.collection] if atom is driver else lookup(atom)

        return [row for driver in drivers for row in self.derive_rows(partial(driven, driver))]

    def _derive(self, lookup: Lookup) -> list[Row]:
        try:
            return self._derive_rows(lookup)
        except TooManyMatches:
            raise too_many_matches_error(self.rule) from None

    def _derive_rows(self, lookup: Lookup) -> list[Row]:
        plan = self._quick
        try:
            matches = plan.find_matches(lookup)
        except EvaluationFailure:
            if self._deciding is None:
                self._deciding = self._plan(quick=False)
            plan = self._deciding
            matches = plan.find_matches(lookup)
            for match in matches:
                if match[0] is not None:
                    raise self.tick_failure(match[0], plan, match) from match[0]
        if self.aggregates:
            self.aggregated = len(matches)
            return self._aggregate_rows(plan, matches)
        rows = []
        for match in matches:
            row = self._head_row(
                plan, match, [arg(match) for arg in self._head_values(plan, match)]
            )
            if row is not None:
                rows.append(row)
        return rows

    def _head_values(self, plan: BodyPlan, match: Match) -> Iterator[Compiled]:
        for compiled in plan.head:

            def guarded(at: Match, compiled: Compiled = compiled) -> Any:
                try:
                    return compiled(at)
                except EvaluationFailure as failure:
                    if self.rule.head.startswith(SUMS):
                        return NO_NUMBER, None
                    if has_sort_key(self.rule.head):
                        return None
                    raise self.tick_failure(failure, plan, match) from failure

            yield guarded

    def _head_row(self, plan: BodyPlan, match: Match, values: list[Any]) -> Row | None:
        """Return the head row, or None if a plain column would be a bottom."""
        for value, type_ in zip(values, self.head.types, strict=True):
            if value is None and not takes_none(type_):
                return None
        try:
            return self.head.row(values)
        except ValueTypeError as misfit:
            raise self.tick_failure(EvaluationFailure(str(misfit)), plan, match) from None

    def _aggregate_rows(self, plan: BodyPlan, matches: list[Match]) -> list[Row]:
        """Return head rows with aggregates: one per group, or with `index` one per match."""
        args = self.rule.args
        plain = [place for place, arg in enumerate(args) if not isinstance(arg, ir.Aggregate)]
        groups: dict[Any, list[tuple[Match, list[Any]]]] = {}
        for match in matches:
            # A plain column has its value, an aggregate a pair (value, by).
            values = [arg(match) for arg in self._head_values(plan, match)]
            group = order_key(tuple(values[place] for place in plain))
            groups.setdefault(group, []).append((match, values))
        ranks = self._rank_functions(
            [values for members in groups.values() for _, values in members]
        )
        rows = []
        for members in groups.values():
            match, first = members[0]
            values = list(first)
            key = [first[place] for place in plain]
            for place, arg in enumerate(args):
                if isinstance(arg, ir.Aggregate) and not arg.kind.ranks:
                    pairs = [values_of[place] for _, values_of in members]
                    values[place] = self._compute_aggregate(plan, match, arg, key, pairs)
            winners = members if ranks else members[:1]
            for match, values_of in winners:
                for place, rank in ranks.items():
                    values[place] = rank(values_of)
                row = self._head_row(plan, match, list(values))
                if row is not None:
                    rows.append(row)
        return rows

    def _compute_aggregate(
        self, plan: BodyPlan, match: Match, arg: ir.Aggregate, key: list[Any], pairs: list[Any]
    ) -> Any:
        def priority(value: Any) -> bytes:
            named = [self.rule.head, self.rule.name, *key, value]
            return keyed_hash(self._seed, named)

        if arg.kind.counts and arg.value is None:
            return len(pairs)
        try:
            return compute_aggregate(arg.name, pairs, priority)
        except EvaluationFailure as failure:
            if self.rule.head.startswith(SUMS):
                return None
            raise self.tick_failure(failure, plan, match) from failure

    def _rank_functions(self, rows: Sequence[list[Any]]) -> dict[int, Callable[[list[Any]], int]]:
        """For each `index(v, per=g)`, return a function that maps a row to the rank of its `v`.

        Without `per`, all rows have the same g, None.
        """
        ranks: dict[int, Callable[[list[Any]], int]] = {}
        for place, arg in enumerate(self.rule.args):
            if not isinstance(arg, ir.Aggregate) or not arg.kind.ranks:
                continue
            ranked: dict[Any, list[Any]] = {}
            for values in rows:
                value, group = values[place]
                ranked.setdefault(order_key(group), []).append(value)
            order = {
                group: {
                    order_key(distinct_value): rank
                    for rank, distinct_value in enumerate(distinct_values(values))
                }
                for group, values in ranked.items()
            }

            def rank(
                values: list[Any], place: int = place, order: dict[Any, dict[Any, int]] = order
            ) -> int:
                value, group = values[place]
                return order[order_key(group)][order_key(value)]

            ranks[place] = rank
        return ranks

    def tick_failure(self, failure: EvaluationFailure, plan: BodyPlan, match: Match) -> TickFailed:
        """Return the failure of the tick, with the body rows of the match."""
        message = str(failure)
        if isinstance(failure, ValueTooLarge):
            return TickFailed(self.rule.name, (), message, self.rule.span)
        rows = []
        for literal, (start, end) in sorted(plan.layout.places.items()):
            atom = self.rule.body[literal]
            if isinstance(atom, ir.Atom):
                rows.append((atom.collection, match[start:end]))
        return TickFailed(self.rule.name, rows, message, self.rule.span, failure.cause)


class LenientRule(RuleEvaluator):
    """A rule that leaves out the matches which cannot be computed."""

    failure: TickFailed | None = None
    """The failure for which the rule left out a match in its last run."""

    def derive_rows(self, lookup: Lookup) -> list[Row]:
        if not all(lookup(atom).rows for atom in self._atoms if not atom.negated):
            self.failure = None
            self._last = (None, [])
        return super().derive_rows(lookup)

    def _derive_rows(self, lookup: Lookup) -> list[Row]:
        self.failure = None
        try:
            return super()._derive_rows(lookup)
        except TickFailed as failure:
            if failure.message.startswith(limits.TOO_MANY_ROWS):
                raise
            self.failure = failure
        plan = self._plan(quick=False)
        parts: dict[Any, list[Match]] = {}
        plain = [
            compiled
            for compiled, arg in zip(plan.head, self.rule.args, strict=True)
            if not isinstance(arg, ir.Aggregate)
        ]
        for match in plan.find_matches(lookup):
            if match[0] is None:
                with suppress(EvaluationFailure):
                    part_key = order_key(tuple(compute(match) for compute in plain))
                    parts.setdefault(part_key, []).append(match)
        rows = []
        for matches in parts.values():
            with suppress(TickFailed):
                rows += self._aggregate_rows(plan, matches)
        return rows
