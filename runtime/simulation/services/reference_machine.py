"""Defines the meaning of a service: one machine that runs one call at a time.

The reference evaluator derives the rows of each rule.  Everything else is plain and slow: a scratch
is computed in full, and so is each invariant, on a copy of the next state.
"""

import hmac
from collections.abc import Collection, Iterable, Iterator, Mapping
from copy import copy
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise, product
from typing import Any, Literal, NamedTuple, cast

from bloomish import ir
from bloomish.checks.blind_deletes import is_valid_key_only_head
from bloomish.checks.rule_types import RuleChecker
from bloomish.checks.stratification import compute_strata
from bloomish.ir.python_references import Externals
from bloomish.ir.service_structure import HASHED, REFUSED_STATUS
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import mentions, walk_expressions
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.programs.serving.functions import edited_rows
from bloomish.programs.serving.records import CHANGED, EDIT, DatedEdit, Edit
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.reference.call_effects import (
    COUNTER_LIMIT,
    NOT_DUE,
    REPEATED,
    KeyWrites,
    counter_amount,
    sorted_answer,
)
from bloomish.runtime.evaluate.reference.expressions import ExpressionCompiler, TickEnvironment
from bloomish.runtime.evaluate.reference.relation import CollectionSchema, KeyConflict, Relation
from bloomish.runtime.evaluate.reference.rule_evaluator import LenientRule, RuleEvaluator
from bloomish.runtime.simulation.services.reference_members import ViolationMembers
from bloomish.runtime.trace.secret_key_redaction import TEST_KEY


@dataclass(frozen=True)
class MachineCall:
    """A call of an operation, a query, a timer or a task, with the time that `now()` returns.

    The arguments of an operator's edit are triples of a table, its old rows and its new rows.
    """

    operation: str
    args: Row
    id: str = ""
    time: float = 0.0
    after: tuple[Row, bool] | None = None
    """For a query with `first`: where its page begins.  See `sorted_answer`."""
    limit: int | None = None
    """How many rows of that page the caller wants."""
    copies: MachineState | None = None
    """The copied tables as the call's group had them, if the call reads copies."""

    def __str__(self) -> str:
        return row_text(self.operation, self.args)


@dataclass(frozen=True, eq=False)
class MachineState:
    """The tables of a service.  A state never changes."""

    tables: Mapping[str, Relation]

    @cached_property
    def _rows(self) -> frozenset[tuple[str, Any]]:
        return frozenset(
            (name, row)
            for name, relation in self.tables.items()
            for row in relation.rows_by_identity()
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, MachineState) and self._rows == other._rows

    def __hash__(self) -> int:
        return hash(self._rows)

    def __str__(self) -> str:
        rows = (
            row_text(name, row)
            for name, relation in self.tables.items()
            for row in relation.ordered()
        )
        return ", ".join(rows) or "no rows"


@dataclass(frozen=True)
class CallOutcome:
    """What a call answers, and the state after it."""

    kind: Literal["ok", "refused", "failed"]
    state: MachineState
    rows: tuple[Row, ...] = ()
    reason: str = ""
    """Why it was refused or has failed."""
    may_fail: bool = False
    """Whether a view could not be computed for some rows, which the call may or may not need."""
    writes: Writes = field(default_factory=dict, compare=False)
    status: int = REFUSED_STATUS
    """The HTTP status, if it was refused."""

    def __str__(self) -> str:
        return outcome_text(self.kind, self.rows, self.reason, self.status)


def outcome_text(kind: str, rows: Iterable[Row], reason: str, status: int) -> str:
    """Return an outcome, or the answer that a client got, as a finding shows it."""
    if kind == "ok":
        return f"ok {list(rows)}"
    if status == REFUSED_STATUS:
        return f"{kind} ({reason})"
    return f"{kind} ({reason}, status {status})"


Writes = dict[tuple[str, Any], tuple[Row, KeyWrites]]
"""Maps (table, key) to a row that has this key, and to the writes for the key."""


class _Stratum(NamedTuple):
    """Collections that are computed together."""

    names: Collection[str]
    rules: list[RuleEvaluator]
    is_recursive: bool


