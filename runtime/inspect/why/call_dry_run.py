"""What a call of a service would do to a state, and what would refuse it.  Nothing is changed."""

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.violation_members import MemberViews
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.ir.service_structure import (
    ANSWER,
    DUE,
    HASHED,
    ID,
    REFUSE,
    SECRET,
    Written,
    part_name,
)
from bloomish.ir.text import row_text
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import atoms_of
from bloomish.lattices.values import ValueTypeError
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.evaluate.reference.call_effects import (
    NOT_DUE,
    REPEATED,
    KeyWrites,
    sorted_answer,
)
from bloomish.runtime.evaluate.reference.relation import KeyConflict, Relation
from bloomish.runtime.inspect.why.backward_matching import RuleMatcher
from bloomish.runtime.inspect.why.derivations import NodeFact, RowDerivation
from bloomish.runtime.inspect.why.node_state import DerivableState, InMemorySource, LostRow, Writer
from bloomish.runtime.inspect.why.row_patterns import (
    OPEN,
    Pattern,
    is_same_value,
    matches_pattern,
    pattern_key,
    project_pattern,
)
from bloomish.runtime.inspect.why.why_not_analysis import EFFORT

NEW_ID = "a new id"
EVIDENCE = 3
"""How many new rows of one invariant are shown."""


class CallRejection(NamedTuple):
    """Why a call does not succeed: rows of refusals or invariants, or writes that conflict."""

    text: str
    facts: Sequence[NodeFact] = ()
    writes: Sequence[RowDerivation] = ()


