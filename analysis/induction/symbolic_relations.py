"""Collections as predicates: those that may hold any rows, and those that rules define.

A derived collection gets a name, and each half of its definition is an axiom of its own.  The
solver does much better with that than with definitions that are written out.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.analysis.induction.cardinalities import SymbolicCardinalities
from bloomish.analysis.induction.quantifiers import universal_formula
from bloomish.analysis.induction.sort_inference import (
    NODE_COLUMN,
    ColumnEncoding,
    Layout,
    Shape,
    flatten_sorts,
)
from bloomish.analysis.induction.step_axioms import StepTheory, TupleSet, positive_use
from bloomish.analysis.induction.value_translation import (
    MapLiteral,
    SetLiteral,
    SymbolicSet,
    UntranslatedValue,
    Value,
    ValueOperations,
    encode_constant,
    flatten_terms,
    nest_terms,
)
from bloomish.analysis.logic.smt_formulas import (
    Function,
    Term,
    all_equal,
    and_,
    equal,
    implies,
    not_,
    or_,
)
from bloomish.ir.text import type_text

Cell = Callable[[Sequence[Term]], Value]
"""Returns the value of a lattice column, given the terms of the plain columns."""


@dataclass(frozen=True)
class SymbolicRows:
    """The rows of a collection.  `has` takes the terms of the plain columns, which are its key."""

    layout: Layout
    has: Function
    cells: Mapping[int, Cell]

    def rows_at_node(self, node: Term) -> SymbolicRows:
        """Return the rows of one node, if the first column is the node."""

        def cell(place: int) -> Cell:
            return lambda key: self.cells[place]([node, *key])

        cells = {place - 1: cell(place) for place in self.cells}
        return SymbolicRows(self.layout[1:], lambda *key: self.has(node, *key), cells)


@dataclass(frozen=True, eq=False)
class RuleRows:
    """The rows of a rule: one row `values` for each choice of `variables` that satisfies `test`."""

    variables: Sequence[Term]
    test: Term
    values: Sequence[Value]
    bound: Mapping[str, Value] = field(default_factory=dict)
    """The values of the rule's variables."""

    def key(self, layout: Layout) -> list[Term]:
        """Return the terms of the plain columns."""
        pairs = zip(self.values, layout, strict=True)
        return flatten_terms([value for value, column in pairs if column.form == "plain"])

    def plain_column_case(self, layout: Layout) -> TupleSet:
        """Return the plain columns of the rows."""
        return TupleSet(self.variables, self.test, self.key(layout))


def hidden_column_value(column: ColumnEncoding) -> UntranslatedValue:
    """Return the value of a hidden column."""
    name = column.declared.name
    type_ = type_text(column.declared.type)
    return UntranslatedValue(f"the column `{name}` of type {type_}")


