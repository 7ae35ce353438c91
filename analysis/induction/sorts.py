"""The sorts of columns, which are inferred, and how each column is translated.

Every column begins with sorts of its own.  Two sorts become one when a rule compares their values,
or copies one to the other.  So the solver never tries a name where a rule wants a ballot.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass
from typing import Literal, TypeAlias, cast

from bloomish import ir
from bloomish.analysis.logic.formulas import Sort
from bloomish.ir.text import type_text
from bloomish.lattices.structure import has_any
from bloomish.notation.claims import chain_carrier

NODE = cast(Sort, "Node")
TEXT = "str"
ORDERED = frozenset({"bool", "int", TEXT, "float", "bytes"})
"""The kinds of values whose order is translated.  Others are only equal or different."""

Form = Literal["plain", "chain", "set", "hidden"]
Shape: TypeAlias = "Sort | list[Shape]"
"""The sort of a value, or those of the items of a tuple."""


class Untranslatable(Exception):
    """A part of a rule has no translation.  The text names the feature."""


@dataclass(frozen=True)
class Column:
    """How a column is translated.

    A `plain` column is an argument of its relation.  The others are functions of the plain ones:
    a `chain` is a lattice in which any two values compare, and a `set` is a SetUnion.  Rules that
    look into a `hidden` column have no translation.
    """

    form: Form
    shape: Shape
    declared: ir.Column
    place: Hashable = None
    """What identifies the column in the cluster."""
    rising: tuple[bool, ...] = ()
    """For each sort of a chain: does a merge keep the greater value?"""


Layout = tuple[Column, ...]
NODE_COLUMN = Column("plain", NODE, ir.Column("node", ir.Plain("Address"), key=True))


def sorts_in(shape: Shape) -> list[Sort]:
    """Return the sorts of a shape, from left to right."""
    if isinstance(shape, list):
        return [sort for item in shape for sort in sorts_in(item)]
    return [shape]


class Sorts:
    """What the translations of all steps of a cluster must agree on.

    A translation may find out more.  Then `version` changes, and that translation is void.
    """

    def __init__(self) -> None:
        self.version = 0
        self._by_place: dict[Hashable, Sort] = {}
        self._kinds: dict[Sort, str] = {NODE: TEXT, "Bool": "bool", "Int": "int", "Real": "ratio"}
        self._merged_into: dict[Sort, Sort] = {}
        self._ordered: set[Sort] = set()
        self._hidden: set[Hashable] = set()
        self._constants: dict[tuple[Sort, object], None] = {}

    def kind(self, sort: Sort) -> str:
        """Return the type of a sort's values, as text.  An Address counts as a str."""
        return self._kinds[sort]

    def _root(self, sort: Sort) -> Sort:
        while sort in self._merged_into:
            sort = self._merged_into[sort]
        return sort

    def all(self) -> list[Sort]:
        """Return the sorts that a question must declare."""
        return list(dict.fromkeys(map(self._root, (NODE, *self._by_place.values()))))

    def shape(self, place: Hashable, type_: ir.Type) -> Shape:
        """Return the sorts of the values of a type at some place."""
        if isinstance(type_, ir.TupleOf):
            return [self.shape((place, at), item) for at, item in enumerate(type_.items)]
        kind = type_.name if isinstance(type_, ir.Plain) and not type_.of else type_text(type_)
        if kind in ("bool", "Address"):
            return "Bool" if kind == "bool" else NODE
        if place not in self._by_place:
            sort = self._by_place[place] = cast(Sort, f"S{len(self._by_place)}")
            self._kinds[sort] = kind
        return self._root(self._by_place[place])

    def unify(self, one: Sort, other: Sort) -> None:
        """Make two sorts the same."""
        if self.kind(one) != self.kind(other):
            raise Untranslatable(f"a {self.kind(one)} that meets a {self.kind(other)}")
        first, second = sorted((self._root(one), self._root(other)))  # `NODE` comes first
        if first != second:
            self._merged_into[second] = first
            self.version += 1

    def note_constant(self, sort: Sort, value: object) -> None:
        """Remember that a rule names a value of this sort."""
        self._constants[sort, value] = None

    def note_ordered(self, sort: Sort) -> None:
        """Remember that a rule looks at the order of a sort, or names one of its values."""
        self._ordered.add(sort)

    def is_ordered(self, sort: Sort) -> bool:
        """Return whether `note_ordered` was called for a sort."""
        return sort in map(self._root, self._ordered)

    def constants(self, sort: Sort) -> int:
        """Return how many values of a sort the rules name."""
        return len({value for other, value in self._constants if self._root(other) == sort})

    def hide(self, column: Column) -> None:
        """Hide a lattice column that may hold a bottom, which the translation does not have."""
        if column.place not in self._hidden:
            self._hidden.add(column.place)
            self.version += 1

    def column(self, place: Hashable, declared: ir.Column) -> Column:
        """Return the translation of a column of a collection in which lattices merge."""
        type_ = declared.type
        if not isinstance(type_, ir.Lattice):
            return Column("plain", self.shape(place, type_), declared, place)
        if type_.name == "SetUnion" and not has_any(type_):  # its methods take 1 for True
            return Column("set", self.shape(place, type_.args[0]), declared, place)
        carrier = chain_carrier(type_)
        if carrier is not None and place not in self._hidden:
            shape = self.shape(place, carrier)
            if all(self.kind(sort) in ORDERED for sort in sorts_in(shape)):
                return Column("chain", shape, declared, place, tuple(_rising(type_)))
        return Column("hidden", [], declared, place)


def _rising(type_: ir.Type, up: bool = True) -> Iterator[bool]:
    if isinstance(type_, ir.TupleOf):
        for item in type_.items:
            yield from _rising(item, up)
    elif isinstance(type_, ir.Lattice) and type_.args:
        for item in type_.args:
            yield from _rising(item, type_.name != "Min")
    else:
        yield up
