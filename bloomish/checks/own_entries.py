"""The tables from which a node counts on, and which no merge brings back after a lost disk.

A node raises its *own entry* of a counter, or numbers its own writes, and its peers keep the
results.  If it counts on from too low a value, then its writes hide behind the earlier ones.

The search begins at each table that the nodes of a role fill for each other, and follows its values
back through the rules.  It looks for a rule that computes one of them from a durable table.  The
value must be the node's own: it goes with `here`, or an input causes it.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.shared_tables import LOGGED, RoleRules, SharedTable
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.walk import atoms_of, mentions, variables_of

COMPUTING = (ir.Binary, ir.Method, ir.Call, ir.Size, ir.Aggregate)
Column = tuple[str, int]


class OwnEntry(NamedTuple):
    """A table that cannot be merged, and from which a node counts on."""

    table: str
    may_return: bool
    """Whether the node is safe once the rules have brought back the rows that its peers have."""
    has_address: bool
    """Whether only the rows with the node's address matter for that."""


def own_entries(role: RoleRules, shared: Sequence[SharedTable]) -> tuple[OwnEntry, ...]:
    """Return the tables with own entries.  `shared` has the shared tables of the role."""
    found: dict[str, OwnEntry] = {}
    for entry, _ in _Search(role, shared, ("", LOGGED)).entries():
        if role.declared[entry.table].durable:
            found[entry.table] = min(entry, found.get(entry.table, entry))
    return tuple(sorted(found.values()))


def counting_events(role: RoleRules, shared: Sequence[SharedTable]) -> frozenset[str]:
    """Return the events at which a node counts on from a table, even from one that it can merge."""
    found = _Search(role, shared, (LOGGED,)).entries()
    return frozenset(event for _, events in found for event in events)


class _Search:
    """The flow of values through the rules of one role, also over its channels.

    It ends at the shared tables whose obstacle is among `restored`.
    """

    def __init__(
        self, role: RoleRules, shared: Sequence[SharedTable], restored: Sequence[str]
    ) -> None:
        self._role = role
        self._obstacles = {one.name: one.obstacle for one in shared}
        self._restored = {one.name for one in shared if one.obstacle in restored}
        self._rules = defaultdict[str, list[ir.Rule]](list)
        for rule in role.rules:
            if rule.op != "<-":
                self._rules[rule.head].append(rule)

    def entries(self) -> Iterator[tuple[OwnEntry, Set[str]]]:
        """Yield each table from which a node counts on, with the events at which it does."""
        for target in self._targets():
            yield from self._entries_behind(target)

    def _targets(self) -> Iterator[str]:
        """Yield the tables that are shared, and the growing ones that the role sends to itself."""
        for name, messages in self._role.written.items():
            is_gossip = self._role.only_grows(name) and any(self._rules[one] for one in messages)
            if self._obstacles.get(name) != LOGGED and not self._role.is_of_protocol(name):
                yield from [name] * (name in self._obstacles or is_gossip)

    def _entries_behind(self, target: str) -> Iterator[tuple[OwnEntry, Set[str]]]:
        """Yield the tables from which a node computes its own values of another, or of the same."""
        role = self._role
        start = [(target, at) for at in range(len(role.declared[target].columns))]
        flows = [
            (rule, _expressions(rule, at))
            for name, at in reachable_from(start, self._sources)
            for rule in self._rules[name]
            if not role.is_of_protocol(name)
        ]
        named = [one for _, values in flows for one in values if mentions(one, ir.Here)]
        has_address = any(not mentions(one, ir.Call, ir.Binary) for one in named)
        for rule, values in flows:
            triggers = {role.declared[name] for name in role.triggers([rule])}
            if not (named or any(one.kind == "input" for one in triggers)):
                continue
            events = {one.name for one in triggers if not role.is_of_protocol(one.name)}
            # A node can hold all events but the messages of its own role.
            is_held = not any(
                role.declared[name].kind == "channel" and self._rules[name] for name in events
            )
            for table in self._stored_behind({*_computed_from(rule, values)}):
                may_return = table == target and table in self._obstacles and role.only_grows(table)
                yield OwnEntry(table, may_return and is_held, has_address), events

    def _sources(self, column: Column) -> list[Column]:
        """Return the columns from whose values the rules make those of a column."""
        name, at = column
        return [
            (atom.collection, place)
            for rule in self._rules[name]
            for value in _expressions(rule, at)
            for atom in atoms_of(rule)
            for place, arg in enumerate(atom.args)
            if not atom.negated and variables_of(arg) & variables_of(value)
        ]

    def _stored_behind(self, names: Set[str]) -> Iterator[str]:
        """Yield the tables behind some collections that an empty node cannot fill again."""
        role = self._role

        def standing(some: Set[str]) -> list[str]:
            others = sorted(some - role.events - self._restored)
            return [name for name in others if not role.is_of_protocol(name)]

        def read(name: str) -> list[str]:
            atoms = (atom for rule in self._rules[name] for atom in atoms_of(rule))
            return standing({atom.collection for atom in atoms if not atom.negated})

        # An event may carry a value of a table, as a step between two ticks does.
        views = {name for name in names if role.declared[name].kind == "scratch"}
        passed = (name for view in sorted(views) for name in read(view))
        for name in reachable_from([*standing(names), *passed], read):
            if role.declared[name].kind == "table" and role.triggers(self._rules[name]):
                yield name


def _expressions(rule: ir.Rule, at: int) -> list[ir.HeadArg]:
    """Return an argument of a rule's head, and the expressions that bind its variables."""
    found: list[ir.HeadArg] = [rule.args[at]]
    known = {name for atom in atoms_of(rule) if not atom.negated for name in variables_of(atom)}
    for value in found:  # the list grows while it is read
        unbound = variables_of(value) - known
        known |= unbound
        for literal in rule.body:
            match literal:
                case ir.Condition(ir.Binary("==", _, _) as test) if variables_of(test) & unbound:
                    found += (test.left, test.right)
                case ir.Each() if variables_of(literal) & unbound:
                    found.append(literal.source)
    return found


def _computed_from(rule: ir.Rule, values: Sequence[ir.HeadArg]) -> Iterator[str]:
    """Yield the collections from whose rows a rule computes some values, and does not only copy."""
    computed = [value for value in values if mentions(value, *COMPUTING)]
    used = {name for value in computed for name in variables_of(value)}
    is_aggregate = any(isinstance(value, ir.Aggregate) for value in computed)
    for atom in atoms_of(rule):
        if not atom.negated and (is_aggregate or variables_of(atom) & used):
            yield atom.collection
