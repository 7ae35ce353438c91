"""Finishes a recursion of many rounds, within the limits of a tick."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any

from bloomish import ir
from bloomish.checks.infinite_recursion import endless_rules
from bloomish.ir import limits
from bloomish.runtime.evaluate.reference.evaluator import NAIVE_ROUNDS, computes_new_values
from bloomish.runtime.simulation.ldfi.compiled_program import Stratum
from bloomish.runtime.simulation.ldfi.indexed_tick_rows import TickContent
from bloomish.runtime.simulation.ldfi.rule_compiler import (
    CompiledRule,
    Row,
    RowLookup,
    limit_error,
    max_matches,
    too_many_matches_error,
)


@dataclass(frozen=True)
class _DeltaContent:
    """A tick in which the collections of a stratum show only the rows of the last round."""

    tick: TickContent[Any]
    news: TickContent[Any]
    heads: Collection[str]

    def _content_for(self, collection: str, at: int | None) -> TickContent[Any]:
        return self.news if collection in self.heads and at in (None, self.tick.time) else self.tick

    def rows(self, collection: str, at: int | None) -> Collection[Row]:
        return self._content_for(collection, at).rows(collection, at)

    def index_by_columns(
        self, collection: str, at: int | None, columns: tuple[int, ...]
    ) -> Mapping[Any, Sequence[Row]]:
        return self._content_for(collection, at).index_by_columns(collection, at, columns)


def run_to_fixpoint[Mark](
    program: ir.Program,
    stratum: Stratum,
    tick: TickContent[Mark],
    derive: Callable[[CompiledRule, RowLookup], Iterable[Row]],
    mark: Mark,
) -> None:
    """Add all rows that the rules still derive, or raise ProgramError at a limit.

    A rule with one recursive atom reads only the rows of the last round.
    """
    heads = {rule.rule.head for rule in stratum.rules}
    endless = {rule.name for rule in endless_rules(program)}
    inner = [
        (rule, atoms)
        for rule in stratum.rules
        if (atoms := sum(atom.collection in heads for atom in rule.positive))
        and not rule.aggregates
    ]
    room = max_matches()
    last = tick
    for rounds in count(NAIVE_ROUNDS):
        delta: TickContent[Mark] = TickContent(tick.time, ())
        for rule, atoms in inner:
            head = rule.rule.head
            for row in derive(rule, _DeltaContent(tick, last, heads) if atoms == 1 else tick):
                if row in tick.content[head] or row in delta.content[head]:
                    continue
                if rule.rule.name in endless or (
                    rounds >= limits.ROUNDS and computes_new_values(rule.rule)
                ):
                    raise limit_error(rule.rule, limits.too_many_rounds())
                if (room := room - 1) < 0:
                    raise too_many_matches_error(rule.rule)
                delta.content[head][row] = mark
        if not any(delta.content.values()):
            return
        for head, rows in delta.content.items():
            tick.content[head].update(rows)
            tick.forget_indexes(head)
        last = delta