class Machine:
    """Runs the calls of a service, as it was written."""

    def __init__(self, program: ir.Program, externals: Externals) -> None:
        assert program.service is not None
        self.program = program = program.service.source or program
        assert program.service is not None
        self.operations = {operation.name: operation for operation in program.service.operations}
        self.declared = self.operations | {EDIT: ir.Operation(EDIT, "operation")}
        """The operations, and the edit of an operator."""
        self.values = Values(program.lattices, externals.lattices)
        self.schemas = {
            collection.name: CollectionSchema(collection, self.values)
            for collection in program.collections
        }
        self._counters = {counter.name for counter in program.service.counters}
        for name in self._counters:  # a counter may have no key column
            schema = self.schemas[name]
            last = len(schema.types) - 1
            schema.key_places = tuple(range(last))
            schema.plain_places = (last,)
        self.escrow = {counter.name for counter in program.service.counters if counter.escrow}
        self.feed = program.service.feed
        self.partition = program.service.partition
        self.copied = dict(program.service.copied) if self.partition else {}
        """For each table that the groups have copies of: the greatest age of a copy."""
        self.moment = TickEnvironment("", 0, {})
        expressions = ExpressionCompiler(program, externals, self.values, self.moment)
        types = RuleChecker(program, self.values)
        self.owned = {name for operation in self.operations.values() for name in operation.rules}
        self._blind = {
            rule.name: blind for rule in program.rules if (blind := self._key_only_drop_rule(rule))
        }
        # A replica computes a view only for the rows that a call needs, so computing other rows may
        # fail.
        self.rules = {
            rule.name: (RuleEvaluator if rule.name in self.owned else LenientRule)(
                rule,
                self.schemas[rule.head],
                self.schemas,
                types.infer_variable_types(rule),
                expressions,
            )
            for rule in program.rules
        }
        for name, rule in self._blind.items():
            head = self.schemas[rule.head].collection
            keys = CollectionSchema(
                replace(head, columns=head.columns[: len(rule.args)]), self.values
            )
            self.rules[name] = RuleEvaluator(
                rule, keys, self.schemas, types.infer_variable_types(rule), expressions
            )
        self.strata: dict[str, _Stratum] = {}
        for names in compute_strata(program):
            rules = [rule for rule in self.rules.values() if rule.rule.head in names]
            read = {
                literal.collection
                for rule in rules
                for literal in rule.rule.body
                if isinstance(literal, ir.Atom)
            }
            self.strata |= dict.fromkeys(names, _Stratum(names, rules, not read.isdisjoint(names)))
        self.facts: dict[str, list[Row]] = {name: [] for name in self.schemas}
        for facts in program.facts:
            self.facts[facts.collection] += facts.rows
        self.first = self.state(
            {name: self.facts[name] for name in self.collections_of_kind("table")}
        )
        recursive = {name for name, stratum in self.strata.items() if stratum.is_recursive}
        self._members = ViolationMembers(program, self.schemas, recursive, types, expressions)
        self._minted = list(self._generated_id_columns())
        self._below = {name: self._reachable_rules(name) for name in self.operations}
        self._timed = {
            name
            for name, lower_rules in self._below.items()
            if any(mentions(rule, ir.Now) for rule in lower_rules)
        }

    def without_escrow_bounds(self) -> Machine:
        """Return a machine on which counters with escrow may go below zero."""
        other = copy(self)
        other.strata = {
            name: stratum._replace(
                rules=[rule for rule in stratum.rules if not self._is_escrow_bound(rule.rule)]
            )
            for name, stratum in self.strata.items()
        }
        return other

    def lowers_counter(self, before: MachineState, after: MachineState) -> bool:
        """Return whether a counter with escrow is lower in the second state, for some key."""
        return any(
            counter_amount(after.tables[name].rows.get(key, (0,))) < counter_amount(row)
            for name in self.escrow
            for key, row in before.tables[name].rows.items()
        )

    def _is_escrow_bound(self, rule: ir.Rule) -> bool:
        """Return whether a rule says only that a counter with escrow must not be negative."""
        atoms = [literal for literal in rule.body if isinstance(literal, ir.Atom)]
        tests = [literal.test for literal in rule.body if isinstance(literal, ir.Condition)]
        if len(rule.body) != 2 or len(atoms) != 1 or atoms[0].collection not in self.escrow:
            return False
        value = atoms[0].args[-1]
        zero = ir.Const(0)
        is_negative = tests in ([ir.Binary("<", value, zero)], [ir.Binary(">", zero, value)])
        return is_negative and rule.head in self.collections_of_kind("invariant")

    def collections_of_kind(self, kind: ir.Kind) -> list[str]:
        """Return the names of the collections of one kind."""
        return [
            collection.name for collection in self.program.collections if collection.kind == kind
        ]

    @cached_property
    def _invariants(self) -> list[str]:
        return self.collections_of_kind("invariant")

    def state(self, rows: Mapping[str, Iterable[Row]]) -> MachineState:
        """Return the state with these rows; raise KeyConflict if two have one key."""
        schemas = (self.schemas[name] for name in self.collections_of_kind("table"))
        return MachineState(
            {
                schema.name: Relation(schema, map(schema.row, rows.get(schema.name, ())))
                for schema in schemas
            }
        )

    def decode_call(self, name: str, arguments: Row, id: str, time: float) -> MachineCall:
        """Convert a call from the form in which a replica stores it.

        A query with pages may have two extra arguments that say where its page begins.
        """
        if name == EDIT:
            changes = Edit(*DatedEdit(*cast("Any", arguments)).edit).changes
            read = edited_rows.__wrapped__
            typed = (
                (table, *(tuple(map(self.schemas[table].row, read(rows))) for rows in sides))
                for table, *sides in changes
            )
            return MachineCall(name, tuple(typed), id, time)
        size = len(self.schemas[name].types)
        last = arguments[-1] if arguments[size:] else None
        after = (last[0], last[1]) if isinstance(last, tuple) else None
        return MachineCall(name, self.schemas[name].row(arguments[:size]), id, time, after)

    def view(self, state: MachineState, name: str, time: float = 0.0) -> list[Row]:
        """Return the rows of a table, or of a collection that reads only state."""
        return _StateEvaluation(self, state, time).relation(name).ordered()

    def tables_read(self, operation: str) -> set[str]:
        """Return the tables on which the rules of an operation depend."""
        return set(self._tables_read_by(self._below[operation]))

    def _tables_read_by(self, rules: list[ir.Rule]) -> list[str]:
        atoms = (literal for rule in rules for literal in rule.body if isinstance(literal, ir.Atom))
        return [atom.collection for atom in atoms if atom.collection in self.first.tables]

    def reads_clock(self, operation: str) -> bool:
        """Return whether the rules of an operation depend on `now()`."""
        return operation in self._timed

    def _reachable_rules(self, operation: str) -> list[ir.Rule]:
        """Return the rules of an operation, and those of the views that they read."""
        return self._add_view_rules(
            [self.rules[name].rule for name in self.operations[operation].rules]
        )

    def _add_view_rules(self, some: list[ir.Rule]) -> list[ir.Rule]:
        rules = list(some)
        read = set[str]()
        for rule in rules:
            new = {
                literal.collection for literal in rule.body if isinstance(literal, ir.Atom)
            } - read
            read |= new
            rules += (
                other for other in self.program.rules if other.head in new and other.op == "<="
            )
        return rules

    def violated_invariants(self, state: MachineState) -> list[str]:
        """Return the invariants that have rows."""
        reading = _StateEvaluation(self, state, 0.0)
        return [name for name in self.collections_of_kind("invariant") if reading.relation(name)]

    def stale_tables(self, operation: str) -> dict[str, float]:
        """Return the stale tables that can affect only whether `operation` refuses a call.

        Each table maps to its bound in seconds. For a query, return all stale tables that it reads.
        """
        assert self.program.service is not None
        stale = dict(self.program.service.stale)
        declared = self.operations[operation]
        rules = [self.rules[name].rule for name in declared.rules]
        results = [rule for rule in rules if rule.op != "<=" or rule.head == f"{operation}.answer"]
        if not stale or any(self._table_of(rule) in stale for rule in results):
            return {}
        fresh = self._tables_read_by(self._add_view_rules(results)) * (declared.kind != "query")
        return {
            table: stale[table] for table in self.tables_read(operation) & stale.keys() - {*fresh}
        }

    def may_answer_alone(self, operation: str) -> bool:
        """Return whether a line of the service lets a replica answer a call without a majority."""
        assert (service := self.program.service) is not None
        declared = self.operations[operation]
        shared = {counter.name for counter in service.counters if counter.escrow}
        has_word = service.offline or declared.offline or declared.late
        return bool(
            has_word or self.stale_tables(operation) or shared & self.tables_read(operation)
        )

    def run(
        self, state: MachineState, call: MachineCall, seen: MachineState | None = None
    ) -> CallOutcome:
        """Run one call.  With `seen`, it reads its stale tables in that state."""
        if call.copies is not None:
            return self._run_on_copies(state, call, call.copies)
        old = (
            {}
            if seen is None
            else {table: seen.tables[table] for table in self.stale_tables(call.operation)}
        )
        reading = _StateEvaluation(
            self, MachineState({**state.tables, **old}) if old else state, call.time
        )
        try:
            is_edit = call.operation == EDIT
            outcome = (
                self._apply_edit(state, call) if is_edit else self._run_call(state, call, reading)
            )
        except (TickFailed, KeyConflict, ValueTypeError) as failure:
            return CallOutcome("failed", state, reason=str(failure))
        return replace(outcome, may_fail=outcome.may_fail or reading.may_fail)

    def refusal_of_arguments(self, call: MachineCall) -> CallOutcome | None:
        """Return the refusal of the first matching rule that reads neither a table nor the time."""
        name = call.operation
        reading = _StateEvaluation(self, self.first, call.time)
        self._set_call(reading, call)
        for rule in (self.rules[rule] for rule in self.operations[name].rules):
            below = self._add_view_rules([rule.rule])
            reads_state = self._tables_read_by(below) or any(
                mentions(read, ir.Now) for read in below
            )
            if rule.rule.head == f"{name}.refuse" and not reads_state:
                try:
                    reasons = reading.derive_rows(rule)
                except TickFailed, KeyConflict, ValueTypeError:
                    return None
                if reasons:
                    return _refusal_by_rule(self.first, rule.rule, reasons)
        return None

    def _set_call(self, reading: _StateEvaluation, call: MachineCall) -> None:
        name = call.operation
        reading.set_input(name, call.args)
        if self.operations[name].kind != "query":
            reading.set_input(f"{name}.id", (call.id,))
            if f"{name}.secret" in self.schemas:
                reading.set_input(f"{name}.secret", (_generated_key(HASHED, call.id),))

    def _run_on_copies(
        self, state: MachineState, call: MachineCall, copies: MachineState
    ) -> CallOutcome:
        """Run a call that reads `copies` in place of some tables, and writes none of these."""
        outcome = self.run(
            MachineState({**state.tables, **copies.tables}), replace(call, copies=None)
        )
        originals = {name: state.tables[name] for name in copies.tables}
        return replace(outcome, state=MachineState({**outcome.state.tables, **originals}))

    def copies_read(self, operation: str) -> set[str]:
        """Return the copied tables that a call may read in an older state.

        These are none if the call writes a copied table.  Otherwise they are those that it reads,
        also through an invariant over a table that it writes.
        """
        if operation == EDIT:
            return set(self.copied)
        rules = (self.rules[name].rule for name in self.operations[operation].rules)
        written = {self._table_of(rule) for rule in rules if rule.op != "<="}
        read = self.tables_read(operation)
        for name in self.collections_of_kind("invariant"):
            own = [rule for rule in self.program.rules if rule.head == name]
            checked = set(self._tables_read_by(self._add_view_rules(own)))
            read |= checked if checked & written else set()
        return set() if written & self.copied.keys() else read & self.copied.keys()

    def _run_call(
        self, state: MachineState, call: MachineCall, reading: _StateEvaluation
    ) -> CallOutcome:
        name = call.operation
        operation = self.operations[call.operation]
        self._set_call(reading, call)
        if operation.kind != "query":
            keys = (
                (state.tables[table], position, _generated_key(text, call.id))
                for table, position, text in self._minted
            )
            if any(row[place] == key for table, place, key in keys for row in table):
                return CallOutcome("refused", state, reason=REPEATED)
        if operation.kind == "timer" and call.args not in reading.relation(f"{name}.due"):
            return CallOutcome("refused", state, reason=NOT_DUE)
        rules = [self.rules[rule] for rule in operation.rules]
        for rule in rules:
            if rule.rule.head == f"{name}.refuse" and (reasons := reading.derive_rows(rule)):
                return _refusal_by_rule(state, rule.rule, reasons)
        answer: list[Row] = list(self.facts.get(f"{name}.answer", ()))
        writes: Writes = {}
        for rule in rules:
            if rule.rule.head == f"{name}.answer":
                answer += reading.derive_rows(rule)
            elif rule.rule.op == "<=":
                reading.relation(rule.rule.head)
            else:
                self._collect_writes(state, rule.rule, reading.derive_rows(rule), writes)
        after, conflicts = self.apply_writes(state, writes)
        if conflicts:
            return CallOutcome("refused", state, reason=min(conflicts))
        outcome = self._check_invariants(state, after, writes, call.time)
        if outcome.kind != "ok" or not answer:
            return outcome
        rows = sorted_answer(operation, self.schemas[f"{name}.answer"], answer, call.after)
        return replace(outcome, rows=tuple(rows[: call.limit]))

    def _apply_edit(self, state: MachineState, call: MachineCall) -> CallOutcome:
        """Remove the old rows of an edit, which must be there, and add its new ones."""
        tables = {name: table.copy() for name, table in state.tables.items()}
        reasons = []
        writes = Writes()
        for name, old, new in cast("Any", call.args):
            table = tables[name]
            schema = self.schemas[name]
            for row in old:
                if order_key(state.tables[name].rows.get(schema.row_key(row))) == order_key(row):
                    table.remove_key(row)
                else:
                    reasons.append(CHANGED + name)
            for row in new:
                if name in self._counters and abs(counter_amount(row)) > COUNTER_LIMIT:
                    raise ValueTypeError(f"the counter {name} would go beyond 2**62")
                if order_key(table.rows.get(schema.row_key(row), row)) == order_key(row):
                    table.insert(row)
                else:
                    reasons.append(name)
            writes |= {(name, schema.row_key(row)): (row, KeyWrites()) for row in (*old, *new)}
        if reasons:
            return CallOutcome("refused", state, reason=min(reasons))
        return self._check_invariants(state, MachineState(tables), writes, call.time)

    def _check_invariants(
        self, state: MachineState, after: MachineState, writes: Writes, time: float
    ) -> CallOutcome:
        """Return the outcome of conflict-free writes.

        The call is refused if the writes cause a new violation of an invariant, or bring another
        row into an old one.
        """
        later = _StateEvaluation(self, after, time)
        before = _StateEvaluation(self, state, time)
        broken = [
            name
            for name in self._invariants
            if writes and later.relation(name)
            if any(row not in before.relation(name) for row in later.relation(name))
            or self._members.has_gained(
                name, before.derive_rows, later.derive_rows, later.relation(name)
            )
        ]
        may_fail = before.may_fail or later.may_fail
        if broken:
            return CallOutcome("refused", state, reason=min(broken), may_fail=may_fail)
        return CallOutcome("ok", after, (), "", may_fail, writes)

    # ---------------------------------------------------------------- writes

    def _table_of(self, rule: ir.Rule) -> str:
        counter = rule.head.removesuffix(".add")
        return counter if counter in self._counters else rule.head

    def _collect_writes(
        self, state: MachineState, rule: ir.Rule, rows: list[Row], writes: Writes
    ) -> None:
        """Add to `writes` the change that a rule makes to each key."""
        table = state.tables[self._table_of(rule)]
        for row in rows:
            if rule.op == "<-" and rule.name not in self._blind and row not in table:
                continue
            where = (table.schema.name, table.schema.row_key(row))
            _, wanted = writes.setdefault(where, (row, KeyWrites()))
            wanted.add_write(rule, table.schema.name, row)

    def apply_writes(
        self, state: MachineState, writes: Writes
    ) -> tuple[MachineState, tuple[str, ...]]:
        """Return the state after the writes, and the tables in which they conflict."""
        tables = {**state.tables, **{name: state.tables[name].copy() for name, _ in writes}}
        conflicts = set()
        for (name, key), (named, wanted) in writes.items():
            table = tables[name]
            rows = wanted.next_rows(table.schema, table.rows.get(key))
            table.remove_key(named)
            if rows is None:
                conflicts.add(name)
            for row in rows or ():
                table.insert(row)
        return MachineState(tables), tuple(sorted(conflicts))

    def _key_only_drop_rule(self, rule: ir.Rule) -> ir.Rule | None:
        """If `rule` drops rows by key alone, return a rule that derives these keys; else None."""
        if rule.op != "<-":
            return None
        size = len(self.schemas[rule.head].key_places)
        rest = rule.args[size:]
        fetch = ir.Atom(rule.head, rule.args)  # type: ignore[arg-type]  # an aggregate equals nothing
        keys = replace(
            rule,
            args=rule.args[:size],
            body=tuple(literal for literal in rule.body if literal != fetch),
        )
        elsewhere = set(walk_expressions(keys))
        fetched = {arg for arg in rest if isinstance(arg, ir.Var)} - elsewhere
        if (
            fetch in rule.body
            and len(fetched) == len(rest)
            and is_valid_key_only_head(self.program, keys)
        ):
            return keys
        return None if rest else rule

    def _generated_id_columns(self) -> Iterator[tuple[str, int, str]]:
        """Yield (table, column, prefix) for each key column whose new values are ids of calls.

        `prefix` is a text that a rule puts before the id.
        """
        for table in self.collections_of_kind("table"):
            puts = [
                rule
                for rule in self.program.rules
                if self._table_of(rule) == table and rule.op != "<-"
            ]
            for place in self.schemas[table].key_places:
                prefixes = {
                    self._id_prefix(rule, place)
                    for rule in puts
                    if not self._keeps_column_value(rule, place)
                }
                texts = sorted(prefix for prefix in prefixes if prefix is not None)
                overlap = any(later.startswith(earlier) for earlier, later in pairwise(texts))
                if None not in prefixes and not overlap:
                    yield from ((table, place, text) for text in texts)

    def _id_prefix(self, rule: ir.Rule, place: int, passed: tuple[str, ...] = ()) -> str | None:
        """Return the prefix that a rule puts before the call's id in a column.

        Return None if the rule does not fill that column with the id.
        """
        ids = self._call_id_expressions(rule, passed)
        match rule.args[place]:
            case ir.Binary("+", ir.Const(str(text)), id_) if id_ in ids:
                return text + ids[id_]
            case ir.Method("format", ir.Const(str(text)), (id_,)) if id_ in ids:
                if text.endswith("{}") and not {"{", "}"} & set(text[:-2]):
                    return text[:-2] + ids[id_]
        return ids.get(rule.args[place])

    def _call_id_expressions(self, rule: ir.Rule, passed: tuple[str, ...]) -> dict[ir.HeadArg, str]:
        """Return the expressions in a rule's body that hold the call's id, each with its prefix."""
        ids: dict[ir.HeadArg, str] = {}
        for operation in self.operations.values():
            if rule.name not in operation.rules:
                continue
            others = self.owned - {*operation.rules}
            read = {literal.collection for literal in rule.body if isinstance(literal, ir.Atom)} - {
                *passed
            }
            for name in self.collections_of_kind("scratch"):
                if name not in read:
                    continue
                rules = [
                    other
                    for other in self.program.rules
                    if other.head == name and other.name not in others
                ]
                is_own = (
                    all(other.name in operation.rules for other in rules) and not self.facts[name]
                )
                if not is_own:
                    continue
                for atom in _atoms_of(rule, name, negated=False):
                    for place, arg in enumerate(atom.args):
                        texts = {self._id_prefix(other, place, (*passed, name)) for other in rules}
                        if len(texts) == 1 and (text := texts.pop()) is not None:
                            ids[arg] = text
            ids |= {
                atom.args[0]: "" for atom in _atoms_of(rule, f"{operation.name}.id", negated=False)
            }
        return ids

    def _keeps_column_value(self, rule: ir.Rule, place: int) -> bool:
        """Return whether a rule fills a column only with a value that the column already has."""
        table = self._table_of(rule)
        value = rule.args[place]
        if self._id_prefix(rule, place) is not None:
            return False
        (name,) = (
            operation.name for operation in self.operations.values() if rule.name in operation.rules
        )
        given = {
            position
            for atom in _atoms_of(rule, name, negated=False)
            for position, arg in enumerate(atom.args)
            if arg == value
        }
        for guard in self.program.rules:
            if guard.head != f"{name}.refuse":
                continue
            for call, row in product(_atoms_of(guard, name, False), _atoms_of(guard, table, True)):
                named = [arg for arg in call.args if arg != ir.Wild()]
                always = len(guard.body) == 2 and isinstance(guard.args[0], ir.Const)
                always &= len({expr for expr in named if isinstance(expr, ir.Var)}) == len(named)
                if always and any(
                    call.args[position] == row.args[place] != ir.Wild() for position in given
                ):
                    return True
        return any(atom.args[place] == value for atom in _atoms_of(rule, table, negated=False))


