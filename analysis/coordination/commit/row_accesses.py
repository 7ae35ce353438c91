"""Which rows a part of a transaction reads and writes at its node, in terms of its own values.

    left(project, n - cpus) <+- charge(_, vm, project, cpus) & left(project, n) & notin(charged(vm))

A charge writes the row of `left` that has its `project`, and reads the row of `charged` that has
its `vm`, whether that row is there or not.  The search starts at the part's row, and follows each
change into the rules that read it.  A column is *known* only if it holds a constant, or a value of
the part without any conversion.  An access covers all rows that agree with its known columns.

Rows that last for one tick count like those of tables: two parts must not meet in a view, and their
replies must not become one row.  A view of tables has no such history.  So two parts may change it
at once, as long as no third one reads it.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import NamedTuple

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.editing.template_instantiation import conflict_free_columns
from bloomish.analysis.coordination.facts.prepare_dry_run import DryRun
from bloomish.checks.ephemeral_collections import SOURCES, VIEWS, is_volatile
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, is_ranking
from bloomish.lattices.builtin_lattice_types import list_item_type

_CONSTANT_TYPES = {int: "int", str: "str", bool: "bool"}


@dataclass(frozen=True, slots=True)
class PartValue:
    """A column of a part's row, counted without the address; or each item of a list there."""

    place: int
    name: str
    type: ir.Type
    is_item: bool = False


Value = PartValue | ir.Const
Pattern = tuple[Value | None, ...]
"""For each column of a row: its value, or None if that is not known."""


class Mode(IntEnum):
    READS = 0
    REFRESHES = 1
    """The rows are those of a view of tables that the part changes."""
    WRITES = 2

    def conflicts_with(self, other: Mode) -> bool:
        return self is not other or self is Mode.WRITES


class Access(NamedTuple):
    """The rows of a collection that one rule may read or change because of a part."""

    collection: str
    is_sent: bool
    mode: Mode
    known: tuple[tuple[int, Value], ...]
    """The values of those known columns that identify a row."""
    changes: bool
    """Whether the rule leads to a table.  If not, it only sends or shows."""
    rule: str


class UnknownRows(Exception):
    """The rows that a part touches cannot be told.  The text says why, and gives the fix."""


class _Change(NamedTuple):
    collection: str
    pattern: Pattern
    is_event: bool
    """Whether the rows pass by, and are no function of the tables."""


