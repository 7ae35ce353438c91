"""The values of rules as terms.

A bool is a formula.  Every other value is a number: each type has its own one-to-one numbering,
which keeps the order if the type is *ordered*.  Ints and floats are themselves.  A `Max`, `Min` or
`Bool` of an ordered type is its plain value, with a flag for the bottom, None.  An Enum is any str
or int.  The numbers of `Any`, `T | None` and lists keep the order in which aggregates sort.

Any other lattice value is the number of a set of *atoms*, and merging is the union of these sets.
The atoms of a set are its elements.  Those of a map are its keys, each with an atom of its value.
Every lattice has such atoms: the atoms of `x` can be all values that are not at or above `x`.
"""

from collections.abc import Callable, Hashable, Sequence
from decimal import Decimal
from fractions import Fraction
from functools import cache
from math import isfinite
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Sort,
    Term,
    Theory,
    all_equal,
    and_,
    apply_symbol,
    compare,
    equal,
    exists,
    forall,
    if_,
    implies,
    not_,
    numeral,
    or_,
)
from bloomish.checks.type_relations import ADDRESS, ANY, BOOL, BYTES, FLOAT, INT, STR
from bloomish.checks.type_relations import type_of_constant as type_of
from bloomish.ir.memoization import once_per_node
from bloomish.ir.scalars import BY_CLASS
from bloomish.lattices.builtin_lattice_types import expand_named_lattice, takes_none

INFINITY = 10**400
"""The number of the float `inf`: it is greater than every other float."""


class UnsupportedRule(Exception):
    """A rule that has no translation.  Nothing is proved about it."""


class SymbolicValue(NamedTuple):
    """A value whose `type` is a result of `carrier`.  If the formula `bottom` holds, it is None.

    If a rule builds a set or a map, `atoms` gives its atoms.  If a rule builds a tuple or a map,
    `items` has its items.
    """

    term: Term
    type: ir.Type
    bottom: Term = FALSE
    atoms: Callable[..., Term] | None = None
    items: tuple[SymbolicValue, ...] | None = None

    @property
    def is_ordered_non_null(self) -> bool:
        """Whether the value is never None, and is sorted like the number that encodes it."""
        return has_order_preserving_encoding(self.type) and self.bottom == FALSE


def has_order_preserving_encoding(type_: ir.Type) -> bool:
    """Return whether `==` and `<` on a type agree with the numbers that encode its values.

    That is not so for `Any`, where 1 equals 1.0.
    """
    if isinstance(type_, ir.TupleOf):
        return all(map(has_order_preserving_encoding, type_.items))
    return isinstance(type_, ir.Plain) and type_ != ANY and type_.of is None


def is_totally_ordered_lattice(type_: ir.Type) -> bool:
    """Return whether a type is a lattice whose values are plain ordered values."""
    named = isinstance(type_, ir.Lattice) and type_.name in ("Max", "Min", "Bool")
    return (
        named
        and isinstance(type_, ir.Lattice)
        and all(map(has_order_preserving_encoding, type_.args))
    )


@cache
def _plain_carrier(name: str) -> ir.Type:
    """Return the carrier of a plain type.  An address is numbered as a text."""
    return STR if name == ADDRESS.name else ir.Plain(name)


@once_per_node
def carrier(type_: ir.Type) -> ir.Type:
    """Return the type whose numbering the values of a column use."""
    if isinstance(type_, ir.Plain):
        if type_.of is not None:
            return ir.Plain(type_.name, carrier(type_.of))
        return _plain_carrier(type_.name)
    if isinstance(type_, ir.TupleOf):
        return ir.TupleOf(tuple(map(_nested_carrier, type_.items)))
    if is_totally_ordered_lattice(type_):
        return carrier(type_.args[0]) if type_.args else BOOL
    core = expand_named_lattice(type_)
    return ir.Lattice(core.name, tuple(map(_nested_carrier, core.args)))


