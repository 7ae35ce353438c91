"""Finds the inserts whose order cannot show, so that they may share a tick.

The rows of a tick have no order.  An input *reaches* the collections that its rows can change at
this node.  Two inputs *conflict* if some rule would act otherwise on their rows in two ticks than
on the same rows in one.  What no case below recognises as harmless is a conflict.
"""

from collections.abc import Container, Iterator, Set
from functools import cache

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.ir.walk import aggregate_kinds, atoms_of, group_by_columns

type Sharing = tuple[int, ...] | None
"""None if two inserts may always share a tick.  Otherwise they may if no two of their rows agree in
these columns.  So with `()` they never may."""


class InsertConflicts:
    """The conflicts of one program.  Event times give the order of the inputs `timed`."""

    def __init__(self, program: ir.Program, timed: Container[str]) -> None:
        self._program = program
        self._timed = timed
        self._collections = {collection.name: collection for collection in program.collections}
        self._ephemeral = ephemeral_collections(program)
        self._readers: dict[str, list[ir.Rule]] = {}
        for rule in program.rules:
            for name in {atom.collection for atom in atoms_of(rule)}:
                self._readers.setdefault(name, []).append(rule)
        self._reach = cache(self._find_reach)

    def sharing(self, first: str, second: str) -> Sharing:
        """Return when an insert into one input may share a tick with one into another."""
        if first in self._timed and second in self._timed:
            return None
        if not self._do_conflict(self._reach(first), self._reach(second)):
            return None
        columns = range(len(self._collections[first].columns) if first == second else 0)
        return tuple(column for column in columns if self._is_partitioned(first, column))

    def _rules_that_read(self, name: str) -> list[ir.Rule]:
        """Return the readers of a collection.  A sent row leaves the node, so it has none."""
        is_sent = self._collections[name].kind == "channel"
        return [] if is_sent else self._readers.get(name, [])

    def _find_reach(self, start: str) -> Set[str]:
        reached = {start}
        work = [start]
        while work:
            heads = {rule.head for rule in self._rules_that_read(work.pop())}
            work += heads - reached
            reached |= heads
        return reached

    def _reached_atoms(self, rule: ir.Rule, reach: Container[str]) -> list[ir.Atom]:
        return [
            atom
            for atom in atoms_of(rule)
            if atom.collection in reach and self._collections[atom.collection].kind != "channel"
        ]

    def _do_conflict(self, first: Set[str], second: Set[str]) -> bool:
        # All FIFO channels of a sender share one order.
        if all(any(self._collections[name].fifo for name in reach) for reach in (first, second)):
            return True
        return any(
            self._shows_order(rule, own, other)
            for rule in self._program.rules
            for own, other in ((first, second), (second, first))
        )

    def _shows_order(self, rule: ir.Rule, own: Set[str], other: Set[str]) -> bool:
        """Return whether a rule that reads `own` can tell if `other` has changed first."""
        atoms = self._reached_atoms(rule, own)
        if not atoms:
            return False
        if rule.head in other and (rule.op in ("<-", "<+-") or self._can_clash(rule.head)):
            return True
        others = self._reached_atoms(rule, other)
        if not others:
            return False
        is_monotone = not (
            rule.op in ("<-", "<+-")
            or aggregate_kinds(rule)
            or any(atom.negated or self._has_lattice(atom.collection) for atom in atoms)
        )
        if is_ephemeral(self._program, rule, self._ephemeral):
            # An event must see the earlier inserts, and no later one.
            is_join = any(atom is not partner for atom in atoms for partner in others)
            return is_join or not is_monotone
        return not is_monotone and self._leaves_traces(rule.head)

    def _can_clash(self, name: str) -> bool:
        """Return whether two rows of a collection can have one key and different plain values."""
        columns = self._collections[name].columns
        plain = (not (column.key or isinstance(column.type, ir.Lattice)) for column in columns)
        return any(column.key for column in columns) and any(plain)

    def _has_lattice(self, name: str) -> bool:
        columns = self._collections[name].columns
        return any(isinstance(column.type, ir.Lattice) for column in columns)

    def _leaves_traces(self, name: str) -> bool:
        """Return whether a row that a view has for only a moment can be stored or sent."""
        kinds = (self._collections[reached].kind for reached in self._reach(name))
        return not {"table", "channel"}.isdisjoint(kinds)

    def _is_partitioned(self, input: str, column: int) -> bool:
        """Return whether rows with different values in a column never meet in any rule."""
        places = {input: column}
        reach = self._reach(input)
        if any(self._collections[name].fifo for name in reach):
            return False
        work = [input]
        while work:
            name = work.pop()
            for rule in self._rules_that_read(name):
                for place in self._head_places(rule, name, places[name]):
                    if rule.head not in places:
                        places[rule.head] = place
                        work.append(rule.head)
        return all(
            self._keeps_apart(rule, atoms, places)
            for rule in self._program.rules
            if (atoms := self._reached_atoms(rule, reach))
        )

    def _head_places(self, rule: ir.Rule, name: str, place: int) -> Iterator[int]:
        """Yield the columns that identify a row of the head, and copy a column of the body."""
        columns = self._collections[rule.head].columns
        has_key = any(column.key for column in columns)
        given = {atom.args[place] for atom in self._reached_atoms(rule, {name})}
        for at in group_by_columns(rule.args):
            is_key = columns[at].key if has_key else not self._has_lattice(rule.head)
            if is_key and rule.args[at] in given:
                yield at

    def _keeps_apart(self, rule: ir.Rule, atoms: list[ir.Atom], places: dict[str, int]) -> bool:
        """Return whether a rule reads and writes the rows of only one value at a time."""
        if any(atom.collection not in places for atom in atoms):
            return False
        values = {atom.args[places[atom.collection]] for atom in atoms}
        if len(values) > 1 or not isinstance(values.pop(), ir.Var):
            return False
        name = atoms[0].collection
        if rule.head in places:
            return places[rule.head] in self._head_places(rule, name, places[name])
        is_only_collected = not self._rules_that_read(rule.head) and not self._can_clash(rule.head)
        return is_only_collected and rule.op in ("<=", "<~") and not aggregate_kinds(rule)