class CallState(DerivableState):
    """A state with the input of one call."""

    def __init__(
        self,
        base: DerivableState,
        name: str,
        args: Row,
        id_: str = NEW_ID,
        now: float | None = None,
        secret: str = "",
    ) -> None:
        given: dict[str, list[Row]] = {name: [args], part_name(name, ID): [(id_,)]}
        if secret:  # otherwise a rule derives a text that stands for it
            given[part_name(name, SECRET)] = [(secret,)]
        source = InMemorySource(base.source, given)
        self._secret = secret or HASHED + id_
        now = base.now if now is None else now
        super().__init__(base.rules, source, base.budget, base.node, now, base.tick)
        self.base = base
        self.name = name
        self.args = args
        self.id = id_
        self.label = base.label
        self.has_past = base.has_past
        self.operation = self.rules.operations[name]
        self.own = [self.rules.named[rule] for rule in self.operation.rules]
        self.caller = "the call"
        """A text that says where the call comes from, for the explanation."""
        heads = (matcher.head for matcher in self.own if matcher.rule.op == "<=")
        self._keyed = {head.name for head in heads if head.plain_places} - {part_name(name, ANSWER)}
        """The call's own scratches in which two rows could have one key."""
        self._unchecked = set(self._keyed)

    @cached_property
    def writes(self) -> list[RowDerivation]:
        """The rows that the rules of the call want to put, drop or add."""
        return [
            RowDerivation(self, matcher, *derived)
            for matcher in self.own
            if matcher.rule.op != "<="
            for derived in matcher.derive_rows(
                self, matcher.extend_matches(self, matcher.empty_match())
            )
        ]

    def answer_rows(self) -> Iterable[Row]:
        """Return the rows of the answer."""
        name = part_name(self.name, ANSWER)
        if not (self.operation.first or self.rules.schemas[name].merged):
            return self.rows(
                name, self.rules.wildcard_pattern(name)
            )  # a question may need only a few
        derived = (
            row
            for matcher in self.rules.writing_rules(name, "<=")
            for row, _ in matcher.derive_rows(
                self, matcher.extend_matches(self, matcher.empty_match())
            )
        )
        facts = (
            row
            for table_facts in self.rules.program.facts
            if table_facts.collection == name
            for row in table_facts.rows
        )
        return sorted_answer(self.operation, self.rules.schemas[name], (*facts, *derived))

    @property
    def is_due(self) -> bool:
        """Whether the call may run at all.  Only the call of a timer must be due first."""
        due = part_name(self.name, DUE)
        return self.operation.kind != "timer" or self.first_row(due, self.args) is not None

    @cached_property
    def failure_reason(self) -> CallRejection | None:
        """Why the call is refused or fails; None if it succeeds."""
        if not self.is_due:
            return CallRejection(NOT_DUE)
        for (table, place), prefixes in Written(self.rules.program).minted_key_columns().items():
            pattern = self.rules.wildcard_pattern(table)
            for prefix in prefixes:
                key = (prefix + self.id).replace(HASHED + self.id, self._secret)
                if row := self.first_row(table, (*pattern[:place], key, *pattern[place + 1 :])):
                    return CallRejection(f"refused: {REPEATED}", [NodeFact(self, table, row)])
        name = part_name(self.name, REFUSE)
        for matcher in self.rules.writing_rules(name, "<="):
            rows = [
                row
                for row, _ in matcher.derive_rows(
                    self, matcher.extend_matches(self, matcher.empty_match())
                )
            ]
            if failed := self._failure_verdict():
                return failed
            if rows:
                row = min(rows, key=order_key)
                return CallRejection(f"refused: {row[0]}", [NodeFact(self, name, row)])
        after = StateAfterCall(self)
        with self.budget.limited_to(EFFORT):  # only to see whether a value cannot be computed
            for matcher in self.own:
                if matcher.rule.op != "<=":
                    continue
                if matcher.rule.head in self._keyed:
                    self._check_keys(matcher.rule.head)  # this derives all rows, too
                else:
                    deque(
                        matcher.derive_rows(
                            self, matcher.extend_matches(self, matcher.empty_match())
                        ),
                        0,
                    )
        if failed := self._failure_verdict():
            return failed
        if after.conflicts:
            table = min(after.conflicts)
            old, writes = after.conflicts[table]
            stored = [] if old is None else [NodeFact(self, table, old)]
            return CallRejection(f"refused: the writes to {table} conflict", stored, writes)
        invariants = (name for name in self.rules.schemas if self.rules.kind(name) == "invariant")
        for name in sorted(invariants):
            if rows := list(islice(after.new_rows(name), EVIDENCE)):
                facts = [NodeFact(after, name, row) for row in rows]
                return CallRejection(f"refused: it would violate the invariant {name}", facts)
            if rows := list(islice(after.grown_violations(name), EVIDENCE)):
                facts = [NodeFact(after, name, row) for row in rows]
                return CallRejection(f"refused: it would add a row to a violation of {name}", facts)
        return None

    def _compute_rows(self, name: str, pattern: Pattern) -> Iterable[Row]:
        self._check_keys(name)
        return super()._compute_rows(name, pattern)

    def _check_keys(self, name: str) -> None:
        """Note a key conflict in a scratch of the call, even among rows that no rule reads."""
        if name not in self._unchecked or self._recursions:
            return
        self._unchecked.remove(name)
        held = Relation(self.rules.schemas[name], (row for row, _ in self.stated_facts(name)))
        with self.budget.limited_to(EFFORT):
            for matcher in self.rules.writing_rules(name, "<="):
                try:
                    for row, _ in matcher.derive_rows(
                        self, matcher.extend_matches(self, matcher.empty_match())
                    ):
                        held.insert(row)
                except KeyConflict as conflict:
                    rows = " and ".join(row_text(name, row) for row in conflict.args)
                    self.failures.setdefault(matcher.rule.name, f"{rows} have the same key")

    def _failure_verdict(self) -> CallRejection | None:
        return next(
            (CallRejection(f"fails in {rule}: {why}") for rule, why in self.failures.items()), None
        )

    def _is_stored(self, name: str) -> bool:
        return self.rules.kind(name) == "table"

    def state_when_added(self, name: str, row: Row) -> DerivableState:
        return self.base.state_when_added(name, row) if self._is_stored(name) else self

    def describe_origin(self, name: str, row: Row) -> str:
        return self.caller if name == self.name else "the id of the call"

    def candidate_writers(
        self, name: str, states: Sequence[DerivableState]
    ) -> Iterable[tuple[RuleMatcher, Sequence[DerivableState]]]:
        if self._is_stored(name):
            return self.base.candidate_writers(name, [self.base])
        return super().candidate_writers(name, states)

    def lost_rows(self, name: str, pattern: Pattern) -> Iterable[LostRow]:
        return self.base.lost_rows(name, pattern)


