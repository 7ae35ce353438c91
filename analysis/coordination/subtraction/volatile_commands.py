"""The commands that keep their place in a queue, but need no write to its disk.

A crash loses such a command.  That must look like a loss which the program already allows:

- A timer's firing: the node could have crashed just before it.
- A row of a channel that is not durable: the network could have lost it.
- A row that changes no durable table, and whose messages are not kept either, such as a read.

The ledger says which channels need no write, either: see `durable_delivery.py`.
"""

from collections.abc import Iterator, Set
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import row_label, with_channels
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.order.command_submission import delivered_collection_name
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.dependency_graph_queries import (
    AnalysisGraph,
    CollectionNode,
    reachable_from,
)
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.printer_layout import INSERTED
from bloomish.programs.log.interface import LOCAL_ORDER


def with_volatile_commands(
    deployed: CompiledCluster, system: AnalysisGraph, in_memory: Set[str]
) -> CompiledCluster:
    """Let each inserted queue, and each channel to it, keep its volatile commands in memory.

    `system` is the graph of the finished plan, because only that says which answers are kept.
    `in_memory` has the channels that are FIFO in memory.
    """
    effects = _Effects(system)
    reads = in_memory & system.nodes.keys()
    commands = []
    for role in deployed.deployment.roles:
        for path, rule in _submitting_rules(role.program):
            entry = system.nodes[system.collection_id(role.name, atoms_of(rule)[0].collection)]
            is_volatile = entry.id in reads or _may_be_lost(system, entry)
            if is_volatile or effects.is_read(role.name, entry, reads):
                commands.append((role.name, path, row_label(entry.collection), rule.origin))
    wires = sorted({row_label(system.nodes[id].collection) for id in reads})
    return _keep_in_memory(deployed, commands=tuple(commands), channels=tuple(wires))


@plan_step("volatile commands")
def _keep_in_memory(
    deployed: CompiledCluster,
    *,
    commands: tuple[tuple[str, str, str, str], ...] = (),
    channels: tuple[str, ...] = (),
) -> CompiledCluster:
    """Mark some commands, each as its role, the path of its queue, its label and its origin."""
    for role, path, label, origin in commands:
        texts = {"entry": ir.Const(label)}
        marking = instantiate_template(templates.Volatile, path, {}, texts=texts)
        deployed = insert_rules(deployed, role, (), marking.rules, origin)
    return with_channels(deployed, {*channels}, lambda channel: replace(channel, for_reads=True))


def _submitting_rules(program: ir.Program) -> Iterator[tuple[str, ir.Rule]]:
    """Yield the path of each inserted queue, with each rule that submits an entry to it."""
    for guard in program.guards:
        if LOCAL_ORDER not in guard.by:
            continue
        for rule in program.rules:
            if rule.head == f"{guard.scope}.submit" and rule.origin.startswith(INSERTED):
                yield guard.scope, rule


def _may_be_lost(system: AnalysisGraph, entry: CollectionNode) -> bool:
    """Return whether an entry is a timer, or a user's channel without any guarantee."""
    senders = system.producers[entry.id]
    is_plain = entry.kind == "channel" and not entry.collection.durable and bool(senders)
    return entry.kind == "periodic" or (is_plain and not any(unit.rule.origin for unit in senders))


class _Effects:
    """Follows a row through the rules of a finished plan, and past its queues."""

    def __init__(self, system: AnalysisGraph) -> None:
        self._system = system
        self._queues: dict[str, str] = {}
        """The path of each role's queue."""
        self._delivered: dict[tuple[str, str], str] = {}
        """For a role and an entry of its queue: the collection that its rules read instead."""
        for role in system.roles:
            declared = {collection.name for collection in system.program(role).collections}
            for path, rule in _submitting_rules(system.program(role)):
                entry = atoms_of(rule)[0].collection
                self._queues[role] = path
                # The name is missing if a later mechanism has put itself before the queue.
                if (name := delivered_collection_name(path, entry)) in declared:
                    delivered = system.collection_id(role, name)
                    self._delivered[role, system.collection_id(role, entry)] = delivered

    def is_read(self, role: str, entry: CollectionNode, read_channels: Set[str]) -> bool:
        """Return whether the commands of an entry leave nothing that must survive a crash."""
        is_kept = entry.collection.durable and bool(self._system.producers[entry.id])
        if is_kept or (role, entry.id) not in self._delivered:
            return False
        reached = reachable_from(
            [self._delivered[role, entry.id]], lambda id: self._derived_from(id, {role})
        )
        effects = (self._system.nodes[id] for id in reached if id not in read_channels)
        return not any(_must_be_kept(effect, entry.kind == "channel") for effect in effects)

    def _derived_from(self, id: str, roles: Set[str]) -> Iterator[str]:
        """Yield the collections in which the rules of some roles derive rows from a collection."""
        for unit in self._system.readers[id]:
            if unit.role not in roles:
                continue
            queue = self._queues.get(unit.role)
            if not (queue and unit.rule.head.startswith(f"{queue}.")):
                yield unit.head
            elif unit.rule.head == f"{queue}.submit":
                yield self._delivered.get((unit.role, id), unit.head)


def _must_be_kept(effect: CollectionNode, is_message: bool) -> bool:
    """Return whether a collection must get its row from a command.

    A message that its receiver shows is no read: that output is its effect.
    """
    if effect.kind == "output":
        return is_message or effect.collection.final
    return effect.collection.durable
