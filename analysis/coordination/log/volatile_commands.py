"""The commands that keep their place in a queue, but need no write to its disk.

A crash loses such a command.  That must look like a loss which the program already allows:

- A timer's firing: the node could have crashed just before it.
- A row of a channel that is not durable: the network could have lost it.
- A read: it changes no table, and its answer is not kept either.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloomish import ir
from bloomish.analysis.coordination.log.command_submission import delivered_collection_name
from bloomish.analysis.coordination.program_editing import row_label
from bloomish.analysis.coordination.template_instantiation import insert_rules, instantiate_template
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, CollectionNode
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.printer_layout import INSERTED
from bloomish.programs.log.interface import LOCAL_ORDER


def with_volatile_commands(deployed: CompiledCluster, system: AnalysisGraph) -> CompiledCluster:
    """Let each inserted queue keep its volatile commands in memory.

    `system` is the graph of the finished plan, because only that says which answers are kept.
    """
    for role in deployed.deployment.roles:
        for path, rule in _submitting_rules(role.program):
            entry = system.nodes[system.collection_id(role.name, atoms_of(rule)[0].collection)]
            if _may_be_lost(system, entry) or _is_read(system, role.name, path, rule):
                label = {"entry": ir.Const(row_label(entry.collection))}
                marking = instantiate_template(templates.Volatile, path, {}, texts=label)
                deployed = insert_rules(deployed, role.name, (), marking.rules, rule.origin)
    return deployed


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


def _is_read(system: AnalysisGraph, role: str, path: str, submitting: ir.Rule) -> bool:
    """Return whether the commands of a rule leave nothing that must survive a crash."""
    name = atoms_of(submitting)[0].collection
    is_message = system.nodes[system.collection_id(role, name)].kind == "channel"
    delivered_name = delivered_collection_name(path, name)
    if all(collection.name != delivered_name for collection in system.program(role).collections):
        return False  # a later mechanism has put itself before the queue, so the rule reads that
    delivered = system.collection_id(role, delivered_name)
    reached = system.downstream_collections(
        [delivered], lambda unit: unit.role == role and not unit.rule.head.startswith(f"{path}.")
    )
    return not any(_must_be_kept(system.nodes[id], is_message) for id in reached)


def _must_be_kept(effect: CollectionNode, is_message: bool) -> bool:
    """Return whether a collection must get its row from a command.

    A message that its receiver shows is no read: that output is its effect.
    """
    if effect.kind == "output":
        return is_message or effect.collection.final
    return effect.persisted or effect.collection.durable
