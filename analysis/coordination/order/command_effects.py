"""The effects of a log's commands: the rules that they trigger, and the values they determine.

A command comes out of the log as a row.  Rules derive other rows from it in the same tick.  These
*rows of the command* change tables, and leave the node as messages or results.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from bloomish import ir
from bloomish.analysis.coordination.order.row_key_expressions import RowKey, key_in_atom_terms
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
    for rule_node in after.system.readers[log]:
        labels = [
            part.test.right.value
            for part in rule_node.conditions
            if isinstance(part.test, ir.Binary)
            and isinstance(part.test.left, ir.Field)
            and part.test.left.place == 0
            and isinstance(part.test.right, ir.Const)
        ]
        items = {
            place: replace(arg, of=COMMAND)
            for place, arg in enumerate(rule_node.rule.args)
            if isinstance(arg, ir.Field)
        }
        if len(labels) == 1 and rule_node.op == "<=":
            yield CommandCollection(str(labels[0]), rule_node.head, items)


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
            [
                rule_node
                for rule_node in self.system.units
                if self._affects_shared_commands(rule_node)
            ]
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
            for rule_node in self.system.units:
                if rule_node.role == self.role and self._is_same_tick_view_rule(rule_node):
                    known = self.kinds.get(rule_node.head, NONE)
                    kinds = known | self.triggering_commands(rule_node)
                    if kinds != known:
                        self.kinds[rule_node.head] = kinds
                        again = True

    def _is_same_tick_view_rule(self, rule_node: RuleNode) -> bool:
        node = self.system.nodes[rule_node.head]
        return rule_node.op == "<=" and not node.persisted and node.id not in self.protocol_inputs

    def triggering_commands(self, rule_node: RuleNode) -> frozenset[str]:
        """Return the kinds of commands that trigger a rule."""
        return NONE.union(
            *(self.kinds.get(body_atom.node, NONE) for body_atom in rule_node.positives)
        )

    def _affects_shared_commands(self, rule_node: RuleNode) -> bool:
        """Return whether a rule helps to determine the effects of the commands in `shared`."""
        node = self.system.nodes[rule_node.head]
        if rule_node.role != self.role or node.kind in MONITORS:
            return False
        if causes := self.triggering_commands(rule_node):
            return not causes.isdisjoint(self.shared)
        if any(body_atom.node in self.kinds for body_atom in rule_node.negatives):
            return True
        if any(
            body_atom.atom.collection.startswith(f"{self.path}.") for body_atom in rule_node.uses
        ):
            return False  # the rules for snapshots, and the log itself
        if any(is_in_module(rule_node.rule.head, path) for path in self._reply_senders):
            return False  # the rules that number and repeat the replies
        if rule_node.head in self.protocol_inputs and not is_in_module(
            rule_node.rule.head, self.path
        ):
            return False  # a view that is handed to another protocol
        modes = {self.modes[body_atom.node] for body_atom in rule_node.uses}
        if not modes <= {SEQ, CONST}:
            return False  # something other than a command prompts the rule
        # A rule that reads only constants is included if commands also fill its head.  Its rows
        # matter because the keys of no command cover them.
        return SEQ in modes or rule_node.head in self.kinds

    def _without_unread_views(self, units: Sequence[RuleNode]) -> list[RuleNode]:
        """Return `units` without the rules that fill a view which none of `units` reads.

        The rules of such a view stay if it has a key, because a key conflict would make the tick
        fail.
        """
        read = {body_atom.node for rule_node in units for body_atom in rule_node.uses}
        retained = [
            rule_node
            for rule_node in units
            if rule_node.head in read
            or self.sends_or_outputs(rule_node)
            or self.system.nodes[rule_node.head].persisted
            or (
                self.triggering_commands(rule_node)
                and self.system.nodes[rule_node.head].plain_value_columns
            )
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
            for rule_node in self.units:
                if (
                    rule_node.head in self.kinds
                    and self._is_same_tick_view_rule(rule_node)
                    and self.triggering_commands(rule_node)
                ):
                    args = rule_node.rule.args
                    known = self.items[rule_node.head]
                    retained = {
                        place
                        for place in known
                        if self.stores_command_value(rule_node, rule_node.head, args, place)
                    }
                    again |= retained < known
                    self.items[rule_node.head] = retained

    def rows(self, rule_node: RuleNode) -> list[BodyAtom]:
        """Return the atoms that match rows of commands."""
        return [body_atom for body_atom in rule_node.positives if body_atom.node in self.kinds]

    def state_accesses(self, rule_node: RuleNode) -> list[tuple[str, Sequence[ir.HeadArg]]]:
        """Return `(collection, arguments)` for each table or view that a rule reads or changes."""
        sides: list[tuple[str, Sequence[ir.HeadArg]]] = [
            (body_atom.node, body_atom.atom.args)
            for body_atom in rule_node.uses
            if body_atom.node not in self.kinds and self.modes[body_atom.node] is not CONST
        ]
        if rule_node.head not in self.kinds and not self.sends_or_outputs(rule_node):
            sides.append((rule_node.head, rule_node.rule.args))
        return sides

    def sends_or_outputs(self, rule_node: RuleNode) -> bool:
        """Return whether a rule's rows leave the node as messages or results."""
        if rule_node.op == "<~" or rule_node.head in self.protocol_inputs:
            return True
        return self.system.nodes[rule_node.head].kind == "output" and not self.system.is_live(
            rule_node.head
        )

    def is_determined_by_command(self, rule_node: RuleNode, arg: ir.HeadArg) -> bool:
        """Return whether a value in a rule follows from the command alone."""
        return (
            not isinstance(arg, ir.Aggregate)
            and self.key_in_command_terms(rule_node, RowKey((arg,))) is not None
        )

    def stores_argument_unchanged(
        self, rule_node: RuleNode, node: str, args: Sequence[ir.HeadArg], place: int
    ) -> bool:
        """Return whether a column stores an argument unchanged.

        A conversion may merge values: two ints may become one float.
        """
        if isinstance(arg := args[place], (ir.Aggregate, ir.Wild)):
            return False
        type_ = self._checker.type_of(arg, self._checker.infer_variable_types(rule_node.rule))
        return is_identity_cast(type_, self.system.nodes[node].columns[place].type)

    @cached_property
    def _checker(self) -> RuleChecker:
        return RuleChecker(self.system.program(self.role))

    def stores_command_value(
        self, rule_node: RuleNode, node: str, args: Sequence[ir.HeadArg], place: int
    ) -> bool:
        """Return whether a column stores, unchanged, a value that follows from the command."""
        return self.is_determined_by_command(
            rule_node, args[place]
        ) and self.stores_argument_unchanged(rule_node, node, args, place)

    def key_in_command_terms(self, rule_node: RuleNode, key: RowKey) -> tuple[str, RowKey] | None:
        """Rewrite `key` in terms of the columns of the command row that triggers the rule.

        Return that row's collection and the new key, or None if the key needs other rows.
        """
        for body_atom in self.rows(rule_node):
            if (
                found := key_in_atom_terms(
                    key, body_atom.atom, self.items[body_atom.node], rule_node.body
                )
            ) is not None:
                return body_atom.node, found
        return None
