"""Values that are taken as a whole: `Any`, maps, and the records and sets that `opaque` names.

Each such type is one sort.  Fields, elements and sizes are functions on that sort, which mean the
same in every rule, at every node, and in the claims.  No law says that two values with the same
parts are one value, so proofs cannot use that.

A theory with bounds has too few values for all tuples.  It leaves out the laws that need all
tuples.  That is safe, because the evaluator replays each counterexample.
"""

from collections.abc import Hashable, Sequence

from bloomish.analysis.induction.quantifiers import existential_formula, universal_formula
from bloomish.analysis.induction.sort_inference import NODE, Shape, flatten_sorts
from bloomish.analysis.induction.step_axioms import StepTheory, positive_use
from bloomish.analysis.logic.smt_formulas import (
    Function,
    Sort,
    Term,
    all_equal,
    and_,
    apply_symbol,
    compare,
    equal,
    forall,
    implies,
    not_,
    numeral,
    or_,
)

TAGS = {"bool": -1, "int": -2, "float": -3, "str": -4}
"""A tag for each kind of value in an `Any`.  No value has two kinds.  The tag of a tuple is its
length."""


class OpaqueValues:
    """The symbols and the laws of opaque values, in one theory."""

    def __init__(self, theory: StepTheory) -> None:
        self._theory = theory
        self._sorts = theory.sorts
        self._places: dict[Term, int] = {}
        """Maps each term that is an item of an `Any` tuple to its index in that tuple."""
        self._node_places: dict[int | None, None] = {}
        """The indices of the tuple items that rules read as an address.  None means that a rule
        reads the whole value as an address."""

    def _function_symbol(self, key: Hashable, sorts: Sequence[Sort], result: Sort) -> Function:
        return self._theory.declare_function(sorts, result, key=("opaque", key))

    def _construct_value(
        self, key: Hashable, terms: Sequence[Term], parts: Sequence[Function], sort: Sort
    ) -> Term:
        """Return the opaque value that consists of `terms`, such as a record or a tuple.

        `parts` are its accessor functions, one for each term.
        """
        theory = self._theory
        sorts = [term.sort for term in terms]
        make = self._function_symbol(key, sorts, sort)
        if theory.bounds is None and theory.is_first_use(("opaque", key, sort, *sorts)):
            items = theory.variables(sorts)
            made = make(*items)
            law = all_equal([part(made) for part in parts], items)
            if isinstance(key, int):
                law = and_(
                    law,
                    equal(self._function_symbol("tag", [sort], "Int")(made), numeral(key, "Int")),
                )
            theory.add_axiom(forall(items, law, [made]), positive_use(make))
        return make(*terms)

    # ------------------------------------------------------------------- records

    def field_symbols(self, sort: Sort) -> list[Function]:
        """Return the functions that give the terms of a record, from left to right."""
        fields = flatten_sorts(self._sorts.field_sorts(sort))
        return [
            self._function_symbol(("field", at), [sort], field_sort)
            for at, field_sort in enumerate(fields)
        ]

    def make_record(self, sort: Sort, terms: Sequence[Term]) -> Term:
        """Return the record that consists of these terms."""
        return self._construct_value("record", terms, self.field_symbols(sort), sort)

    # ----------------------------------------------------------------------- Any

    def _item_symbol(self, place: int) -> Function:
        return self._function_symbol(("item", place), [self._sorts.any_sort], self._sorts.any_sort)

    def tuple_item(self, container: Term, place: int) -> Term:
        """Return an item of an `Any` that is a tuple."""
        item = self._item_symbol(place)(container)
        self._places[item] = place
        return item

    def make_tuple(self, items: Sequence[Term]) -> Term:
        """Return the tuple of `items` as a value of type `Any`."""
        parts = [self._item_symbol(place) for place in range(len(items))]
        made = self._construct_value(len(items), items, parts, self._sorts.any_sort)
        if not items and self._theory.is_first_use(("opaque", "empty")):
            item = self._theory.new_variable(made.sort)
            self._theory.add_axiom(
                universal_formula([item], not_(self.membership_formula(made, [item]))),
                (made.text, True),
            )
        return made

    def _cast_symbol(self, sort: Sort) -> Function:
        return self._function_symbol("read", [self._sorts.any_sort], sort)

    def as_any(self, term: Term) -> Term:
        """Return a value of another sort as an `Any`."""
        is_whole = self._sorts.type_of(term.sort) is not None
        key = "whole" if is_whole else TAGS.get(self._sorts.kind(term.sort), "other")
        return self._construct_value(
            key, [term], [self._cast_symbol(term.sort)], self._sorts.any_sort
        )

    def cast_from_any(self, term: Term, sort: Sort) -> Term:
        """Return an `Any` as a value of a sort.  If it has another type, the tick fails."""
        if sort == NODE:
            self._node_places[self._places.get(term)] = None
        return self._cast_symbol(sort)(term)

    # -------------------------------------------------------------- sets and maps

    def key_shape(self, container: Term) -> Shape:
        """Return the sorts of the elements of a set or an `Any`, or of the keys of a map."""
        sorts = self._sorts
        return (
            sorts.any_sort if container.sort == sorts.any_sort else sorts.key_sorts(container.sort)
        )

    def membership_formula(self, container: Term, key: Sequence[Term]) -> Term:
        """Return the formula that a set or an `Any` has an element, or that a map has a key."""
        return self._theory.unknown(("opaque", "has"), [container, *key], "Bool")

    def map_value(self, container: Term, key: Sequence[Term]) -> list[Term]:
        """Return the terms of the value that a map has for a key.  A set has none."""
        sorts = enumerate(flatten_sorts(self._sorts.map_value_sorts(container.sort)))
        return [self._theory.unknown(("opaque", at), [container, *key], sort) for at, sort in sorts]

    def _size_symbol(self, sort: Sort) -> Function:
        return self._function_symbol("size", [sort], "Int")

    def size(self, container: Term) -> Term:
        """Return the size of a set, a map or an `Any`."""
        return self._size_symbol(container.sort)(container)

    def assert_quorum_intersection(self, sort: Sort) -> None:
        """State that two sets of nodes intersect if their sizes add up to more than a roster's.

        Here the roster is a list of members, of type `Any`.  The law does not apply if one of the
        sets has a node that is not in the list.  Each member names at most one node: the one in the
        item that rules read as an address.
        """
        theory = self._theory
        any_ = self._sorts.any_sort
        for place in self._node_places:
            term, other, members, member, node = theory.variables([sort, sort, any_, any_, NODE])
            named = self._cast_symbol(NODE)(
                member if place is None else self.tuple_item(member, place)
            )
            stranger = universal_formula(
                [member], not_(and_(self.membership_formula(members, [member]), equal(named, node)))
            )
            inside = [self.membership_formula(term, [node]), self.membership_formula(other, [node])]
            witness = existential_formula([node], or_(and_(*inside), and_(or_(*inside), stranger)))
            sizes = [self.size(term), self.size(other), self.size(members)]
            larger = compare(">", apply_symbol("+", *sizes[:2], sort="Int"), sizes[2])
            law = forall([term, other, members], implies(larger, witness), sizes)
            uses = [positive_use(self._size_symbol(sort)), positive_use(self._size_symbol(any_))]
            theory.add_axiom(law, *uses, remote=True)
