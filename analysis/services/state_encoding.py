"""The states of a service as formulas, and what its rules derive in them.

A state maps each table to a relation.  In the first state, a table is a predicate on its key, and
each other column is a function of the key.  A later state is a formula over the one before.
"""

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, combinations_with_replacement, product

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import (
    EMPTY,
    Clause,
    EvaluationContext,
    SymbolicRelation,
    lattice_column_indices,
    plain_column_indices,
)
from bloomish.analysis.logic.rule_error_conditions import failure_formula
from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Function,
    Sort,
    Term,
    all_equal,
    and_,
    compare,
    equal,
    exists,
    forall,
    if_,
    implies,
    let,
    not_,
    or_,
)
from bloomish.analysis.logic.value_encoding import SymbolicValue, UnsupportedRule
from bloomish.analysis.services.aggregate_axioms import ZERO, AggregateEncoder, Rows
from bloomish.analysis.services.key_determinism import has_one_row_per_key
from bloomish.analysis.services.keyed_table_encoding import KeyEncoder
from bloomish.analysis.services.read_write_sets import Footprints
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.type_relations import STR
from bloomish.ir.service_structure import ANSWER, HASHED, ID, part_name
from bloomish.ir.walk import atoms_of, mentions

FACTS = 50
"""A constant with more rows is an unknown relation."""


@dataclass(frozen=True, eq=False)
class SymbolicTable:
    """A table in one state.  `has` tests a key, and `count` is the value of a counter."""

    relation: SymbolicRelation
    has: Function
    count: Function | None = None
    columns: Mapping[int, Function] = field(default_factory=dict)
    """The plain columns after the key as functions of the key, if these are known."""
    changed: Rows | None = None
    """All rows that may differ from the first state, if they are known.  The rows of a counter are
    listed without their count."""


@dataclass(frozen=True, eq=False)
class SymbolicInvocation:
    """An unknown call of an operation.

    Each call has its own `tick`, and therefore its own `now()`.
    """

    operation: str
    id: Term
    args: Sequence[SymbolicValue]
    tick: int


@dataclass(frozen=True, eq=False)
class SymbolicState:
    """A state in a question: the tables that calls have changed, and the current call.

    All other tables are as in the first state.
    """

    written: Mapping[str, SymbolicTable] = field(default_factory=dict)
    call: SymbolicInvocation | None = None


