"""Memory: whether a collection names the rows that a rule has sent, once they have arrived.

Programs remember what was acknowledged, so as not to send it again. Or they delete a row once its
message is acknowledged. Then the table is its own memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.graph import Node, System, Unit, Use
from bloomish.analysis.properties.dependencies import Dependencies, Level
from bloomish.analysis.properties.lineage import Lineage
from bloomish.ir.walk import mentions, variables_of

Binding = Mapping[str, ir.Expr]
Constant = Callable[[str], bool]
"""Whether a collection never changes."""


@dataclass(frozen=True, slots=True)
class Memory:
    """Finds memories in one system."""

    system: System
    dependencies: Dependencies
    lineage: Lineage

    def named_columns(self, unit: Unit, use: Use) -> frozenset[int]:
        """Return the columns of the head that an atom names, if all its rows come from there."""
        traced = self.lineage.trace(use.node, unit.head)
        if traced is None:
            return frozenset()
        named: set[int] = set()
        for i, argument in enumerate(use.atom.args):
            if isinstance(argument, ir.Wild):
                continue
            columns = {column for column in traced[i] if unit.rule.args[column] == argument}
            if not columns:
                return frozenset()
            named |= columns
        return frozenset(named)

    def returns_to_sender(self, unit: Unit, node: str) -> bool:
        """Return whether a node only holds rows that come from messages of its own."""
        return any(
            unit.rule.args[column] == ir.Here() for column in self.lineage.holder(node, unit.head)
        )

    def any_answer_will_do(self, unit: Unit, guard: Use) -> bool:
        """Return whether a message has no effect but an answer that all receivers give alike.

        Then nobody misses the message that one receiver never got.  The answers may be counted, if
        nothing but `guard` depends on how many there are.
        """
        named = {i for i, arg in enumerate(guard.atom.args) if not isinstance(arg, ir.Wild)}
        if self.system.nodes[guard.node].kind == "channel":
            named.add(0)  # the address of this node
        columns = range(len(guard.atom.args))
        if self.dependencies.determined(guard.node, named, Level.NODE) < frozenset(columns):
            return False
        queue = [unit.head]
        for node in queue:
            for reader in self.system.readers[node]:
                head = self.system.nodes[reader.head]
                if head.id == guard.node or reader.op == "<-":
                    continue
                if head.id in self.system.sinks and not self._is_a_count(unit, head):
                    return False
                if head.id not in queue:
                    queue.append(head.id)
        return True

    def _is_a_count(self, unit: Unit, table: Node) -> bool:
        """Return whether a table only collects answers for a rule at the node that asks."""
        return (
            table.persisted
            and not table.collection.durable
            and bool(self.system.readers[table.id])
            and self.returns_to_sender(unit, table.id)
        )

    # ------------------------------------------------ rows that stay until acknowledged

    def is_acknowledged(self, sending: Unit, kept: Use, deletion: Unit) -> bool:
        """Return whether a row is only deleted once the message that is made of it has arrived."""
        if not self._fixes_the_rows(sending, variables_of(kept.atom), Level.NODE, self._is_fixed):
            return False  # another message may be made of it later
        columns = frozenset(range(len(deletion.rule.args)))
        for ack in deletion.positives:
            traced = self.lineage.trace(ack.node, sending.head)
            if traced is None or self.system.is_own_row(deletion, ack):
                continue
            carried = {
                (i, c)
                for i, argument in enumerate(deletion.rule.args)
                for j, other in enumerate(ack.atom.args)
                for c in traced[j]
                if argument == other and sending.rule.args[c] == kept.atom.args[i]
            }
            if not self.fix_the_message(sending, {c for _, c in carried}):
                continue
            named = {i for i, _ in carried}
            own = self.returns_to_sender(sending, ack.node)
            if not own and any(mentions(arg, ir.Here) for arg in sending.rule.args):
                continue  # another node's message may be acknowledged instead
            level = Level.NODE if own else Level.RUN
            if self.dependencies.determined(kept.node, named, level) >= columns:
                return True
        return False

    def fix_the_message(self, sending: Unit, columns: Set[int]) -> bool:
        """Return whether no other rule sends messages with the same values in these columns."""
        whole = frozenset(range(len(sending.rule.args)))
        return columns >= whole or len(self.system.producers[sending.head]) == 1

    def _is_fixed(self, node: str) -> bool:
        return self.system.nodes[node].kind in ("const", "roster")

    def is_always_answered(self, deletion: Unit, channel: str, constant: Constant) -> bool:
        """Return whether each message on a channel leads to the deletion in the end."""
        acks = [
            use
            for use in deletion.positives
            if not constant(use.node) and not self.system.is_own_row(deletion, use)
        ]
        return (
            len(acks) == 1
            and not deletion.negatives
            and self._always_follows(acks[0].node, channel, constant, set())
        )

    def _always_follows(self, node: str, channel: str, constant: Constant, seen: Set[str]) -> bool:
        if node == channel:
            return True
        if node in seen or self.system.nodes[node].persisted:
            return False
        units = self.system.producers[node]
        return bool(units) and all(
            len(changing := [use for use in unit.positives if not constant(use.node)]) == 1
            and not unit.aggregates
            and all(constant(use.node) for use in unit.negatives)
            and not self.lineage.clocks(unit)
            and self._always_follows(changing[0].node, channel, constant, seen | {node})
            for unit in units
        )

    def _fixes_the_rows(
        self, unit: Unit, names: Set[str], level: Level, constant: Constant
    ) -> bool:
        """Return whether a rule derives the same rows whenever these variables are the same.

        Constants may contribute many rows, such as one for each receiver. They are all there in
        the first tick.
        """
        fixed = self.dependencies.closure(unit, names, level)
        changing = [use for use in unit.uses if not constant(use.node)]
        elsewhere = frozenset[str]().union(*(variables_of(use.atom) for use in changing))
        free = {
            name
            for use in unit.positives
            if constant(use.node)
            for name in variables_of(use.atom) - elsewhere
        }
        known = fixed | free
        moving = (ir.Random, ir.Now, ir.TickNumber, *((ir.Here,) if level is Level.RUN else ()))
        return all(
            variables_of(part) <= known and not mentions(part, *moving) for part in unit.rule.args
        ) and all(
            variables_of(part) <= known or not variables_of(part) & free for part in unit.body
        )


def only_atoms(unit: Unit, atoms: Sequence[ir.Atom]) -> Unit:
    """Return a rule with these positive atoms alone, to see which variables they determine."""
    kept = tuple(use for use in unit.positives if use.atom in atoms)
    return replace(unit, body=(), positives=kept)


def _match(wanted: ir.Expr, got: ir.Expr, binding: dict[str, ir.Expr]) -> bool:
    """Bind the variables of an argument so that it equals another one."""
    if isinstance(wanted, ir.Wild):
        return True
    if isinstance(wanted, ir.Var):
        if isinstance(got, ir.Wild):  # equal to nothing else
            return wanted.name not in binding and binding.setdefault(wanted.name, got) is got
        return binding.setdefault(wanted.name, got) == got
    return wanted == got


def embeddings(
    needed: Sequence[ir.Literal], body: Sequence[ir.Literal], binding: Binding
) -> Iterator[Binding]:
    """Yield the ways to find all needed atoms among the literals of a body."""
    if not needed:
        yield binding
        return
    first, *rest = needed
    if not isinstance(first, ir.Atom):
        return
    for part in body:
        if not isinstance(part, ir.Atom) or part.negated or part.at is not None:
            continue
        if part.collection != first.collection or first.at is not None:
            continue
        extended = dict(binding)
        if all(_match(a, b, extended) for a, b in zip(first.args, part.args, strict=True)):
            yield from embeddings(rest, body, extended)