class _TablesAfterCall:
    """The tables after a call."""

    def __init__(self, call: CallState) -> None:
        self._call = call
        self.keys: dict[str, dict[Hashable, tuple[Row | None, Row | None]]] = {}
        """For each table and changed key: the old row and the new one."""

    def has(self, name: str) -> bool:
        return self._call.rules.kind(name) == "table"

    def rows(self, name: str, pattern: Pattern) -> Iterator[Row]:
        changed = self.keys.get(name, {})
        places = self._call.rules.key_column_positions(name)
        yield from (
            new for _, new in changed.values() if new is not None and matches_pattern(new, pattern)
        )
        for row in self._call.rows(name, pattern):
            if pattern_key(project_pattern(row, places)) not in changed:
                yield row


class _AllRows:
    """A state as the source of another one, which has more views."""

    def __init__(self, state: DerivableState) -> None:
        self._state = state

    def has(self, name: str) -> bool:
        return name in self._state.rules.schemas

    def rows(self, name: str, pattern: Pattern) -> Iterator[Row]:
        return self._state.rows(name, pattern)


class StateAfterCall(DerivableState):
    """The state that the writes of a call would leave."""

    label = "after the call"

    def __init__(self, call: CallState) -> None:
        self._call = call
        self._changed = _TablesAfterCall(call)
        super().__init__(call.rules, self._changed, call.budget, call.node, call.now, call.tick)
        self._touched: dict[str, list[Pattern]] = {}
        self.conflicts: dict[str, tuple[Row | None, list[RowDerivation]]] = {}
        """For each table with a conflict: the row that is there, and the writes to its key."""
        keys: dict[tuple[str, Hashable], list[RowDerivation]] = {}
        for way in (*call.writes, *self._deletions_of_missing_rows()):
            table = self.rules.target_collection(way.matcher.rule)
            is_drop = way.matcher.rule.op == "<-"
            if not (is_drop and way.matches) or call.first_row(table, way.row) is not None:
                key = pattern_key(project_pattern(way.row, self.rules.key_column_positions(table)))
                keys.setdefault((table, key), []).append(way)
        for (table, key), writes in keys.items():
            self._apply_writes(table, key, writes)

    def _deletions_of_missing_rows(self) -> Iterator[RowDerivation]:
        """Yield the call's deletions by key for which the table has no row.

        They still matter, because an add or a merge to the same key conflicts with them.
        """
        call = self._call
        service = Written(self.rules.program)
        for matcher in call.own:
            rule = matcher.rule
            if rule.op == "<-" and (body := blind_delete_body(service, rule)) is not None:
                fetch = {place for place, literal in enumerate(rule.body) if literal not in body}
                for match in matcher.extend_matches(call, matcher.empty_match(), without=fetch):
                    key = matcher.row_pattern(call, rule.head, rule.args, match)
                    if call.first_row(rule.head, key) is None:
                        yield RowDerivation(call, matcher, key, ())

    def _apply_writes(self, table: str, key: Hashable, writes: list[RowDerivation]) -> None:
        """Apply the writes to one key."""
        old = self._call.first_row(
            table, project_pattern(writes[0].row, self.rules.key_column_positions(table))
        )
        wanted = KeyWrites()
        for way in writes:
            wanted.add_write(way.matcher.rule, table, way.row)
        try:
            rows = wanted.next_rows(self.rules.schemas[table], old)
        except ValueTypeError as misfit:
            self._call.failures.setdefault(writes[0].matcher.rule.name, str(misfit))
            return
        if rows is None:
            self.conflicts[table] = old, writes
        elif not is_same_value(
            new := next(iter(self.rules.merge_rows(table, rows).values()), None), old
        ):
            self._changed.keys.setdefault(table, {})[key] = old, new

    def new_rows(self, name: str) -> Iterator[Row]:
        """Yield the rows that a view has only after the call."""
        seen = set()
        for pattern in self._affected_patterns(name):
            for row in self.rows(name, pattern):
                if pattern_key(row) not in seen and self._call.first_row(name, row) is None:
                    seen.add(pattern_key(row))
                    yield row

    def grown_violations(self, name: str) -> Iterator[Row]:
        """Yield the violations of an invariant in which one more row takes part after the call."""
        found = (
            row for pattern in self._affected_patterns(name) for row in self.rows(name, pattern)
        )
        if not (touched := {pattern_key(row): row for row in found}):
            return
        service = Written(self.rules.program)
        members = MemberViews(service, ViewProperties(service), name)
        if not members.name:
            return
        rules = self.rules.for_program(members.added_to(service).program)
        before, after = (
            DerivableState(rules, _AllRows(state), self.budget, self.node, self.now, self.tick)
            for state in (self._call, self)
        )
        for row in touched.values():
            pattern = (*(row[place] for place in members.places), OPEN, OPEN)
            known = {*map(pattern_key, before.rows(members.name, pattern))}
            if not known.issuperset(map(pattern_key, after.rows(members.name, pattern))):
                yield row

    def _affected_patterns(self, name: str) -> list[Pattern]:
        """Return patterns that cover the rows which the call adds to a collection or takes away."""
        if name not in self._touched:
            pairs = self._changed.keys.get(name, {}).values()
            patterns: list[Pattern] = [row for pair in pairs for row in pair if row is not None]
            if name in self.rules.cycles:
                patterns.append(self.rules.wildcard_pattern(name))
            else:
                patterns += (
                    pattern
                    for matcher in self.rules.writing_rules(name, "<=")
                    for pattern in self._affected_heads(matcher)
                )
            self._touched[name] = list(
                {pattern_key(pattern): pattern for pattern in patterns}.values()
            )
        return self._touched[name]

    def _affected_heads(self, matcher: RuleMatcher) -> Iterator[Pattern]:
        """Yield a pattern for each head row of a rule that the call may add or remove.

        These are the heads of matches that read a changed row, also through a negation.
        """
        rule = matcher.rule
        head = [
            arg if place in matcher.group_columns else ir.Wild()
            for place, arg in enumerate(rule.args)
        ]
        for atom in atoms_of(rule):
            types = self.rules.schemas[atom.collection].types
            for pattern in self._affected_patterns(atom.collection):
                start = matcher.bind_arguments(zip(atom.args, types, pattern, strict=True))
                if start is None:
                    continue
                known = matcher.row_pattern(self, rule.head, head, start)
                if known.count(OPEN) == head.count(ir.Wild()):
                    yield known
                    continue
                for state in (self, self._call):
                    for match in matcher.extend_matches(state, start):
                        yield matcher.row_pattern(state, rule.head, head, match)

    def state_when_added(self, name: str, row: Row) -> DerivableState:
        is_old = self._changed.has(name) and self._call.first_row(name, row) is not None
        return self._call.state_when_added(name, row) if is_old else self

    def previous_state(self, name: str) -> DerivableState | None:
        return self._call if self._changed.has(name) else None

    def possible_writers(self, name: str, row: Row) -> Iterable[Writer]:
        if not self._changed.has(name):
            return super().possible_writers(name, row)
        return [
            (self._call, matcher)
            for matcher in self.rules.writing_rules(name, "<+", "<+-")
            if matcher in self._call.own
        ]
