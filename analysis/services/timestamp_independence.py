"""The condition *timeless*: a free call may store the time, but nothing may depend on it.

A free call reads the clock of its replica.  If it is repeated at another replica, the log may keep
either copy.  So the time that it stores, its *stamp*, can change once.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.read_write_sets import Footprints, WriteRule
from bloomish.ir.column_updates import body_without_lookup
from bloomish.ir.walk import atoms_of, mentions, walk_expressions

Fault = tuple[ir.Rule, str, str]
"""A rule, what it does with the time, and the fix."""
_STAMP = "a stamp of `now()` that a repeated call may change"


class TimestampColumns:
    """The columns that operations fill with `now()`, or with a function of it."""

    def __init__(self, footprints: Footprints) -> None:
        self.footprints = footprints
        self.written = footprints.written
        self.places: dict[str, set[int]] = {}
        for name in self.written.operations:
            for table, changes in footprints.of(name).changes.items():
                for change in changes:
                    if copied := self._columns_from_now(change.rule):
                        self.places.setdefault(table, set()).update(copied)

    def _columns_from_now(self, rule: ir.Rule) -> set[int]:
        """Return the columns outside a declared key that a rule computes from `now()`."""
        if rule.op == "<-" or rule.head not in self.written.tables:
            return set()
        columns = self.written.collections[rule.head].columns
        first = 0 if self._is_keyless(rule.head) else self.written.key_size(rule.head)
        return {
            place
            for place in range(first, len(columns))
            if not isinstance(arg := rule.args[place], ir.Aggregate) and mentions(arg, ir.Now)
        }

    def _is_keyless(self, table: str) -> bool:
        """Return whether a table has no key.  Its stamps then decide how many rows it has."""
        columns = self.written.collections[table].columns
        return not any(column.key or isinstance(column.type, ir.Lattice) for column in columns)

    def _counts_matches(self, rule: ir.Rule) -> bool:
        write = (
            self.written.table_write_of_rule(rule)
            if rule.head in self.written.collections
            else None
        )
        has_aggregate = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        return has_aggregate or (write is not None and write[1] == "add")

    def faults(self, operation: str) -> Iterator[Fault]:
        """Yield each use of the time that keeps an operation from being free."""
        footprint = self.footprints.of(operation)
        changes = {
            change.rule.name: change
            for table_changes in footprint.changes.values()
            for change in table_changes
        }
        own = self.footprints.operation_rules(operation)
        read = [atom.collection for rule in own for atom in atoms_of(rule)] + [
            *footprint.invariants
        ]
        views = frozenset[str]().union(*map(self.footprints.below, read))
        shared = [
            rule for name, rules in self.written.views.items() if name in views for rule in rules
        ]
        rules = (*own, *shared)
        for rule in rules:
            nodes = Counter(walk_expressions(rule))
            stored = Counter(
                expr
                for place in self._columns_from_now(rule)
                for expr in walk_expressions(rule.args[place])
            )
            if nodes[ir.Now()] > stored[ir.Now()]:
                fix = "pass the time as a parameter"
                yield rule, "its outcome depends on `now()`, and clocks differ", fix
            change = changes.get(rule.name)
            if change and change.table in self.places and self._depends_on_old_timestamp(change):
                why = f"it compares whole rows of {change.table}, and each has {_STAMP}"
                yield self._make_fault(rule, change.table, min(self.places[change.table]), why)
            # A `set` fetches the columns that it does not write.  That does not count as reading a
            # stamp.
            for atom in atoms_of(
                replace(rule, body=body_without_lookup(rule)) if rule.sets else rule
            ):
                table = atom.collection
                for place in sorted(self.places.get(table, ())):
                    if _rule_uses_argument(rule, arg := atom.args[place]):
                        why = f"it reads {rule.head}, whose rows copy {_STAMP}"
                        yield self._make_fault(
                            rule, table, place, why * _is_unused_copy(rule, arg, rules)
                        )
                    elif self._is_keyless(table) and self._counts_matches(rule):
                        why = f"it counts rows of {table}, which may differ only in {_STAMP}"
                        yield self._make_fault(rule, table, place, why)

    def _depends_on_old_timestamp(self, change: WriteRule) -> bool:
        """Return whether the stamp of an old row decides what a write does."""
        drops_by_stamp = change.kind == "drop" and self._is_keyless(change.table)
        return drops_by_stamp or self.footprints.depends_on_stored_row(change)

    def _make_fault(self, rule: ir.Rule, table: str, place: int, why: str) -> Fault:
        """Return the fault of a rule.  Without a reason `why`, the rule reads the stamp itself."""
        stamp = f"{table}.{self.written.collections[table].columns[place].name}"
        why = why or f"its outcome depends on {stamp}, {_STAMP}"
        return rule, why, f"fill {stamp} from a parameter"


def _rule_uses_argument(rule: ir.Rule, arg: ir.Expr) -> bool:
    """Return whether a rule does anything with the value that an argument of an atom matches."""
    return arg != ir.Wild() and (
        not isinstance(arg, ir.Var) or [*walk_expressions(rule)].count(arg) > 1
    )


def _is_unused_copy(rule: ir.Rule, arg: ir.Expr, rules: Sequence[ir.Rule]) -> bool:
    """Return whether a rule only copies a value into a column of a scratch that `rules` ignore."""
    if rule.op != "<=" or not isinstance(arg, ir.Var) or arg not in rule.args:
        return False
    readers = [
        (reader, atom)
        for reader in rules
        for atom in atoms_of(reader)
        if atom.collection == rule.head
    ]
    if not readers or [*walk_expressions(rule)].count(arg) > 2:
        return False
    others = [reader for reader in rules if reader.head != rule.head]
    passed = ((reader, atom.args[rule.args.index(arg)]) for reader, atom in readers)
    return all(
        not _rule_uses_argument(reader, value) or _is_unused_copy(reader, value, others)
        for reader, value in passed
    )
