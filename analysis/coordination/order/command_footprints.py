"""Finds the rows that each command touches, so that independent commands can share a tick.

A deposit reads and writes one account.  Two deposits to different accounts have the same effect in
one tick as in two, and one tick costs half as much.  The *keys* of a command are values that
identify every row that the command touches.  Here the key is the account.

The rules that a delivered command reaches must meet these conditions:

- Each table has key columns, and every atom on the table fills them with values of the command.  So
  a command reads and writes only rows with its own keys.  No column converts such a value.
- Rows of two commands never meet.  A rule that joins or aggregates rows of commands does so by
  values of the command, and these values become keys of the command.
- Results can be told apart: what a command sends or shows contains values of the command.  These
  become keys as well, so that no two results of a tick are equal.
- Nothing depends on the clock, on chance, or on messages beside the log, and the effects of a
  command are complete in the next tick.

A kind of command that does not meet them is applied alone.  Live views do not count, because they
only promise to be right in the end.
"""

from collections.abc import Iterable, Mapping, Sequence

from bloomish import ir
from bloomish.analysis.coordination.order.command_effects import CommandEffects, command_collections
from bloomish.analysis.coordination.order.downstream_rules import multi_tick_rules
from bloomish.analysis.coordination.order.row_key_expressions import (
    RowKey,
    column_variable,
    is_always_computable,
    substitute_columns,
)
from bloomish.analysis.dependency_graph_queries import BodyAtom, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import SEQ
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.walk import is_ranking, variables_of


class UnknownKeys(Exception):
    """The keys of some kinds of commands cannot be found, so each must get a tick of its own."""

    def __init__(self, labels: Iterable[str]) -> None:
        self.labels = frozenset(labels)


def keys_of_commands(after: Inference, role: str, path: str) -> dict[str, frozenset[RowKey]]:
    """Return the keys of each kind of command that can share a tick with others.

    `after` is the analysis of the program after a log was inserted at `path` in this `role`.
    """
    if multi_tick_rules(after, role):
        return {}
    roots = list(command_collections(after, after.system.collection_id(role, f"{path}.deliver")))

    def search(shared: Iterable[str]) -> dict[str, frozenset[RowKey]]:
        return _CommandKeySearch(
            CommandEffects(after, role, path, roots, shared)
        ).find_command_keys()

    def is_known(label: str) -> bool:
        try:
            return bool(search((label,))[label])
        except UnknownKeys:
            return False

    shared = {label for label in {root.label for root in roots} if is_known(label)}
    while shared:
        try:
            return _without_redundant_keys(search(shared))
        except UnknownKeys as unknown:
            if shared.isdisjoint(unknown.labels):
                break  # These kinds were excluded from sharing already, and that did not help.
            shared -= unknown.labels
    return {}


def _without_redundant_keys(keys: Mapping[str, frozenset[RowKey]]) -> dict[str, frozenset[RowKey]]:
    """Drop the compound keys that are redundant, because one of their values is also a key.

    For example, `(account, day)` adds nothing to the key `account`: two commands that share the
    first key also share the second.
    """
    implied = {
        length
        for length in {len(key.values) for own in keys.values() for key in own} - {1}
        for place in range(length)
        if all(
            RowKey((key.values[place],), key.ranges) in own
            for own in keys.values()
            for key in own
            if len(key.values) == length
        )
    }
    return {
        label: frozenset(key for key in own if len(key.values) not in implied)
        for label, own in keys.items()
    }


