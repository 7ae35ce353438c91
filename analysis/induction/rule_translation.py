"""The rows that one rule derives, as a formula.

If a condition has no translation, any subset of the matches may pass it.  If a column of the head
has no translation, it may get any value.  In the worst case, the rule may derive any rows.

A set in a column of `Any` arrives as a tuple.  So if rules or facts may put a set there, the prover
assumes that the channel may carry any rows.  Give such a column a type.  The prover takes for
granted that no input has a set in `Any`.
"""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import replace
from functools import partial

from bloomish import ir
from bloomish.analysis.induction.expression_translation import ExpressionTranslator
from bloomish.analysis.induction.function_contracts import ContractedFunctions
from bloomish.analysis.induction.proof_result import TranslationGap
from bloomish.analysis.induction.quantifiers import (
    existential_formula,
    symbol_polarities,
    universal_formula,
)
from bloomish.analysis.induction.sort_inference import (
    ANY,
    ColumnEncoding,
    Layout,
    Shape,
    Untranslatable,
    flatten_sorts,
)
from bloomish.analysis.induction.step_axioms import TupleSet
from bloomish.analysis.induction.symbolic_relations import (
    RelationFactory,
    RuleRows,
    SymbolicRows,
    hidden_column_value,
)
from bloomish.analysis.induction.value_translation import (
    NUMERIC,
    MapLiteral,
    SetLiteral,
    SymbolicSet,
    UntranslatedValue,
    Value,
    flatten_terms,
    nest_terms,
)
from bloomish.analysis.logic.smt_formulas import TRUE, Sort, Term, and_, equal, implies, not_
from bloomish.ir.variable_binding import Names, as_assignment, evaluation_order, generated_variables
from bloomish.notation.elaborate import Compiled


def arbitrary_rows(relations: RelationFactory, layout: Layout, gap: TranslationGap) -> RuleRows:
    """Return arbitrary rows, for a rule without a translation.

    Their lattice columns may even hold the bottom value.
    """
    relation = arbitrary_relation(relations, layout)
    relations.theory.gaps[relation.has().text] = gap
    return relations.as_rule_rows(relation)


def arbitrary_relation(relations: RelationFactory, layout: Layout) -> SymbolicRows:
    """Return the relation of `arbitrary_rows`."""
    for column in filter(_cannot_encode_bottom, layout):
        relations.theory.sorts.hide_column(column)
    return relations.arbitrary_relation(layout)


def _cannot_encode_bottom(column: ColumnEncoding) -> bool:
    """Return whether a column is a lattice whose translation cannot express the bottom value."""
    type_ = column.declared.type
    return isinstance(type_, ir.Lattice) and type_.name != "SetUnion" and column.form != "hidden"


def _tuple_shape(expr: ir.Expr | None, variable: ir.Expr) -> Hashable:
    """Return the shape of a tuple of constants and `variable`, ignoring the variable's name."""
    match expr:
        case ir.Var() if expr == variable:
            return "variable"
        case ir.Const(value):
            return "constant", repr(value)
        case ir.TupleExpr(items):
            return "tuple", *(_tuple_shape(item, variable) for item in items)
    raise Untranslatable("`collect`")


def _atoms_first_sort_key(body: Sequence[ir.Literal], place: int, bound: Names) -> bool:
    """Rank the literals of a body, so that `x == 1` comes after an atom that also binds `x`.

    The atom must bind `x`, because its row may hold 1.0 where the equality has 1.
    """
    assignment = as_assignment(body[place], bound)
    return assignment is None or not any(
        assignment[0] in generated_variables(literal) for literal in body
    )


