"""The values of a symbolic row, and the tests that the row has passed.

A client gets `put(key, value)`, and sends it to `home(key % 3, node)`.  The address is then the
term `home(column 0 % 3)`.  Equal terms have equal values, however the rules spell them.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Literal as OneOf

Kind = OneOf["constant", "computed", "column", "origin", "stored", "each", "some", "every", "key"]
"""What the value of a term depends on.

- "constant": on nothing.  Its `name` is the value.
- "computed": on its `parts` alone.
- "column": on a column of the input row.
- "origin": on the node that got the input row.
- "stored": on its `parts`, and on tables that change, the clock or chance.
- "each": it takes each item of its one part as its value.
- "some": a join may give it several values for one input row.
- "every": it takes every node of a roster as its value.
- "key": on a key column of the table in question.  See `RowTerm.as_function_of_key`.
"""
SEVERAL: tuple[Kind, ...] = ("each", "some", "every")


@dataclass(frozen=True, slots=True)
class RowTerm:
    """A value, in terms of one input row."""

    kind: Kind
    name: Hashable = ""
    parts: tuple[RowTerm, ...] = ()

    def contains_kind(self, *kinds: Kind) -> bool:
        """Return whether the term or one of its parts is of one of these kinds."""
        return any(True for _ in self.find_subterms(*kinds))

    def find_subterms(self, *kinds: Kind) -> Iterator[RowTerm]:
        """Yield the outermost terms of these kinds."""
        if self.kind in kinds:
            yield self
        else:
            yield from (found for part in self.parts for found in part.find_subterms(*kinds))

    @property
    def is_multi_valued(self) -> bool:
        """Whether one input row may give the term several values."""
        return self.contains_kind(*SEVERAL)

    def as_function_of_key(self, key: Mapping[int, RowTerm]) -> RowTerm:
        """Return the term as a function of a table's key.  `key` has the term of each column."""
        for place, value in key.items():
            if value == self and self.kind != "constant":
                return RowTerm("key", place)
        return RowTerm(
            self.kind, self.name, tuple(part.as_function_of_key(key) for part in self.parts)
        )


ORIGIN = RowTerm("origin")
ANY_NODE = RowTerm("some", "node")
TRUE = RowTerm("constant", True)


def single_node_address(role: str) -> RowTerm:
    """Return the address of a role that has one node, or whose replicas act as one."""
    return RowTerm("computed", ("only", role))


@dataclass(frozen=True, slots=True)
class PathCondition:
    """A comparison that a row has passed.  `outcomes` has some of the signs "<", "=" and ">"."""

    left: RowTerm
    outcomes: frozenset[str]
    right: RowTerm

    def with_swapped_sides(self) -> PathCondition:
        """Return the same comparison with its sides swapped."""
        opposite = {"<": ">", "=": "=", ">": "<"}
        return PathCondition(
            self.right, frozenset(opposite[sign] for sign in self.outcomes), self.left
        )

    def excludes(self, other: PathCondition) -> bool:
        """Return whether no row passes both tests."""
        if self.left != other.left or self.left.is_multi_valued or self.right.is_multi_valued:
            return False
        if self.right == other.right:
            return self.outcomes.isdisjoint(other.outcomes)
        if not self.right.kind == other.right.kind == "constant":
            return False
        mine, theirs = self.right.name, other.right.name
        if isinstance(mine, int | float) and isinstance(theirs, int | float):
            low, high = (self, other) if mine < theirs else (other, self)
            return ">" not in low.outcomes and "<" not in high.outcomes
        return self.outcomes == other.outcomes == {"="}


def are_mutually_exclusive(first: Iterable[PathCondition], second: Iterable[PathCondition]) -> bool:
    """Return whether no row passes both sets of tests."""
    others = [form for test in second for form in (test, test.with_swapped_sides())]
    return any(
        form.excludes(other)
        for test in first
        for form in (test, test.with_swapped_sides())
        for other in others
    )
