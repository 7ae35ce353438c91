"""Which column of the messages is a key: rows with different keys never meet.

Every rule that a deposit leads to joins rows of one account with rows of the same account, and
derives rows of it.  So messages about different accounts never meet, in one tick or in several.
They need an order only among those of one account, and may be in different logs or behind different
locks.  Source: Helland, "Life beyond Distributed Transactions" (CIDR 2007).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from bloomish import ir

FREE = ("const", "roster")
"""Collections that never change: rows of any key may be joined with them."""
Side = tuple[str, tuple[ir.HeadArg, ...]]
CHECKS = ("invariant", "eventually")
"""Collections for tests only, which may look at all keys."""
ENDS = ("channel", "output", "invariant", "eventually")
"""Collections whose rows no other rule of the role joins."""


def key_columns(program: ir.Program, entries: Iterable[str]) -> Mapping[str, int]:
    """Return the key column of each entry, or nothing if some entry has no key."""
    names = list(entries)
    first = next(c for c in program.collections if c.name == names[0])
    for column in range(1 if first.kind == "channel" else 0, len(first.columns)):
        keys = spread(program, names, names[0], column)
        if keys is not None:
            return {name: keys[name] for name in names}
    return {}


def spread(
    program: ir.Program, entries: Iterable[str], start: str, column: int
) -> Mapping[str, int] | None:
    """Return the key column of every collection that the entries lead to, or None.

    `column` is the key of `start`.  The result is None if some rule joins rows with different keys,
    or if an entry or a table does not have the key.
    """
    names = frozenset(entries)
    kinds = {c.name: c.kind for c in program.collections}
    attempt = _Keys(program, kinds, names)
    needed = names | {name for name in attempt.cluster if kinds[name] == "table"}
    keys = attempt.spread(start, column)
    return keys if keys is not None and needed <= keys.keys() else None


def _places(collection: ir.Collection) -> list[int]:
    """Return the columns that can hold the key.

    Rows with the same `Key` replace each other or merge, so no other column can separate them.
    """
    declared = [place for place, column in enumerate(collection.columns) if column.key]
    return declared or list(range(len(collection.columns)))


class _Keys:
    """One attempt to find the key column of all collections that the entries lead to."""

    def __init__(
        self, program: ir.Program, kinds: Mapping[str, ir.Kind], entries: frozenset[str]
    ) -> None:
        self.program, self.kinds, self.entries = program, kinds, entries
        self.cluster = self._reached()
        self.keys: dict[str, int] = {}
        self.places = {c.name: _places(c) for c in program.collections}

    def _reached(self) -> frozenset[str]:
        """Return the entries and all collections that are derived from them."""
        reached = set(self.entries)
        again = True
        while again:
            again = False
            for rule in self.program.rules:
                if rule.head in reached or self.kinds[rule.head] in ENDS:
                    continue
                if any(isinstance(p, ir.Atom) and p.collection in reached for p in rule.body):
                    reached.add(rule.head)
                    again = True
        return frozenset(reached)

    def spread(self, start: str, column: int) -> Mapping[str, int] | None:
        """Return all key columns that follow from one; None if a rule joins different keys."""
        self.keys[start] = column
        again = True
        while again:
            before = len(self.keys)
            for rule in self.program.rules:
                if not self._fits(rule):
                    return None
            again = len(self.keys) > before
        return self.keys

    def _fits(self, rule: ir.Rule) -> bool:
        """Return whether a rule keeps to one key, and learn more key columns from it."""
        atoms = [
            part
            for part in rule.body
            if isinstance(part, ir.Atom) and part.collection in self.cluster
        ]
        leaves = rule.head not in self.cluster
        if not atoms or self.kinds[rule.head] in CHECKS:
            return True
        if leaves and len(atoms) == 1:
            return not any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        if any(
            isinstance(part, ir.Atom)
            and part.collection not in self.cluster
            and self.kinds[part.collection] not in FREE
            for part in rule.body
        ):
            return False
        sides: list[Side] = [(atom.collection, atom.args) for atom in atoms]
        sides += [] if leaves else [(rule.head, rule.args)]
        known = [args[self.keys[name]] for name, args in sides if name in self.keys]
        if not known:
            return True  # no key is known yet; the rule is asked again when one is
        key = known[0]
        if not isinstance(key, ir.Var):
            return False
        if leaves and any(isinstance(arg, ir.Aggregate) for arg in rule.args):
            return key in rule.args and all(self._settle(*side, key) for side in sides)
        return all(self._settle(*side, key) for side in sides)

    def _settle(self, name: str, args: tuple[ir.HeadArg, ...], key: ir.Var) -> bool:
        """Return whether a collection has the key in its key column; if that is open, choose it."""
        places = [place for place in self.places[name] if args[place] == key]
        return bool(places) and self.keys.setdefault(name, places[0]) in places
