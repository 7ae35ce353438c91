"""Finds rows that a durable table needs, but that a crash can lose because they are sent once.

A score board stores each result, and tells the others about it:

    best(player, score) <= result(player, score)
    scored(node, player, score) <~ result(player, score) & nodes(node)

The second rule reads an event, so it sends each row once.  If the node dies before the row arrives,
or if the network is cut, the row is lost, and the tables differ for good.  A rule that reads `best`
instead sends its rows again and again, also after a restart.

Only programs with durable tables are judged: the others do not promise to survive a crash.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import (
    AnalysisGraph,
    BodyAtom,
    CollectionNode,
    RuleNode,
)
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.analysis.points_of_order import OrderFinding, PointKind
from bloomish.analysis.proofs.protocol_promises import covers_rule
from bloomish.analysis.verdicts.outbox_detection import OutboxAnalysis
from bloomish.analysis.verdicts.retransmission_analysis import RetransmissionAnalysis, is_durable
from bloomish.checks.ephemeral_collections import multi_tick_command_collections
from bloomish.ir.walk import variables_of


@dataclass(frozen=True, slots=True)
class MessageLoss:
    """A rule that sends rows once, although a durable table depends on them."""

    unit: RuleNode
    table: str
    durable_copy: str
    """A durable table in which the sender stores what it sends, or ""."""
    differs: bool
    """Whether nodes differ for good if a row is lost."""
    emptied: str = ""
    """The table from which the rule sends, if that table may lose a row before delivery."""
    forgotten: str = ""
    """A table in memory that the rule reads.  Nobody repeats its rows after a crash."""


class MessageLossAnalysis:
    """Finds the rules whose rows can get lost for good."""

    def __init__(self, inference: Inference) -> None:
        self.system: AnalysisGraph = inference.system
        self._repetition = RetransmissionAnalysis(self.system)
        self._logs = inference.known.lineage.decided_logs
        self._outboxes = OutboxAnalysis(inference.known, self._reaches_several)
        self._known_sources: dict[str, dict[str, None]] = {}
        self._several: dict[tuple[int, int], bool] = {}

    def diverging_losses(self, collection: str) -> list[OrderFinding]:
        """Return the losses that make a collection differ between nodes for good.

        Only the losses at the nearest durable tables are returned.  Earlier losses show once these
        are fixed.
        """
        if not any(loss.differs for loss in self.worst_loss_by_rule.values()):
            return []

        def differing(id: str) -> list[int]:
            return [loss.unit.id for loss in self._losses_by_table.get(id, ()) if loss.differs]

        nearest = self.system.upstream_collections([collection], lambda id: not differing(id))
        units = sorted({rule_node for id in nearest for rule_node in differing(id)})
        return [self._loss_finding(self.worst_loss_by_rule[rule_node]) for rule_node in units]

    def harmless_losses(self) -> list[OrderFinding]:
        """Return the losses after which no nodes differ."""
        return [
            self._loss_finding(loss)
            for loss in self.worst_loss_by_rule.values()
            if not loss.differs
        ]

    def _loss_finding(self, loss: MessageLoss) -> OrderFinding:
        def name(id: str) -> str:
            return self.system.nodes[id].collection.name

        table = name(loss.table)
        if loss.forgotten:
            why = (
                f"{name(loss.forgotten)} is in memory; if this node dies before {table} has the "
                "row, nobody sends it again, and other nodes have it"
            )
            return OrderFinding(loss.unit.id, PointKind.FORGOTTEN, "", why, through=loss.forgotten)
        effect = f"{table} never gets it"
        if loss.differs and loss.durable_copy:
            effect = "others never get it" if loss.durable_copy == loss.table else effect
            effect = f"{name(loss.durable_copy)} has it at this node, and {effect}"
        elif loss.differs:
            effect = "its receiver never gets it, even if other nodes do"
        sent = "each row is sent once"
        if loss.emptied:
            outbox = name(loss.emptied)
            sent = f"a row may leave {outbox} before all receivers have it, and is not sent again"
        why = f"{sent}; if this node dies, or the network is cut, before the row arrives, {effect}"
        return OrderFinding(loss.unit.id, PointKind.SENT_ONCE, "", why)

    @cached_property
    def worst_loss_by_rule(self) -> dict[int, MessageLoss]:
        """The worst loss of each rule that sends once, by the number of the rule."""
        every = [loss for losses in self._losses_by_table.values() for loss in losses]
        harmless = {loss.unit.id: loss for loss in reversed(every)}
        return harmless | {loss.unit.id: loss for loss in reversed(every) if loss.differs}

    @cached_property
    def _losses_by_table(self) -> dict[str, tuple[MessageLoss, ...]]:
        """The losses behind each durable table."""
        return {
            id: tuple(self._losses_behind(id))
            for id, node in self.system.nodes.items()
            if self._promises_durability(node)
        }

    def _promises_durability(self, node: CollectionNode) -> bool:
        """Return whether a table promises its users that its rows survive crashes.

        The tables of a protocol make no such promise, because the protocol deals with lost rows
        itself.  Neither do the tables that only inserted rules fill.
        """
        units = self.system.producers[node.id]
        return (
            is_durable(node)
            and not all(map(self._is_protocol, self.system.producers[node.id]))
            and any(not rule_node.rule.origin for rule_node in units)
        )

    def _losses_behind(self, table: str) -> Iterator[MessageLoss]:
        repaired = self._is_repaired(table)
        for node in self._upstream_collections(table):
            for rule_node in self.system.producers[node]:
                if self._is_loss_accepted(node, table):
                    break
                emptied = self._prematurely_emptied_table(rule_node, table)
                if not emptied and not self._sends_once(rule_node):
                    continue
                durable_copy = self._sender_durable_copy(rule_node)
                if not (repaired and durable_copy == table):
                    differs = not repaired and (
                        bool(durable_copy) or self._reaches_several(rule_node)
                    )
                    yield MessageLoss(rule_node, table, durable_copy, differs, emptied)
        if not repaired:
            yield from self._volatile_state_losses(table)

    def _is_loss_accepted(self, channel: str, table: str) -> bool:
        """Return whether a line lets a channel lose rows, and none says that a table is equal."""
        return channel in self.system.lossy_channels and table not in self.system.agreeing_tables

    def _upstream_collections(self, collection: str) -> Mapping[str, None]:
        """Return a collection and all collections that feed it.

        The search ends at decided logs, and at durable tables that keep their rows, because these
        are judged themselves.  A negated collection is left out, because it usually only stops a
        resend.
        """
        if collection not in self._known_sources:
            found = self._known_sources[collection] = {collection: None}
            queue = [collection]
            while queue:
                node = queue.pop()
                ends = node != collection and self._keeps_its_rows(node)
                if not ends and node not in self._logs:
                    for rule_node in self.system.producers[node]:
                        new = {
                            body_atom.node: None
                            for body_atom in rule_node.positives
                            if body_atom.node not in found
                        }
                        found |= new
                        queue += new
        return self._known_sources[collection]

    def _keeps_its_rows(self, node: str) -> bool:
        units = self.system.producers[node]
        return self._promises_durability(self.system.nodes[node]) and all(
            rule_node.op != "<-" for rule_node in units
        )

    # ------------------------------------------------- sent once, or again and again

    def _sends_once(self, rule_node: RuleNode) -> bool:
        return self._may_lose(rule_node) and not self._repetition.rederives_after_crash(rule_node)

    def _prematurely_emptied_table(self, rule_node: RuleNode, table: str) -> str:
        """Return the table from which a rule sends, if it may lose a row before delivery; or ""."""
        if self._may_lose(rule_node) and not self._sends_once(rule_node):
            return self._outboxes.prematurely_emptied_table(rule_node, table)
        return ""

    def _may_lose(self, rule_node: RuleNode) -> bool:
        """Return whether a rule sends on a channel that may lose its rows."""
        durable = self.system.nodes[rule_node.head].collection.durable
        return rule_node.op == "<~" and not durable and not self._is_protocol(rule_node)

    def _is_protocol(self, rule_node: RuleNode) -> bool:
        """Return whether a rule belongs to a protocol."""
        return any(
            covers_rule(guard, rule_node.rule)
            for guard in self.system.program(rule_node.role).guards
        )

    # ----------------------------------------------------------- what a loss does

    def _sender_durable_copy(self, rule_node: RuleNode) -> str:
        """Return a durable table in which the sender also stores the event that it sends, or ""."""
        events = [
            body_atom.node
            for body_atom in rule_node.positives
            if body_atom.node not in self._repetition.rederived_collections
        ]
        queue = self._same_tick_sources(events)
        for node in queue:
            for reader in self.system.readers[node]:
                if reader.role != rule_node.role or reader.op in ("<~", "<-"):
                    continue
                if is_durable(self.system.nodes[reader.head]):
                    return reader.head
                if reader.head not in queue:
                    queue.append(reader.head)
        return ""

    def _same_tick_sources(self, nodes: Iterable[str]) -> list[str]:
        """Return `nodes`, and the collections from which they are derived in the same tick."""
        queue = list(dict.fromkeys(nodes))
        for node in queue:
            if self.system.nodes[node].kind == "channel" or self.system.nodes[node].persisted:
                continue
            for rule_node in self.system.producers[node]:
                queue += (
                    body_atom.node
                    for body_atom in rule_node.positives
                    if body_atom.node not in queue
                )
        return queue

    def _reaches_several(self, rule_node: RuleNode, column: int = 0) -> bool:
        """Return whether a rule sends each row to several nodes.

        `column` is the head column that names the receiver.  The planner's ways cannot answer this:
        they do not enter protocols, and a verdict that judges a plan must not trust them.
        """
        memo = (rule_node.id, column)
        if memo not in self._several:
            self._several[memo] = False  # a cycle adds no receivers
            self._several[memo] = self._addresses_several_nodes(rule_node, column)
        return self._several[memo]

    def _addresses_several_nodes(self, rule_node: RuleNode, column: int) -> bool:
        to = rule_node.rule.args[column]
        if not isinstance(to, ir.Var):
            return False
        chosen = any(
            isinstance(condition.test, ir.Binary)
            and condition.test.op == "=="
            and to.name in variables_of(condition)
            for condition in rule_node.conditions
        )
        return not chosen and all(
            (
                body_atom.node in self._repetition.rederived_collections
                and len(rule_node.positives) > 1  # otherwise the row itself names its receiver
                and self._has_several_values(body_atom, to.name)
            )
            or any(
                self._reaches_several(other, place)
                for other in self.system.producers[body_atom.node]
                for place, argument in enumerate(body_atom.atom.args)
                if argument == to and other.op != "<-"
            )
            for body_atom in rule_node.positives
            if to.name in variables_of(body_atom.atom)
        )

    def _has_several_values(self, body_atom: BodyAtom, name: str) -> bool:
        """Return whether a collection may have several values for a variable of an atom."""
        node = self.system.nodes[body_atom.node]
        if node.kind == "roster" and node.collection.role in self.system.roles:
            return not self.system.closed or self.system.roles[node.collection.role].size > 1
        keys = node.keys or range(len(node.columns))
        return any(body_atom.atom.args[place] == ir.Var(name) for place in keys)

    def _is_repaired(self, table: str) -> bool:
        """Return whether nodes keep resending a table's rows, which repairs a lost message."""
        return any(
            rule_node.head in self._upstream_collections(table)
            and table
            in self._same_tick_sources(body_atom.node for body_atom in rule_node.positives)
            and not self._prematurely_emptied_table(rule_node, table)
            for rule_node in self._repeated_sends
        )

    # ------------------------------------------------- what a receiver keeps in memory

    def _volatile_state_losses(self, table: str) -> Iterator[MessageLoss]:
        """Yield a loss for each rule whose rows in memory a crash can erase while it waits."""
        for node in self._upstream_collections(table):
            for rule_node in self.system.producers[node]:
                if self._waits_for_messages(rule_node):
                    for body_atom in rule_node.positives:
                        if self._is_forgotten(body_atom.node, rule_node, table):
                            yield MessageLoss(rule_node, table, "", True, forgotten=body_atom.node)

    def _waits_for_messages(self, rule_node: RuleNode) -> bool:
        """Return whether a rule waits for an answer, or for more than one message."""
        if rule_node.op == "<~":
            return self._may_lose(rule_node)
        changing = [
            body_atom
            for body_atom in rule_node.uses
            if self.system.nodes[body_atom.node].kind not in ("const", "roster")
        ]
        return not self._is_protocol(rule_node) and (
            len(changing) > 1
            or bool(rule_node.aggregates)
            or (
                rule_node.op != "<-"
                and any(self._is_delayed_in_memory(body_atom.node) for body_atom in changing)
            )
            or any(
                self.system.nodes[body_atom.node].lattices and rule_node.conditions
                for body_atom in changing
            )
        )

    def _is_forgotten(self, memory: str, reader: RuleNode, table: str) -> bool:
        """Return whether a crash can lose a row at some nodes, because `memory` is not durable."""
        node = self.system.nodes[memory]
        if is_durable(node) or not (node.kind == "table" or self._is_delayed_in_memory(memory)):
            return False
        if node.kind == "scratch" and self._is_step_of_command(node):
            return False
        sends = self._sending_rules(self._same_tick_sources(self._direct_sources(memory)))
        behind = self._sending_rules(nx.ancestors(self.system.digraph, memory))
        several = any(map(self._reaches_several, behind)) or (
            reader.op == "<~" and self._reaches_several(reader)
        )
        return several and (
            memory not in self._repetition.rederived_collections
            or any(self._is_answered_early(rule_node, table) for rule_node in sends)
        )

    def _is_step_of_command(self, view: CollectionNode) -> bool:
        """Return whether a log waits for a view.

        Such a view is committed together with the command.
        """
        steps = multi_tick_command_collections(self.system.program(view.role))
        return any(rule_node.rule.head in steps for rule_node in self.system.readers[view.id])

    def _sending_rules(self, nodes: Iterable[str]) -> list[RuleNode]:
        """Return the rules that send on the channels among these collections."""
        channels = (id for id in nodes if self.system.nodes[id].kind == "channel")
        return [rule_node for id in channels for rule_node in self.system.producers[id]]

    def _is_delayed_in_memory(self, node: str) -> bool:
        """Return whether rows come one tick after their source, and are in memory until then."""
        declared = self.system.nodes[node]
        return (
            declared.kind in ("scratch", "table")
            and not is_durable(declared)
            and any(rule_node.op in ("<+", "<+-") for rule_node in self.system.producers[node])
        )

    def _direct_sources(self, table: str) -> Iterator[str]:
        for rule_node in self.system.producers[table]:
            yield from (body_atom.node for body_atom in rule_node.positives if rule_node.op != "<-")

    def _is_answered_early(self, rule_node: RuleNode, table: str) -> bool:
        """Return whether a rule stops sending a row that has not yet reached a durable table."""
        answers = {body_atom.node for body_atom in rule_node.negatives}
        for body_atom in rule_node.positives:
            for end in self.system.producers[body_atom.node]:
                if end.op == "<-":
                    answers |= {
                        other.node
                        for other in end.positives
                        if not self.system.is_own_row(end, other)
                    }
        return any(
            answer != table and rule_node.head in self._upstream_collections(answer)
            for answer in answers
        )

    @cached_property
    def _repeated_sends(self) -> list[RuleNode]:
        return [
            rule_node
            for rule_node in self.system.units
            if rule_node.op == "<~" and self._repetition.rederives_after_crash(rule_node)
        ]
