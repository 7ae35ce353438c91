"""Which messages belong together: all messages that a node sends because of one row.

A teller gets the row `transfer(from, to, amount)`.  One rule sends a debit because of it, another
one a credit.  The transfer is the *trigger*, and the two sends are its *messages*.  They go to
several nodes if their addresses differ: here they are in two columns of the trigger.

A rule that sends to all nodes of a roster broadcasts, which counts as one message.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import replace_rules
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    substitute_variable,
    unused_variables,
)
from bloomish.analysis.coordination.facts.message_paths.rule_matching import (
    CollectionFacts,
    SymbolicMatch,
)
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import ORIGIN, RowTerm
from bloomish.analysis.coordination.facts.same_tick_joins import joined_event_sources
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.properties.view_unfolding import ViewUnfolder
from bloomish.checks.ephemeral_collections import ephemeral_collections
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of
from bloomish.notation.cluster import CompiledCluster


@dataclass(frozen=True, slots=True)
class TriggeredSend:
    """A rule that sends, and the literal of its body that triggers it."""

    rule: ir.Rule
    trigger: ir.Atom


@dataclass(frozen=True, slots=True)
class FanOut:
    """The messages that the rows of one collection trigger at one role."""

    role: str
    trigger: str
    messages: tuple[TriggeredSend, ...]
    for_one_tick: bool
    """Whether the trigger's row lasts for one tick only."""
    by_receiver: bool = False
    """Whether the messages for each node are a transaction of their own."""


def fan_outs(role: str, program: ir.Program, wires: Collection[str]) -> Iterator[FanOut]:
    """Group the rules of a role that send on the channels `wires` by their triggers."""
    ephemeral = ephemeral_collections(program)
    channels = {
        collection.name
        for collection in program.collections
        if collection.kind == "channel" and collection.wire in wires
    }
    by_trigger: dict[str, list[TriggeredSend]] = {}
    for rule in program.rules:
        if rule.op == "<~" and rule.head in channels:
            trigger = _trigger_atom(program, rule, ephemeral)
            if trigger is not None:
                by_trigger.setdefault(trigger.collection, []).append(TriggeredSend(rule, trigger))
    for name, messages in by_trigger.items():
        yield FanOut(role, name, tuple(messages), name in ephemeral)


@plan_step("one trigger")
def with_one_trigger(
    deployed: CompiledCluster, system: AnalysisGraph, *, channels: tuple[str, ...]
) -> CompiledCluster:
    """Write out the views between an arrival and the rules that send its parts on `channels`.

    The debit may be sent from a view of the transfer, and the credit from the transfer itself.  Or
    one rule may send both, from a view with two rows for each transfer.  Afterwards, the transfer
    is the trigger of all parts.  A view that is the one trigger of several rules stays as it is,
    unless a line with `per` says what a transaction is.
    """
    wires = {system.nodes[id].collection.wire for id in channels if id in system.nodes}
    divided = DeclaredIntent(system).per
    unfolding = ViewUnfolder(system)
    for name, role in system.roles.items():
        events = {
            system.collection_id(name, event_name)
            for event_name in ephemeral_collections(role.program)
        }
        persistent = system.nodes.keys() - events
        inserted = {
            system.collection_id(name, rule.head) for rule in role.program.rules if rule.origin
        }
        groups = [*fan_outs(name, role.program, wires)]
        roots = [
            joined_event_sources(
                system, system.units_of_rule(name, fan_out.messages[0].rule.name)[0]
            )
            for fan_out in groups
        ]
        for group, root in zip(groups, roots, strict=True):
            has_per = any(
                system.collection_id(name, one.rule.head) in divided for one in group.messages
            )
            if group.messages[1:] and roots.count(root) == 1 and not has_per:
                continue
            for message in group.messages:
                rule = message.rule
                (rule_node,) = system.units_of_rule(name, rule.name)
                negated = {body_atom.node for body_atom in rule_node.negatives}
                opaque = persistent | negated | (inserted if has_per else set())
                if (forms := unfolding.unfolded_rules(rule_node, opaque)) != (rule_node,):
                    span = replace(rule.span, text="")
                    names = (
                        rule.name,
                        *(f"{rule.name}_{number}" for number in range(2, len(forms) + 1)),
                    )
                    rules = [
                        replace(_with_valid_variable_names(form.rule), name=form_name, span=span)
                        for form_name, form in zip(names, forms, strict=True)
                    ]
                    deployed = replace_rules(deployed, name, {rule.name: rules})
    return deployed


def _with_valid_variable_names(rule: ir.Rule) -> ir.Rule:
    """Return a rule in which the variables of written-out views have names that Python allows."""
    for name in sorted(name for name in variables_of(rule) if not name.isidentifier()):
        rule = substitute_variable(rule, name, next(unused_variables(rule, name.partition("~")[0])))
    return rule


def _trigger_atom(program: ir.Program, rule: ir.Rule, ephemeral: Collection[str]) -> ir.Atom | None:
    """Return the atom that triggers a rule, or None.

    That is the first positive atom on an ephemeral collection.  If there is none, it is the first
    positive atom on a collection that is neither a constant nor a roster.
    """
    atoms = [part for part in rule.body if is_positive(part)]
    kinds = {collection.name: collection.kind for collection in program.collections}
    events = [atom for atom in atoms if atom.collection in ephemeral]
    changing = [atom for atom in atoms if kinds[atom.collection] not in ("const", "roster")]
    return next(iter(events or changing), None)


def reaches_several_nodes(system: AnalysisGraph, fan_out: FanOut) -> bool:
    """Return whether the messages of one trigger are broadcast, or may go to different nodes."""
    known = CollectionFacts(system)
    addresses = set()
    for message in fan_out.messages:
        (rule_node,) = system.units_of_rule(fan_out.role, message.rule.name)
        trigger = next(
            body_atom for body_atom in rule_node.positives if body_atom.atom == message.trigger
        )
        row = [RowTerm("column", place) for place in range(len(message.trigger.args))]
        addresses.add(SymbolicMatch(known, rule_node, trigger, row, ORIGIN, {}).derived_row()[0])
    is_broadcast = bool(broadcasts_by_role(system.program(fan_out.role), fan_out))
    return is_broadcast or len(addresses) > 1 or any(term.is_multi_valued for term in addresses)


def broadcasts_by_role(program: ir.Program, fan_out: FanOut) -> dict[str, TriggeredSend]:
    """Map each role whose roster gives a message of `fan_out` its address to that message."""
    declared = {collection.name: collection for collection in program.collections}
    return {
        declared[atom.collection].role: message
        for message in fan_out.messages
        if (to := message.rule.args[0]) not in message.trigger.args
        for atom in [
            literal for literal in message.rule.body if is_positive(literal) and to in literal.args
        ][:1]
        if declared[atom.collection].kind == "roster"
    }