class _CommandKeySearch:
    """One attempt to find the keys of all commands of some kinds."""

    def __init__(self, effects: CommandEffects) -> None:
        self.effects = effects
        self.places: dict[str, set[int]] = {}
        """Maps each table or view to the columns that are still candidates for its key."""
        self.found: dict[str, set[RowKey]] = {label: set() for label in effects.shared}
        self.seen: set[tuple[str, RowKey]] = set()

    # ------------------------------------------------------------- keys of the tables

    def find_command_keys(self) -> dict[str, frozenset[RowKey]]:
        """Return the keys of each kind of command, or raise `UnknownKeys`."""
        for rule_node in self.effects.units:
            self._check_rule_is_batchable(rule_node)
        self._choose_key_columns()
        for rule_node in self.effects.units:
            if self.effects.triggering_commands(rule_node):
                self._add_separating_keys(rule_node)
        for root in self.effects.roots:
            key = self._merge_key_columns(root.node)
            if root.label in self.effects.shared and key is not None:
                places = [place for place in key if place in root.items]
                if not places:
                    raise UnknownKeys((root.label,))
                self._propagate_key_to_commands(
                    root.node, RowKey(tuple(map(column_variable, places)))
                )
        return {label: frozenset(keys) for label, keys in self.found.items()}

    def _unknown_keys_error(self, rule_node: RuleNode) -> UnknownKeys:
        return UnknownKeys(self.effects.triggering_commands(rule_node) or self.effects.shared)

    def _check_rule_is_batchable(self, rule_node: RuleNode) -> None:
        """Raise `UnknownKeys` if a rule keeps commands from sharing a tick.

        Otherwise note the candidate key columns of its tables.
        """
        if rule_node.head in self.effects.kinds and not self.effects.triggering_commands(rule_node):
            # Commands fill this collection, but this rule adds rows to it without any command.
            # These rows would take effect in every tick, so the number of ticks would matter.
            raise UnknownKeys(self.effects.kinds[rule_node.head])
        absent = {
            label
            for body_atom in rule_node.negatives
            for label in self.effects.kinds.get(body_atom.node, ())
        }
        if absent & self.effects.shared and not self.effects.triggering_commands(rule_node):
            # The rule negates a command's row.  So it derives fewer rows in that command's tick,
            # and another command in the same tick might need the missing rows.
            raise UnknownKeys(absent)
        state = self.effects.state_accesses(rule_node)
        if is_volatile(rule_node.rule) or any(
            self.effects.modes[node] is not SEQ for node, _ in state
        ):
            raise self._unknown_keys_error(rule_node)
        for node, _ in state:
            if node not in self.places:
                declared = self.effects.system.nodes[node]
                possible = set(declared.keys or range(len(declared.columns)))
                self.places[node] = possible - set(declared.lattices)

    def _choose_key_columns(self) -> None:
        """Choose the key columns of each table.

        A table keeps all its candidate columns, unless a view reads it.  Then it keeps only one.
        """
        self._narrow_key_columns()
        viewed = [
            node
            for rule_node in self.effects.units
            if not self.effects.triggering_commands(rule_node)
            for node, _ in self.effects.state_accesses(rule_node)
        ]
        for node in dict.fromkeys(viewed):
            self.places[node] = {min(self.places[node])}
            self._narrow_key_columns()

    def _narrow_key_columns(self) -> None:
        """Drop the columns that cannot be keys.

        In a rule that a command triggers, a key column must hold a value of the command.  In any
        other rule, it must hold a variable that all atoms share.
        """
        again = True
        while again:
            again = False
            for rule_node in self.effects.units:
                sides = self.effects.state_accesses(rule_node)
                if self.effects.triggering_commands(rule_node):
                    fits = [
                        {
                            i
                            for i in self.places[node]
                            if self.effects.stores_command_value(rule_node, node, side_args, i)
                        }
                        for node, side_args in sides
                    ]
                else:
                    common = self._common_key_variables(rule_node, sides)
                    exact = self.effects.stores_argument_unchanged
                    fits = [
                        {
                            i
                            for i in self.places[node]
                            if side_args[i] in common and exact(rule_node, node, side_args, i)
                        }
                        for node, side_args in sides
                    ]
                for (node, _), places in zip(sides, fits, strict=True):
                    if not places:
                        raise self._unknown_keys_error(rule_node)
                    again |= places < self.places[node]
                    self.places[node] &= places

    def _common_key_variables(
        self, rule_node: RuleNode, sides: Sequence[tuple[str, Sequence[ir.HeadArg]]]
    ) -> set[ir.HeadArg]:
        """Return the variables that every atom and the head have in a candidate key column."""
        shared = [{args[place] for place in self.places[node]} for node, args in sides]
        if self.effects.sends_or_outputs(rule_node):
            shared.append(set(rule_node.rule.args))
        return {arg for arg in set.intersection(*shared) if isinstance(arg, ir.Var)}

    # ------------------------------------------------------------- keys of the commands

    def _add_separating_keys(self, rule_node: RuleNode) -> None:
        """Add the keys that keep the rows of two commands apart in a rule."""
        for node, args in self.effects.state_accesses(rule_node):
            self._require_key_values(
                rule_node, [args[place] for place in sorted(self.places[node])]
            )
        first, *rest = self.effects.rows(rule_node)
        for body_atom in (
            *rest,
            *(
                body_atom
                for body_atom in rule_node.negatives
                if body_atom.node in self.effects.kinds
            ),
        ):
            args = body_atom.atom.args
            common = [
                position
                for position in sorted(self.effects.items[body_atom.node])
                if self._is_joined(args[position], first)
            ]
            self._require_key_values(rule_node, [args[place] for place in common])
            self._propagate_key_to_commands(
                body_atom.node, RowKey(tuple(column_variable(place) for place in common))
            )
        # `index` numbers the whole group.
        if is_ranking(rule_node.rule):
            group = (rule_node.rule.args[place] for place in rule_node.group_by_columns)
            self._require_key_values(
                rule_node,
                [arg for arg in group if self.effects.is_determined_by_command(rule_node, arg)],
            )
        key = self._merge_key_columns(rule_node.head)
        if rule_node.aggregates or self.effects.sends_or_outputs(rule_node) or key is not None:
            args = rule_node.rule.args
            places = range(len(args)) if key is None else key
            named = [
                args[i]
                for i in places
                if self.effects.stores_command_value(rule_node, rule_node.head, args, i)
            ]
            self._require_key_values(rule_node, [arg for arg in named if variables_of(arg)])

    def _merge_key_columns(self, node: str) -> tuple[int, ...] | None:
        """Return the key columns of a view or output that may merge rows, or None."""
        head = self.effects.system.nodes[node]
        if head.persisted or head.kind == "channel" or not (head.keys or head.lattices):
            return None
        return head.keys

    def _is_joined(self, arg: ir.Expr, other: BodyAtom) -> bool:
        return isinstance(arg, ir.Var) and any(
            other.atom.args[place] == arg for place in self.effects.items[other.node]
        )

    def _require_key_values(self, rule_node: RuleNode, values: Sequence[ir.HeadArg]) -> None:
        """Add `values`, from a rule, as a key of the commands that trigger this rule."""
        self._require_key(
            rule_node, RowKey(tuple(arg for arg in values if not isinstance(arg, ir.Aggregate)))
        )

    def _require_key(self, rule_node: RuleNode, key: RowKey) -> None:
        found = self.effects.key_in_command_terms(rule_node, key) if key.values else None
        if found is None:
            raise self._unknown_keys_error(rule_node)
        self._propagate_key_to_commands(*found)

    def _propagate_key_to_commands(self, node: str, key: RowKey) -> None:
        """Turn a key of the rows in `node` into a key of the commands that cause these rows."""
        if (node, key) in self.seen:
            return
        self.seen.add((node, key))
        for root in self.effects.roots:
            if root.node == node and root.label in self.effects.shared:
                of_command = substitute_columns(key, root.items)
                if not is_always_computable(of_command):
                    raise UnknownKeys((root.label,))
                self.found[root.label].add(of_command)
        for rule_node in self.effects.units:
            if rule_node.head == node and self.effects.triggering_commands(rule_node):
                self._require_key(
                    rule_node, substitute_columns(key, dict(enumerate(rule_node.rule.args)))
                )
