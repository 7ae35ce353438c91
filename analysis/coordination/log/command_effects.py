"""The effects of a log's commands: the rules that they trigger, and the values they determine.

A command comes out of the log as a row.  Rules derive other rows from it in the same tick.  These
*rows of the command* change tables, and leave the node as messages or results.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.coordination.log.row_key_expressions import RowKey, key_in_atom_terms
from bloomish.analysis.dependency_graph_queries import MONITORS, BodyAtom, RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.monotonicity_modes import CONST, SEQ
from bloomish.analysis.proofs.column_casts import is_identity_cast
from bloomish.analysis.properties.seal_contracts import is_in_module
from bloomish.checks.rule_types import RuleChecker

COMMAND = ir.Var("command")
"""The variable that stands for the command in the expressions of its keys."""
NONE: frozenset[str] = frozenset()
# The module that sends the replies of replicas with output deduplication, and its collection for
# them.  The name of the view that replaces a channel of replies begins with `REPLY`, too.
REPLY_SENDER = "bloomish.programs.log.voice:ReplySender"
REPLY = "reply"


@dataclass(frozen=True, slots=True)
class CommandCollection:
    """A collection whose rows are commands of one kind, which `label` names."""

    label: str
    node: str
    items: Mapping[int, ir.Expr]
    """Maps the index of a column to the item of the command that the column holds."""


def command_collections(after: Inference, log: str) -> Iterable[CommandCollection]:
    """Return the collections into which rules unpack the commands of a log.

    The first item of a command is its label.  A rule unpacks a command if it tests for one label,
    and copies other items of the command into its head.
    """
    for unit in after.system.readers[log]:
        labels = [
            part.test.right.value
            for part in unit.conditions
            if isinstance(part.test, ir.Binary)
            and isinstance(part.test.left, ir.Field)
            and part.test.left.place == 0
            and isinstance(part.test.right, ir.Const)
        ]
        items = {
            place: replace(arg, of=COMMAND)
            for place, arg in enumerate(unit.rule.args)
            if isinstance(arg, ir.Field)
        }
        if len(labels) == 1 and unit.op == "<=":
            yield CommandCollection(str(labels[0]), unit.head, items)


class CommandEffects:
    """Finds the rules and rows that commands trigger at a replica.

    `shared` names the kinds of commands to look at.
    """

    def __init__(
        self,
        after: Inference,
        role: str,
        path: str,
        roots: Sequence[CommandCollection],
        shared: Iterable[str],
    ) -> None:
        self.system = after.system
        self.modes = after.modes
        self.role = role
        self.path = path
        self.roots = roots
        self.shared = frozenset(shared)
        self.kinds: dict[str, frozenset[str]] = {}
        """Maps each collection that commands fill to the kinds of commands that fill it."""
        for root in roots:
            self.kinds[root.node] = self.kinds.get(root.node, NONE) | {root.label}
        self._propagate_command_kinds()
        self.units = self._without_unread_views(
            [unit for unit in self.system.units if self._affects_shared_commands(unit)]
        )
        """The rules that determine the effects of the commands."""
        self.items = {node: self._command_columns(node) for node in self.kinds}
        """Maps each collection in `kinds` to its columns that depend on the command alone."""
        self._narrow_command_columns()

    @cached_property
    def protocol_inputs(self) -> frozenset[str]:
        """The collections where rules hand rows to a protocol, such as the log.

        Handing a row over counts as sending a message.  So does a deduplicated reply: all
        replicas have the same rounds, so they give the replies of a round the same number.
        """
        program = self.system.program(self.role)
        scopes = [guard.scope for guard in program.guards if guard.scope]
        replies = tuple(f"{path}.{REPLY}" for path in self._reply_senders)
        own = (f"{self.path}.submit", f"{self.path}.keep")
        return frozenset(
            self.system.collection_id(self.role, collection.name)
            for collection in program.collections
            if collection.name in own
            or collection.name.startswith(replies)
            or not is_in_module(collection.name, self.path)
            and any(is_in_module(collection.name, scope) for scope in scopes)
        )

    @cached_property
    def _reply_senders(self) -> list[str]:
        """The paths of the modules that send deduplicated replies."""
        modules = self.system.program(self.role).modules
        return [module.path for module in modules if module.source == REPLY_SENDER]

    def _propagate_command_kinds(self) -> None:
        """Extend `kinds` to the collections that are derived from commands in the same tick."""
        again = True
        while again:
            again = False
            for unit in self.system.units:
                if unit.role == self.role and self._is_same_tick_view_rule(unit):
                    known = self.kinds.get(unit.head, NONE)
                    kinds = known | self.triggering_commands(unit)
                    if kinds != known:
                        self.kinds[unit.head] = kinds
                        again = True

    def _is_same_tick_view_rule(self, unit: RuleNode) -> bool:
        node = self.system.nodes[unit.head]
        return unit.op == "<=" and not node.persisted and node.id not in self.protocol_inputs

    def triggering_commands(self, unit: RuleNode) -> frozenset[str]:
        """Return the kinds of commands that trigger a rule."""
        return NONE.union(*(self.kinds.get(use.node, NONE) for use in unit.positives))

    def _affects_shared_commands(self, unit: RuleNode) -> bool:
        """Return whether a rule helps to determine the effects of the commands in `shared`."""
        node = self.system.nodes[unit.head]
        if unit.role != self.role or node.kind in MONITORS:
            return False
        if causes := self.triggering_commands(unit):
            return not causes.isdisjoint(self.shared)
        if any(use.node in self.kinds for use in unit.negatives):
            return True
        if any(use.atom.collection.startswith(f"{self.path}.") for use in unit.uses):
            return False  # the rules for snapshots, and the log itself
        if any(is_in_module(unit.rule.head, path) for path in self._reply_senders):
            return False  # the rules that number and repeat the replies
        if unit.head in self.protocol_inputs and not is_in_module(unit.rule.head, self.path):
            return False  # a view that is handed to another protocol
        modes = {self.modes[use.node] for use in unit.uses}
        if not modes <= {SEQ, CONST}:
            return False  # something other than a command prompts the rule
        # A rule that reads only constants is included if commands also fill its head.  Its rows
        # matter because the keys of no command cover them.
        return SEQ in modes or unit.head in self.kinds

    def _without_unread_views(self, units: Sequence[RuleNode]) -> list[RuleNode]:
        """Return `units` without the rules that fill a view which none of `units` reads.

        The rules of such a view stay if it has a key, because a key conflict would make the tick
        fail.
        """
        read = {use.node for unit in units for use in unit.uses}
        retained = [
            unit
            for unit in units
            if unit.head in read
            or self.sends_or_outputs(unit)
            or self.system.nodes[unit.head].persisted
            or (self.triggering_commands(unit) and self.system.nodes[unit.head].plain_value_columns)
        ]
        return retained if len(retained) == len(units) else self._without_unread_views(retained)

    def _command_columns(self, node: str) -> set[int]:
        for root in self.roots:
            if root.node == node:
                return set(root.items)
        return set(range(len(self.system.nodes[node].columns)))

    def _narrow_command_columns(self) -> None:
        """Narrow `items` to the columns that every rule fills from the command alone."""
        again = True
        while again:
            again = False
            for unit in self.units:
                if (
                    unit.head in self.kinds
                    and self._is_same_tick_view_rule(unit)
                    and self.triggering_commands(unit)
                ):
                    args = unit.rule.args
                    known = self.items[unit.head]
                    retained = {
                        place
                        for place in known
                        if self.stores_command_value(unit, unit.head, args, place)
                    }
                    again |= retained < known
                    self.items[unit.head] = retained

    def rows(self, unit: RuleNode) -> list[BodyAtom]:
        """Return the atoms that match rows of commands."""
        return [use for use in unit.positives if use.node in self.kinds]

    def state_accesses(self, unit: RuleNode) -> list[tuple[str, Sequence[ir.HeadArg]]]:
        """Return `(collection, arguments)` for each table or view that a rule reads or changes."""
        sides: list[tuple[str, Sequence[ir.HeadArg]]] = [
            (use.node, use.atom.args)
            for use in unit.uses
            if use.node not in self.kinds and self.modes[use.node] is not CONST
        ]
        if unit.head not in self.kinds and not self.sends_or_outputs(unit):
            sides.append((unit.head, unit.rule.args))
        return sides

    def sends_or_outputs(self, unit: RuleNode) -> bool:
        """Return whether a rule's rows leave the node as messages or results."""
        if unit.op == "<~" or unit.head in self.protocol_inputs:
            return True
        return self.system.nodes[unit.head].kind == "output" and not self.system.is_live(unit.head)

    def is_determined_by_command(self, unit: RuleNode, arg: ir.HeadArg) -> bool:
        """Return whether a value in a rule follows from the command alone."""
        return (
            not isinstance(arg, ir.Aggregate)
            and self.key_in_command_terms(unit, RowKey((arg,))) is not None
        )

    def stores_argument_unchanged(
        self, unit: RuleNode, node: str, args: Sequence[ir.HeadArg], place: int
    ) -> bool:
        """Return whether a column stores an argument unchanged.

        A conversion may merge values: two ints may become one float.
        """
        if isinstance(arg := args[place], (ir.Aggregate, ir.Wild)):
            return False
        type_ = self._checker.type_of(arg, self._checker.infer_variable_types(unit.rule))
        return is_identity_cast(type_, self.system.nodes[node].columns[place].type)

    @cached_property
    def _checker(self) -> RuleChecker:
        return RuleChecker(self.system.program(self.role))

    def stores_command_value(
        self, unit: RuleNode, node: str, args: Sequence[ir.HeadArg], place: int
    ) -> bool:
        """Return whether a column stores, unchanged, a value that follows from the command."""
        return self.is_determined_by_command(unit, args[place]) and self.stores_argument_unchanged(
            unit, node, args, place
        )

    def key_in_command_terms(self, unit: RuleNode, key: RowKey) -> tuple[str, RowKey] | None:
        """Rewrite `key` in terms of the columns of the command row that triggers the rule.

        Return that row's collection and the new key, or None if the key needs other rows.
        """
        for use in self.rows(unit):
            if (
                found := key_in_atom_terms(key, use.atom, self.items[use.node], unit.body)
            ) is not None:
                return use.node, found
        return None
