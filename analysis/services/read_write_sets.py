"""What each operation reads and writes, and the proofs that need no more than that.

These are the fast paths before the solver.  A call cannot notice writes to tables that it does not
read.  Nor can it notice new rows that only take refusals and violations away (CALM).
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache

from bloomish import ir
from bloomish.analysis.services.stale_reads import stale_reads
from bloomish.checks.blind_deletes import blind_delete_body
from bloomish.checks.expression_types import COMPARISONS
from bloomish.checks.stratification import compute_strata
from bloomish.ir.service_structure import DUE, REFUSE, Write, Written, part_name
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, walk_expressions

Polarities = frozenset[tuple[str, int]]
"""Pairs `(table, sign)`.  The sign is 1 if new rows in the table can add rows to a result, and -1
if they can remove rows from it."""


@dataclass(frozen=True, slots=True)
class WriteRule:
    """A rule that writes a table.

    The rule of a blind drop derives only keys, into `TABLE.drop`.
    """

    rule: ir.Rule
    table: str
    kind: Write
    blind: bool
    minted: frozenset[int]
    """The key columns that the rule fills from its call's id.  Such a *minted* key is always
    new."""


@dataclass(frozen=True, slots=True)
class Footprint:
    """The tables that decide the outcome of a call, and its writes."""

    changes: dict[str, list[WriteRule]]
    """The rules that write each table."""
    invariants: tuple[str, ...]
    """The invariants over these tables."""
    reads: frozenset[str]
    sensitive: frozenset[str]
    """The tables among `reads` whose new rows may change the outcome of a call that succeeds."""
    stale: tuple[str, ...]
    """The tables that the operation's own rules read stale.  A proof treats their rows like
    arguments."""


class Footprints:
    """The footprints of a service's operations.  The invariants `without` are left out."""

    def __init__(self, written: Written, without: frozenset[str] = frozenset()) -> None:
        self.written = written
        self.invariants = [name for name in written.invariants if name not in without]
        self.minted = written.minted_key_columns()
        self.rules: dict[str, list[ir.Rule]] = {name: [] for name in written.collections}
        """The rules that derive each collection within a call."""
        for rule in written.program.rules:
            if rule.op == "<=":
                self.rules[rule.head].append(rule)
        self.recursive = {
            name
            for group in map(set, compute_strata(written.program))
            for name in group
            if any(atom.collection in group for rule in self.rules[name] for atom in atoms_of(rule))
        }
        drops = (
            ir.Collection(
                part_name(name, "drop"), "scratch", collection.columns[: written.key_size(name)]
            )
            for name, collection in written.collections.items()
            if collection.kind == "table"
        )
        self.program = replace(written.program, collections=(*written.program.collections, *drops))
        """The service, with the heads of its blind drops."""
        self.below = cache(self._collection_dependencies)
        self.of = cache(self._compute_footprint)
        self._signs = cache(self._collection_polarities)

    def _collection_dependencies(self, collection: str) -> frozenset[str]:
        """Return `collection` and every collection that it is derived from."""
        queue = [collection]
        for name in queue:
            found = {atom.collection for rule in self.rules[name] for atom in atoms_of(rule)}
            queue += found.difference(queue)
        return frozenset(queue)

    def tables(self, collections: Iterable[str]) -> frozenset[str]:
        """Return the tables from which these collections are derived."""
        found = frozenset[str]().union(*map(self.below, collections))
        return frozenset(name for name in found if self.written.collections[name].kind == "table")

    def constraining_invariants(self, *operations: str, stale: bool = False) -> tuple[str, ...]:
        """Return the invariants that restrict the tables of these operations.

        The other invariants hold if all other tables are empty, so they exclude no counterexample.
        With `stale`, the tables that the operations read stale count too, because an example
        includes their rows.
        """
        calls = [self.of(name) for name in operations]
        tables = frozenset(
            table for footprint in calls for table in (*footprint.reads, *footprint.changes)
        )
        tables = tables.union(*(footprint.stale for footprint in calls if stale))
        while True:
            found = tuple(name for name in self.invariants if self.may_have_rows(name, tables))
            if self.tables(found) <= tables:
                return found
            tables |= self.tables(found)

    def tables_required_by(
        self, invariants: Iterable[str], tables: frozenset[str]
    ) -> frozenset[str]:
        """Return the tables that may need rows to satisfy `invariants`, if only `tables` have rows.

        These are the tables that the invariants negate, such as the target of a foreign key.
        """
        return self.tables(
            atom.collection
            for name in invariants
            for rule in self.rules[name]
            if all(
                self.may_have_rows(body_atom.collection, tables)
                for body_atom in filter(is_positive, rule.body)
            )
            for atom in atoms_of(rule)
            if atom.negated
        )

    def may_have_rows(self, collection: str, tables: frozenset[str]) -> bool:
        """Return whether a collection can have rows if all tables but `tables` are empty."""
        kind = self.written.collections[collection].kind
        if kind == "table":
            return collection in tables
        return (kind == "const" or collection in self.recursive) or any(
            all(
                self.may_have_rows(atom.collection, tables)
                for atom in filter(is_positive, rule.body)
            )
            for rule in self.rules[collection]
        )

    # ----------------------------------------------------------------- the fast paths

    def reads_nothing_written_by(self, reader: str, writer: str) -> bool:
        """Return whether the operation `reader` reads no table that `writer` writes."""
        return self.of(reader).reads.isdisjoint(self.of(writer).changes)

    def keeps_outcome_after(self, reader: str, writer: str) -> bool:
        """Return whether a successful `reader` call keeps its outcome after a `writer` call."""
        mine = self.of(reader)
        return all(
            table not in mine.sensitive and are_only_additions(changes)
            for table, changes in self.of(writer).changes.items()
            if table in mine.reads
        )

    def operations_commute(self, first: str, second: str) -> bool:
        """Return whether calls of two operations write different keys, or write a key alike."""
        mine, theirs = self.of(first).changes, self.of(second).changes
        return all(
            self._write_identically([*mine[table], *theirs[table]])
            for table in mine
            if table in theirs
        )

    def _write_identically(self, changes: list[WriteRule]) -> bool:
        kinds = {change.kind for change in changes}
        if frozenset.intersection(*(change.minted for change in changes)):
            return True
        if "set" in kinds:
            return False
        return len(kinds) == 1 and (kinds != {"put"} or not self.values(changes[0].table))

    def values(self, table: str) -> tuple[ir.Column, ...]:
        """Return the columns of a table that follow its key."""
        return self.written.collections[table].columns[self.written.key_size(table) :]

    # ----------------------------------------------------------------- footprints

    def _compute_footprint(self, operation: str) -> Footprint:
        """Return the footprint of an operation."""
        changes: dict[str, list[WriteRule]] = {}
        signs: set[tuple[str, int]] = set()
        for rule in self.written.operation_rules(operation):
            if (change := self._as_write_rule(operation, rule)) is not None:
                changes.setdefault(change.table, []).append(change)
                signs |= self._both_polarities(atom.collection for atom in atoms_of(change.rule))
                signs |= self._both_polarities(
                    [change.table] if self.depends_on_stored_row(change) else []
                )
            elif rule.head == part_name(operation, REFUSE):
                signs |= self._rule_polarities(rule)
            else:
                # A scratch normally counts only through the rules that read it. It counts by itself
                # if computing it can fail the call.
                unread = rule.head.startswith(
                    part_name(operation, "")
                ) or not self._is_infallible_scratch(rule.head)
                signs |= self._both_polarities([rule.head] if unread else [])
        stale = tuple(stale_reads(self.written, operation))
        signs = {(table, sign) for table, sign in signs if table not in stale}
        if self.written.operations[operation].kind == "timer":
            signs |= self._both_polarities([part_name(operation, DUE)])
        invariants = [name for name in self.invariants if not self.below(name).isdisjoint(changes)]
        for invariant in invariants:
            for rule in self.rules[invariant]:
                signs |= self._rule_polarities(rule)
        return Footprint(
            changes,
            tuple(invariants),
            frozenset(table for table, _ in signs),
            frozenset(table for table, sign in signs if sign > 0),
            stale,
        )

    def _as_write_rule(self, operation: str, rule: ir.Rule) -> WriteRule | None:
        if (write := self.written.table_write_of_rule(rule)) is None:
            return None
        table, kind = write
        blind = blind_delete_body(self.written, rule) if kind == "drop" else None
        minted = frozenset(
            place
            for place, arg in enumerate(rule.args)
            if self.written.prefix_of_id(operation, rule, arg)
            in self.minted.get((table, place), ())
        )
        if blind is not None:
            key = rule.args[: self.written.key_size(table)]
            rule = replace(rule, head=part_name(table, "drop"), args=key, body=blind)
        return WriteRule(rule, table, kind, blind is not None, minted)

    def operation_rules(self, operation: str) -> list[ir.Rule]:
        """Return the rules of an operation, with its blind drops as they run."""
        changes = self.of(operation).changes.values()
        running = {
            change.rule.name: change.rule for table_changes in changes for change in table_changes
        }
        return [running.get(rule.name, rule) for rule in self.written.operation_rules(operation)]

    def depends_on_stored_row(self, change: WriteRule) -> bool:
        """Return whether a write depends on the stored row.

        An insert may conflict with that row, and a drop that is not blind must match it.
        """
        if change.kind == "drop":
            return not change.blind
        plain = any(not isinstance(column.type, ir.Lattice) for column in self.values(change.table))
        return change.kind != "add" and change.rule.op == "<+" and plain and not change.minted

    def _both_polarities(self, collections: Iterable[str]) -> Polarities:
        return frozenset((table, sign) for table in self.tables(collections) for sign in (1, -1))

    def _collection_polarities(self, collection: str) -> Polarities:
        """Return how new rows in tables change a collection."""
        if self.written.collections[collection].kind == "table":
            return frozenset({(collection, 1)})
        if collection in self.recursive or not self._is_infallible_scratch(collection):
            return self._both_polarities([collection])
        return frozenset[tuple[str, int]]().union(
            *map(self._rule_polarities, self.rules[collection])
        )

    def _rule_polarities(self, rule: ir.Rule) -> Polarities:
        """Return how new rows in tables change the matches of a rule."""
        return frozenset(self._atom_polarities(rule))

    def _atom_polarities(self, rule: ir.Rule) -> Iterator[tuple[str, int]]:
        aggregates = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        for atom in atoms_of(rule):
            if aggregates or self._reads_a_cell(atom):
                yield from self._both_polarities([atom.collection])
            else:
                flip = -1 if atom.negated else 1
                yield from ((table, sign * flip) for table, sign in self._signs(atom.collection))

    def _reads_a_cell(self, atom: ir.Atom) -> bool:
        """Return whether an atom reads a value that a merge or an add changes."""
        columns = self.written.collections[atom.collection].columns
        changing = [isinstance(column.type, ir.Lattice) for column in columns]
        if atom.collection in self.written.counters:
            changing[-1] = True
        return any(
            is_changing and arg != ir.Wild()
            for is_changing, arg in zip(changing, atom.args, strict=True)
        )

    def _is_infallible_scratch(self, scratch: str) -> bool:
        """Return whether a scratch only joins, filters and copies rows, which never fails."""
        collections = self.written.collections
        rules = self.rules[scratch]
        read = [collections[atom.collection] for rule in rules for atom in atoms_of(rule)]
        return (
            not any(
                column.key or isinstance(column.type, ir.Lattice)
                for column in collections[scratch].columns
            )
            and not any(
                column.type == ir.Plain("Any")
                for collection in read
                for column in collection.columns
            )
            and all(
                isinstance(node, (ir.Var, ir.Wild, ir.Const))
                or (isinstance(node, ir.Binary) and node.op in COMPARISONS)
                for rule in rules
                for node in walk_expressions(rule)
            )
        )


def are_only_additions(changes: Iterable[WriteRule]) -> bool:
    """Return whether writes leave all keys, and all plain values, as they are."""
    return all(change.rule.op == "<+" for change in changes)