class RelationFactory:
    """Makes the relations of one step."""

    def __init__(self, theory: StepTheory) -> None:
        self.theory = theory
        self.values = ValueOperations(theory)
        self.sizes = SymbolicCardinalities(theory)

    def fresh_key_variables(self, layout: Layout) -> list[Term]:
        """Return new variables for the plain columns."""
        return self.theory.variables(
            flatten_sorts([column.shape for column in layout if column.form == "plain"])
        )

    def as_rule_rows(self, relation: SymbolicRows) -> RuleRows:
        """Return the rows of a relation, as if a rule copied them."""
        key = self.fresh_key_variables(relation.layout)
        terms = iter(key)
        values = [
            relation.cells[place](key)
            if place in relation.cells
            else nest_terms(column.shape, terms)
            for place, column in enumerate(relation.layout)
        ]
        return RuleRows(key, relation.has(*key), values)

    def arbitrary_relation(self, layout: Layout) -> SymbolicRows:
        """Return a relation that may hold any rows of its types."""
        theory = self.theory
        key = self.fresh_key_variables(layout)
        cells: dict[int, Cell] = {}
        for place, column in enumerate(layout):
            if column.form in ("chain", "container"):
                symbols = [
                    theory.new_function_symbol(key, sort) for sort in flatten_sorts(column.shape)
                ]
                cells[place] = _chain_cell(column.shape, symbols)
            elif column.form == "set":
                element = theory.variables(flatten_sorts(column.shape))
                cells[place] = self._set_cell(
                    column.shape, theory.new_function_symbol([*key, *element])
                )
            elif column.form == "hidden":
                cells[place] = _hidden_cell(column)
        relation = SymbolicRows(layout, theory.new_function_symbol(key), cells)
        rows = self.as_rule_rows(relation)
        for value, column in zip(rows.values, layout, strict=True):
            typed = and_(*self._enum_constraints(value, column.declared.type))
            theory.add_axiom(
                universal_formula(rows.variables, implies(rows.test, typed)),
                positive_use(relation.has),
            )
        return relation

    def _enum_constraints(self, value: Value, type_: ir.Type) -> Iterator[Term]:
        if isinstance(type_, ir.TupleOf) and isinstance(value, list):
            for pair in zip(value, type_.items, strict=True):
                yield from self._enum_constraints(*pair)
        elif isinstance(type_, ir.Plain) and type_.choices:
            yield self.values.contains(encode_constant(frozenset(type_.choices)), value)

    def arbitrary_relation_at_nodes(self, layout: Layout, roles: Sequence[str]) -> SymbolicRows:
        """Return a relation that may hold any rows at the nodes of some roles."""
        relation = self.arbitrary_relation((NODE_COLUMN, *layout))
        key = self.fresh_key_variables(relation.layout)
        is_node = or_(*(self.theory.role_predicate(role)(key[0]) for role in roles))
        self.theory.add_axiom(
            universal_formula(key, implies(relation.has(*key), is_node)), positive_use(relation.has)
        )
        return relation

    def one_row_per_key(self, relation: SymbolicRows) -> Term:
        """Return the formula that no two rows conflict."""
        plain = [column for column in relation.layout if column.form == "plain"]
        keyed = any(column.declared.key for column in plain if column is not NODE_COLUMN)
        merged = any(isinstance(column.declared.type, ir.Lattice) for column in plain)
        others = tuple(column for column in plain if (keyed or merged) and not column.declared.key)
        key = self.fresh_key_variables(tuple(plain[: len(plain) - len(others)]))
        first, second = self.fresh_key_variables(others), self.fresh_key_variables(others)
        both = and_(relation.has(*key, *first), relation.has(*key, *second))
        return universal_formula([*key, *first, *second], implies(both, all_equal(first, second)))

    def union(
        self, layout: Layout, parts: Sequence[RuleRows], remote: bool = False
    ) -> SymbolicRows:
        """Return the union of `parts`.  Rows with the same key merge their lattice columns."""
        keys = [part.plain_column_case(layout) for part in parts]
        has = self.theory.define_predicate(self.fresh_key_variables(layout), keys, remote)
        cells: dict[int, Cell] = {}
        for place, column in enumerate(layout):
            given = [(key, part.values[place]) for key, part in zip(keys, parts, strict=True)]
            if column.form == "chain":
                cells[place] = self._merged_chain_value(layout, has, column, given, remote)
            elif column.form == "container":
                cells[place] = self._merged_container_value(layout, has, column, given, remote)
            elif column.form == "set":
                elements = [
                    rows
                    for source in given
                    for rows in self._set_element_rows(column.shape, *source)
                ]
                like = [
                    *self.fresh_key_variables(layout),
                    *self.theory.variables(flatten_sorts(column.shape)),
                ]
                member = self.theory.define_predicate(like, elements, remote, lazy=True)
                cells[place] = self._set_cell(column.shape, member)
            elif column.form == "hidden":
                cells[place] = _hidden_cell(column)
        return SymbolicRows(layout, has, cells)

    def _merged_chain_value(
        self,
        layout: Layout,
        has: Function,
        column: ColumnEncoding,
        given: Sequence[tuple[TupleSet, Value]],
        remote: bool,
    ) -> Cell:
        """Return the merged value of a totally ordered lattice: the best of the given values.

        If the column has no directions in `rising`, the result is any one of the values.
        """
        theory = self.theory
        key = self.fresh_key_variables(layout)
        symbols = [theory.new_function_symbol(key, sort) for sort in flatten_sorts(column.shape)]
        cell = _chain_cell(column.shape, symbols)
        best = [*key, *flatten_terms(cell(key))]
        sources = (
            _extend_case(rows, given_value).membership_formula(best) for rows, given_value in given
        )
        laws = [universal_formula(key, implies(has(*key), or_(*sources)))]
        if column.rising:
            for rows, value in given:
                bounded = self._is_below(
                    flatten_terms(value), flatten_terms(cell(rows.terms)), column
                )
                laws.append(universal_formula(rows.variables, implies(rows.test, bounded)))
        for symbol in symbols:
            theory.add_axiom(and_(*laws), positive_use(symbol), remote=remote)
        return cell

    def _is_below(self, value: Sequence[Term], top: Sequence[Term], column: ColumnEncoding) -> Term:
        """Return the formula `value <= top` in the order of a totally ordered lattice."""
        pairs: list[tuple[Value, Value]] = [
            (mine, theirs) if up else (theirs, mine)
            for mine, theirs, up in zip(value, top, column.rising, strict=True)
        ]
        return self.values.lexicographic_less(pairs, or_equal=True)

    def _merged_container_value(
        self,
        layout: Layout,
        has: Function,
        column: ColumnEncoding,
        given: Sequence[tuple[TupleSet, Value]],
        remote: bool,
    ) -> Cell:
        """Return the merge of some maps or sets: all their keys, each with its best value."""
        theory = self.theory
        opaque = self.values.opaque
        key = self.fresh_key_variables(layout)
        (sort,) = flatten_sorts(column.shape)
        merge = theory.new_function_symbol(key, sort)
        laws = []
        sources = []
        for pair in given:
            for entry_case in self._map_entries(*pair):
                rows, inner, entry = entry_case
                merged = merge(*rows.terms)
                is_dominated = self._is_below(entry, opaque.map_value(merged, inner), column)
                laws.append(
                    universal_formula(
                        rows.variables,
                        implies(
                            rows.test, and_(opaque.membership_formula(merged, inner), is_dominated)
                        ),
                    )
                )
                sources.append(_extend_case(rows, [*inner, *entry]))
        merged = merge(*key)
        inner = flatten_terms(self.values.fresh_value(theory.sorts.key_sorts(sort)))
        wanted = [*key, *inner, *opaque.map_value(merged, inner)]
        was_given = or_(*(source.membership_formula(wanted) for source in sources))
        laws.append(
            universal_formula(
                [*key, *inner],
                implies(and_(has(*key), opaque.membership_formula(merged, inner)), was_given),
            )
        )
        # A set that merges with no other set keeps its value, and therefore its size.
        if len(given) == 1 and isinstance(given[0][1], Term) and not column.rising:
            source = _extend_case(*given[0])
            term, other = (theory.new_function_symbol(key, sort)(*key) for _ in range(2))
            has_two = and_(source.membership_formula([*key, other]), not_(equal(term, other)))
            alone = and_(source.membership_formula([*key, term]), or_(equal(term, merged), has_two))
            laws.append(universal_formula(key, implies(has(*key), alone)))
        for law in laws:
            theory.add_axiom(law, positive_use(merge), remote=remote)
        return lambda terms: merge(*terms)

    def _map_entries(
        self, rows: TupleSet, container: Value
    ) -> Iterator[tuple[TupleSet, list[Term], list[Term]]]:
        """Yield `(case, key, value)` for the entries of a map or set.

        `case` says for which of `rows` the entry exists.
        """
        if isinstance(container, MapLiteral):
            yield from (
                (rows, flatten_terms(key), flatten_terms(value)) for key, value in container.items
            )
            return
        (merged_map,) = flatten_terms(container)
        opaque = self.values.opaque
        key = flatten_terms(self.values.fresh_value(opaque.key_shape(merged_map)))
        test = and_(rows.test, opaque.membership_formula(merged_map, key))
        yield (
            TupleSet([*rows.variables, *key], test, rows.terms),
            key,
            opaque.map_value(merged_map, key),
        )

    def _set_element_rows(self, shape: Shape, key: TupleSet, set_: Value) -> Iterator[TupleSet]:
        """Yield the rows `(*key, element)` for the elements of a set."""
        if isinstance(set_, SetLiteral):
            yield from (_extend_case(key, item) for item in set_.items)
        else:
            element = self.values.fresh_value(shape)
            test = and_(key.test, self.values.contains(set_, element))
            yield _extend_case(
                TupleSet([*key.variables, *flatten_terms(element)], test, key.terms), element
            )

    def _set_cell(self, shape: Shape, member: Function) -> Cell:
        return lambda key: SymbolicSet(
            shape,
            lambda element: member(*key, *element),
            lambda: self.sizes.set_size(member, key, flatten_sorts(shape)),
        )


def _extend_case(case: TupleSet, value: Value) -> TupleSet:
    return replace(case, terms=[*case.terms, *flatten_terms(value)])


def _chain_cell(shape: Shape, symbols: Sequence[Function]) -> Cell:
    return lambda key: nest_terms(shape, (symbol(*key) for symbol in symbols))


def _hidden_cell(column: ColumnEncoding) -> Cell:
    return lambda key: hidden_column_value(column)
