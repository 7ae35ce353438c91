"""What a call of a service would do to a state, and what would refuse it.  Nothing is changed."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.ir.order import order_key
from bloomish.ir.service import ANSWER, DUE, HASHED, ID, REFUSE, SECRET, Written, part_name
from bloomish.ir.text import row_text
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
from bloomish.runtime.inspect.why.attempts import EFFORT
from bloomish.runtime.inspect.why.matching import Matcher
from bloomish.runtime.inspect.why.patterns import OPEN, Pattern, fits, key_of, only, same
from bloomish.runtime.inspect.why.state import Given, Loss, State, Writer
from bloomish.runtime.inspect.why.ways import Fact, Way

NEW_ID = "a new id"
EVIDENCE = 3
"""How many new rows of one invariant are shown."""


class Verdict(NamedTuple):
    """Why a call does not succeed: rows of refusals or invariants, or writes that conflict."""

    text: str
    facts: Sequence[Fact] = ()
    writes: Sequence[Way] = ()


class Call(State):
    """A state with the input of one call."""

    def __init__(
        self,
        base: State,
        name: str,
        args: Row,
        id_: str = NEW_ID,
        now: float | None = None,
        secret: str = "",
    ) -> None:
        given: dict[str, list[Row]] = {name: [args], part_name(name, ID): [(id_,)]}
        if secret:  # otherwise a rule derives a text that stands for it
            given[part_name(name, SECRET)] = [(secret,)]
        source = Given(base.source, given)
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
    def writes(self) -> list[Way]:
        """The rows that the rules of the call want to put, drop or add."""
        return [
            Way(self, matcher, *derived)
            for matcher in self.own
            if matcher.rule.op != "<="
            for derived in matcher.derive(self, matcher.matches(self, matcher.unbound()))
        ]

    def answers(self) -> Iterable[Row]:
        """Return the rows of the answer."""
        name = part_name(self.name, ANSWER)
        if not (self.operation.first or self.rules.schemas[name].merged):
            return self.rows(name, self.rules.anything(name))  # a question may need only a few
        derived = (
            row
            for matcher in self.rules.writers(name, "<=")
            for row, _ in matcher.derive(self, matcher.matches(self, matcher.unbound()))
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
        return self.operation.kind != "timer" or self.first(due, self.args) is not None

    @cached_property
    def verdict(self) -> Verdict | None:
        """Why the call is refused or fails; None if it succeeds."""
        if not self.is_due:
            return Verdict(NOT_DUE)
        for (table, place), prefixes in Written(self.rules.program).minted_key_columns().items():
            pattern = self.rules.anything(table)
            for prefix in prefixes:
                key = (prefix + self.id).replace(HASHED + self.id, self._secret)
                if row := self.first(table, (*pattern[:place], key, *pattern[place + 1 :])):
                    return Verdict(f"refused: {REPEATED}", [Fact(self, table, row)])
        name = part_name(self.name, REFUSE)
        for matcher in self.rules.writers(name, "<="):
            rows = [
                row for row, _ in matcher.derive(self, matcher.matches(self, matcher.unbound()))
            ]
            if failed := self._failed():
                return failed
            if rows:
                row = min(rows, key=order_key)
                return Verdict(f"refused: {row[0]}", [Fact(self, name, row)])
        after = After(self)
        with self.budget.at_most(EFFORT):  # only to see whether a value cannot be computed
            for matcher in self.own:
                if matcher.rule.op != "<=":
                    continue
                if matcher.rule.head in self._keyed:
                    self._check_keys(matcher.rule.head)  # this derives all rows, too
                else:
                    deque(matcher.derive(self, matcher.matches(self, matcher.unbound())), 0)
        if failed := self._failed():
            return failed
        if after.conflicts:
            table = min(after.conflicts)
            old, writes = after.conflicts[table]
            stored = [] if old is None else [Fact(self, table, old)]
            return Verdict(f"refused: the writes to {table} conflict", stored, writes)
        invariants = (name for name in self.rules.schemas if self.rules.kind(name) == "invariant")
        for name in sorted(invariants):
            if rows := list(islice(after.new_rows(name), EVIDENCE)):
                facts = [Fact(after, name, row) for row in rows]
                return Verdict(f"refused: it would violate the invariant {name}", facts)
        return None

    def _computed(self, name: str, pattern: Pattern) -> Iterable[Row]:
        self._check_keys(name)
        return super()._computed(name, pattern)

    def _check_keys(self, name: str) -> None:
        """Note a key conflict in a scratch of the call, even among rows that no rule reads."""
        if name not in self._unchecked or self._recursions:
            return
        self._unchecked.remove(name)
        held = Relation(self.rules.schemas[name], (row for row, _ in self.stated(name)))
        with self.budget.at_most(EFFORT):
            for matcher in self.rules.writers(name, "<="):
                try:
                    for row, _ in matcher.derive(self, matcher.matches(self, matcher.unbound())):
                        held.insert(row)
                except KeyConflict as conflict:
                    rows = " and ".join(row_text(name, row) for row in conflict.args)
                    self.failures.setdefault(matcher.rule.name, f"{rows} have the same key")

    def _failed(self) -> Verdict | None:
        return next(
            (Verdict(f"fails in {rule}: {why}") for rule, why in self.failures.items()), None
        )

    def _is_stored(self, name: str) -> bool:
        return self.rules.kind(name) == "table"

    def since(self, name: str, row: Row) -> State:
        return self.base.since(name, row) if self._is_stored(name) else self

    def origin(self, name: str, row: Row) -> str:
        return self.caller if name == self.name else "the id of the call"

    def chances(
        self, name: str, states: Sequence[State]
    ) -> Iterable[tuple[Matcher, Sequence[State]]]:
        if self._is_stored(name):
            return self.base.chances(name, [self.base])
        return super().chances(name, states)

    def losses(self, name: str, pattern: Pattern) -> Iterable[Loss]:
        return self.base.losses(name, pattern)


class _Changed:
    """The tables after a call."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self.keys: dict[str, dict[Hashable, tuple[Row | None, Row | None]]] = {}
        """For each table and changed key: the old row and the new one."""

    def has(self, name: str) -> bool:
        return self._call.rules.kind(name) == "table"

    def rows(self, name: str, pattern: Pattern) -> Iterator[Row]:
        changed = self.keys.get(name, {})
        places = self._call.rules.key_places(name)
        yield from (new for _, new in changed.values() if new is not None and fits(new, pattern))
        for row in self._call.rows(name, pattern):
            if key_of(only(row, places)) not in changed:
                yield row