class ServiceEncoder:
    """The states and calls of one question.

    With `rows`, each table of the first state has at most that many rows: its `slots`.  `filled`
    may then name the only tables that have any.  With `by_key`, tables have the translation of
    `keyed_table_encoding.py`.
    """

    def __init__(
        self,
        footprints: Footprints,
        checker: RuleChecker,
        rows: int = 0,
        by_key: bool = False,
        filled: frozenset[str] | None = None,
    ) -> None:
        self.footprints = footprints
        self.written = footprints.written
        self.checker = checker
        self.encoder = KeyEncoder(for_examples=rows > 0)
        self._by_key = by_key
        self.theory = self.encoder.theory
        self.values = self.encoder.values
        self.rows = rows
        self.filled = filled
        self._arguments: dict[Term, Term] = {}
        """Maps each rule variable that reads a column of a call to the argument in that column."""
        self._counts: dict[Term, Term] = {}
        """Maps each rule variable that reads a counter to the term for the counter's value."""
        self._totals = AggregateEncoder(self.encoder, self._counts)
        self.first: dict[str, SymbolicTable] = {}
        self.slots: dict[str, list[tuple[Term, list[SymbolicValue]]]] = {}
        """The rows that a table may have in the first state, each with the formula that the table
        has that row."""
        self.calls: list[SymbolicInvocation] = []
        self.results: dict[Hashable, SymbolicTable] = {}
        """The tables that calls have written, cached by everything that decides their rows."""
        self.twin: Callable[[ir.Rule, SymbolicState], SymbolicState | None] = lambda rule, state: (
            None
        )
        """Given a rule with an aggregate and a state, returns another state in which the rule is
        proved to have the same matches, or None."""
        self._stale: dict[tuple[str, SymbolicInvocation], SymbolicTable] = {}
        self._views: dict[Hashable, SymbolicRelation] = {}
        self._clauses: dict[Hashable, Clause] = {}

    @property
    def has_totals(self) -> bool:
        """Whether a rule that was translated counts or sums its matches."""
        return bool(self._totals.known)

    # ------------------------------------------------------------------ the first state

    def arbitrary_call(self, operation: str) -> SymbolicInvocation:
        """Return an arbitrary call of an operation, whose id differs from all other calls' ids."""
        theory = self.theory
        columns = self.written.collections[operation].columns
        args = [self.values.arbitrary_value(column.type, theory.constant) for column in columns]
        call = SymbolicInvocation(operation, theory.constant(), args, len(self.calls))
        for other in self.calls:
            theory.assume_axiom(not_(equal(call.id, other.id)))
        self.calls.append(call)
        return call

    def encode_table(self, name: str, state: SymbolicState) -> SymbolicTable:
        """Return a table in a state."""
        if name not in state.written and name not in self.first:
            self.first[name] = self._arbitrary_table(name)
        return state.written.get(name) or self.first[name]

    def stale_table(self, name: str, call: SymbolicInvocation) -> SymbolicTable:
        """Return a table as one call reads it stale: any rows, the same in all states."""
        if self.rows:  # an example has only one state
            return self.encode_table(name, SymbolicState())
        if (name, call) not in self._stale:
            self._stale[name, call] = self._arbitrary_table(name, f"stale {call.tick}")
        return self._stale[name, call]

    def fresh_key(self, table: str) -> list[Term]:
        """Return new variables for a key of a table."""
        collection = self.written.collections[table]
        size = self.written.key_size(table)
        if any(place < size for place in lattice_column_indices(collection)):
            raise UnsupportedRule("a key is a lattice")
        return self.theory.variables(self.encoder.column_sorts(collection)[:size])

    def grown_table(self, name: str) -> SymbolicTable:
        """Return an arbitrary table that has grown from the first state.

        It has all rows of that state, and no lattice value or counter is lower.
        """
        old = self.encode_table(name, SymbolicState())
        new = self._arbitrary_table(name, "grown")
        key = self.fresh_key(name)
        if name in self.written.counters:
            assert old.count is not None and new.count is not None
            there = old.has(*key)
            higher = compare(">=", new.count(*key), if_(there, old.count(*key), ZERO))
            is_preserved = and_(implies(there, new.has(*key)), implies(new.has(*key), higher))
            self.theory.assume_axiom(forall(key, is_preserved))
            return new
        collection = self.written.collections[name]
        rows = self.encoder.rows(collection, old.relation)
        holds = [new.relation.has(*rows.variables)]
        for place, cell in new.relation.cells.items():
            type_ = collection.columns[place].type
            atom = self.theory.variables(self.values.atom_sorts(type_))
            has = (
                self.values.has_atom(value, type_, atom)
                for value in (rows.row[place], cell(*rows.variables))
            )
            holds.append(forall(atom, implies(*has)))
        self.theory.assume_axiom(forall(rows.variables, implies(rows.condition, and_(*holds))))
        return new

    def _arbitrary_table(self, name: str, version: str = "first") -> SymbolicTable:
        theory = self.theory
        collection = self.written.collections[name]
        sorts = [term.sort for term in self.fresh_key(name)]
        size = len(sorts)
        has = theory.declare_function(sorts, "Bool")

        def cell(place: int, key: Sequence[Term]) -> SymbolicValue:
            return self._unknown_value((name, version, place), collection.columns[place].type, key)

        if self.rows:
            slots = self.slots[name] = []
            for _ in range(self.rows if self.filled is None or name in self.filled else 0):
                row = [
                    self.values.arbitrary_value(declared_column.type, theory.constant)
                    for declared_column in collection.columns
                ]
                key = [value.term for value in row[:size]]
                row[size:] = [cell(place, key) for place in range(size, len(row))]
                slots.append((theory.constant("Bool"), row))
            xs = self.fresh_key(name)
            found = (
                and_(is_, all_equal(xs, [value.term for value in row[:size]])) for is_, row in slots
            )
            has = theory.define_function(xs, or_(*found)) if slots else lambda *key: FALSE
        for (table, place), prefixes in self.footprints.minted.items():
            if table == name and not version.startswith("stale"):
                for new in self._new_keys(sorted(prefixes), collection.columns[place].type):
                    key = self.fresh_key(name)
                    others = key[:place] + key[place + 1 :]
                    theory.assume_axiom(
                        forall(others, not_(has(*key[:place], new, *key[place + 1 :])))
                    )

        def has_row(*plain: Term) -> Term:
            stored = [
                cell(place, plain[:size]).term for place in plain_column_indices(collection)[size:]
            ]
            return and_(has(*plain[:size]), all_equal(plain[size:], stored))

        def reader(place: int) -> Callable[..., SymbolicValue]:
            return lambda *plain: cell(place, plain[:size])

        def column(place: int) -> Function:
            return lambda *key: cell(place, key).term

        relation = SymbolicRelation(
            has_row, {place: reader(place) for place in lattice_column_indices(collection)}
        )
        columns = {place: column(place) for place in plain_column_indices(collection)[size:]}
        if self.is_read_by_key(name):
            return self.table_from_columns(has, columns)
        return SymbolicTable(
            relation, has, column(size), columns, () if version == "first" else None
        )

    def is_read_by_key(self, name: str) -> bool:
        """Return whether a table has the translation of `keyed_table_encoding.py`."""
        is_plain = name not in self.written.counters and not self.written.has_lattice_columns(name)
        return self._by_key and is_plain and bool(self.footprints.values(name))

    def table_from_columns(self, has: Function, columns: Mapping[int, Function]) -> SymbolicTable:
        """Return the table with these keys, and these plain columns after the key."""

        def has_row(*row: Term) -> Term:
            key = row[: min(columns)]
            values = row[min(columns) :]
            return and_(
                has(*key), all_equal(values, [column_of(*key) for column_of in columns.values()])
            )

        if self._by_key:
            self.encoder.tables[has_row] = has, columns
        return SymbolicTable(SymbolicRelation(has_row), has, columns=columns)

    def _new_keys(self, prefixes: Sequence[str], type_: ir.Type) -> list[Term]:
        """Return the new keys that the calls make from their ids, one for each prefix and call.

        The keys are all different, because their ids and prefixes are.
        """
        id_ = ir.Var("id")
        keys = []
        for prefix, call in product(prefixes, self.calls):
            scope = self.encoder.scope(self.values, self.checker, {"id": STR}, _reject_clock_read)
            scope.bound["id"] = SymbolicValue(call.id, STR)
            key: ir.Expr = id_
            for text in filter(None, reversed(prefix.partition(HASHED))):  # as rules compute it
                key = ir.Binary("+", ir.Const(text), key)
            keys.append(scope.column_value(key, type_).term)
        for term, other in combinations(keys if any(prefixes) else (), 2):
            self.theory.assume_axiom(not_(equal(term, other)))
        return keys

    def _unknown_value(self, name: Hashable, type_: ir.Type, args: Sequence[Term]) -> SymbolicValue:
        terms = iter(range(2))

        def term(sort: Sort) -> Term:
            return self.theory.unknown((name, next(terms)), args, sort)

        return self.values.arbitrary_value(type_, term)

    # ------------------------------------------------------------------ rules in a state

    def encode_relation(self, name: str, state: SymbolicState) -> SymbolicRelation:
        """Return the rows of any collection."""
        collection = self.written.collections[name]
        if name in self.written.counters:
            return self._counter_relation(self.encode_table(name, state))
        if collection.kind == "table":
            return self.encode_table(name, state).relation
        key = name, self.cache_key([name], state)
        if key not in self._views:
            self._views[key] = self._derived_relation(collection, state, key)
        return self._views[key]

    def _counter_relation(self, table: SymbolicTable) -> SymbolicRelation:
        def has(*row: Term) -> Term:
            assert table.count is not None
            self._counts[row[-1]] = table.count(*row[:-1])
            return table.relation.has(*row)

        return SymbolicRelation(has)

    def cache_key(
        self, names: Iterable[str], state: SymbolicState, timed: bool = False
    ) -> Hashable:
        """Return a cache key for collections in a state.  Equal keys mean equal rows."""
        below = frozenset[str]().union(*map(self.footprints.below, names))
        tables = frozenset(table for name, table in state.written.items() if name in below)
        timed |= any(self.written.collections[name].kind == "input" for name in below)
        timed |= any(
            mentions(rule, ir.Now) for name in below for rule in self.footprints.rules[name]
        )
        return tables, state.call if timed else None

    def _derived_relation(
        self, collection: ir.Collection, state: SymbolicState, key: Hashable
    ) -> SymbolicRelation:
        name = collection.name
        call = state.call
        if collection.kind == "input":
            if call is None or name not in (call.operation, part_name(call.operation, ID)):
                return EMPTY
            row = call.args if name == call.operation else [SymbolicValue(call.id, STR)]
            relation = self.encoder.union(collection, [Clause((), TRUE, row)])
            args = [row[place].term for place in plain_column_indices(collection)]

            def has(*variables: Term) -> Term:
                self._arguments.update(zip(variables, args, strict=True))
                return relation.has(*variables)

            return relation._replace(has=has)
        facts = [
            row
            for table_facts in self.written.program.facts
            if table_facts.collection == name
            for row in table_facts.rows
        ]
        if name in self.footprints.recursive or len(facts) > FACTS * (collection.kind == "const"):
            return self._arbitrary_relation(collection, key)
        clauses = [self.encode_rule(rule, state) for rule in self.footprints.rules[name]]
        return self.encoder.union(
            collection, [*clauses, *(self.encoder.encode_fact(collection, row) for row in facts)]
        )

    def _arbitrary_relation(self, collection: ir.Collection, key: Hashable) -> SymbolicRelation:
        def reader(place: int) -> Callable[..., SymbolicValue]:
            type_ = collection.columns[place].type
            return lambda *plain: self._unknown_value((key, place), type_, plain)

        has = self.theory.declare_function(self.encoder.column_sorts(collection), "Bool", key)
        return SymbolicRelation(
            has, {place: reader(place) for place in lattice_column_indices(collection)}
        )

    def _evaluation_context(self, state: SymbolicState) -> EvaluationContext:
        tick = state.call.tick if state.call else "no call"
        return EvaluationContext(
            self.checker, lambda atom: self.encode_relation(atom.collection, state), ZERO, tick
        )

    def _rule_version(self, rule: ir.Rule, state: SymbolicState) -> Hashable:
        read = (atom.collection for atom in atoms_of(rule))
        return rule, self.cache_key(read, state, mentions(rule, ir.Now))

    def encode_rule(self, rule: ir.Rule, state: SymbolicState, copy: int = 0) -> Clause:
        """Return the rows that a rule derives.  Each `copy` has variables of its own."""
        version = self._rule_version(rule, state)
        if (version, copy) not in self._clauses:
            try:
                if mentions(rule, ir.Aggregate) and (twin := self.twin(rule, state)):
                    return self._clauses.setdefault(
                        (version, copy), self.encode_rule(rule, twin, copy)
                    )
                clause = self._totals.encode_rule(
                    rule, self._evaluation_context(state), self._changed_rows(rule, state)
                )
            except UnsupportedRule:
                if rule.op != "<=":
                    raise
                head = self.written.collections[rule.head]
                clause = self.encoder.rows(head, self._arbitrary_relation(head, version))
            self._clauses[version, copy] = self._with_arguments(clause)
        return self._clauses[version, copy]

    def same_matches(self, rule: ir.Rule, first: SymbolicState, second: SymbolicState) -> Term:
        """Return the formula that a rule has the same matches, with equal values, in two states."""
        mine, theirs = (
            self.encoder.encode_body(rule, self._evaluation_context(state))
            for state in (first, second)
        )
        if [variable.sort for variable in mine.variables] != [
            variable.sort for variable in theirs.variables
        ]:
            return FALSE
        here, there = (and_(*match.holds.values()) for match in (mine, theirs))
        values = (
            self.values.identity_formula(value, theirs.scope.bound[variable])
            for variable, value in mine.scope.bound.items()
        )
        alike = and_(equal(here, there), implies(here, and_(*values)))
        pairs = [*zip(theirs.variables, mine.variables, strict=True)]
        return forall(mine.variables, let(pairs, alike))

    def _changed_rows(self, rule: ir.Rule, state: SymbolicState) -> Rows | None:
        """Return the changed rows of the only table that an aggregating rule reads, or None."""
        match [literal for literal in rule.body if not isinstance(literal, ir.Condition)]:
            case [ir.Atom(name, _, False)] if name in self.written.tables:
                if mentions(rule, ir.Aggregate) and not mentions(rule, ir.Now):
                    if changed := self.encode_table(name, state).changed:
                        self.encode_rule(rule, SymbolicState())
                    return changed
        return None

    def _with_arguments(self, clause: Clause) -> Clause:
        """Return `clause` with the call's arguments in place of the variables that hold them.

        Most writes then have no variables left.
        """
        pairs = [
            (variable, self._arguments[variable])
            for variable in clause.variables
            if variable in self._arguments
        ]

        def filled(value: SymbolicValue) -> SymbolicValue:
            has = value.atoms
            return SymbolicValue(
                self._arguments.get(value.term)
                or (value.term if value.term in free else let(pairs, value.term)),
                value.type,
                let(pairs, value.bottom),
                has and (lambda *atom: let(pairs, has(*atom))),
                value.items and tuple(map(filled, value.items)),
            )

        free = [variable for variable in clause.variables if variable not in self._arguments]
        return Clause(free, let(pairs, clause.condition), [*map(filled, clause.row)])

    def rows_differ_formula(
        self, first: Clause, second: Clause, size: int, places: Iterable[int]
    ) -> Term:
        """Return the formula that two clauses have rows with one key that differ at `places`.

        The key is the first `size` columns.
        """
        keys = ([value.term for value in clause.row[:size]] for clause in (first, second))
        unlike = or_(
            *(not_(self.values.identity_formula(first.row[i], second.row[i])) for i in places)
        )
        both = and_(first.condition, second.condition, all_equal(*keys), unlike)
        return exists([*first.variables, *second.variables], both)

    def key_conflict_formula(
        self, rules: Sequence[ir.Rule], state: SymbolicState, size: int, places: list[int]
    ) -> Term:
        """Return the formula that rules derive two rows with one key that differ at `places`."""
        pairs = combinations_with_replacement(rules if places else (), 2)
        return or_(
            *(
                self.rows_differ_formula(
                    self.encode_rule(a, state),
                    self.encode_rule(b, state, int(a is b)),
                    size,
                    places,
                )
                for a, b in pairs
                if a is not b or not has_one_row_per_key(self.written, a, size)
            )
        )

    def failure_formula(self, rules: Iterable[ir.Rule], state: SymbolicState) -> Term:
        """Return the formula that one of these rules fails, or a scratch has a key conflict."""
        found = []
        heads = {}
        for rule in rules:
            if mentions(rule, ir.Binary, ir.Call, ir.Method, ir.Field):
                try:
                    found.append(
                        failure_formula(self.encoder, rule, self._evaluation_context(state))
                    )
                except UnsupportedRule:
                    key = "fails", self._rule_version(rule, state)
                    found.append(self.theory.unknown(key, (), "Bool"))
            if rule.op == "<=" and not rule.head.endswith(
                part_name("", ANSWER)
            ):  # an answer has no key
                heads[rule.head] = self.written.collections[rule.head]
        for name, head in heads.items():
            size = self.written.key_size(name)
            places = [place for place in plain_column_indices(head) if place >= size]
            found.append(
                self.key_conflict_formula(self.footprints.rules[name], state, size, places)
            )
        return or_(*found)

    def non_empty_formula(self, name: str, state: SymbolicState) -> Term:
        """Return the formula that a derived collection has a row."""
        return self.encoder.rows(
            self.written.collections[name], self.encode_relation(name, state)
        ).exists_match()

    def invariants_formula(self, invariants: Sequence[str], state: SymbolicState) -> Term:
        """Return the formula that invariants hold, and can be computed."""
        if self.filled is not None:
            invariants = [
                invariant
                for invariant in invariants
                if self.footprints.may_have_rows(invariant, self.filled)
            ]
        rules = (rule for name in invariants for rule in self.footprints.rules[name])
        broken = or_(
            *(self.non_empty_formula(name, state) for name in invariants),
            self.failure_formula(rules, state),
        )
        return not_(broken)

    def same_rows_formula(
        self, collection: ir.Collection, relation: SymbolicRelation, other: SymbolicRelation
    ) -> Term:
        """Return the formula that two relations have the same rows."""
        xs = self.theory.variables(self.encoder.column_sorts(collection))
        cells = (
            self.values.identity_formula(relation.cells[i](*xs), other.cells[i](*xs))
            for i in relation.cells
        )
        there = relation.has(*xs)
        return forall(xs, and_(equal(there, other.has(*xs)), implies(there, and_(*cells))))


def _reject_clock_read(expr: ir.Expr) -> Term:
    raise UnsupportedRule("a minted key depends on more than the id")
