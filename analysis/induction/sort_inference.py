"""The sorts of columns, which are inferred, and how each column is translated.

Every column begins with sorts of its own.  Two sorts become one when a rule compares their values,
or copies one to the other.  So the solver never tries a name where a rule wants a ballot.
"""

from collections.abc import Hashable, Iterator, Set
from dataclasses import dataclass
from typing import Literal, cast

from bloomish import ir
from bloomish.analysis.logic.smt_formulas import Sort
from bloomish.ir.text import type_text
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.notation.prover_hints import chain_carrier

NODE = cast(Sort, "Node")
TEXT = "str"
ANY = ir.Plain("Any")
ORDERED = frozenset({"bool", "int", TEXT, "float", "bytes"})
"""The kinds of values whose order is translated.  Values of other kinds are only equal or
different."""

Form = Literal["plain", "chain", "set", "container", "hidden"]
type Shape = Sort | list[Shape]
"""The sort of a value or, for a tuple, the shapes of its items."""


class Untranslatable(Exception):
    """A part of a rule has no translation.  The text names the feature."""


@dataclass(frozen=True)
class ColumnEncoding:
    """How a column is translated.

    A `plain` column is an argument of its relation.  The others are functions of the plain ones:
    a `chain` is a lattice in which any two values compare, and a `set` is a SetUnion.  A
    `container` is a map of chains, or a set that is taken as a whole.  Rules that look into a
    `hidden` column have no translation.
    """

    form: Form
    shape: Shape
    declared: ir.Column
    place: Hashable = None
    """A key that identifies this column among all columns of the cluster."""
    rising: tuple[bool, ...] = ()
    """For each sort of a chain, or of a map's values: True if a merge keeps the greater value, and
    False if it keeps the smaller one."""


Layout = tuple[ColumnEncoding, ...]
NODE_COLUMN = ColumnEncoding("plain", NODE, ir.Column("node", ir.Plain("Address"), key=True))


def flatten_sorts(shape: Shape) -> list[Sort]:
    """Return the sorts of a shape, from left to right."""
    if isinstance(shape, list):
        return [sort for item in shape for sort in flatten_sorts(item)]
    return [shape]


