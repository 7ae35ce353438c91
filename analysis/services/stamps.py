"""The condition *timeless*: a free call may store the time, but nothing may hang on it.

A free call reads the clock of its replica.  If it is repeated at another replica, the log may keep
either copy.  So the time that it stores, its *stamp*, can change once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.footprints import Footprints
from bloomish.ir.updates import stated_body
from bloomish.ir.walk import atoms_of, walk

Fault = tuple[ir.Rule, str, str]
"""A rule, what it does with the time, and the fix."""


class Stamps:
    """The columns into which operations copy `now()`."""

    def __init__(self, footprints: Footprints) -> None:
        self.footprints, self.written = footprints, footprints.written
        self.places: dict[str, set[int]] = {}
        for name in self.written.operations:
            for table, changes in footprints.of(name).changes.items():
                for change in changes:
                    if copied := self._copies(change.rule):
                        self.places.setdefault(table, set()).update(copied)

    def _copies(self, rule: ir.Rule) -> set[int]:
        """Return the columns outside the key into which a rule copies `now()`."""
        if rule.op == "<-" or rule.head not in self.written.tables:
            return set()
        first = self.written.key_size(rule.head)
        return {place for place, arg in enumerate(rule.args) if arg == ir.Now() and place >= first}

    def faults(self, operation: str) -> Iterator[Fault]:
        """Yield each use of the time that keeps an operation from being free."""
        footprint = self.footprints.of(operation)
        changes = {one.rule.name: one for some in footprint.changes.values() for one in some}
        own = self.footprints.rules_of(operation)
        read = [a.collection for rule in own for a in atoms_of(rule)] + [*footprint.invariants]
        views = frozenset[str]().union(*map(self.footprints.below, read))
        shared = [r for name, rules in self.written.views.items() if name in views for r in rules]
        for rule in (*own, *shared):
            nodes = Counter(walk(rule))
            if nodes[ir.Now()] > len(self._copies(rule)):
                fix = "pass the time as a parameter, or only copy `now()` into a non-key column"
                yield rule, "its outcome depends on `now()`, and clocks differ", fix
            change = changes.get(rule.name)
            if change and change.table in self.places and self.footprints.compares(change):
                yield self._reading(rule, change.table, min(self.places[change.table]))
            # A set does not write the columns that it fetches.
            for atom in atoms_of(replace(rule, body=stated_body(rule)) if rule.sets else rule):
                for place in sorted(self.places.get(atom.collection, ())):
                    arg = atom.args[place]
                    if arg != ir.Wild() and not (isinstance(arg, ir.Var) and nodes[arg] == 1):
                        yield self._reading(rule, atom.collection, place)

    def _reading(self, rule: ir.Rule, table: str, place: int) -> Fault:
        stamp = f"{table}.{self.written.collections[table].columns[place].name}"
        why = f"its outcome depends on {stamp}, a copy of `now()` that a repeated call may change"
        return rule, why, f"fill {stamp} from a parameter"
