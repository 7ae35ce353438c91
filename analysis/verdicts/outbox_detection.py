"""Does a table keep a row until its message has arrived at every receiver?

    tell(to, x) <~ outbox(x) & nodes(to)
    outbox(x) <- outbox(x) & ack(_, x)

The first rule sends each row to all nodes, again and again.  It stops at the first acknowledgement.
If a crash or a cut network has lost the other messages by then, nobody sends them again.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import BodyAtom, RuleNode
from bloomish.analysis.inference_rules.rule_context import StaticProperties
from bloomish.analysis.properties.functional_dependencies import DependencyScope
from bloomish.analysis.properties.view_unfolding import ViewUnfolder
from bloomish.ir.walk import mentions, variables_of, walk_expressions


class OutboxAnalysis:
    """Finds rules that stop sending a row too early, because a table has lost it."""

    def __init__(
        self, known: StaticProperties, reaches_several: Callable[[RuleNode], bool]
    ) -> None:
        self.system = known.system
        self.lineage = known.lineage
        self.dependencies = known.dependencies
        self.unfolding = ViewUnfolder(known.system)
        self.reaches_several = reaches_several

    def prematurely_emptied_table(self, rule_node: RuleNode, table: str) -> str:
        """Return a table that may lose a row while a receiver still waits for it, or "".

        `table` itself is never returned.  If its rows are sent to other nodes, so are its
        deletions.
        """
        for alternative in self.unfolding.unfolded_rules(rule_node):
            for body_atom in self._sent_table_atoms(alternative):
                if body_atom.node != table and not all(
                    self._is_removed_after_delivery(alternative, body_atom, end)
                    for end in self._removing_rules(body_atom)
                ):
                    return body_atom.node
        return ""

    def _sent_table_atoms(self, sending: RuleNode) -> Sequence[BodyAtom]:
        """Return the atoms on tables whose values a rule sends.

        If there are none, return all its atoms on tables.
        """
        sent = _variable_names(sending.rule.args)
        stored = [
            body_atom
            for body_atom in sending.positives
            if self.system.nodes[body_atom.node].persisted
        ]
        return [body_atom for body_atom in stored if variables_of(body_atom.atom) & sent] or stored

    def _removing_rules(self, body_atom: BodyAtom) -> Iterator[RuleNode]:
        """Yield the rules that delete a row which `body_atom` reads, or overwrite its values."""
        values = self.system.nodes[body_atom.node].plain_value_columns
        for rule_node in self.system.producers[body_atom.node]:
            replaces = rule_node.op == "<+-" and any(
                not isinstance(body_atom.atom.args[i], ir.Wild) for i in values
            )
            if rule_node.op == "<-" or replaces:
                yield rule_node

    def _is_removed_after_delivery(
        self, sending: RuleNode, outbox: BodyAtom, end: RuleNode
    ) -> bool:
        """Return whether a row is only taken away once all of its receivers have it.

        If the message only asks a question, one receiver is enough.
        """
        answers = [
            body_atom for body_atom in end.positives if not self.system.is_own_row(end, body_atom)
        ]
        return (
            self._makes_one_message(sending, outbox)
            and any(self._acknowledges_removed_row(ack, sending, outbox, end) for ack in answers)
            and (
                sending.rule.args[0] in outbox.atom.args
                or not self.reaches_several(sending)
                or self._waits_for_all_nodes(end)
                or any(self._accepts_any_reply(sending, answer) for answer in answers)
            )
        )

    def _makes_one_message(self, sending: RuleNode, outbox: BodyAtom) -> bool:
        """Return whether a row always gives the same messages, such as one for each receiver."""
        nodes = self.system.nodes
        fixed = [
            body_atom
            for body_atom in sending.positives
            if nodes[body_atom.node].kind in ("const", "roster")
        ]
        changing = _variable_names(
            body_atom.atom for body_atom in sending.uses if body_atom not in fixed
        )
        free = _variable_names(body_atom.atom for body_atom in fixed) - changing
        known = free | self.dependencies.variable_closure(
            sending, variables_of(outbox.atom), DependencyScope.NODE
        )
        tests = (part for part in sending.body if variables_of(part) & free)
        clocks = any(mentions(arg, ir.Random, ir.Now, ir.TickNumber) for arg in sending.rule.args)
        return not clocks and _variable_names((*sending.rule.args, *tests)) <= known

    def _acknowledges_removed_row(
        self, ack: BodyAtom, sending: RuleNode, outbox: BodyAtom, end: RuleNode
    ) -> bool:
        """Return whether an atom acknowledges the message for the very row that is removed."""
        traced = self.lineage.copied_columns(ack.node, sending.head)
        message = sending.rule.args
        if traced is None:
            return False
        carried = {
            (i, column)
            for i, argument in enumerate(end.rule.args)
            for j, other in enumerate(ack.atom.args)
            for column in traced[j]
            if argument == other and message[column] == outbox.atom.args[i]
        }
        names_all_columns = len({column for _, column in carried}) == len(message)
        if not names_all_columns and len(self.system.producers[sending.head]) > 1:
            return False  # another rule's message may be acknowledged instead
        own = self._returns_to_sender(sending, ack.node)
        if not own and any(mentions(arg, ir.Here) for arg in message):
            return False  # another node's message may be acknowledged instead
        level = DependencyScope.NODE if own else DependencyScope.RUN
        named = {i for i, _ in carried}
        return len(self.dependencies.determined_columns(outbox.node, named, level)) == len(
            end.rule.args
        )

    def _returns_to_sender(self, sending: RuleNode, node: str) -> bool:
        """Return whether each reply in the collection `node` goes back to the node that asked."""
        columns = self.lineage.address_columns(node, sending.head)
        return any(sending.rule.args[column] == ir.Here() for column in columns)

    def _waits_for_all_nodes(self, end: RuleNode) -> bool:
        """Return whether a rule waits until two counts of nodes are equal."""
        counts: list[ir.Expr] = [
            body_atom.atom.args[place]
            for body_atom in end.positives
            for view in self.system.producers[body_atom.node]
            for place, aggregate in view.aggregates
            if aggregate.kind.counts and isinstance(body_atom.atom.args[place], ir.Var)
        ]
        return len(set(counts)) < len(counts) or any(
            all(isinstance(side, ir.Size) or side in counts for side in (test.left, test.right))
            for condition in end.conditions
            for test in walk_expressions(condition)
            if isinstance(test, ir.Binary) and test.op == "=="
        )

    def _accepts_any_reply(self, sending: RuleNode, answer: BodyAtom) -> bool:
        """Return whether a message only asks for an answer, which is the same from every receiver.

        Then it does no harm if one receiver never gets the message.  The answers may be counted at
        the node that asks.
        """
        system = self.system
        args = answer.atom.args
        named = {i for i, arg in enumerate(args) if not isinstance(arg, ir.Wild)}
        if system.nodes[answer.node].kind == "channel":
            named.add(0)  # a channel's first column is known: it is this node's address
        effects = system.downstream_collections(
            [sending.head], lambda rule_node: rule_node.head != answer.node and rule_node.op != "<-"
        )
        return len(
            self.dependencies.determined_columns(answer.node, named, DependencyScope.NODE)
        ) == len(args) and all(
            system.nodes[id].persisted
            and not system.nodes[id].collection.durable
            and system.readers[id]
            and self._returns_to_sender(sending, id)
            for id in effects.intersection(system.judged_collections)
        )


def _variable_names(parts: Iterable[ir.HeadArg | ir.Literal]) -> frozenset[str]:
    return frozenset[str]().union(*map(variables_of, parts))