class RuleTranslator:
    """Translates one rule.  `read` returns the rows of a collection."""

    def __init__(
        self,
        relations: RelationFactory,
        calls: ContractedFunctions,
        source: Compiled,
        rule: ir.Rule,
        read: Callable[[str], SymbolicRows],
        here: Term | None,
    ) -> None:
        self._relations = relations
        self._theory = relations.theory
        self._values = relations.values
        self._expressions = ExpressionTranslator(
            relations.values, relations.sizes, calls, source, rule, here
        )
        self._rosters = {
            collection.name: collection.role
            for collection in source.program.collections
            if collection.kind == "roster"
        }
        self._channels = {
            collection.name
            for collection in source.program.collections
            if collection.kind == "channel"
        }
        self._rule = rule
        self._read = read
        self._here = here
        self._bound: dict[str, Value] = {}
        self._variables: list[Term] = []
        """The variables whose values distinguish the matches."""
        self._tests: list[Term] = []
        self._missing: list[str] = []
        """The features without a translation that may exclude a match."""
        self._boxes: list[tuple[Term, Term]] = []
        """Terms that stand for computed ints, each with the formula that equates it with its
        int."""
        self._has_hidden_rows = False

    def head_rows(self, layout: Layout, also: Sequence[ir.Literal] = ()) -> RuleRows:
        """Return the rows of the head.  `also` are further literals of the body."""
        try:
            body = (*self._rule.body, *also)
            for place in evaluation_order(body, partial(_atoms_first_sort_key, body)):
                self._translate_literal(body[place])
            if any(isinstance(arg, ir.Aggregate) and not arg.kind.ranks for arg in self._rule.args):
                return self._aggregate_rows(layout)
            return self._done(
                [self._head_value(*at) for at in zip(self._rule.args, layout, strict=True)]
            )
        except Untranslatable as missing:
            return arbitrary_rows(self._relations, layout, self._translation_gap(str(missing)))

    def _translation_gap(self, feature: str) -> TranslationGap:
        return TranslationGap(self._rule.head, self._rule.span, feature)

    def _skip_untranslatable(self, missing: Untranslatable) -> None:
        """Go on without a part of a rule.  Claims are translated exactly, or not at all."""
        if self._here is None:
            raise missing
        self._missing.append(str(missing))

    def _done(self, values: Sequence[Value]) -> RuleRows:
        """Return the matches so far as rows with these values, and reset the state."""
        variables = self._variables
        theory = self._theory
        unknown = [
            theory.uninterpreted_term(variables, "Bool", self._translation_gap(reason))
            for reason in self._missing
        ]
        test = and_(*self._tests, *unknown)
        for box, meaning in self._boxes:
            symbol = box.text.lstrip("(").split()[0]
            theory.add_axiom(universal_formula(variables, implies(test, meaning)), (symbol, True))
        # A tick in which a call fails does not count as a step, so a node's calls have returned.
        # That does not hold for the claims, whose failing calls stop no run.
        if self._here is not None:
            for returned in self._expressions.returned:
                results = symbol_polarities(returned.text) - {
                    (variable.text, sign) for variable in variables for sign in (True, False)
                }
                called = (returned.text.lstrip("(").split()[0], True)
                theory.add_axiom(
                    universal_formula(variables, implies(test, returned)), *(results - {called})
                )
        self._expressions.returned.clear()
        self._variables = []
        self._tests = []
        self._missing = []
        self._boxes = []
        return RuleRows(variables, test, values, self._bound)

    # ------------------------------------------------------------------ the body

    def _translate_literal(self, literal: ir.Literal) -> None:
        if (assignment := as_assignment(literal, self._bound.keys())) is not None:
            name, expr = assignment
            try:
                self._bound[name] = self._expressions.translate_value(expr, self._bound)
            except Untranslatable as missing:
                self._bound[name] = UntranslatedValue(str(missing))
        elif isinstance(literal, ir.Condition):
            self._require_condition(
                lambda: self._expressions.translate_condition(literal.test, self._bound)
            )
        elif isinstance(literal, ir.Each):
            self._translate_each(literal)
        elif literal.negated:
            self._require_condition(lambda: self._negated_atom_formula(literal))
        else:
            has, pairs = self._atom_formula(literal, self._variables)
            self._tests.append(has)
            self._unify_arguments(pairs)

    def _require_condition(self, test: Callable[[], Term]) -> None:
        try:
            self._tests.append(test())
        except Untranslatable as missing:
            self._skip_untranslatable(missing)

    def _argument_equality(self, arg: ir.Expr, value: Value) -> Term:
        given = self._expressions.lazy_translator().translate_value(arg, self._bound)
        if self._may_be_converted(given, value):
            raise Untranslatable("a value of type Any as the argument for a number or a tuple")
        return self._values.identity_formula(given, value)

    def _may_be_converted(self, given: Value, column: Value) -> bool:
        """Return whether the argument `given` may match a different value in `column`.

        For example, 1.0 of type `Any` matches the int 1.
        """
        values = self._values
        given = values.unpack_record(given)
        column = values.unpack_record(column)
        if isinstance(given, list) and isinstance(column, list):
            return any(map(self._may_be_converted, given, column))
        is_exact = isinstance(column, Term) and values.kind(column) in ("str", "Any")
        return values.is_any(given) and not is_exact

    def _unify_arguments(self, pairs: Sequence[tuple[ir.Expr, Value]]) -> None:
        """Bind the arguments that are new variables, and compare the others."""
        compared = []
        for arg, value in pairs:
            if isinstance(arg, ir.Var) and arg.name not in self._bound:
                self._bound[arg.name] = value
            elif not isinstance(arg, ir.Wild):
                compared.append((arg, value))
        for pair in compared:
            try:
                self._tests.append(self._argument_equality(*pair))
            except Untranslatable as missing:
                self._skip_untranslatable(missing)

    def _argument_value(self, arg: ir.Expr, shape: Shape) -> Value | None:
        """Return the value of an argument as terms of `shape`, or None if that is not possible."""
        try:
            return self._values.coerce_to_shape(
                self._expressions.lazy_translator().translate_value(arg, self._bound), shape
            )
        except Untranslatable, KeyError:  # KeyError: a variable is not bound yet
            return None

    def _atom_formula(
        self, atom: ir.Atom, variables: list[Term]
    ) -> tuple[Term, list[tuple[ir.Expr, Value]]]:
        """Return the formula that an atom's collection has a row, and the comparisons still to do.

        Each comparison is a pair: an argument of the atom, and the row's value in that column.
        """
        if atom.at is not None:
            raise Untranslatable("`at`")
        relation = self._read(atom.collection)
        key: list[Term] = []
        pairs: list[tuple[ir.Expr, Value]] = []
        for place, (arg, column) in enumerate(zip(atom.args, relation.layout, strict=True)):
            self._has_hidden_rows |= column.form == "hidden"
            if column.form != "plain":
                continue
            value: Value | None
            if place == 0 and self._here is not None and atom.collection in self._channels:
                pairs.append((arg, value := self._here))
            elif (value := self._argument_value(arg, column.shape)) is None:
                pairs.append((arg, value := self._values.fresh_value(column.shape)))
                variables += flatten_terms(value)
            key += flatten_terms(value)
        pairs += [(atom.args[place], cell(key)) for place, cell in relation.cells.items()]
        return relation.has(*key), pairs

    def _negated_atom_formula(self, atom: ir.Atom) -> Term:
        variables: list[Term] = []
        has, pairs = self._atom_formula(atom, variables)
        same = (
            self._argument_equality(*pair) for pair in pairs if not isinstance(pair[0], ir.Wild)
        )
        return not_(existential_formula(variables, and_(has, *same)))

    def _translate_each(self, literal: ir.Each) -> None:
        values = self._values
        opaque = self._values.opaque
        container = self._expressions.translate_value(literal.source, self._bound)
        source = values.as_symbolic_set(container)
        item, *entry = literal.items
        is_map = isinstance(container, Term) and bool(values.sorts.map_value_sorts(container.sort))
        if isinstance(container, Term) and (is_map or values.is_any(container)):
            source = SymbolicSet(
                opaque.key_shape(container), partial(opaque.membership_formula, container)
            )
        if not isinstance(source, SymbolicSet) or len(entry) != is_map:
            raise Untranslatable("this `each`, which is over no set, no map and no `Any`")
        shapes = [
            source.shape,
            *(values.sorts.map_value_sorts(flatten_terms(container)[0].sort) for _ in entry),
        ]
        for expr, shape in zip(literal.items, shapes, strict=True):
            is_loose = isinstance(expr, ir.Const) and not isinstance(expr.value, str)
            if is_loose and any(
                values.sorts.is_any(sort) or sort in values.sorts.opaque_types
                for sort in flatten_sorts(shape)
            ):
                raise Untranslatable("a constant in `each` over values of type Any")  # 1 == 1.0
        if (element := self._argument_value(item, source.shape)) is None:
            element = self._values.fresh_value(source.shape)
            self._variables += flatten_terms(element)
            self._unify_arguments([(item, element)])
        self._tests.append(source.has(flatten_terms(element)))
        if entry and isinstance(container, Term):
            terms = opaque.map_value(container, flatten_terms(element))
            self._unify_arguments(
                [(entry[0], nest_terms(values.sorts.map_value_sorts(container.sort), iter(terms)))]
            )

    # ------------------------------------------------------------------ the head

    def _box_integer(self, computed: Term, sort: Sort) -> Term:
        """Return a term of the uninterpreted `sort` that stands for the int `computed`.

        The term is a function of the variables in `computed`, so each match has its own value.
        """
        used = [
            variable
            for variable in self._variables
            if (variable.text, True) in symbol_polarities(computed.text)
        ]
        box = self._theory.new_function_symbol(used, sort)(*used)
        self._boxes.append((box, equal(self._theory.rank_function(sort)(box), computed)))
        return box

    def _as_column_value(self, value: Value, column: ColumnEncoding) -> Value:
        if column.form == "container" and isinstance(value, SetLiteral | MapLiteral):
            return self._convert_container_literal(value, column)
        if column.form != "set":
            return self._values.coerce_to_shape(value, column.shape, self._box_integer)
        if isinstance(value, SetLiteral):
            return SetLiteral(
                [
                    self._values.coerce_to_shape(item, column.shape, self._box_integer)
                    for item in value.items
                ]
            )
        self._values.contains(
            value, self._values.fresh_value(column.shape)
        )  # raises if it does not fit
        return value

    def _convert_container_literal(
        self, value: SetLiteral | MapLiteral, column: ColumnEncoding
    ) -> MapLiteral:
        """Convert a set or map literal to the sorts of a container column.

        A set is treated as a map whose values are empty.
        """
        (sort,) = flatten_sorts(column.shape)
        sorts = self._theory.sorts
        keys = sorts.key_sorts(sort)
        entries = sorts.map_value_sorts(sort)
        pairs = (
            value.items if isinstance(value, MapLiteral) else [(item, []) for item in value.items]
        )
        fit = partial(self._values.coerce_to_shape, box=self._box_integer)
        return MapLiteral([(fit(key, keys), fit(entry, entries)) for key, entry in pairs])

    def _head_value(self, arg: ir.HeadArg, column: ColumnEncoding) -> Value:
        if column.form == "hidden":
            return hidden_column_value(column)
        if isinstance(arg, ir.Aggregate):  # `index` keeps a row for each match
            return self._unknown_value_per_match(column, Untranslatable("`index`"))
        try:
            return self._as_column_value(
                self._expressions.translate_value(arg, self._bound), column
            )
        except Untranslatable as missing:
            return self._unknown_value_per_match(column, missing)

    def _unknown_value_per_match(self, column: ColumnEncoding, missing: Untranslatable) -> Value:
        """Return an unknown value for each match.  It may be None, which derives no row."""
        if column.form == "set":
            raise missing
        self._skip_untranslatable(missing)
        if _cannot_encode_bottom(column):
            self._theory.sorts.hide_column(column)
        gap = self._translation_gap(str(missing))
        terms = (
            self._theory.uninterpreted_term(self._variables, sort, gap)
            for sort in flatten_sorts(column.shape)
        )
        return nest_terms(column.shape, terms)

    # ---------------------------------------------------------------- aggregates

    def _aggregate_rows(self, layout: Layout) -> RuleRows:
        """Return one row for each group.  An aggregate is a lattice into which matches merge."""
        if (listed := self._translate_roster_collect(layout)) is not None:
            return listed
        heads = list(zip(self._rule.args, layout, strict=True))
        group: dict[int, Value] = {}
        for place, (arg, column) in enumerate(heads):
            if not isinstance(arg, ir.Aggregate):
                if column.form not in ("plain", "chain"):
                    raise Untranslatable("a group with a lattice in it")
                group[place] = self._head_value(arg, column)
        key = flatten_terms(list(group.values()))
        merging = [
            self._aggregate_lattice(arg, column, key)
            if isinstance(arg, ir.Aggregate)
            else (replace(column, form="plain"), group[place])
            for place, (arg, column) in enumerate(heads)
        ]
        collected = [self._collected_items(arg, column, key) for arg, column in heads]
        matches = self._done([value for _, value in merging])
        grouped = self._relations.union(tuple(column for column, _ in merging), [matches])
        groups = self._relations.as_rule_rows(grouped)
        self._variables = list(groups.variables)
        self._tests = [groups.test]
        rows = self._done(
            [
                self._aggregate_result(arg, value, column)
                if isinstance(arg, ir.Aggregate)
                else value
                for (arg, column), value in zip(heads, groups.values, strict=True)
            ]
        )
        for place, items in enumerate(collected):
            self._constrain_collected_items(
                rows, place, flatten_terms([groups.values[at] for at in group]), items
            )
        return rows

    def _collected_items(
        self, arg: ir.HeadArg, column: ColumnEncoding, group: Sequence[Term]
    ) -> TupleSet | None:
        """Return each match's group and the item that it gives to `collect`, if that is known."""
        if not (isinstance(arg, ir.Aggregate) and arg.kind.collects) or arg.value is None:
            return None
        if column.form != "plain" or column.declared.type != ANY:
            return None
        try:
            value = self._expressions.lazy_translator().translate_value(arg.value, self._bound)
            item = flatten_terms(self._values.coerce_to_shape(value, column.shape))
        except Untranslatable:
            return None
        return TupleSet(self._variables, and_(*self._tests), [*group, *item])

    def _constrain_collected_items(
        self, rows: RuleRows, place: int, group: Sequence[Term], items: TupleSet | None
    ) -> None:
        """State that the result of `collect` at `place` has only the items of its group."""
        if items is None or self._theory.bounds is not None:  # it has too few tuples: see `opaque`
            return
        (container,) = flatten_terms(rows.values[place])
        item = self._theory.new_variable(container.sort)
        is_inside = and_(rows.test, self._values.opaque.membership_formula(container, [item]))
        law = universal_formula(
            [*rows.variables, item], implies(is_inside, items.membership_formula([*group, item]))
        )
        self._theory.add_axiom(law, (container.text.lstrip("(").split()[0], True))

    def _translate_roster_collect(self, layout: Layout) -> RuleRows | None:
        """Translate a rule that only applies `collect` to a roster; return None for other rules.

        The result is a constant, because it is the same at all nodes and at all times.
        """
        match self._rule.args, self._rule.body:
            case [ir.Aggregate(_, value) as arg], [ir.Atom(name, [ir.Var() as node])] if (
                arg.kind.collects
            ):
                sorts = self._theory.sorts
                shape = layout[0].shape
                if name in self._rosters and not isinstance(shape, list) and sorts.is_any(shape):
                    key = "collect", self._rosters[name], _tuple_shape(value, node)
                    items = self._collected_items(arg, layout[0], ())
                    rows = self._done([self._theory.unknown(key, (), shape)])
                    self._constrain_collected_items(RuleRows((), TRUE, rows.values), 0, (), items)
                    return rows
        return None

    def _aggregate_lattice(
        self, arg: ir.Aggregate, column: ColumnEncoding, group: Sequence[Term]
    ) -> tuple[ColumnEncoding, Value]:
        """Return the lattice that computes an aggregate, and what a match adds to it."""
        if arg.kind.ranks:
            raise Untranslatable("`index`")
        if not (arg.kind.counts or arg.kind.picks) or column.form == "hidden":
            return replace(column, form="hidden"), hidden_column_value(column)
        value: Value
        if arg.value is None:
            if self._has_hidden_rows:
                raise Untranslatable("`count()` of rows with a lattice")
            value = [variable for variable in self._variables if variable not in group]
        else:
            value = self._expressions.translate_value(arg.value, self._bound)
        if arg.kind.counts:
            counted = flatten_terms(value)
            if any(term.sort in NUMERIC for term in counted):
                raise Untranslatable("`count` of computed numbers")
            shape: Shape = [term.sort for term in counted]
            return replace(column, form="set", shape=shape), SetLiteral([list(counted)])
        if self._values.is_any(value := self._as_column_value(value, column)) and arg.kind.merges:
            raise Untranslatable("the order of Any")  # `min_` and `max_` skip None
        compared = flatten_terms(value)
        if arg.by is not None:
            compared = [
                *flatten_terms(self._expressions.translate_value(arg.by, self._bound)),
                *compared,
            ]
        if any(term.sort == "Real" for term in compared):
            raise Untranslatable("an aggregate of quotients")
        rising = (arg.kind.extreme == "max",) * len(compared) if arg.kind.extreme else ()
        sorts: Shape = [term.sort for term in compared]
        return replace(column, form="chain", shape=sorts, rising=rising), list(compared)

    def _aggregate_result(self, arg: ir.Aggregate, merged: Value, column: ColumnEncoding) -> Value:
        if column.form == "hidden":
            return merged
        if isinstance(merged, UntranslatedValue):
            return self._unknown_value_per_match(column, Untranslatable(f"`{arg.name}`"))
        if isinstance(merged, SymbolicSet) and merged.size is not None:
            return self._as_column_value(merged.size(), column)
        terms = flatten_terms(merged)
        return nest_terms(
            column.shape, iter(terms[len(terms) - len(flatten_sorts(column.shape)) :])
        )
