"""Reads rows from a partial model, as text.

Such a model has a value only for the terms that the solver has looked at.  An element of a sort
stands in a term under the name that the solver has given it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from bloomish import ir
from bloomish.analysis.induction.quantifiers import Tree, parse_term
from bloomish.analysis.induction.sort_inference import NODE, Shape, flatten_sorts
from bloomish.analysis.induction.symbolic_relations import SymbolicRows
from bloomish.analysis.induction.transition_relation import Transition
from bloomish.analysis.induction.value_translation import (
    NUMERIC,
    Constant,
    SymbolicSet,
    Value,
    nest_terms,
)
from bloomish.analysis.logic.induction_solver import Points
from bloomish.analysis.logic.smt_formulas import FALSE, TRUE, Function, Term
from bloomish.ir.text import value_text

OPEN = "_"
"""Stands for a value that the solver has not chosen."""
BLANK = "?"
"""A placeholder for an argument whose values are to be looked up in the model."""


class PartialModelReader:
    """Names the values of one partial model.  `roles` has the nodes that were named so far."""

    def __init__(self, transition: Transition, points: Points) -> None:
        self._theory = transition.theory
        self._sorts = transition.system.sorts
        self._values = transition.relations.values
        self._points = points
        self._elements = {
            element
            for table in points.values()
            for arguments, result in table.items()
            for element in (*arguments, result)
        }
        self.roles: dict[str, list[str]] = {role: [] for role in transition.system.roles}
        self._numbered: defaultdict[str, list[str]] = defaultdict(list)
        self._names = {
            self._model_element(symbol()): value_text(value)
            for literals in self._theory.literals.values()
            for value, symbol in literals.items()
        } | {TRUE.text: "True", FALSE.text: "False", OPEN: OPEN}

    def rows(self, relation: SymbolicRows) -> Iterator[list[str]]:
        """Yield the rows that a relation is known to have."""
        layout = relation.layout
        cells = relation.cells
        plain = [column.shape for column in layout if column.form == "plain"]
        for key in self._true_arguments(relation.has, plain):
            terms = iter(key)
            yield [
                self.value_text(
                    cells[place](key) if place in cells else nest_terms(column.shape, terms)
                )
                for place, column in enumerate(layout)
            ]

    def value_text(self, value: Value) -> str:
        """Return a value as people read it."""
        if isinstance(value, list):
            return f"({', '.join(map(self.value_text, value))})"
        if isinstance(value, SymbolicSet):
            found = self._true_arguments(lambda *terms: value.has(terms), value.shape)
            return _set_text(
                self.value_text(nest_terms(value.shape, iter(arguments))) for arguments in found
            )
        if not isinstance(value, Term):
            return value_text(value.value) if isinstance(value, Constant) else OPEN
        element = self._model_element(value)
        if element not in self._names and value.sort not in NUMERIC:
            self._names[element] = OPEN  # a value may seem to contain itself
            self._names[element] = self._describe_term(Term(element, value.sort))
        return self._names.get(element, element)

    # --------------------------------------------------------------------- terms

    def _model_element(self, term: Term) -> str:
        return self._evaluate_tree(parse_term(term.text))

    def _evaluate_tree(self, tree: Tree) -> str:
        match tree:
            case str() if tree in self._elements or tree in (TRUE.text, FALSE.text):
                return tree
            case ["ite", test, then, otherwise]:
                return self._evaluate_tree(
                    then if self._evaluate_tree(test) == TRUE.text else otherwise
                )
            case ["=", left, right]:
                return (
                    TRUE
                    if self._evaluate_tree(left) == self._evaluate_tree(right) != OPEN
                    else FALSE
                ).text
        symbol, *arguments = [tree] if isinstance(tree, str) else tree
        return self._points.get(str(symbol), {}).get(
            tuple(map(self._evaluate_tree, arguments)), OPEN
        )

    def _true_arguments(self, predicate: Function, shape: Shape) -> list[list[Term]]:
        """Return the arguments for which a predicate is known to hold."""
        sorts = flatten_sorts(shape)
        pattern = parse_term(predicate(*(Term(BLANK, sort) for sort in sorts)).text)
        symbol, *places = [pattern] if isinstance(pattern, str) else pattern
        keys = dict.fromkeys(
            tuple(
                argument
                for argument, place in zip(arguments, places, strict=True)
                if place == BLANK
            )
            for arguments in self._points.get(str(symbol), {})
        )
        found = (list(map(Term, key, sorts)) for key in keys)
        return [key for key in found if self._model_element(predicate(*key)) == TRUE.text]

    # --------------------------------------------------------------------- names

    def _describe_term(self, term: Term) -> str:
        kind = self._sorts.kind(term.sort)
        type_ = self._sorts.type_of(term.sort)
        if term.sort == NODE:
            return self._node_name(term)
        if kind == "int" and (rank := self._rank(term)) is not None:
            return str(rank)
        if isinstance(type_, ir.TupleOf):
            fields = self._values.unpack_record(term)
            assert isinstance(fields, list)
            names = type_.fields or [str(place) for place in range(len(fields))]
            known = self._known_parts_text(zip(names, fields, strict=True))
            return self._placeholder_name(type_.record or "tuple", term) + known
        if type_ is None and kind != "Any":
            return self._placeholder_name(kind, term)
        name = self._placeholder_name(kind, term) if type_ is None else self._container_text(term)
        return name + self._known_parts_text([("size", self._values.opaque.size(term))])

    def _node_name(self, term: Term) -> str:
        for role, nodes in self.roles.items():
            if self._model_element(self._theory.role_predicate(role)(term)) == TRUE.text:
                nodes.append(f"{role}-{len(nodes)}")
                return nodes[-1]
        return self._placeholder_name("Address", term)

    def _container_text(self, term: Term) -> str:
        opaque = self._values.opaque
        keys = self._sorts.key_sorts(term.sort)
        entries = self._sorts.map_value_sorts(term.sort)
        return _set_text(
            self.value_text(nest_terms(keys, iter(key)))
            + (
                f": {self.value_text(nest_terms(entries, iter(opaque.map_value(term, key))))}"
                if entries
                else ""
            )
            for key in self._true_arguments(lambda *key: opaque.membership_formula(term, key), keys)
        )

    def _known_parts_text(self, parts: Iterable[tuple[str, Value]]) -> str:
        """Return, in parentheses, the parts of a value that the solver has chosen."""
        texts = [
            f"{name}={text}" for name, part in parts if (text := self.value_text(part)) != OPEN
        ]
        return f"({', '.join(texts)})" if texts else ""

    def _rank(self, term: Term) -> int | None:
        rank = self._theory.ranks.get(term.sort)
        return (
            None if rank is None or (text := self._model_element(rank(term))) == OPEN else int(text)
        )

    def _placeholder_name(self, type_: str, term: Term) -> str:
        """Return a name such as `str#2` for a value.

        Values that the model has ordered get the first numbers, in ascending order.
        """
        numbered = self._numbered[type_]
        if term.text not in numbered and (rank := self._theory.ranks.get(term.sort)):
            ranks = self._points.get(rank().text, {})
            in_order = sorted(ranks, key=lambda key: int(ranks[key]))
            numbered += [element for (element,) in in_order if element not in numbered]
        if term.text not in numbered:
            numbered.append(term.text)
        return f"{type_}#{numbered.index(term.text) + 1}"


def _set_text(items: Iterable[str]) -> str:
    return f"{{{', '.join(sorted(items))}}}"