def _nested_carrier(type_: ir.Type) -> ir.Type:
    """Return the carrier of a part of a value.  There, a `Max` or `Min` stays a lattice."""
    if isinstance(type_, ir.Lattice) and is_totally_ordered_lattice(type_):
        return ir.Lattice(type_.name, tuple(map(carrier, type_.args)))
    return carrier(type_)


def lattice_arguments(type_: ir.Type, name: str) -> tuple[ir.Type, ...]:
    """Return the type arguments of `type_` if it is the lattice `name`; otherwise return ().

    `name` is "SetUnion" or "MapUnion".  The elements or keys must be of an ordered type other than
    bool.  Sets and maps are encoded as real numbers, and different numbers must mean different
    values.  That needs infinitely many possible elements.
    """
    if (
        isinstance(type_, ir.Lattice)
        and type_.name == name
        and has_order_preserving_encoding(type_.args[0])
    ):
        return type_.args if type_.args[0] != BOOL else ()
    return ()


class ValueEncoder:
    """Makes and compares values.  `integer_sort` is the sort of ints."""

    def __init__(self, theory: Theory, integer_sort: Sort) -> None:
        self.theory = theory
        self.integer_sort = integer_sort
        self.marks: set[ir.LatticeDecl] = set()
        """The user's lattices whose `monotone` marks some axiom relies on."""
        self._totals: list[tuple[Callable[..., Term], Sequence[Sort]]] = []

    def sort_of_type(self, type_: ir.Type) -> Sort:
        """Return the sort of the terms of a type."""
        plain = carrier(type_)
        return "Bool" if plain == BOOL else self.integer_sort if plain == INT else "Real"

    def arbitrary_value(
        self, type_: ir.Type, make: Callable[[Sort], Term], bottom: bool = True
    ) -> SymbolicValue:
        """Return an arbitrary value of a column, made of terms from `make`.

        The value may be None only if `bottom` is set.
        """
        optional = bottom and is_totally_ordered_lattice(type_) and type_ != ir.Lattice("Bool")
        return SymbolicValue(
            make(self.sort_of_type(type_)), carrier(type_), make("Bool") if optional else FALSE
        )

    def uninterpreted_value(
        self, name: Hashable, args: Sequence[Term], type_: ir.Type, bottom: bool = True
    ) -> SymbolicValue:
        """Return an arbitrary value of a column that depends only on a name and on these terms."""
        parts = iter(range(2))
        return self.arbitrary_value(
            type_, lambda sort: self.theory.unknown((name, next(parts)), args, sort), bottom
        )

    def encode_constant(self, value: object, type_: ir.Type) -> SymbolicValue:
        """Return a constant as a value of a column."""
        plain = carrier(type_)
        kind = type(value)
        if value is None and is_totally_ordered_lattice(type_):
            return SymbolicValue(self._none_placeholder(self.sort_of_type(plain)), plain, TRUE)
        if isinstance(value, (str, bytes)) and plain == (STR if kind is str else BYTES):
            return SymbolicValue(self.theory.encode_string(value), plain)
        if isinstance(value, bool) and plain == BOOL:
            return SymbolicValue(TRUE if value else FALSE, plain)
        if isinstance(value, int) and kind is int and plain == INT:
            return SymbolicValue(numeral(value, self.integer_sort), plain)
        if isinstance(value, (int, float)) and kind is not bool and plain == FLOAT:
            exact = Fraction(float(value)) if isfinite(value) else INFINITY * (2 * (value > 0) - 1)
            return SymbolicValue(numeral(exact), plain)
        scalar = BY_CLASS.get(Decimal if kind is int else kind)
        if scalar is not None and plain == ir.Plain(scalar.name):
            return SymbolicValue(numeral(Fraction(scalar.to_number(value))), plain)
        if (
            isinstance(value, tuple)
            and isinstance(plain, ir.TupleOf)
            and has_order_preserving_encoding(plain)
        ):
            if len(value) == len(plain.items):
                return self.make_tuple([*map(self.encode_constant, value, plain.items)])
        if isinstance(value, frozenset) and (element := lattice_arguments(plain, "SetUnion")):
            return self.make_set(
                [self.encode_constant(member, element[0]) for member in sorted(value)], plain
            )
        if plain == ANY and has_order_preserving_encoding(own := type_of(value)):
            return self.cast_to_column(self.encode_constant(value, own), ANY)
        if has_order_preserving_encoding(plain):
            raise UnsupportedRule(f"{value!r} does not fit its column")
        return SymbolicValue(
            self.theory.unknown(("constant", repr(value), plain), (), "Real"), plain
        )

    def make_tuple(self, items: Sequence[SymbolicValue]) -> SymbolicValue:
        """Return the tuple of `items`.  It is unknown unless each item `is_ordered_non_null`."""
        if not all(item.is_ordered_non_null for item in items):
            return self.unknown_result("tuple", items, ANY)
        type_ = ir.TupleOf(tuple(item.type for item in items))
        term = self._apply_injection(type_, [item.term for item in items])
        return SymbolicValue(term, type_, items=tuple(items))

    def tuple_item(self, container: SymbolicValue, place: int) -> SymbolicValue:
        """Return an item of a tuple of an ordered type."""
        assert isinstance(container.type, ir.TupleOf)
        if container.items is not None:
            return container.items[place]
        type_ = container.type.items[place]
        term = self.theory.unknown(
            (container.type, place), [container.term], self.sort_of_type(type_)
        )
        return SymbolicValue(term, type_, container.bottom)

    def _apply_injection(self, key: Hashable, args: Sequence[Term]) -> Term:
        """Apply the unknown injective function that `key` names to `args`."""
        theory = self.theory
        if theory.is_first_use(key):
            xs = theory.variables(arg.sort for arg in args)
            made = theory.unknown(key, xs, "Real")
            back = [
                theory.unknown((key, place), [made], term.sort) for place, term in enumerate(xs)
            ]
            theory.assume_axiom(forall(xs, all_equal(back, xs), [made]))
        return theory.unknown(key, args, "Real")

    def _none_placeholder(self, sort: Sort) -> Term:
        """Return the term that stands in for None."""
        return FALSE if sort == "Bool" else numeral(0, sort)

    def terms(self, value: SymbolicValue) -> list[Term]:
        """Return terms that identify a value: they are equal exactly if the values are equal."""
        if value.bottom == FALSE:
            return [value.term]
        return [
            if_(value.bottom, self._none_placeholder(value.term.sort), value.term),
            value.bottom,
        ]

    def unknown_result(
        self, name: Hashable, args: Sequence[SymbolicValue], type_: ir.Type, bottom: bool = False
    ) -> SymbolicValue:
        """Return the result of an unknown function.  With `bottom`, the result may be None."""
        key = (name, type_, *(arg.type for arg in args))
        terms = [term for arg in args for term in self.terms(arg)]
        # Add to the key which arguments can be None, so that one key always means one function.
        key += tuple(arg.bottom == FALSE for arg in args)
        for place, arg in enumerate(args):
            if isinstance(arg.type, ir.Lattice) and self.theory.is_first_use((key, place)):
                self._add_extensionality_axiom(
                    key, terms, terms.index(self.terms(arg)[0]), arg.type, type_
                )
        none = self.theory.unknown((key, "bottom"), terms, "Bool") if bottom else FALSE
        return SymbolicValue(
            self.theory.unknown(key, terms, self.sort_of_type(type_)), carrier(type_), none
        )

    def _add_extensionality_axiom(
        self, key: Hashable, args: Sequence[Term], place: int, lattice: ir.Type, result: ir.Type
    ) -> None:
        """Add the axiom that two lattice values with the same atoms are equal.

        It applies to the values that are passed as argument `place` of the function `key`.
        """
        xs, ys = (self.theory.variables(arg.sort for arg in args) for _ in "xy")
        alike = self.identity_formula(
            SymbolicValue(xs[place], lattice), SymbolicValue(ys[place], lattice)
        )
        trigger = [self.theory.unknown(key, zs, self.sort_of_type(result)) for zs in (xs, ys)]
        self.theory.assume_axiom(
            forall(xs + ys, implies(alike, equal(xs[place], ys[place])), trigger)
        )

    def cast_to_column(self, value: SymbolicValue, type_: ir.Type) -> SymbolicValue:
        """Return a value as a column of this type holds it."""
        plain = carrier(type_)
        if value.type == plain:
            return value
        if plain == ANY and value.is_ordered_non_null:
            return SymbolicValue(self._apply_injection(("any", value.type), [value.term]), ANY)
        optional = not takes_none(plain)
        return self.unknown_result(
            "cast", [value], plain, bottom=optional and not value.is_ordered_non_null
        )

    def identity_formula(self, left: SymbolicValue, right: SymbolicValue) -> Term:
        """Return the formula that two values are identical, as a join compares them."""
        if left.type != right.type:
            left, right = self.cast_to_column(left, ANY), self.cast_to_column(right, ANY)
        if isinstance(left.type, ir.Lattice) and left.term != right.term:
            atom = self.theory.variables(self.atom_sorts(left.type))
            has = (self.has_atom(value, left.type, atom) for value in (left, right))
            return forall(atom, equal(*has))
        alike = equal(left.term, right.term)
        if (
            left.items is not None
            and right.items is not None
            and has_order_preserving_encoding(left.type)
        ):
            alike = and_(*map(self.identity_formula, left.items, right.items))
        return and_(equal(left.bottom, right.bottom), or_(left.bottom, alike))

    # ------------------------------------------------------------------ lattices

    def atom_sorts(self, type_: ir.Type) -> list[Sort]:
        """Return the sorts of the terms that name one atom of a lattice."""
        if is_totally_ordered_lattice(type_) and isinstance(type_, ir.Lattice):
            return [self.sort_of_type(arg) for arg in type_.args]
        if entry := lattice_arguments(carrier(type_), "MapUnion"):
            return [self.sort_of_type(entry[0]), *self.atom_sorts(entry[1])]
        return [
            self.sort_of_type(part) for part in lattice_arguments(carrier(type_), "SetUnion")
        ] or ["Real"]

    def has_atom(self, value: SymbolicValue, type_: ir.Type, atom: Sequence[Term]) -> Term:
        """Return the formula that a value of a lattice has an atom.

        A `Max` has all numbers up to its own.
        """
        if value.atoms is not None:
            return value.atoms(*atom)
        if is_totally_ordered_lattice(type_) and isinstance(type_, ir.Lattice):
            order = ">=" if type_.name == "Max" else "<="
            return and_(
                not_(value.bottom), compare(order, value.term, *atom) if atom else value.term
            )
        if entry := lattice_arguments(value.type, "MapUnion"):
            return self.has_atom(self.map_lookup(value, atom[0]), entry[1], atom[1:])
        key = "in" if lattice_arguments(value.type, "SetUnion") else ("atom", value.type)
        return self.theory.unknown(key, [value.term, *atom], "Bool")

    def leq_formula(self, low: SymbolicValue, high: SymbolicValue, type_: ir.Type) -> Term:
        """Return the formula `low <= high` in a lattice: `high` has each atom of `low`."""
        atom = self.theory.variables(self.atom_sorts(type_))
        return forall(atom, implies(*(self.has_atom(value, type_, atom) for value in (low, high))))

    def is_bottom(self, value: SymbolicValue, type_: ir.Type) -> Term:
        """Return the formula that a value of a lattice has no atom."""
        if is_totally_ordered_lattice(type_) and type_ != ir.Lattice("Bool"):
            return value.bottom
        atom = self.theory.variables(self.atom_sorts(type_))
        return not_(exists(atom, self.has_atom(value, type_, atom)))

    def map_lookup(self, container: SymbolicValue, key: Term) -> SymbolicValue:
        """Return the value of a key in a map, which is the bottom if the key is missing."""
        type_ = lattice_arguments(container.type, "MapUnion")[1]
        return self.uninterpreted_value(("at", container.type), [container.term, key], type_)

    def make_set(self, elements: Sequence[SymbolicValue], type_: ir.Type) -> SymbolicValue:
        """Return the set that has just these elements."""
        name = self.unknown_result("set", elements, type_)
        return name._replace(
            atoms=lambda atom: or_(*(equal(atom, element.term) for element in elements))
        )

    def aggregate_total(self, name: Hashable, bag: Term, sorts: Sequence[Sort]) -> Term:
        """Return a total of `bag`, which is a finite set of tuples.

        If `name` is "size", the total is the number of tuples.  If it is "sum", the total is the
        sum of their last items, which are ints.  Any other `name` stands for a sum with rounding.
        """
        theory = self.theory
        total = theory.declare_function(["Real"], self.integer_sort, (name, *sorts))
        if theory.is_first_use((name, *sorts)):
            self._totals += [(total, sorts)] if name in ("size", "sum") else []
            i, j = theory.variables(["Real", "Real"])
            w = theory.variables(sorts)
            in_i, in_j = (theory.unknown("in", [term, *w], "Bool") for term in (i, j))
            zero = numeral(0, self.integer_sort)
            term = numeral(1, self.integer_sort)
            lost = and_(in_i, not_(in_j))
            both = [total(i), total(j)]
            theory.assume_axiom(forall([i], or_(equal(total(i), zero), exists(w, in_i)), both[:1]))
            if name == "size":
                grown = compare(
                    "<=", apply_symbol("+", total(i), term, sort=self.integer_sort), total(j)
                )
                theory.assume_axiom(forall([i, j], or_(equal(i, j), grown, exists(w, lost)), both))
                trigger = [in_i, total(i)] if self.integer_sort == "Real" else []
                theory.assume_axiom(
                    forall([i, *w], implies(in_i, compare(">=", total(i), term)), trigger)
                )
            else:
                falls = or_(lost, and_(in_j, not_(in_i), compare("<", w[-1], zero)))
                theory.assume_axiom(
                    forall([i, j], or_(compare("<=", *both), exists(w, falls)), both)
                )
                differ = exists(w, not_(equal(in_i, in_j)))
                theory.assume_axiom(forall([i, j], or_(equal(i, j), differ), both))
        return total(bag)

    def add_singleton_axioms(self) -> None:
        """State that a set without two different elements has a size of at most 1."""
        theory = self.theory
        for total, sorts in self._totals:
            if total is theory.declare_function(["Real"], self.integer_sort, ("size", *sorts)):
                i = theory.new_variable()
                v = theory.variables(sorts)
                w = theory.variables(sorts)
                both = (theory.unknown("in", [i, *candidate], "Bool") for candidate in (v, w))
                has_two = exists(v + w, and_(*both, not_(all_equal(v, w))))
                small = compare("<=", total(i), numeral(1, self.integer_sort))
                theory.assume_axiom(forall([i], or_(small, has_two), [total(i)]))

    def add_disjoint_union_axioms(self) -> None:
        """State that the totals of two disjoint sets add up to the total of their union."""
        theory = self.theory
        while self._totals:
            total, sorts = self._totals.pop()
            sets = theory.variables(["Real"] * 3)
            w = theory.variables(sorts)
            in_i, in_j, in_both = (theory.unknown("in", [term, *w], "Bool") for term in sets)
            other = exists(w, or_(and_(in_i, in_j), not_(equal(in_both, or_(in_i, in_j)))))
            i, j, both = map(total, sets)
            adds = equal(apply_symbol("+", i, j, sort=self.integer_sort), both)
            theory.assume_axiom(forall(sets, or_(adds, other), [i, j, both]))
