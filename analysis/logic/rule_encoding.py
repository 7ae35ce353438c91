"""Rules as clauses, and collections as relations.

A relation is a predicate on the plain columns of a collection.  Each lattice column, a *cell*, is
a function of them.  A client says in a `EvaluationContext` which relation each atom reads.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.expression_encoding import MatchScope
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Function,
    Sort,
    Term,
    Theory,
    all_equal,
    and_,
    compare,
    equal,
    exists,
    forall,
    implies,
    let,
    not_,
    numeral,
    or_,
)
from bloomish.analysis.logic.value_encoding import (
    SymbolicValue,
    UnsupportedRule,
    ValueEncoder,
    carrier,
    is_totally_ordered_lattice,
    lattice_arguments,
)
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import ANY, BOOL, DECIMAL, FLOAT, INT
from bloomish.ir.errors import ProgramError
from bloomish.ir.variable_binding import (
    as_assignment,
    binding_priority,
    generated_variables,
    is_positive,
)
from bloomish.ir.walk import conjuncts, mentions, variables_of


class SymbolicRelation(NamedTuple):
    """The rows of a collection: `has(*plain)`, and `cells[place](*plain)` for each lattice column.

    A cell that `cells` lacks may have any value.
    """

    has: Function
    cells: Mapping[int, Callable[..., SymbolicValue]] = {}


EMPTY = SymbolicRelation(lambda *plain: FALSE)


class Clause(NamedTuple):
    """A set of rows: one `row` for each choice of `variables` that satisfies `condition`."""

    variables: Sequence[Term]
    condition: Term
    row: Sequence[SymbolicValue] = ()

    def with_condition(self, condition: Term) -> Clause:
        """Return the clause with one more condition."""
        return self._replace(condition=and_(self.condition, condition))

    def terms(self, places: Sequence[int]) -> list[Term]:
        """Return the terms in some columns of the row."""
        return [self.row[i].term for i in places]

    def exists_match(self, own: Sequence[Term] = (), given: Sequence[Term] = ()) -> Term:
        """Return the formula that the clause has a match in which the terms `own` equal `given`.

        The given terms must not contain variables of this clause.
        """
        free = list(self.variables)
        pairs = []
        tests = []
        for mine, theirs in zip(own, given, strict=True):
            if mine in free:
                free.remove(mine)
                pairs.append((mine, theirs))
            else:
                tests.append(equal(mine, theirs))
        return exists(free, let(pairs, and_(self.condition, *tests)))


@dataclass(frozen=True, slots=True)
class EvaluationContext:
    """What the rules of a program see: the relation behind each atom, the node, and the clocks.

    Moments with the same `tick` share `now()`, the tick's number and random numbers.  If `tick` is
    None, clocks and aggregates may have any value.  A clause then covers every row that its rule
    can ever derive.
    """

    checker: RuleChecker
    read: Callable[[ir.Atom], SymbolicRelation]
    here: Term
    tick: int | str | None


class BodyMatch(NamedTuple):
    """The matches of a body.  `holds` has the formula of each literal, by its place."""

    variables: list[Term]
    holds: dict[int, Term]
    scope: MatchScope


def plain_column_indices(collection: ir.Collection) -> list[int]:
    """Return the indices of the columns that are no lattices."""
    return [
        i for i, column in enumerate(collection.columns) if not isinstance(column.type, ir.Lattice)
    ]


def lattice_column_indices(collection: ir.Collection) -> list[int]:
    """Return the indices of the lattice columns."""
    return [i for i, column in enumerate(collection.columns) if isinstance(column.type, ir.Lattice)]


class RuleEncoder:
    """Translates rules into one theory.  `nodes` has the nodes of the roles that are known."""

    scope = MatchScope
    integer_sort: Sort = "Real"
    lean = True
    """Whether to use fewer variables and axioms, and to translate more kinds of aggregates."""

    def __init__(self, nodes: Mapping[str, Sequence[str]] = {}) -> None:
        self.theory = Theory()
        self.nodes = nodes
        self.values = ValueEncoder(self.theory, self.integer_sort)
        self._bests: dict[object, Function] = {}

    def column_sorts(self, collection: ir.Collection) -> list[Sort]:
        """Return the sorts of the plain columns."""
        return [
            self.values.sort_of_type(collection.columns[i].type)
            for i in plain_column_indices(collection)
        ]

    def clock(self, expr: ir.Now | ir.TickNumber, tick: int | str) -> Term:
        """Return `now()` or the tick's number, in the moments that have this `tick`."""
        return self.theory.unknown((expr, tick), (), self._clock_sort(expr))

    def _clock_sort(self, expr: ir.Expr) -> Sort:
        """Return the sort of a clock: only the number of a tick is an int."""
        return self.integer_sort if isinstance(expr, ir.TickNumber) else "Real"

    def is_node(self, role: str, address: Term) -> Term:
        """Return the formula that an address is that of a node of a role."""
        if role in self.nodes:
            return or_(
                *(equal(address, self.theory.encode_string(node)) for node in self.nodes[role])
            )
        return self.theory.unknown("in", [self._roster_set(role), address], "Bool")

    def _roster_set(self, role: str) -> Term:
        """Return the set of the nodes of a role."""
        return self.theory.unknown(("roster", role), (), "Real")

    def _roster_size(self, role: str) -> Term:
        """Return the size of a roster.

        The roster is encoded as a set, so that the solver knows that no subset is larger.
        """
        size = self.values.aggregate_total("size", self._roster_set(role), ["Real"])
        if role in self.nodes and self.theory.is_first_use(("roster", role)):
            x = self.theory.new_variable()
            member = self.theory.unknown("in", [self._roster_set(role), x], "Bool")
            self.theory.assume_axiom(forall([x], equal(member, self.is_node(role, x))))
            self.theory.assume_axiom(equal(size, numeral(len(self.nodes[role]), self.integer_sort)))
        return size

    # --------------------------------------------------------------- relations

    def rows(
        self, collection: ir.Collection, relation: SymbolicRelation, known: Mapping[int, Term] = {}
    ) -> Clause:
        """Return a clause with all rows of a relation.

        `known` fixes the values of some plain columns, by their index.
        """
        sorts = zip(plain_column_indices(collection), self.column_sorts(collection), strict=True)
        at = {place: known.get(place) or self.theory.new_variable(sort) for place, sort in sorts}
        variables = [term for place, term in at.items() if place not in known]
        plain = [*at.values()]
        row = []

        def new_variable(sort: Sort) -> Term:
            """Return a new variable of the clause."""
            variables.append(self.theory.new_variable(sort))
            return variables[-1]

        for place, column in enumerate(collection.columns):
            if place in at:
                row.append(SymbolicValue(at[place], carrier(column.type)))
            elif place in relation.cells:
                row.append(relation.cells[place](*plain))
            else:
                row.append(self.values.arbitrary_value(column.type, new_variable))
        return Clause(variables, relation.has(*plain), row)

    def encode_fact(self, collection: ir.Collection, row: Sequence[object]) -> Clause:
        """Return the clause that has one row of constants."""
        types = (column.type for column in collection.columns)
        return Clause((), TRUE, [*map(self.values.encode_constant, row, types)])

    def union(self, collection: ir.Collection, clauses: Sequence[Clause]) -> SymbolicRelation:
        """Return the relation with the rows of all clauses, in which cells are merged."""
        clauses = [clause for clause in clauses if clause.condition != FALSE]
        keys = [clause.terms(plain_column_indices(collection)) for clause in clauses]
        xs = self.theory.variables(self.column_sorts(collection))
        has = or_(
            *(clause.exists_match(key, xs) for clause, key in zip(clauses, keys, strict=True))
        )

        @cache
        # Computed on first use, because it adds axioms, and unused axioms slow the solver down.
        def merged_cells(place: int) -> Callable[..., SymbolicValue]:
            """Return the merged cells of one lattice column."""
            return self._merged_lattice_function(
                collection.columns[place].type, place, clauses, keys, xs
            )

        def merged_cell(place: int, *key: Term) -> SymbolicValue:
            """Return the merged cell of one key."""
            return merged_cells(place)(*key)

        places = lattice_column_indices(collection)
        cells = {
            place: partial(merged_cell, place) if self.lean else merged_cells(place)
            for place in places
        }
        return SymbolicRelation(self.theory.define_function(xs, has), cells)

    def _merged_lattice_function(
        self,
        type_: ir.Type,
        place: int,
        clauses: Sequence[Clause],
        keys: Sequence[Sequence[Term]],
        xs: Sequence[Term],
        total: bool = False,
    ) -> Callable[..., SymbolicValue]:
        """Return a function from a key to its merged lattice value.

        With `total`, the function gives the lattice's bottom for a key that has no row.
        """
        theory = self.theory
        values = self.values
        plain = carrier(type_)
        cells = [clause.row[place] for clause in clauses]

        def some_cell_passes(test: Callable[[SymbolicValue], Term]) -> Term:
            """Return the formula that some row with the key has a cell that passes a test."""
            both = zip(clauses, cells, keys, strict=True)
            return or_(
                *(
                    clause.with_condition(test(cell)).exists_match(key, xs)
                    for clause, cell, key in both
                )
            )

        bottom = theory.define_function((), FALSE)
        copied = len(clauses) == 1 and keys[0] == [*clauses[0].variables] and not total
        if copied and cells[0].atoms is None:
            term, bottom = (
                theory.define_function(keys[0], cell_term)
                for cell_term in (cells[0].term, cells[0].bottom)
            )
        elif type_ == ir.Lattice("Bool"):
            term = theory.define_function(xs, some_cell_passes(lambda cell: cell.term))
        elif is_totally_ordered_lattice(type_) and isinstance(type_, ir.Lattice):
            known = [
                clause.with_condition(not_(cell.bottom))
                for clause, cell in zip(clauses, cells, strict=True)
            ]
            matches = [*zip(known, keys, (cell.term for cell in cells), strict=True)]
            term = self._group_extremum(
                matches, xs, values.sort_of_type(type_), least=type_.name == "Min"
            )
            if total or any(cell.bottom != FALSE for cell in cells):
                bottom = theory.define_function(
                    xs, not_(some_cell_passes(lambda cell: not_(cell.bottom)))
                )
        elif entry := lattice_arguments(
            plain, "MapUnion"
        ):  # a map merges as a table of its entries does
            term = theory.declare_function((variable.sort for variable in xs), "Real")
            entries = []
            longer = []
            for clause, cell, key in zip(clauses, cells, keys, strict=True):
                for entry_clause in self._map_entry_clauses(cell):
                    variables = [*clause.variables, *entry_clause.variables]
                    entries.append(Clause(variables, clause.condition, entry_clause.row))
                    longer.append([*key, entry_clause.row[0].term])
            ys = [*xs, theory.new_variable(values.sort_of_type(entry[0]))]
            inner = self._merged_lattice_function(entry[1], 1, entries, longer, ys, total=True)(*ys)
            found = values.map_lookup(SymbolicValue(term(*xs), plain), ys[-1])
            theory.assume_axiom(forall(ys, values.identity_formula(found, inner)))
        else:
            term = theory.declare_function((variable.sort for variable in xs), "Real")
            atom = theory.variables(values.atom_sorts(type_))
            merged = values.has_atom(SymbolicValue(term(*xs), plain), type_, atom)
            given = some_cell_passes(lambda cell: values.has_atom(cell, type_, atom))
            theory.assume_axiom(forall([*xs, *atom], equal(merged, given)))
        return lambda *key: SymbolicValue(term(*key), plain, bottom(*key))

    def _map_entry_clauses(self, container: SymbolicValue) -> list[Clause]:
        """Return the `(key, value)` pairs of a map as clauses.

        They may include absent keys, whose value is the lattice's bottom.
        """
        if container.items is not None:
            return [
                Clause((), TRUE, container.items[i : i + 2])
                for i in range(0, len(container.items), 2)
            ]
        type_ = lattice_arguments(container.type, "MapUnion")[0]
        key = self.theory.new_variable(self.values.sort_of_type(type_))
        return [
            Clause([key], TRUE, [SymbolicValue(key, type_), self.values.map_lookup(container, key)])
        ]

    def _group_extremum(
        self,
        matches: Sequence[tuple[Clause, Sequence[Term], Term]],
        xs: Sequence[Term],
        sort: Sort,
        least: bool,
    ) -> Function:
        """Return the best value of each group, as a function.

        No match has a better value, and some match has this value.
        """
        best = self.theory.declare_function((term.sort for term in xs), sort)
        for clause, group, value in matches:
            bounds = compare("<=" if least else ">=", best(*group), value)
            self.theory.assume_axiom(forall(clause.variables, implies(clause.condition, bounds)))
        there = or_(*(clause.exists_match(group, xs) for clause, group, _ in matches))
        has = or_(
            *(
                clause.exists_match([*group, value], [*xs, best(*xs)])
                for clause, group, value in matches
            )
        )
        self.theory.assume_axiom(forall(xs, implies(there, has)))
        return best

    # ------------------------------------------------------------------- rules

    def encode_body(self, rule: ir.Rule, moment: EvaluationContext) -> BodyMatch:
        """Return the matches of a rule's body; raise Unsupported."""
        if any(isinstance(literal, ir.Atom) and literal.at is not None for literal in rule.body):
            raise UnsupportedRule("it reads a collection at a tick")
        if any(isinstance(literal, ir.Each) for literal in rule.body) and mentions(rule, ir.Random):
            raise UnsupportedRule("it has both `random()` and `each`")
        try:
            types = moment.checker.infer_variable_types(rule)
        except ProgramError:
            raise UnsupportedRule("its variables have no types") from None
        collections = moment.checker.schema.collections
        variables: list[Term] = []
        clocks: dict[ir.Expr, Term] = {}

        def environment_term(expr: ir.Expr) -> Term:
            """Return the term for `here`, the size of a roster, a clock or a random number."""
            if isinstance(expr, ir.Here):
                return moment.here
            if isinstance(expr, ir.Size):
                return self._roster_size(collections[str(expr.of)].role)
            if moment.tick is None:
                if expr not in clocks:
                    clocks[expr] = self.theory.new_variable(self._clock_sort(expr))
                    variables.append(clocks[expr])
                return clocks[expr]
            if isinstance(expr, (ir.Now, ir.TickNumber)):
                return self.clock(expr, moment.tick)
            return self.theory.unknown((expr, moment.tick, rule.name), variables, "Real")

        scope = self.scope(self.values, moment.checker, types, environment_term)
        holds: dict[int, Term] = {}
        joined: dict[tuple[ir.Expr, ir.Type], Term] = {}  # a join needs no second variable
        given: list[tuple[int, ir.Expr, SymbolicValue, ir.Type]] = []
        for place, literal in enumerate(rule.body):
            if is_positive(literal):
                collection = collections[literal.collection]
                keys = {
                    i: (literal.args[i], carrier(collection.columns[i].type))
                    for i in plain_column_indices(collection)
                    if self.lean and isinstance(literal.args[i], ir.Var)
                }
                known = {i: joined[key] for i, key in keys.items() if key in joined}
                rows = self.rows(collection, moment.read(literal), known)
                joined = {key: rows.row[i].term for i, key in keys.items()} | joined
                variables += rows.variables
                holds[place] = rows.condition
                found = zip(literal.args, rows.row, collection.columns, strict=True)
                given += ((place, arg, value, column.type) for arg, value, column in found)
        # If several columns bind a variable, prefer the one with a specific type that is never
        # None.
        for _, arg, value, _ in sorted(
            given, key=lambda candidate: (candidate[2].type == ANY, candidate[2].bottom != FALSE)
        ):
            if isinstance(arg, ir.Var):
                scope.bound.setdefault(arg.name, value)
        self._bind_variables(rule, BodyMatch(variables, holds, scope), given)
        for place, arg, value, type_ in given:
            holds[place] = and_(holds[place], self._argument_matches(scope, arg, value, type_))
        for place, literal in enumerate(rule.body):
            if isinstance(literal, ir.Condition) and place not in holds:
                holds[place] = scope.condition_formula(literal.test)
            elif isinstance(literal, ir.Atom) and literal.negated:
                collection = collections[literal.collection]
                holds[place] = not_(
                    self._atom_holds(scope, literal, collection, moment.read(literal))
                )
        return BodyMatch(variables, holds, scope)

    def _bind_variables(
        self,
        rule: ir.Rule,
        match: BodyMatch,
        given: list[tuple[int, ir.Expr, SymbolicValue, ir.Type]],
    ) -> None:
        """Bind the variables of `each` and of `x == value`, in the order of the evaluators."""
        variables, holds, scope = match
        ranging = frozenset().union(*map(generated_variables, rule.body))
        while True:
            waiting = [(i, literal) for i, literal in enumerate(rule.body) if i not in holds]
            pairs = [(i, as_assignment(literal, scope.bound.keys())) for i, literal in waiting]
            ready = [(i, *pair) for i, pair in pairs if pair and pair[0] not in ranging]
            each = [
                (i, literal)
                for i, literal in waiting
                if isinstance(literal, ir.Each)
                and variables_of(literal.source) <= scope.bound.keys()
            ]
            if ready:
                place, name, expr = max(ready, key=lambda binding: binding_priority(binding[2]))
                scope.bound[name] = scope.value(expr)
                holds[place] = TRUE
            elif each:
                place, literal = each[0]
                elements = self.each_items(scope, literal)
                variables += elements.variables
                holds[place] = elements.condition
                for item, value in zip(literal.items, elements.row, strict=True):
                    if isinstance(item, ir.Var):
                        scope.bound.setdefault(item.name, value)
                    elif not isinstance(item, ir.Wild):
                        raise UnsupportedRule("`each` has an item that is no variable")
                    given.append((place, item, value, value.type))
            elif not waiting or variables_of(rule) <= scope.bound.keys():
                return
            else:
                raise UnsupportedRule("its variables depend on each other")

    def each_items(self, scope: MatchScope, literal: ir.Each) -> Clause:
        """Return the items over which `each` ranges.  Only those of a set or a map are known."""
        values = self.values
        source = scope.value(literal.source)
        count = len(literal.items)
        element = lattice_arguments(source.type, "SetUnion")
        entry = lattice_arguments(source.type, "MapUnion")
        if not element and not entry:
            row = [SymbolicValue(self.theory.new_variable(), ANY) for _ in range(count)]
            there = values.unknown_result("each", [source, *row], BOOL).term
            return Clause([value.term for value in row], there, row)
        type_ = (element or entry)[0]
        x = SymbolicValue(self.theory.new_variable(values.sort_of_type(type_)), type_)
        if element:
            return Clause([x.term], values.has_atom(source, source.type, [x.term]), [x])
        found = values.map_lookup(source, x.term)
        there = not_(values.is_bottom(found, entry[1]))
        return Clause([x.term], there, [x, found._replace(bottom=FALSE)])

    def _argument_matches(
        self, scope: MatchScope, arg: ir.Expr, value: SymbolicValue, type_: ir.Type
    ) -> Term:
        """Return the formula that a column with this value matches an argument of an atom."""
        if isinstance(arg, ir.Wild):
            return TRUE
        if isinstance(arg, ir.Const):
            return self.values.identity_formula(scope.column_value(arg, type_), value)
        mine = scope.value(arg)
        if isinstance(arg, ir.Var) or value.type in (mine.type, ANY):
            return self.values.identity_formula(mine, value)
        return self.values.unknown_result("matches", [mine, value], BOOL).term

    def _atom_holds(
        self,
        scope: MatchScope,
        atom: ir.Atom,
        collection: ir.Collection,
        relation: SymbolicRelation,
    ) -> Term:
        """Return the formula that some row matches an atom whose variables are all bound."""
        rows = self.rows(collection, relation)
        own = []
        given = []
        for arg, value, column in zip(atom.args, rows.row, collection.columns, strict=True):
            mine = None if isinstance(arg, ir.Wild) else scope.value(arg)
            if mine and (mine.type, mine.bottom) == (value.type, FALSE) and value.term in rows[0]:
                own.append(value.term)
                given.append(mine.term)
                rows = rows.with_condition(not_(value.bottom))
            else:
                rows = rows.with_condition(self._argument_matches(scope, arg, value, column.type))
        return rows.exists_match(own, given)

    def encode_rule(self, rule: ir.Rule, moment: EvaluationContext) -> Clause:
        """Return the rows that a rule derives; raise Unsupported."""
        variables, holds, scope = self.encode_body(rule, moment)
        head = moment.checker.schema.collections[rule.head]
        aggregates = [arg for arg in rule.args if isinstance(arg, ir.Aggregate)]
        if moment.tick is not None and FALSE in holds.values():
            row = [
                self.values.arbitrary_value(column.type, self.theory.constant)
                for column in head.columns
            ]
            return Clause((), FALSE, row)

        def fresh(sort: Sort) -> Term:
            """Return a new variable of the clause."""
            variables.append(self.theory.new_variable(sort))
            return variables[-1]

        matches = Clause(variables, and_(*holds.values()))
        row = []
        for place, (arg, column) in enumerate(zip(rule.args, head.columns, strict=True)):
            if not isinstance(arg, ir.Aggregate):
                row.append(scope.column_value(arg, column.type))
            elif moment.tick is not None:
                value = self._encode_aggregate(rule, place, matches, scope)
                row.append(self.values.cast_to_column(value, column.type))
            elif len(aggregates) == 1 and arg.kind.picks and arg.value is not None:
                row.append(scope.column_value(arg.value, column.type))
            else:
                row.append(self.values.arbitrary_value(column.type, fresh))
        # A row whose plain column would be None is left out.
        known = and_(*(not_(row[place].bottom) for place in plain_column_indices(head)))
        for place in plain_column_indices(head):
            row[place] = row[place]._replace(bottom=FALSE)
        return Clause(variables, and_(matches.condition, known), row)

    def _encode_aggregate(
        self, rule: ir.Rule, place: int, matches: Clause, scope: MatchScope
    ) -> SymbolicValue:
        """Return an aggregate of a group: its best value, or a function of its set of matches."""
        theory = self.theory
        values = self.values
        arg = rule.args[place]
        assert isinstance(arg, ir.Aggregate)
        plain = [
            scope.value(head_arg)
            for head_arg in rule.args
            if not isinstance(head_arg, ir.Aggregate)
        ]
        group = [term for value in plain for term in values.terms(value)]
        xs = theory.variables(term.sort for term in group)
        operands = [scope.value(expr) for expr in (arg.value, arg.by) if expr is not None]
        exact = all(operand.is_ordered_non_null for operand in operands)
        if arg.kind.ranks:
            if not exact or not self.lean:
                raise UnsupportedRule("it uses `index`")
            return self._encode_rank(matches, *(operand.term for operand in operands))
        # Unlike `min_` and `max_`, `argmin` and `argmax` sort None as they do any value.
        sorts_all = all(
            operand.bottom == FALSE and not isinstance(operand.type, ir.Lattice)
            for operand in operands
        )
        if arg.kind.extreme and (exact or (arg.kind.needs_by and self.lean and sorts_all)):
            for operand in reversed(
                operands
            ):  # first the best `by`, then the best value among these
                least = arg.kind.extreme == "min"
                key = (matches.condition, operand.term, least, *matches.variables, *group)
                # `max_` and `argmax` share the function.
                if not self.lean or key not in self._bests:
                    found = [(matches, group, operand.term)]
                    self._bests[key] = self._group_extremum(found, xs, operand.term.sort, least)
                best = self._bests[key](*group)
                matches = matches.with_condition(equal(best, operand.term))
            return SymbolicValue(best, operands[0].type)
        element = [term for value in operands for term in values.terms(value)]
        if arg.counts_duplicates:
            element = [*matches.variables, *element]
        if all(term.sort == "Bool" for term in element):
            # Sets are encoded as real numbers, and different numbers must mean different sets.
            # That needs infinitely many possible elements, so add a number to the bools.
            element.append(numeral(0))
        bag = theory.declare_function((term.sort for term in xs), "Real")
        ws = theory.variables(term.sort for term in element)
        member = theory.unknown("in", [bag(*xs), *ws], "Bool")
        theory.assume_axiom(
            forall(xs + ws, equal(member, matches.exists_match(group + element, xs + ws)))
        )
        sorts = [term.sort for term in ws]
        if arg.kind.counts and exact and operands and len(ws) == 1:
            ints = [
                variable
                for variable, term in zip(xs, group, strict=True)
                if SymbolicValue(term, INT) in plain
            ]
            counted = Clause(xs, member, [SymbolicValue(ws[0], operands[0].type)])
            limits = [Clause((), TRUE, [SymbolicValue(term, INT)]) for term in ints]
            for expr in _upper_bound_variables(rule, arg.value):
                limit = scope.value(expr)
                if limit.type == INT and limit.is_ordered_non_null and limit not in plain:
                    limits.append(
                        matches.with_condition(all_equal(group, xs))._replace(row=[limit])
                    )
            self.bound_count(
                rule, place, counted, values.aggregate_total("size", bag(*xs), sorts), limits
            )
        if arg.kind.counts or (arg.kind.is_sum and exact and operands[0].type == INT):
            name = "size" if arg.kind.counts else "sum"
            return SymbolicValue(values.aggregate_total(name, bag(*group), sorts), INT)
        type_ = operands[0].type if exact and (arg.kind.picks or arg.kind.is_sum) else ANY
        if self.lean and arg.kind.is_sum and type_ in (FLOAT, DECIMAL):
            return SymbolicValue(values.aggregate_total(type_, bag(*group), sorts), type_)
        if self.lean and arg.kind.result == "float" and exact and operands[0].type in (INT, FLOAT):
            type_ = FLOAT
        key = (
            scope.checker.schema.program.name,
            rule,
            place,
            *(operand.type for operand in operands),
        )
        result = theory.declare_function(
            ["Real", *(term.sort for term in xs)], values.sort_of_type(type_), key
        )
        if theory.is_first_use((key, *sorts)):
            i, j = theory.variables(["Real", "Real"])
            differ = not_(equal(*(theory.unknown("in", [term, *ws], "Bool") for term in (i, j))))
            trigger = [result(i, *xs), result(j, *xs)]
            theory.assume_axiom(forall([i, j, *xs], or_(equal(i, j), exists(ws, differ)), trigger))
        if arg.kind.picks and exact:
            chosen = matches.exists_match(group + element, [*xs, result(bag(*xs), *xs)])
            theory.assume_axiom(forall(xs, implies(matches.exists_match(group, xs), chosen)))
        return SymbolicValue(result(bag(*group), *group), type_)

    def _encode_rank(self, matches: Clause, value: Term, *per: Term) -> SymbolicValue:
        """Return the rank of `value`: the number of distinct lesser values with the same `per`."""
        if value.sort == "Bool":
            raise UnsupportedRule("it uses `index` on bools")
        theory = self.theory
        *xs, x, w = theory.variables(term.sort for term in (*per, value, value))
        bag = theory.declare_function((term.sort for term in (*xs, x)), "Real")
        less = and_(compare("<", w, x), matches.exists_match([*per, value], [*xs, w]))
        theory.assume_axiom(
            forall([*xs, x, w], equal(theory.unknown("in", [bag(*xs, x), w], "Bool"), less))
        )
        return SymbolicValue(self.values.aggregate_total("size", bag(*per, value), ["Real"]), INT)

    def bound_count(
        self, rule: ir.Rule, place: int, counted: Clause, size: Term, limits: Sequence[Clause]
    ) -> None:
        """Add axioms that bound `size`, the count of a group.  This is a hook for subclasses.

        `limits` has the group's int values that may be upper bounds of the count.
        """


def _upper_bound_variables(rule: ir.Rule, value: ir.Expr | None) -> Iterator[ir.Expr]:
    """Yield each variable `x` for which the rule has a condition such as `value <= x`."""
    tests = (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    for conjunction in tests:
        for test in conjuncts(conjunction):
            if isinstance(test, ir.Binary) and test.op in ("<", "<=", ">", ">="):
                low, high = (test.left, test.right) if "<" in test.op else (test.right, test.left)
                if low == value and isinstance(high, ir.Var):
                    yield high
