"""Which column of the messages is a key: rows with different keys never meet.

Every rule that a deposit leads to joins rows of one account with rows of the same account, and
derives rows of that account.  So messages about different accounts never meet, in one tick or in
several.  Only the messages of one account need an order.  Different accounts may use different logs
or different locks.  Source: Helland, "Life beyond Distributed Transactions" (CIDR 2007).
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import permutations
from operator import itemgetter

from bloomish import ir
from bloomish.analysis.proofs.column_casts import is_identity_cast
from bloomish.checks.type_relations import ANY, plain_type
from bloomish.ir.walk import atoms_of

FREE = ("const", "roster")
"""The kinds of collections that never change, so that rows of any key may be joined with them."""
Side = tuple[str, tuple[ir.HeadArg, ...]]
CHECKS = ("invariant", "eventually")
"""The kinds of collections that exist only for tests, and so may read the rows of all keys."""
ENDS = ("channel", "output", "invariant", "eventually")
"""The kinds of collections whose rows no other rule of the role joins."""


def key_columns(program: ir.Program, entries: Iterable[str]) -> Mapping[str, int]:
    """Return the key column of each entry, or nothing if some entry has no key."""
    names = list(entries)
    first = next(collection for collection in program.collections if collection.name == names[0])
    for column in range(1 if first.kind == "channel" else 0, len(first.columns)):
        keys = propagate_key_column(program, names, names[0], column)
        if keys is not None:
            return {name: keys[name] for name in names}
    return {}


def propagate_key_column(
    program: ir.Program, entries: Iterable[str], start: str, column: int
) -> Mapping[str, int] | None:
    """Return the key column of every collection that the entries lead to, or None.

    `column` is the key of `start`.  The result is None if some rule joins rows with different keys,
    or if an entry or a table does not have the key.
    """
    attempt = _ShardKeySearch(program, frozenset(entries))
    return None if attempt.find_obstacle(start, column) else attempt.keys


def sharding_obstacle(program: ir.Program, entries: Sequence[str]) -> str:
    """Describe the rule that prevents the best column of these entries from being a key.

    The best column is the one that reaches the most collections.  Return "" if it is a key.
    """
    first = next(collection for collection in program.collections if collection.name == entries[0])
    found = []
    for place in range(1 if first.kind == "channel" else 0, len(first.columns)):
        attempt = _ShardKeySearch(program, frozenset(entries))
        if not (why := attempt.find_obstacle(first.name, place)):
            return ""
        found.append((len(attempt.keys), f"by {first.columns[place].name} of {first.name}, {why}"))
    return max(found, key=itemgetter(0))[1] if found else ""


def _candidate_key_columns(collection: ir.Collection) -> list[int]:
    """Return the columns that can hold the key.

    Rows with the same `Key` replace each other or merge, so only a `Key` column can assign rows to
    shards.
    """
    declared = [place for place, column in enumerate(collection.columns) if column.key]
    return declared or list(range(len(collection.columns)))


class _ShardKeySearch:
    """One attempt to find the key column of all collections that the entries lead to."""

    def __init__(self, program: ir.Program, entries: frozenset[str]) -> None:
        self.program = program
        self.entries = entries
        self.kinds = {collection.name: collection.kind for collection in program.collections}
        self.cluster = self._reachable_collections()
        self.keys: dict[str, int] = {}
        self.places = {
            collection.name: _candidate_key_columns(collection)
            for collection in program.collections
        }

    def _reachable_collections(self) -> frozenset[str]:
        """Return the entries and all collections that are derived from them."""
        reached = set(self.entries)
        rules = [rule for rule in self.program.rules if self.kinds[rule.head] not in ENDS]
        reads = [(atom.collection, rule.head) for rule in rules for atom in atoms_of(rule)]
        while more := {head for name, head in reads if name in reached} - reached:
            reached |= more
        return frozenset(reached)

    def find_obstacle(self, start: str, column: int) -> str:
        """Take `column` of `start` as the key, and find the key column of the other collections.

        Return why that fails, or "" if it succeeds.
        """
        self.keys[start] = column
        again = True
        while again:
            before = len(self.keys)
            for rule in self.program.rules:
                if why := self._key_mixing_reason(rule):
                    return f"{rule.name} {why}"
            again = len(self.keys) > before
        for rule in self.program.rules:
            for name in (*(atom.collection for atom in atoms_of(rule)), rule.head):
                stored = name in self.cluster and self.kinds[name] == "table"
                if (stored or name in self.entries) and name not in self.keys:
                    return f"{rule.name} uses {name}, whose rows no rule ties to this key"
        types = {
            plain_type(collection.columns[self.keys[collection.name]].type): collection.name
            for collection in self.program.collections
            if collection.name in self.keys
        }
        types.pop(ANY, None)
        for (type_, name), (other, _) in permutations(types.items(), 2):
            if not is_identity_cast(other, type_):
                return f"{name} has the key with another type, which may make two keys one"
        return ""

    def _key_mixing_reason(self, rule: ir.Rule) -> str:
        """Return how a rule combines different keys, or "".

        Also record the key columns that follow from the rule.
        """
        atoms = [atom for atom in atoms_of(rule) if atom.collection in self.cluster]
        leaves = rule.head not in self.cluster
        totals = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        if not atoms or self.kinds[rule.head] in CHECKS:
            return ""
        if leaves and len(atoms) == 1:
            return f"sends or shows a total over {atoms[0].collection}" * totals
        for atom in atoms_of(rule):
            if atom.collection not in self.cluster and self.kinds[atom.collection] not in FREE:
                return f"also reads {atom.collection}, which does not come from the log"
        sides: list[Side] = [(atom.collection, atom.args) for atom in atoms]
        sides += [] if leaves else [(rule.head, rule.args)]
        known = [(name, args[self.keys[name]]) for name, args in sides if name in self.keys]
        if not known:
            return ""  # no key is known yet; the rule is asked again when one is
        source, key = known[0]
        if not isinstance(key, ir.Var):
            return f"has no variable for the key of {source}, so it brings several keys together"
        if leaves and totals and key not in rule.args:
            return f"takes a total over all values of {key.name}"
        for number, (name, args) in enumerate(sides):
            if not self._assign_key_column(name, args, key):
                verb = "reads" if number < len(atoms) else "writes"
                return f"{verb} rows of {name} whose key is not the {key.name} of {source}"
        return ""

    def _assign_key_column(self, name: str, args: tuple[ir.HeadArg, ...], key: ir.Var) -> bool:
        """Return whether a collection has the key in its key column.

        If no key column is chosen yet, choose one.
        """
        places = [place for place in self.places[name] if args[place] == key]
        return bool(places) and self.keys.setdefault(name, places[0]) in places