def _generated_key(prefix: str, id_: str) -> str:
    """Return the key that a call makes from a prefix and its id, or from its secret."""
    if not prefix.endswith(HASHED):
        return prefix + id_
    secret = hmac.new(TEST_KEY.encode(), id_.encode(), "sha256").hexdigest()[:32]
    return prefix.removesuffix(HASHED) + secret


def _atoms_of(rule: ir.Rule, collection: str, negated: bool) -> list[ir.Atom]:
    atoms = (literal for literal in rule.body if isinstance(literal, ir.Atom))
    return [atom for atom in atoms if (atom.collection, atom.negated) == (collection, negated)]


def _refusal_by_rule(state: MachineState, rule: ir.Rule, reasons: list[Row]) -> CallOutcome:
    reason = min(str(row[0]) for row in reasons)
    return CallOutcome("refused", state, reason=reason, status=rule.status or REFUSED_STATUS)


class _StateEvaluation:
    """One state at one time, with the collections that were computed from it so far."""

    def __init__(self, machine: Machine, state: MachineState, time: float) -> None:
        self._machine = machine
        self._time = time
        self._known = dict(state.tables)
        self.may_fail = False

    def set_input(self, name: str, row: Row) -> None:
        schema = self._machine.schemas[name]
        self._known[name] = Relation(schema, [schema.row(row)])

    def derive_rows(self, rule: RuleEvaluator) -> list[Row]:
        for literal in rule.rule.body:  # a scratch can fail even if no match reaches it
            if isinstance(literal, ir.Atom):
                self.relation(literal.collection)
        self._machine.moment.now = self._time
        rows = rule.derive_rows(lambda atom: self.relation(atom.collection))
        self.may_fail |= isinstance(rule, LenientRule) and rule.failure is not None
        return rows

    def relation(self, name: str) -> Relation:
        if name not in self._known:
            machine = self._machine
            names, rules, is_recursive = machine.strata[name]
            for collection in names:
                self._known[collection] = Relation(
                    machine.schemas[collection], machine.facts[collection]
                )
            while sum(map(self._fire_rule, rules)) and is_recursive:
                pass
        return self._known[name]

    def _fire_rule(self, rule: RuleEvaluator) -> bool:
        """Add the rows of a rule; return whether one was new."""
        relation = self._known[rule.rule.head]
        changed = False
        for row in self.derive_rows(rule):
            try:
                changed |= relation.insert(row)
            except KeyConflict:
                if not isinstance(rule, LenientRule):
                    raise
                self.may_fail = True
        return changed
