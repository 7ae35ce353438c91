"""A call of a service as formulas: its success, its answer, its writes, and the state after it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import combinations, product

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import Clause, SymbolicRelation, plain_column_indices
from bloomish.analysis.logic.smt_formulas import (
    TRUE,
    Function,
    Term,
    and_,
    apply_symbol,
    equal,
    exists,
    forall,
    if_,
    implies,
    not_,
    or_,
)
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.services.aggregate_axioms import ZERO, Rows
from bloomish.analysis.services.key_determinism import has_one_match_per_key
from bloomish.analysis.services.keyed_table_encoding import row_with_key
from bloomish.analysis.services.read_write_sets import WriteRule
from bloomish.analysis.services.state_encoding import (
    ServiceEncoder,
    SymbolicInvocation,
    SymbolicState,
    SymbolicTable,
)
from bloomish.ir.column_updates import set_column_indices
from bloomish.ir.service_structure import ANSWER, DUE, REFUSE, Write, part_name
from bloomish.ir.walk import atoms_of


class SymbolicWrites:
    """What one call does to one table."""

    def __init__(
        self, machine: ServiceEncoder, state: SymbolicState, changes: Sequence[WriteRule]
    ) -> None:
        self.machine = machine
        self.state = state
        self.changes = changes
        self.name = changes[0].table
        self.collection = machine.written.collections[self.name]
        self.size = machine.written.key_size(self.name)
        self.rest = range(self.size, len(self.collection.columns))
        """The columns after the key."""
        self.setting: dict[int, list[WriteRule]] = {}
        """Maps the index of a column to the rules that set this column."""
        for change in changes:
            for place in set_column_indices(change.rule):
                self.setting.setdefault(place, []).append(change)

    def write_clauses(self, kind: Write) -> list[Clause]:
        """Return the rows of one kind of write."""
        return [self._write_clause(change) for change in self.changes if change.kind == kind]

    def _write_clause(self, change: WriteRule) -> Clause:
        machine = self.machine
        rule = change.rule
        if change.blind:
            return machine.encode_rule(rule, self.state)
        if change.kind == "add" and not has_one_match_per_key(machine.written, rule, self.size):
            *key, amount = rule.args
            if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
                raise UnsupportedRule("an aggregate is a part of a counter's key")
            assert not isinstance(amount, ir.Aggregate)
            rule = replace(rule, args=(*key, ir.Aggregate("sum", amount)))
        clause = machine.encode_rule(rule, self.state)
        if change.kind != "drop":
            return clause
        there = machine.encode_table(self.name, self.state).relation
        plain = [clause.row[place].term for place in plain_column_indices(self.collection)]
        cells = (
            machine.values.identity_formula(clause.row[i], there.cells[i](*plain))
            for i in there.cells
        )
        return clause.with_condition(and_(there.has(*plain), *cells))

    def _key_terms(self, clause: Clause) -> list[Term]:
        return [value.term for value in clause.row[: self.size]]

    def _written_key_predicate(self, clauses: Iterable[Clause]) -> Function:
        key = self.machine.fresh_key(self.name)
        return self.machine.theory.define_function(
            key, or_(*(clause.exists_match(self._key_terms(clause), key) for clause in clauses))
        )

    @cached_property
    def write_predicates(self) -> dict[Write, Function]:
        """For each kind of write, the predicate that the call does it to a key.

        A put wins over a drop.
        """
        found = {
            change.kind: self._written_key_predicate(self.write_clauses(change.kind))
            for change in self.changes
        }
        if "put" in found and "drop" in found:
            put = found["put"]
            drop = found["drop"]
            found["drop"] = lambda *key: and_(drop(*key), not_(put(*key)))
        return found

    def writes_key_formula(self, kinds: Iterable[Write], key: Sequence[Term]) -> Term:
        """Return the formula that the call does one of these `kinds` of writes to a key."""
        return or_(
            *(self.write_predicates[kind](*key) for kind in kinds if kind in self.write_predicates)
        )

    def sets_column_formula(
        self, place: int, key: Sequence[Term], value: Term | None = None
    ) -> Term:
        """Return the formula that the call sets column `place` of the row with `key`.

        With `value`, the call must set the column to that value.
        """
        places = [*range(self.size), *([] if value is None else [place])]
        given = [*key, *([] if value is None else [value])]
        clauses = map(self._write_clause, self.setting.get(place, ()))
        return or_(*(clause.exists_match(clause.terms(places), given) for clause in clauses))

    def _column_functions(self, table: SymbolicTable) -> Mapping[int, Function]:
        """Return each column after the key as a function of the key."""
        if table.columns:
            return table.columns
        theory = self.machine.theory
        rows = self.machine.encoder.rows(self.collection, table.relation)
        key = self._key_terms(rows)
        sorts = [term.sort for term in key]
        columns = {
            place: theory.declare_function(sorts, rows.row[place].term.sort) for place in self.rest
        }
        chosen = table.relation.has(*key, *(column(*key) for column in columns.values()))
        theory.assume_axiom(forall(rows.variables, implies(rows.condition, chosen)))
        return columns

    def _table_after_column_sets(self, before: SymbolicTable) -> SymbolicTable:
        """Return a table after the call has set single columns of it.

        If the call sets a column to two values, the column gets either one.  So the axioms exclude
        no call.
        """
        theory = self.machine.theory
        key = self.machine.fresh_key(self.name)
        columns = {**self._column_functions(before)}
        sorts = self.machine.encoder.column_sorts(self.collection)
        for place in self.setting:
            new = theory.declare_function(sorts[: self.size], sorts[place])(*key)
            is_set = self.sets_column_formula(place, key)
            theory.assume_axiom(
                forall(key, implies(is_set, self.sets_column_formula(place, key, new)))
            )
            columns[place] = theory.define_function(key, if_(is_set, new, columns[place](*key)))
        return self.machine.table_from_columns(before.has, columns)

    def _after_by_key(self, before: SymbolicTable) -> SymbolicTable:
        """Return the table after the call, as functions of the key.

        If writes conflict, the table has one of them.  The call then does not succeed.
        """
        theory = self.machine.theory
        key = self.machine.fresh_key(self.name)
        has = and_(before.has(*key), not_(self.writes_key_formula(["drop"], key)))
        cells = {place: column(*key) for place, column in before.columns.items()}
        for change in self.changes:
            if change.kind == "drop":
                continue
            writes, row = row_with_key(theory, self._write_clause(change), key)
            for place in set_column_indices(change.rule) or self.rest:
                cells[place] = if_(writes, row[place], cells[place])
            has = or_(has, writes) if change.kind == "put" else has
        columns = {place: theory.define_function(key, cell) for place, cell in cells.items()}
        return self.machine.table_from_columns(theory.define_function(key, has), columns)

    @cached_property
    def added_amount(self) -> Function:
        """The function from a key to the amount that the call adds to its counter."""
        theory = self.machine.theory
        key = self.machine.fresh_key(self.name)
        terms = [ZERO]
        for clause in self.write_clauses("add"):
            # If a rule adds the same amount in two states, both states share one function.
            name = "amount", clause.condition, *(value.term for value in clause.row)
            amount = theory.declare_function((term.sort for term in key), "Int", name)
            if theory.is_first_use(name):
                agrees = equal(amount(*self._key_terms(clause)), clause.row[-1].term)
                theory.assume_axiom(forall(clause.variables, implies(clause.condition, agrees)))
            terms.append(if_(self._written_key_predicate([clause])(*key), amount(*key), ZERO))
        return theory.define_function(
            key, apply_symbol("+", *terms, sort="Int") if terms[1:] else ZERO
        )

    def conflict_formulas(self) -> Iterator[Term]:
        """Yield a formula for each possible conflict: between two writes, or with a stored row."""
        machine = self.machine
        key = self.machine.fresh_key(self.name)
        for a, b in combinations(self.write_predicates, 2):
            yield exists(key, and_(self.write_predicates[a](*key), self.write_predicates[b](*key)))
        plain = [place for place in plain_column_indices(self.collection) if place >= self.size]
        for kind, places in (("put", [*self.rest]), ("merge", plain)):
            rules = [change.rule for change in self.changes if change.kind == kind]
            yield machine.key_conflict_formula(rules, self.state, self.size, places)
        for place, changes in self.setting.items():
            yield machine.key_conflict_formula(
                [change.rule for change in changes], self.state, self.size, [place]
            )
        if inserts := [
            change
            for change in self.changes
            if change.kind != "drop" and machine.footprints.depends_on_stored_row(change)
        ]:
            old = machine.encoder.rows(
                self.collection, machine.encode_table(self.name, self.state).relation
            )
            gone = self._written_key_predicate(
                self._write_clause(change) for change in self.changes if change.rule.op != "<+"
            )
            stays = old.with_condition(not_(gone(*self._key_terms(old))))
            yield from (
                machine.rows_differ_formula(self._write_clause(change), stays, self.size, plain)
                for change in inserts
            )

    def table_after(self) -> SymbolicTable:
        """Return the table after the call.

        Equal writes to the same table share one cached result.
        """
        read = (atom.collection for change in self.changes for atom in atoms_of(change.rule))
        version = self.name, self.machine.cache_key([self.name, *read], self.state, timed=True)
        if version not in self.machine.results:
            self.machine.results[version] = self._build_table_after()
        return self.machine.results[version]

    def _build_table_after(self) -> SymbolicTable:
        machine = self.machine
        key = self.machine.fresh_key(self.name)
        before = machine.encode_table(self.name, self.state)
        theory = machine.theory
        if machine.is_read_by_key(self.name):
            return self._after_by_key(before)
        if self.setting:
            before = self._table_after_column_sets(before)
            if self.write_predicates.keys() == {"set"}:
                return before
        stays = and_(before.has(*key), not_(self.writes_key_formula(["drop"], key)))
        has = theory.define_function(
            key, or_(stays, self.writes_key_formula(["put", "merge", "add"], key))
        )
        if self.name in machine.written.counters:
            assert before.count is not None
            old = if_(before.has(*key), before.count(*key), ZERO)
            count = theory.define_function(
                key, apply_symbol("+", old, self.added_amount(*key), sort="Int")
            )
            relation = SymbolicRelation(
                lambda *row: and_(has(*row[:-1]), equal(row[-1], count(*row[:-1])))
            )
            return SymbolicTable(relation, has, count, changed=self._changed_rows())
        rows = machine.encoder.rows(self.collection, before.relation)
        surviving_rows = rows.with_condition(
            not_(self.writes_key_formula(["put", "drop"], self._key_terms(rows)))
        )
        clauses = [surviving_rows, *self.write_clauses("put"), *self.write_clauses("merge")]
        return SymbolicTable(
            machine.encoder.union(self.collection, clauses), has, changed=self._changed_rows()
        )

    def _changed_rows(self) -> Rows | None:
        """Return the rows that may differ from the first state after the call, if known."""
        machine = self.machine
        clauses = [*map(self._write_clause, self.changes)]
        earlier = machine.encode_table(self.name, self.state).changed
        is_plain = not self.setting and not machine.written.has_lattice_columns(self.name)
        if earlier is None or not is_plain or any(clause.variables for clause in clauses):
            return None
        keys = [*map(self._key_terms, clauses)]
        if self.name in machine.written.counters:
            return [*earlier, *keys]
        columns = machine.encode_table(self.name, SymbolicState()).columns.values()
        old = ([*key, *(column(*key) for column in columns)] for key in keys)
        return [
            *earlier,
            *old,
            *([cell.term for cell in clause.row] for clause in self.write_clauses("put")),
        ]

    def same_writes_formulas(self, other: SymbolicWrites) -> Iterator[Term]:
        """Yield the formulas that a call writes the same in two states: `self` and `other`."""
        machine = self.machine
        key = self.machine.fresh_key(self.name)
        for kind in self.write_predicates:
            mine, theirs = self.write_clauses(kind), other.write_clauses(kind)
            if kind in ("put", "merge") and mine != theirs:
                relations = (
                    machine.encoder.union(self.collection, side) for side in (mine, theirs)
                )
                yield machine.same_rows_formula(self.collection, *relations)
            elif kind == "set" and mine != theirs:
                for place in self.setting:
                    value = machine.theory.new_variable(
                        machine.encoder.column_sorts(self.collection)[place]
                    )
                    both = (
                        writes.sets_column_formula(place, key, value) for writes in (self, other)
                    )
                    yield forall([*key, value], equal(*both))
            elif mine != theirs:
                yield forall(
                    key,
                    equal(self.write_predicates[kind](*key), other.write_predicates[kind](*key)),
                )
                yield forall(key, equal(self.added_amount(*key), other.added_amount(*key)))

    def race_formulas(self, other: SymbolicWrites) -> Iterator[Term]:
        """Yield a formula for each way in which `other` may write the same key differently."""
        key = self.machine.fresh_key(self.name)
        for kind, does in self.write_predicates.items():
            others = (other_kind for other_kind in other.write_predicates if other_kind != kind)
            yield exists(key, and_(does(*key), other.writes_key_formula(others, key)))
        for mine in self.write_clauses("put"):
            for theirs in other.write_clauses("put"):
                yield self.machine.rows_differ_formula(mine, theirs, self.size, self.rest)
        for place, changes in self.setting.items():
            for change, other_change in product(changes, other.setting.get(place, ())):
                yield self.machine.rows_differ_formula(
                    self._write_clause(change),
                    other._write_clause(other_change),
                    self.size,
                    [place],
                )


class SymbolicOutcome:
    """The outcome of a call in a state."""

    def __init__(
        self, machine: ServiceEncoder, call: SymbolicInvocation, state: SymbolicState
    ) -> None:
        self.machine = machine
        self.call = call
        self._before = state
        self.footprint = machine.footprints.of(call.operation)
        stale = {table: machine.stale_table(table, call) for table in self.footprint.stale}
        self.state = SymbolicState({**state.written, **stale}, call)
        self.writes = {
            table: SymbolicWrites(machine, self.state, changes)
            for table, changes in self.footprint.changes.items()
        }

    @cached_property
    def state_after(self) -> SymbolicState:
        """The state after the call, if it succeeds."""
        return SymbolicState(
            {
                **self._before.written,
                **{table: writes.table_after() for table, writes in self.writes.items()},
            }
        )

    def success_formula(self) -> Term:
        """Return the formula that the call succeeds.

        It is not refused, does not fail, and keeps all keys and invariants.
        """
        return and_(*self.success_conditions())

    def success_conditions(self) -> list[Term]:
        """Return the parts of `success_formula`."""
        machine = self.machine
        state = self.state
        name = self.call.operation
        rules = machine.footprints.operation_rules(name)
        read = [atom.collection for rule in rules for atom in atoms_of(rule)]
        due = TRUE
        if machine.written.operations[name].kind == "timer":
            read.append(part_name(name, DUE))
            due = machine.encode_relation(part_name(name, DUE), state).has(
                *(value.term for value in self.call.args)
            )
        invariants = self.footprint.invariants
        return [
            due,
            not_(machine.non_empty_formula(part_name(name, REFUSE), state)),
            not_(machine.failure_formula(rules, state)),
            not_(self._scratch_failure_formula(read, state)),
            *(
                not_(conflict)
                for writes in self.writes.values()
                for conflict in writes.conflict_formulas()
            ),
            *(
                machine.invariants_formula([invariant], self.state_after)
                for invariant in invariants
            ),
            not_(self._scratch_failure_formula(invariants, self.state_after))
            if invariants
            else TRUE,
        ]

    def _scratch_failure_formula(self, read: Iterable[str], state: SymbolicState) -> Term:
        """Return the formula that the call fails because a scratch that it reads fails.

        Scratches are computed on demand, so the call fails only if it needs the failing row.  An
        unknown bool stands for that condition.
        """
        machine = self.machine
        below = frozenset[str]().union(*map(machine.footprints.below, read))
        below -= {*self.footprint.invariants} if state is self.state_after else set()
        rules = [
            rule
            for name, view_rules in machine.written.views.items()
            if name in below
            for rule in view_rules
        ]
        return and_(machine.failure_formula(rules, state), machine.theory.constant("Bool"))

    def same_outcome_formula(self, other: SymbolicOutcome) -> Term:
        """Return the formula that the call has the same answer and writes in another state."""
        machine = self.machine
        name = part_name(self.call.operation, ANSWER)
        alike = [
            term
            for table, mine in self.writes.items()
            for term in mine.same_writes_formulas(other.writes[table])
        ]
        if name in machine.written.collections:
            answers = (machine.encode_relation(name, state) for state in (self.state, other.state))
            alike.append(machine.same_rows_formula(machine.written.collections[name], *answers))
        return and_(*alike)

    def race_formula(self, other: SymbolicOutcome) -> Term:
        """Return the formula that the row of some key depends on the order of the two calls."""
        shared = (table for table in self.writes if table in other.writes)
        return or_(
            *(
                term
                for table in shared
                for term in self.writes[table].race_formulas(other.writes[table])
            )
        )