class RowAccesses:
    """The accesses of the parts that one role takes, which are the rows of `entries`."""

    def __init__(self, program: ir.Program, entries: Iterable[str], trials: Sequence[DryRun]):
        names = frozenset(entries)
        self._declared = {collection.name: collection for collection in program.collections}
        self._events = DryRun(program, frozenset(), "").empty_collections
        self._other_events = DryRun(program, names, "").empty_collections
        self._tried = {rule.name for trial in trials for rule in trial.rules_to_try}
        self._rules = program.rules
        flow = nx.DiGraph()
        flow.add_nodes_from(self._declared)
        local = [rule for rule in program.rules if rule.op != "<~"]
        flow.add_edges_from((one.collection, rule.head) for rule in local for one in atoms_of(rule))
        tables = [name for name, own in self._declared.items() if own.kind == "table"]
        self._before_tables = set(tables).union(*(nx.ancestors(flow, name) for name in tables))
        others = {
            name: name
            for name, own in self._declared.items()
            if own.kind in SOURCES and name not in names
        }
        others |= {rule.head: "the clock or chance" for rule in local if is_volatile(rule)}
        self._outside = {
            reached: source
            for name, source in others.items()
            for reached in (name, *nx.descendants(flow, name))
        }
        """For each collection that changes without a transaction: what changes it."""

    def of_entry(self, entry: ir.Collection) -> list[Access]:
        """Return all accesses of a row of `entry`, or raise `UnknownRows`."""
        skipped = int(entry.kind == "channel")
        row: Pattern = (None,) * skipped + tuple(
            None if isinstance(column.type, ir.Lattice) else PartValue(at, column.name, column.type)
            for at, column in enumerate(entry.columns[skipped:])
        )
        known = _known(row, _identifying(conflict_free_columns(entry.columns)))
        accesses = [Access(entry.name, False, Mode.WRITES, known, True, "")]
        changes = [_Change(entry.name, row, True)]
        for change in changes:
            for rule, atom in self._readers(change):
                values = self._bound_values(rule, atom, change.pattern)
                pattern = self._head_pattern(rule, values)
                is_passive = self._only_refreshes(rule, change)
                if is_passive:
                    accesses.append(self._access(rule, rule.head, Mode.REFRESHES, pattern))
                else:
                    self._check_is_closed(rule)
                    accesses.append(self._access(rule, rule.head, Mode.WRITES, pattern))
                    accesses += self._reads(rule, atom, values)
                is_event = not is_passive and self._declared[rule.head].kind != "table"
                caused = _Change(rule.head, pattern, is_event)
                if rule.op != "<~" and caused not in changes:
                    changes.append(caused)
        return accesses

    def _readers(self, change: _Change) -> Iterator[tuple[ir.Rule, ir.Atom]]:
        """Yield the rules that a change may cause to derive other rows, each with its atom.

        A rule that needs a part of its own is left out, because that part reads the changed rows.
        """
        for rule in self._rules:
            needed = {atom.collection for atom in atoms_of(rule) if not atom.negated}
            is_for_others = not needed.isdisjoint(self._other_events)
            if is_for_others and rule.op == "<~" and not change.is_event:
                continue  # it only reports on the tables
            is_for_parts = not is_for_others and not needed.isdisjoint(self._events)
            for atom in atoms_of(rule):
                is_cause = is_positive(atom) and atom.collection in self._events
                if atom.collection == change.collection and (is_cause or not is_for_parts):
                    yield rule, atom

    def _only_refreshes(self, rule: ir.Rule, change: _Change) -> bool:
        """Return whether a rule only keeps a view up to date, or serves only tests."""
        kind = self._declared[rule.head].kind
        return kind in ("invariant", "eventually") or (
            kind in VIEWS
            and rule.op == "<="
            and not change.is_event
            and rule.name not in self._tried
        )

    def _check_is_closed(self, rule: ir.Rule) -> None:
        """Raise `UnknownRows` if a rule depends on something that takes no lock."""
        if is_volatile(rule):
            raise UnknownRows(
                f"{rule.name} reads the clock or chance. To lock less, let the message bring "
                "that value"
            )
        written = [rule.head] * (self._declared[rule.head].kind == "table")
        for name in (*(atom.collection for atom in atoms_of(rule)), *written):
            if source := self._outside.get(name):
                raise UnknownRows(
                    f"{rule.name} shares rows with {source}, which is no part of a transaction. "
                    "To lock less, give the two separate tables"
                )

    def _reads(self, rule: ir.Rule, cause: ir.Atom, values: dict[ir.Expr, Value]) -> list[Access]:
        return [
            self._access(
                rule, atom.collection, Mode.READS, self._pattern(atom.collection, atom.args, values)
            )
            for atom in atoms_of(rule)
            if atom is not cause
        ]

    def _access(self, rule: ir.Rule, name: str, mode: Mode, pattern: Pattern) -> Access:
        declared = self._declared[name]
        if declared.kind != "table":  # a lock for each word of a reply would gain nothing
            pattern = tuple(value if isinstance(value, PartValue) else None for value in pattern)
        is_sent = mode is Mode.WRITES and rule.op == "<~"
        changes = rule.op != "<~" and rule.head in self._before_tables
        known = _known(pattern, _identifying(declared.columns))
        return Access(name, is_sent, mode, known, changes, rule.name)

    def _bound_values(self, rule: ir.Rule, atom: ir.Atom, row: Pattern) -> dict[ir.Expr, Value]:
        """Return the variables of a rule that are known if `atom` matches a row."""
        values: dict[ir.Expr, Value] = {
            arg: value
            for arg, value in zip(atom.args, row, strict=True)
            if value is not None and isinstance(arg, ir.Var)
        }
        for literal in rule.body:
            match literal:
                case ir.Each((ir.Var() as item,), source) if item not in values:
                    whole = values.get(source)
                    if isinstance(whole, PartValue) and not whole.is_item:
                        if type_ := list_item_type(whole.type):
                            values[item] = PartValue(whole.place, whole.name, type_, is_item=True)
        return values

    def _head_pattern(self, rule: ir.Rule, values: dict[ir.Expr, Value]) -> Pattern:
        """Return what is known of all rows that a rule may add, remove or replace."""
        declared = self._declared[rule.head]
        if is_ranking(rule):
            return (None,) * len(declared.columns)  # one row changes the ranks of others
        pattern = self._pattern(rule.head, rule.args, values)
        if rule.op == "<~" or (declared.kind != "table" and rule.op == "<="):
            return pattern
        # The row that is replaced has other values beside its key.
        places = _identifying(declared.columns)
        return tuple(value if at in places else None for at, value in enumerate(pattern))

    def _pattern(
        self, name: str, args: Sequence[ir.HeadArg], values: dict[ir.Expr, Value]
    ) -> Pattern:
        def value_at(column: ir.Column, arg: ir.HeadArg) -> Value | None:
            value = values.get(arg) if isinstance(arg, ir.Var) else arg
            if isinstance(value, ir.Const):
                fits = ir.Plain(_CONSTANT_TYPES.get(type(value.value), "")) == column.type
                return value if fits else None
            return value if isinstance(value, PartValue) and value.type == column.type else None

        columns = self._declared[name].columns
        return (*map(value_at, columns, args), *[None] * (len(columns) - len(args)))


def _identifying(columns: Sequence[ir.Column]) -> list[int]:
    """Return the columns in which two rows must differ, or else they collide or merge."""
    has_key = any(column.key or isinstance(column.type, ir.Lattice) for column in columns)
    return [at for at, column in enumerate(columns) if column.key or not has_key]


def _known(pattern: Pattern, places: Iterable[int]) -> tuple[tuple[int, Value], ...]:
    return tuple((at, value) for at in places if (value := pattern[at]) is not None)
