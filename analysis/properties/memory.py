"""Memory: whether a collection only names rows that a rule has derived before.

Programs remember what they have done, so as not to do it again. They handle a message unless `seen`
has it, ask until `answers` has an answer, and keep a row until it is acknowledged. Such a memory
changes how often a rule fires, and not which rows it derives over the run.

There are two proofs that a row of the memory follows a row of the rule's head. Either the memory is
derived from the head, or it is filled one tick after the rule had everything that it needs.

A row may also be deleted once its message is acknowledged. Then the table is its own memory.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.graph import Node, System, Unit, Use
from bloomish.analysis.properties.dependencies import Dependencies, Level, variables_at
from bloomish.analysis.properties.lineage import Lineage
from bloomish.analysis.properties.unfolding import Unfolding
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
    unfolding: Unfolding

    def only_repeats(self, unit: Unit, guards: Sequence[Use], constant: Constant) -> bool:
        """Return whether negated atoms keep out only rows that the rule has derived before."""
        return all(self._from_the_head(unit, guard, constant) for guard in guards) or all(
            self._from_the_body(one, constant) for one in self.unfolding.alternatives(unit)
        )

    # ------------------------------------------- the memory is derived from the head

    def _from_the_head(self, unit: Unit, guard: Use, constant: Constant) -> bool:
        named = self.named_columns(unit, guard)
        if not named:
            return False
        if unit.op != "<~":
            local = not self._passes_a_channel(guard.node, unit.head)
            return local and self._fix_the_row(unit, named, Level.NODE, constant)
        level = Level.NODE if self.returns_to_sender(unit, guard.node) else Level.RUN
        if not self._fix_the_row(unit, named, level, constant):
            return False
        return (
            0 in self.dependencies.head_determined(unit, named, level)
            or self.system.nodes[unit.head].collection.durable
            or self.any_answer_will_do(unit, guard)
        )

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

    def _passes_a_channel(self, node: str, origin: str) -> bool:
        """Return whether rows may come to a collection from the same one at another node."""
        queue = [node]
        for at in queue:
            if at == origin:
                continue
            if self.system.nodes[at].kind == "channel":
                return True
            queue += (
                use.node
                for unit in self.system.producers[at]
                for use in unit.positives
                if use.node not in queue
            )
        return False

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

    # ------------------------------------------------------ which rows a key stands for

    def _fix_the_row(
        self, unit: Unit, named: frozenset[int], level: Level, constant: Constant
    ) -> bool:
        """Return whether rows with equal values in these columns of the head come all at once."""
        columns = frozenset(range(len(unit.rule.args)))
        if named >= columns or self.dependencies.determined(unit.head, named, level) >= columns:
            return True
        rivals = [one for one in self.system.producers[unit.head] if one.op != "<-"]
        names = variables_at(unit.rule.args, named)
        return (
            rivals == [unit]
            and not self.system.has_late_facts(unit.head)
            and self._fixes_the_rows(unit, names, level, constant)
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

    # --------------------------------------- the memory is filled when the rule may fire

    def _from_the_body(self, unit: Unit, constant: Constant) -> bool:
        guards = [use for use in unit.negatives if not constant(use.node)]
        return all(self._is_filled_after(unit, guard, constant) for guard in guards)

    def _is_filled_after(self, unit: Unit, guard: Use, constant: Constant) -> bool:
        node = self.system.nodes[guard.node]
        fills = [one for one in self.system.producers[guard.node] if one.op != "<-"]
        names = variables_of(guard.atom)
        if not node.persisted or not fills or guard.node in self.system.facts:
            return False
        if any(fill.op != "<+" or fill.role != unit.role for fill in fills):
            return False
        if any(guard.atom.args[i] != ir.Wild() for i in self.lineage.mixed(guard.node)):
            return False
        return self._fixes_the_rows(unit, names, Level.NODE, constant) and all(
            self._has_fired(unit, guard, fill, constant)
            for one in fills
            for fill in self.unfolding.alternatives(one)
        )

    def _has_fired(self, unit: Unit, guard: Use, fill: Unit, constant: Constant) -> bool:
        """Return whether a rule has all that it needs whenever the memory gets a row."""
        args, body = self.unfolding.renamed(fill)
        binding: dict[str, ir.Expr] = {}
        for wanted, got in zip(guard.atom.args, args, strict=True):
            if isinstance(got, ir.Aggregate) or not _match(wanted, got, binding):
                return False
        needed = [use.atom for use in unit.positives if not constant(use.node)]
        read = frozenset[str]().union(*map(variables_of, needed))
        names = variables_of(guard.atom)
        fixed = self.dependencies.closure(unit, names, Level.NODE)
        found = self.dependencies.closure(only_atoms(unit, needed), names, Level.NODE)
        # Other rows may satisfy these atoms and still fail a test, or a join with a constant.
        same = (fixed - read) | found
        return all(
            variables_of(part) & read <= found
            if isinstance(part, ir.Atom)
            else variables_of(part) <= same
            for part in unit.body
            if part not in needed
        ) and any(True for _ in embeddings(needed, body, binding))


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