class InferredSorts:
    """The inferred sorts, which the translations of all steps of a cluster share.

    A translation may unify sorts or hide a column.  Then `version` changes, and the translation
    must be done again.
    """

    def __init__(self, opaque: Set[ir.Type] = frozenset()) -> None:
        self.version = 0
        self.opaque_types: dict[Sort, ir.Type] = {}
        """Maps the sort of each opaque record, set or map to its type."""
        self._opaque = opaque
        self._by_place: dict[Hashable, Sort] = {}
        self._kinds: dict[Sort, str] = {NODE: TEXT, "Bool": "bool", "Int": "int", "Real": "ratio"}
        self._merged_into: dict[Sort, Sort] = {}
        self._ordered: set[Sort] = set()
        self._hidden: set[Hashable] = set()
        self._constants: dict[tuple[Sort, object], None] = {}

    def kind(self, sort: Sort) -> str:
        """Return the type of a sort's values, as text.  An Address counts as a str."""
        return self._kinds[sort]

    def _root_sort(self, sort: Sort) -> Sort:
        while sort in self._merged_into:
            sort = self._merged_into[sort]
        return sort

    def all_sorts(self) -> list[Sort]:
        """Return the sorts that a question must declare."""
        return list(dict.fromkeys(map(self._root_sort, (NODE, *self._by_place.values()))))

    def shape_of_type(self, place: Hashable, type_: ir.Type) -> Shape:
        """Return the sorts of the values of a type at some place."""
        if isinstance(type_, ir.TupleOf) and type_ in self._opaque:
            return self._opaque_sort(type_)
        if isinstance(type_, ir.TupleOf):
            return [self.shape_of_type((place, at), item) for at, item in enumerate(type_.items)]
        kind = type_.name if isinstance(type_, ir.Plain) and not type_.of else type_text(type_)
        if kind in ("bool", "Address"):
            return "Bool" if kind == "bool" else NODE
        return self._sort(ANY if kind == "Any" else place, kind)

    def _sort(self, place: Hashable, kind: str) -> Sort:
        if place not in self._by_place:
            sort = self._by_place[place] = cast(Sort, f"S{len(self._by_place)}")
            self._kinds[sort] = kind
        return self._root_sort(self._by_place[place])

    @property
    def any_sort(self) -> Sort:
        """The one sort of all values of type `Any`."""
        return self._sort(ANY, "Any")

    def is_any(self, sort: Sort) -> bool:
        """Return whether a sort is that of `Any`."""
        return sort == self._by_place.get(ANY)

    def sort_inside_any(self, kind: str) -> Sort:
        """Return the sort for values of type `kind` that are put into or read from an `Any`."""
        return (
            "Bool"
            if kind == "bool"
            else NODE
            if kind == "Address"
            else self._sort((ANY, kind), kind)
        )

    def _opaque_sort(self, type_: ir.Type) -> Sort:
        sort = self._sort(("whole", type_), f"opaque {type_text(type_)}")
        self.opaque_types[sort] = type_
        return sort

    def type_of(self, sort: Sort) -> ir.Type | None:
        """Return the type of an opaque record, set or map with this sort; None for other sorts."""
        return self.opaque_types.get(sort)

    def field_sorts(self, sort: Sort) -> list[Shape]:
        """Return the sorts of the fields of a record; none for any other sort."""
        items = type_.items if isinstance(type_ := self.type_of(sort), ir.TupleOf) else ()
        return [self.shape_of_type(("field", sort, at), item) for at, item in enumerate(items)]

    def key_sorts(self, sort: Sort) -> Shape:
        """Return the sorts of the elements of a set, or of the keys of a map."""
        if not isinstance(type_ := self.type_of(sort), ir.Lattice):
            raise Untranslatable(f"the elements of a {self.kind(sort)}")
        return self.shape_of_type(("key", sort), type_.args[0])

    def map_value_sorts(self, sort: Sort) -> Shape:
        """Return the sorts of the values of a map; none for any other sort."""
        match self.type_of(sort):
            case ir.Lattice("MapUnion", (_, value)):
                return self._chain_sorts(("entry", sort), value)
        return []

    def has_order(self, sort: Sort) -> bool:
        """Return whether the order of values is translated for a sort."""
        return self.kind(sort) in ORDERED or self.is_any(sort) or bool(self.field_sorts(sort))

    def argument_sorts(self, place: Hashable, type_: ir.Type) -> Shape:
        """Return the sorts of an argument or a result of a function."""
        if self._is_map(type_) or _is_set(type_):
            return self._opaque_sort(type_)
        return self._chain_sorts(place, type_)

    def _chain_sorts(self, place: Hashable, type_: ir.Type) -> Shape:
        """Return the sorts of a totally ordered lattice.

        A `Lex` always has the sorts of its two parts, even if pairs of that type are opaque.
        """
        if isinstance(type_, ir.Lattice) and type_.name == "Lex":
            return [self._chain_sorts((place, at), part) for at, part in enumerate(type_.args)]
        return self.shape_of_type(place, chain_carrier(type_) or type_)

    def unify_sorts(self, left: Sort, right: Sort) -> None:
        """Make two sorts the same."""
        if self.kind(left) != self.kind(right):
            raise Untranslatable(f"a {self.kind(left)} that meets a {self.kind(right)}")
        first, second = sorted(
            (self._root_sort(left), self._root_sort(right))
        )  # `NODE` comes first
        if first != second:
            self._merged_into[second] = first
            self.version += 1

    def note_constant(self, sort: Sort, value: object) -> None:
        """Remember that a rule names a value of this sort."""
        self._constants[sort, value] = None

    def mark_sort_ordered(self, sort: Sort) -> None:
        """Remember that a rule looks at the order of a sort, or names one of its values."""
        self._ordered.add(sort)

    def is_ordered(self, sort: Sort) -> bool:
        """Return whether `mark_sort_ordered` was called for a sort."""
        return sort in map(self._root_sort, self._ordered)

    def constant_count(self, sort: Sort) -> int:
        """Return how many values of a sort the rules name."""
        return len({value for other, value in self._constants if self._root_sort(other) == sort})

    def hide_column(self, column: ColumnEncoding) -> None:
        """Hide a lattice column that may hold a bottom, which the translation cannot express."""
        if column.place not in self._hidden:
            self._hidden.add(column.place)
            self.version += 1

    def column_encoding(self, place: Hashable, declared: ir.Column) -> ColumnEncoding:
        """Return the translation of a column of a collection in which lattices merge."""
        type_ = declared.type
        if not isinstance(type_, ir.Lattice):
            return ColumnEncoding("plain", self.shape_of_type(place, type_), declared, place)
        if _is_set(type_):
            if type_ in self._opaque:
                return ColumnEncoding("container", self._opaque_sort(type_), declared, place)
            return ColumnEncoding("set", self.shape_of_type(place, type_.args[0]), declared, place)
        if place not in self._hidden:
            if self._is_map(type_):
                rising = tuple(self._order_directions(type_.args[1]))
                return ColumnEncoding(
                    "container", self._opaque_sort(type_), declared, place, rising
                )
            if self._is_totally_ordered_lattice(type_):
                rising = tuple(self._order_directions(type_))
                return ColumnEncoding(
                    "chain", self._chain_sorts(place, type_), declared, place, rising
                )
        return ColumnEncoding("hidden", [], declared, place)

    def _is_totally_ordered_lattice(self, type_: ir.Type) -> bool:
        """Return whether a type is a totally ordered lattice whose order can be translated.

        A `Max` or `Min` of `Any` is not, because an `Any` may be the lattice's bottom value.
        """
        match type_:
            case ir.Lattice("Max" | "Min", (inner,)):
                return inner != ANY and self._is_comparable(inner)
            case ir.Lattice("Lex", parts):
                return all(map(self._is_totally_ordered_lattice, parts))
        return type_ == ir.Lattice("Bool")

    def _is_comparable(self, type_: ir.Type) -> bool:
        if isinstance(type_, ir.TupleOf):
            return type_ in self._opaque or all(map(self._is_comparable, type_.items))
        return isinstance(type_, ir.Plain) and type_.name in (*ORDERED, "Address", "Any")

    def _is_map(self, type_: ir.Type) -> bool:
        """Return whether a type is a map of chains that can be translated.

        `Bool` values are excluded, because a map drops False.  So are keys of `Any`, because a map
        treats 1 and True as one key.
        """
        match type_:
            case ir.Lattice("MapUnion", (key, ir.Lattice(name) as value)):
                return (
                    name != "Bool" and not has_any(key) and self._is_totally_ordered_lattice(value)
                )
        return False

    def _order_directions(self, type_: ir.Type, up: bool = True) -> Iterator[bool]:
        if isinstance(type_, ir.TupleOf) and type_ not in self._opaque:
            for item in type_.items:
                yield from self._order_directions(item, up)
        elif isinstance(type_, ir.Lattice) and type_.args:
            for item in type_.args:
                yield from self._order_directions(item, type_.name != "Min")
        else:
            yield up


def _is_set(type_: ir.Type) -> bool:
    """Return whether a type is a set without `Any`.  A set of `Any` treats 1 and True as equal."""
    return isinstance(type_, ir.Lattice) and type_.name == "SetUnion" and not has_any(type_)
