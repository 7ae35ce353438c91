"""Inputs for rules that random rows seldom reach: rules behind a limit, a quorum or a window.

The first input has one row for each input of each node, and these rows agree wherever they can.  A
*variation* adds rows that differ from earlier ones in one column.  That column gets another value,
a very large or very small one, or as many values as a rule may count.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta
from decimal import Decimal
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.walk import walk_expressions
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.value_generation import TURN, PlainValues, numbered_values
from bloomish.runtime.simulation.world.workload import (
    Insert,
    RowMaker,
    external_collections,
    unique_key_columns,
)

OTHERS = 3
"""The most constants that are tried in one column."""
MOST_ROWS = 20
"""The most rows that a variation adds at one node."""
FAR = 100
"""The index of the example value that is very large, for a date, a time or an amount."""


class RowTemplate(NamedTuple):
    """A row that is not made yet: for each column, the function that supplies its values."""

    maker: RowMaker
    columns: tuple[PlainValues, ...]


class InputVariations:
    """An input that can grow, and its variations."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._nodes = cluster.nodes
        makers = [RowMaker(cluster, *target) for target in external_collections(cluster)]
        self._drafts = [
            RowTemplate(
                maker,
                tuple(
                    self._numbered_values(maker, column, 0) for column in range(len(maker.nouns))
                ),
            )
            for maker in makers
        ]
        programs = [*{id(member.program): member.program for member in cluster.members}.values()]
        self._large = min(10 ** len(str(int(max(_numeric_constants(programs), default=1)))), 10**15)
        self._counted = (
            max(count_thresholds(programs), default=2) if _uses_counting(programs) else 0
        )

    def varied_inserts(self, variation: Sequence[RowTemplate] = ()) -> list[Insert]:
        """Return the input with the rows of a variation."""
        rows = ((maker, maker.make_row(columns)) for maker, columns in (*self._drafts, *variation))
        made = (
            Insert(0, maker.member.node, maker.collection.name, (row,))
            for maker, row in rows
            if row
        )
        return [*dict.fromkeys(made)]

    def adopt_variation(self, variation: Sequence[RowTemplate]) -> None:
        """Let the input grow by a variation."""
        self._drafts += variation

    def __iter__(self) -> Iterator[list[RowTemplate]]:
        """Yield each variation.

        A variation changes the last row of one collection, at all nodes that have it.
        """
        by_name: dict[str, dict[str, RowTemplate]] = {}
        for draft in self._drafts:
            maker = draft.maker
            by_name.setdefault(maker.collection.name, {})[maker.member.node] = draft
        found: list[tuple[int, list[RowTemplate]]] = []
        for at_nodes in by_name.values():
            drafts = at_nodes.values()
            first = next(iter(drafts)).maker
            for column in range(first.collection.kind == "channel", len(first.constants)):
                for rank, values in enumerate(self._value_functions(first, column)):
                    same = (draft for draft in drafts if draft.maker.collection == first.collection)
                    varied = [
                        new for draft in same for new in self._varied_rows(draft, column, values)
                    ]
                    found += [(rank, varied)] if varied else []
        yield from (varied for _, varied in sorted(found, key=lambda candidate: candidate[0]))

    def _value_functions(self, maker: RowMaker, column: int) -> Iterator[list[PlainValues]]:
        """For each variation of a column, yield one value function per added row.

        The most promising variations come first.
        """
        constants = maker.constants[column].values
        others = [self._numbered_values(maker, column, 1 + number) for number in range(OTHERS)]
        yield others[:1]
        yield [self._extreme_value(1, others[0])]
        yield [self._fresh_value(number, maker.nouns[column]) for number in range(self._counted)]
        yield [self._extreme_value(-1, others[0])]
        yield from ([other] for other in others[1 : len(constants)])

    def _numbered_values(self, maker: RowMaker, column: int, number: int) -> PlainValues:
        constants = maker.constants[column].values
        return numbered_values(self._nodes, constants, number, maker.nouns[column])

    def _varied_rows(
        self, draft: RowTemplate, column: int, values: Iterable[PlainValues]
    ) -> Iterator[RowTemplate]:
        """Yield a copy of a row for each value.

        Each copy gets a new key, because clients promise not to reuse keys.
        """
        key = unique_key_columns(draft.maker.collection)
        for number, value in enumerate(values):
            changed = {column: value}
            if key and column not in key:
                changed[key[-1]] = self._fresh_value(number, draft.maker.nouns[key[-1]])
            columns = (changed.get(place, old) for place, old in enumerate(draft.columns))
            yield RowTemplate(draft.maker, tuple(columns))

    def _extreme_value(self, sign: int, otherwise: PlainValues) -> PlainValues:
        """Return a function that gives a value beyond all constants of the rules.

        For a type that has no such value, it calls `otherwise`.
        """

        def take(name: ir.PlainName) -> object:
            if name in ("int", "float", "Any"):
                return sign * (float(self._large) if name == "float" else self._large)
            is_ordered = name in BY_NAME and name != "UUID"
            return BY_NAME[name].example(sign * FAR) if is_ordered else otherwise(name)

        return take

    def _fresh_value(self, number: int, noun: str) -> PlainValues:
        """Return a function that gives a value that the input is unlikely to have yet.

        Each `number` gives a different value.
        """
        number += 1 + len(self._drafts)

        def take(name: ir.PlainName) -> object:
            if name in ("str", "Address"):
                return f"{noun} {number}" if name == "str" else f"stranger-{number}"
            if name in ("int", "Any", TURN):
                return number
            return numbered_values(self._nodes, (), number, noun)(name)

        return take


def count_thresholds(programs: Iterable[ir.Program]) -> list[int]:
    """Return the small numbers with which some programs may compare a count."""
    programs = [*{id(program): program for program in programs}.values()]
    limits = {int(number) for number in _numeric_constants(programs) if 2 <= number <= MOST_ROWS}
    return sorted(limits) if _uses_counting(programs) else []


def _numeric_constants(programs: Sequence[ir.Program]) -> list[float]:
    facts = (
        row for program in programs for table_facts in program.facts for row in table_facts.rows
    )
    rules = (rule for program in programs for rule in program.rules)
    return [
        *number_magnitudes(rules),
        *(value for row in facts for value in row if type(value) is int),
    ]


def _uses_counting(programs: Sequence[ir.Program]) -> bool:
    return any(
        _is_counting(part)
        for program in programs
        for rule in program.rules
        for part in walk_expressions(rule)
    )


def number_magnitudes(rules: Iterable[ir.Rule]) -> Iterator[float]:
    """Yield the size of each number in some rules.  A duration counts in seconds."""
    for rule in rules:
        for part in walk_expressions(rule):
            if not isinstance(part, ir.Const):
                continue
            value = part.value.total_seconds() if isinstance(part.value, timedelta) else part.value
            if isinstance(value, (int, float, Decimal)) and math.isfinite(value):
                yield abs(float(value))


def _is_counting(part: object) -> bool:
    """Return whether a part of a rule counts rows or elements."""
    is_count = isinstance(part, ir.Aggregate) and part.kind.result in ("int", "number")
    return is_count or isinstance(part, ir.Size) or getattr(part, "name", "") == "size"
