"""The values of a symbolic row, and the tests that the row has passed.

A client gets `put(key, value)`, and sends it to `home(key % 3, node)`.  The address is then the
term `home(column 0 % 3)`.  Equal terms have equal values, however the rules spell them.
"""

from __future__ import annotations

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
- "key": on a key column of the table in question.  See `Term.by_key`.
"""
SEVERAL: tuple[Kind, ...] = ("each", "some", "every")


@dataclass(frozen=True, slots=True)
class Term:
    """A value, in terms of one input row."""

    kind: Kind
    name: Hashable = ""
    parts: tuple[Term, ...] = ()

    def has(self, *kinds: Kind) -> bool:
        """Return whether the term or one of its parts is of one of these kinds."""
        return any(True for _ in self.find(*kinds))

    def find(self, *kinds: Kind) -> Iterator[Term]:
        """Yield the outermost terms of these kinds."""
        if self.kind in kinds:
            yield self
        else:
            yield from (found for part in self.parts for found in part.find(*kinds))

    @property
    def is_several(self) -> bool:
        """Whether one input row may give the term several values."""
        return self.has(*SEVERAL)

    def by_key(self, key: Mapping[int, Term]) -> Term:
        """Return the term as a function of a table's key.  `key` has the term of each column."""
        for place, value in key.items():
            if value == self and self.kind != "constant":
                return Term("key", place)
        return Term(self.kind, self.name, tuple(part.by_key(key) for part in self.parts))


ORIGIN = Term("origin")
ANY_NODE = Term("some", "node")
TRUE = Term("constant", True)


def only_node(role: str) -> Term:
    """Return the address of a role that has one node, or whose replicas act as one."""
    return Term("computed", ("only", role))


@dataclass(frozen=True, slots=True)
class Test:
    """A comparison that a row has passed.  `outcomes` has some of the signs "<", "=" and ">"."""

    left: Term
    outcomes: frozenset[str]
    right: Term

    def mirrored(self) -> Test:
        """Return the same comparison with its sides swapped."""
        opposite = {"<": ">", "=": "=", ">": "<"}
        return Test(self.right, frozenset(opposite[sign] for sign in self.outcomes), self.left)

    def excludes(self, other: Test) -> bool:
        """Return whether no row passes both tests."""
        if self.left != other.left or self.left.is_several or self.right.is_several:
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


def exclude(first: Iterable[Test], second: Iterable[Test]) -> bool:
    """Return whether no row passes both sets of tests."""
    others = [form for test in second for form in (test, test.mirrored())]
    return any(
        form.excludes(other)
        for test in first
        for form in (test, test.mirrored())
        for other in others
    )