class After(State):
    """The state that the writes of a call would leave."""

    label = "after the call"

    def __init__(self, call: Call) -> None:
        self._call = call
        self._changed = _Changed(call)
        super().__init__(call.rules, self._changed, call.budget, call.node, call.now, call.tick)
        self._touched: dict[str, list[Pattern]] = {}
        self.conflicts: dict[str, tuple[Row | None, list[Way]]] = {}
        """For each table with a conflict: the row that is there, and the writes to its key."""
        keys: dict[tuple[str, Hashable], list[Way]] = {}
        for way in (*call.writes, *self._blind_drops()):
            table = self.rules.target(way.matcher.rule)
            is_drop = way.matcher.rule.op == "<-"
            if not (is_drop and way.matches) or call.first(table, way.row) is not None:
                key = key_of(only(way.row, self.rules.key_places(table)))
                keys.setdefault((table, key), []).append(way)
        for (table, key), writes in keys.items():
            self._write(table, key, writes)

    def _blind_drops(self) -> Iterator[Way]:
        """Yield the call's deletions by key for which the table has no row.

        They still matter, because an add or a merge to the same key conflicts with them.
        """
        call = self._call
        service = Written(self.rules.program)
        for matcher in call.own:
            rule = matcher.rule
            if rule.op == "<-" and (body := blind_delete_body(service, rule)) is not None:
                fetch = {place for place, literal in enumerate(rule.body) if literal not in body}
                for match in matcher.matches(call, matcher.unbound(), without=fetch):
                    key = matcher.pattern(call, rule.head, rule.args, match)
                    if call.first(rule.head, key) is None:
                        yield Way(call, matcher, key, ())

    def _write(self, table: str, key: Hashable, writes: list[Way]) -> None:
        """Apply the writes to one key."""
        old = self._call.first(table, only(writes[0].row, self.rules.key_places(table)))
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
        elif not same(new := next(iter(self.rules.merged(table, rows).values()), None), old):
            self._changed.keys.setdefault(table, {})[key] = old, new

    def new_rows(self, name: str) -> Iterator[Row]:
        """Yield the rows that a view has only after the call."""
        seen = set()
        for pattern in self._touches(name):
            for row in self.rows(name, pattern):
                if key_of(row) not in seen and self._call.first(name, row) is None:
                    seen.add(key_of(row))
                    yield row

    def _touches(self, name: str) -> list[Pattern]:
        """Return patterns that cover the rows which the call adds to a collection or takes away."""
        if name not in self._touched:
            pairs = self._changed.keys.get(name, {}).values()
            patterns: list[Pattern] = [row for pair in pairs for row in pair if row is not None]
            if name in self.rules.cycles:
                patterns.append(self.rules.anything(name))
            else:
                patterns += (
                    pattern
                    for matcher in self.rules.writers(name, "<=")
                    for pattern in self._heads(matcher)
                )
            self._touched[name] = list({key_of(pattern): pattern for pattern in patterns}.values())
        return self._touched[name]

    def _heads(self, matcher: Matcher) -> Iterator[Pattern]:
        """Yield a pattern for each head row of a rule that the call may add or remove.

        These are the heads of matches that read a changed row, also through a negation.
        """
        rule = matcher.rule
        head = [arg if place in matcher.group else ir.Wild() for place, arg in enumerate(rule.args)]
        for atom in atoms_of(rule):
            types = self.rules.schemas[atom.collection].types
            for pattern in self._touches(atom.collection):
                start = matcher.bound(zip(atom.args, types, pattern, strict=True))
                if start is None:
                    continue
                known = matcher.pattern(self, rule.head, head, start)
                if known.count(OPEN) == head.count(ir.Wild()):
                    yield known
                    continue
                for state in (self, self._call):
                    for match in matcher.matches(state, start):
                        yield matcher.pattern(state, rule.head, head, match)

    def since(self, name: str, row: Row) -> State:
        is_old = self._changed.has(name) and self._call.first(name, row) is not None
        return self._call.since(name, row) if is_old else self

    def before(self, name: str) -> State | None:
        return self._call if self._changed.has(name) else None

    def writers(self, name: str, row: Row) -> Iterable[Writer]:
        if not self._changed.has(name):
            return super().writers(name, row)
        return [
            (self._call, matcher)
            for matcher in self.rules.writers(name, "<+", "<+-")
            if matcher in self._call.own
        ]
