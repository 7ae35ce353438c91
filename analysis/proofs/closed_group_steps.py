"""The proof step for groups of rows that a node closes itself, such as the bids for an item.

    bids(item, price) <= bid(_, item, price) & notin(closed(item))
    best(item, max_(price)) <= bids(item, price)
    sold(item, price) <= best(item, price) & closed(item)

Which bids count depends on their order.  But `sold` never takes a row back.

So `sold` may be `final=True`.  For this proof, each rule that changes `bids` must have
`notin(closed(item))`.  The table `closed` must only grow, and must be durable if `bids` is durable.
Every other collection that `sold` reads must be constant.  The node still needs a log for the order
of the bids.
"""

from collections.abc import Sequence

from bloomish import ir
from bloomish.analysis.proofs.column_casts import is_identity_cast
from bloomish.analysis.proofs.kernel import Fact, Premises, proves, require
from bloomish.analysis.proofs.normal_form import REMOVING, Place
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of


@proves(Fact.KEEPS, method="closed groups")
def closed(place: Place) -> Premises:
    """Conclude that a view keeps its rows, because it shows only groups that are closed.

    Premises: each rule reads a table of closed groups that only grows.  Every other row that the
    rule reads is constant, or belongs to the closed group.  A rule changes the rows of a group only
    while the group is open.  The closed groups are as durable as these rows.  A table that
    snapshots replace is the SAME at all replicas.
    Reason: from the tick in which a group is closed, the rule reads the same rows in every tick.  A
    snapshot has the rows that the node would have had after some more commands.
    """
    require(place.is_view)
    for rule in place.rules:
        atoms = [atom for atom in rule.body if is_positive(atom)]
        groups = [(_ClosedGroup(place.role.places[atom.collection]), atom.args) for atom in atoms]
        final = [
            group for group, key in groups if group.only_grows() and group.fixes(rule, key, place)
        ]
        require(final)
        yield from (Fact.SAME(restored, frozenset()) for restored in final[0].restored)


class _ClosedGroup:
    """Finds the rows that no longer change once the table `closing` lists their group."""

    def __init__(self, closing: Place) -> None:
        self.closing = closing
        self.restored: dict[Place, None] = {}
        """The tables for which `_non_snapshot_rules` has left out the rules that restore a
        snapshot."""
        self._seen: set[tuple[Place, tuple[int, ...]]] = set()

    def only_grows(self) -> bool:
        """Return whether the table `closing` only grows, so that a closed group stays closed."""
        place = self.closing
        is_plain = place.table and not (
            place.arrives or place.opaque or place.cells or place.is_cursor
        )
        return is_plain and all(rule.op not in REMOVING for rule in self._non_snapshot_rules(place))

    def _non_snapshot_rules(self, table: Place) -> list[ir.Rule]:
        """Return the rules of a table, except those that restore it from a snapshot."""
        role = table.role
        rules = [
            rule
            for rule in table.rules
            if not any(place.restores for place in role.places_read_positively(rule))
        ]
        if len(rules) < len(table.rules):
            self.restored[table] = None
        return rules

    def fixes(self, rule: ir.Rule, key: Sequence[ir.HeadArg], head: Place) -> bool:
        """Return whether a rule's matches for the group `key` never change once it is closed."""
        if is_volatile(rule) or not all(isinstance(arg, ir.Var) for arg in key):
            return False
        for arg in rule.args:
            if not isinstance(arg, ir.Aggregate):
                continue
            if arg.kind.ranks or not {*key} <= {*rule.args}:
                return False  # the aggregate would combine several groups
        for atom, read in zip(atoms_of(rule), head.role.read(rule), strict=True):
            if not (read.constant or (read is self.closing and atom.args == tuple(key))):
                columns = self._group_key_columns(read, atom.args, key)
                if columns is None or not self._is_final(read, columns):
                    return False
        return not head.cells or self._group_key_columns(head, rule.args, key) is not None

    def _group_key_columns(
        self, place: Place, args: Sequence[ir.HeadArg], key: Sequence[ir.HeadArg]
    ) -> tuple[int, ...] | None:
        """Return the columns in which `args` has the group's `key`, unconverted, or None."""
        columns = []
        for value, type_ in zip(key, self.closing.types, strict=True):
            fitting = (
                i
                for i in place.plain
                if args[i] == value and _hold_same_values(place.types[i], type_)
            )
            if (column := next(fitting, None)) is None:
                return None
            columns.append(column)
        return tuple(columns) if not place.cells or {*columns} <= {*place.key} else None

    def _is_final(self, place: Place, columns: tuple[int, ...]) -> bool:
        """Return whether the rows of a closed group never change.

        `columns` hold the group's key.
        """
        if (place, columns) in self._seen:
            return True
        self._seen.add((place, columns))
        if place.is_view:
            keys = ((rule, [rule.args[i] for i in columns]) for rule in place.rules)
            return all(self.fixes(rule, key, place) for rule, key in keys)
        outlasts = place.collection.durable and not self.closing.collection.durable
        if not place.table or place.arrives or place.opaque or place.is_cursor or outlasts:
            return False
        return all(
            self._changes_only_open_groups(place, rule, columns)
            for rule in self._non_snapshot_rules(place)
        )

    def _changes_only_open_groups(
        self, table: Place, rule: ir.Rule, columns: Sequence[int]
    ) -> bool:
        """Return whether a rule changes only the rows of groups that are not closed."""
        key = tuple(rule.args[i] for i in columns)
        types = table.role.checker.infer_variable_types(rule)
        is_exact = all(
            isinstance(arg, ir.Var) and _hold_same_values(types[arg.name], type_)
            for arg, type_ in zip(key, self.closing.types, strict=True)
        )
        tests = (
            atom for atom in atoms_of(rule) if atom.negated and atom.collection == self.closing.name
        )
        spares_others = rule.op != "<+-" or {*columns} <= {*table.key}
        return is_exact and spares_others and any(atom.args == key for atom in tests)


def _hold_same_values(type_: ir.Type, other: ir.Type) -> bool:
    """Return whether columns of two types hold the same values."""
    return is_identity_cast(type_, other) and is_identity_cast(other, type_)
