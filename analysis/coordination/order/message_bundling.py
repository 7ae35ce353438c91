"""Inserts messages with the rows of several channels: deduplicated output, and atomic messages.

Both come before a log or a queue, which then orders the new channel like any other.
"""

from collections.abc import Collection, Mapping, Set
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    added_rule_names,
    embed_module,
    replace_rules,
    role_of,
    row_label,
    unused_module_path,
    with_fifo,
    without_unused_channels,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
    template_columns,
)
from bloomish.analysis.coordination.facts.log_placement import PACKER
from bloomish.analysis.coordination.facts.replica_output_analysis import ReplicatedSend
from bloomish.analysis.coordination.order.command_effects import REPLY, REPLY_SENDER
from bloomish.analysis.coordination.order.command_submission import (
    LogEntrySource,
    send_as_view_rule,
)
from bloomish.analysis.coordination.order.deduplication_mechanism import (
    OutputDeduplication,
    SendDeduplication,
)
from bloomish.analysis.coordination.plan.coordination_plan import InsertionResult
from bloomish.analysis.coordination.templates import bundles as templates
from bloomish.analysis.coordination.templates import log as log_templates
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.rule_origins import INFERRED_WHOLE_MESSAGES, OUTPUT_DEDUPLICATION, WHOLE_MESSAGES
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

OUTPUT_DEDUP_MODULE = "bloomish.programs.log.voice"
WHOLE_MODULE = "bloomish.programs.log.whole"
SENDER = f"{OUTPUT_DEDUP_MODULE}:Voice"
RECEIVER = f"{OUTPUT_DEDUP_MODULE}:Ear"
REPLY_RECEIVER = f"{OUTPUT_DEDUP_MODULE}:ReplyReceiver"
LOG_TO_LOG_DEDUP_MODULE = "bloomish.programs.log.gate"
PARTIAL_DEDUP_MODULE = "bloomish.programs.log.sieve"
BACKLOG = "bloomish.programs.log.backlog"
SOFT_STATE = "bloomish.programs.log.soft_state"
SOFT_SPEAKER = f"{SOFT_STATE}:Speaker"
TO_A_COORDINATOR = f"{PARTIAL_DEDUP_MODULE}:StampingForEach", f"{PARTIAL_DEDUP_MODULE}:SievingEar"
"""The modules that carry transactions.  They have no limit, because no transaction may be lost."""
MODULES = {
    (True, True): (f"{LOG_TO_LOG_DEDUP_MODULE}:Numbering", f"{LOG_TO_LOG_DEDUP_MODULE}:Gate"),
    (False, True): (
        f"{PARTIAL_DEDUP_MODULE}:StampingForAll",
        f"{PARTIAL_DEDUP_MODULE}:SievingGate",
    ),
    (False, False): (f"{BACKLOG}:Limited", f"{BACKLOG}:NotingEar"),
}
"""The modules at both ends of a send, by its `is_from_all_replicas` and `is_to_a_log`."""
STAMPING = {MODULES[False, True][0], MODULES[False, False][0], TO_A_COORDINATOR[0], SOFT_SPEAKER}
"""The modules that stamp rows with the slot of their command."""


def insert_output_dedup(
    before: CompiledCluster,
    system: AnalysisGraph,
    sender_role: str,
    reasons: Mapping[str, str],
    replies: Set[str],
) -> InsertionResult:
    """Deduplicate what a role's replicas send on some channels.  `reasons` says why, for each.

    On the channels `replies`, each row returns to the node that has asked for it.
    """
    asked = tuple(channel for channel in reasons if channel in replies)
    deployed = _deduplicate_output(
        before, system, sender_role=sender_role, channels=tuple(reasons), asked=asked
    )
    form = OutputDeduplication(role=sender_role, replicas=system.sizes[sender_role])
    return output_dedup_insertion(before, deployed, form, reasons)


@plan_step("deduplicate output")
def _deduplicate_output(
    before: CompiledCluster,
    system: AnalysisGraph,
    *,
    sender_role: str,
    channels: tuple[str, ...],
    asked: tuple[str, ...] = (),
) -> CompiledCluster:
    path = unused_module_path(before, f"voice_{sender_role}")
    unasked = [channel for channel in channels if channel not in asked]
    deployed = embed_module(
        before, sender_role, path, REPLY_SENDER if asked else SENDER, {}, OUTPUT_DEDUPLICATION
    )
    deployed = _redirect_sends(deployed, system, sender_role, unasked, path, OUTPUT_DEDUPLICATION)
    deployed = _redirect_sends(
        deployed, system, sender_role, asked, path, OUTPUT_DEDUPLICATION, entrance=REPLY
    )
    for role in _reading_roles(system, channels):
        receiver = RECEIVER if role in _reading_roles(system, unasked) else REPLY_RECEIVER
        deployed = embed_module(
            deployed, role, path, receiver, {"speaker": sender_role}, OUTPUT_DEDUPLICATION
        )
        deployed = _with_self_delivery(deployed, system, role, channels, path)
    return deployed


def deduplicate_replicated_send(
    before: CompiledCluster, system: AnalysisGraph, replicated_send: ReplicatedSend
) -> InsertionResult:
    """Deduplicate the rows that the replicas of a role send to another role."""
    sender_role = replicated_send.sender_role
    listener = replicated_send.receiver_role
    deployed = _deduplicate_send(
        before,
        system,
        sender_role=sender_role,
        listener=listener,
        rules=tuple(replicated_send.reasons),
        is_from_all_replicas=replicated_send.is_from_all_replicas,
        is_to_a_log=replicated_send.is_to_a_log,
        is_reply=replicated_send.is_reply,
        may_differ=replicated_send.may_differ,
    )
    channels = {
        system.units_of_rule(sender_role, rule)[0].head: why
        for rule, why in replicated_send.reasons.items()
    }
    carried = {}
    if replicated_send.is_to_a_log:
        path = _send_path(before, sender_role, listener)
        carried[_carrier_channel_label(deployed, listener, f"{path}.copy")] = tuple(channels)
    form = SendDeduplication(
        role=sender_role,
        replicas=system.sizes[sender_role],
        receiver=listener,
        is_from_all_replicas=replicated_send.is_from_all_replicas,
        is_to_a_log=replicated_send.is_to_a_log,
    )
    return replace(output_dedup_insertion(before, deployed, form, channels), carried=carried)


def _send_path(before: CompiledCluster, sender_role: str, listener: str) -> str:
    return unused_module_path(before, f"voice_{sender_role}_to_{listener}")


@plan_step("deduplicate sends")
def _deduplicate_send(
    before: CompiledCluster,
    system: AnalysisGraph,
    *,
    sender_role: str,
    listener: str,
    rules: tuple[str, ...],
    is_from_all_replicas: bool = False,
    is_to_a_log: bool = False,
    is_reply: bool = False,
    may_differ: bool = False,
) -> CompiledCluster:
    path = _send_path(before, sender_role, listener)
    sending, taking = MODULES[is_from_all_replicas, is_to_a_log]
    if may_differ and not is_to_a_log:
        sending = SOFT_SPEAKER
        taking = f"{SOFT_STATE}:{'FirstReplyReceiver' if is_reply else 'FirstSpeaker'}"
    elif is_reply and not is_to_a_log:
        taking = f"{BACKLOG}:StampedReplyReceiver"
    sender_roles = {} if is_from_all_replicas else {"speaker": sender_role}
    deployed = embed_module(
        before, sender_role, path, sending, {"listener": listener}, OUTPUT_DEDUPLICATION
    )
    deployed = embed_module(deployed, listener, path, taking, sender_roles, OUTPUT_DEDUPLICATION)
    units = [system.units_of_rule(sender_role, rule)[0] for rule in rules]
    if is_to_a_log:
        deployed = _route_into_log(deployed, system, listener, units, path)
        return without_unused_channels(before, deployed)
    channels = dict.fromkeys(rule_node.head for rule_node in units)
    deployed = _redirect_sends(
        deployed, system, sender_role, channels, path, OUTPUT_DEDUPLICATION, rules
    )
    return _with_self_delivery(deployed, system, listener, channels, path)


def with_slot_numbers(deployed: CompiledCluster, role: str, log: str) -> CompiledCluster:
    """Tell the modules that stamp a role's rows which slot the log at the path `log` delivers."""
    program = role_of(deployed, role).program
    for module in program.modules:
        is_told = any(rule.head == f"{module.path}.delivered" for rule in program.rules)
        if module.source in STAMPING and not is_told:
            slots = instantiate_template(
                templates.Slots, module.path, {"deliver": f"{log}.deliver"}
            )
            deployed = insert_rules(deployed, role, (), slots.rules, OUTPUT_DEDUPLICATION)
    return deployed


def output_dedup_insertion(
    before: CompiledCluster,
    after: CompiledCluster,
    form: OutputDeduplication,
    reasons: Mapping[str, str],
) -> InsertionResult:
    """Return the insertion that has made `after` of `before`.  `reasons` has its channels."""
    insertion = replace(
        form,
        entries=tuple(reasons),
        reasons=tuple(reasons.values()),
        inserted=tuple(dict.fromkeys(added_rule_names(before, after))),
    )
    return InsertionResult(after, (insertion,))


def _with_self_delivery(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    role: str,
    channels: Collection[str],
    path: str,
) -> CompiledCluster:
    """Let a role send each row that it takes to itself, on the row's channel."""
    for channel in _channels_read_by(system, role, channels):
        names = {"entry": channel.name}
        deployed = _with_template_rules(
            deployed, role, templates.Heard, path, channel, names, OUTPUT_DEDUPLICATION
        )
    return with_fifo(deployed, {row_label(system.nodes[id].collection) for id in channels})


def _route_into_log(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    listener: str,
    senders: Collection[RuleNode],
    path: str,
) -> CompiledCluster:
    """Lead the rows of some sending rules through the modules at `path`, into a role's log."""
    channels = {rule_node.head for rule_node in senders}
    taken = {
        collection.name: f"{path}.taken_{_flat_channel_name(collection)}"
        for collection in _channels_read_by(system, listener, channels)
    }
    rules = role_of(deployed, listener).program.rules
    deployed = replace_rules(
        deployed, listener, {rule.name: [with_renamed_reads(rule, taken)] for rule in rules}
    )
    for rule_node in senders:
        (channel,) = _channels_read_by(system, listener, [rule_node.head])
        texts = LogEntrySource(rule_node.head, channel, False).command_labels
        moved, is_for_all = send_as_view_rule(
            system.program(rule_node.role), rule_node.rule, listener
        )
        moved = replace(
            moved, head=f"{path}.{'all' if is_for_all else 'some'}_{_flat_channel_name(channel)}"
        )
        names = {
            "sent": moved.head,
            "sent_to": f"{path}.nodes_{_flat_channel_name(channel)}",
            "submit": f"{path}.{'say_whole' if channel.fifo else 'say'}",
            "deliver": f"{path}.take",
            "ordered": taken[channel.name],
            "taken": taken[channel.name],
            "entry": channel.name,
        }
        sending = log_templates.Submitted if is_for_all else log_templates.SubmittedForSome
        taking = log_templates.Delivered if is_for_all else log_templates.DeliveredToSome
        parts: list[tuple[str, type[Program]]] = [(rule_node.role, sending), (listener, taking)]
        if any(other not in senders for other in system.producers[rule_node.head]):
            parts.append((listener, templates.Beside))
        for role, template in parts:
            deployed = _with_template_rules(
                deployed, role, template, path, channel, names, OUTPUT_DEDUPLICATION, texts
            )
        deployed = replace_rules(deployed, rule_node.role, {rule_node.rule.name: [moved]})
    return _without_idle_rules(deployed, rule_node.role, {f"{path}.say", f"{path}.say_whole"})


def _without_idle_rules(deployed: CompiledCluster, role: str, views: Set[str]) -> CompiledCluster:
    """Remove the rules that read one of these views, if no rule fills that view.

    Otherwise the analyser would assume that the view has rows at any time, and not only in the tick
    of a command.
    """
    rules = role_of(deployed, role).program.rules
    empty = views - {rule.head for rule in rules}
    idle = (rule for rule in rules if any(atom.collection in empty for atom in atoms_of(rule)))
    return replace_rules(deployed, role, {rule.name: [] for rule in idle})


def insert_atomic_messages(
    before: CompiledCluster, system: AnalysisGraph, channels: Collection[str], is_inferred: bool
) -> InsertionResult:
    """Send all rows that a tick has for one node, on these FIFO channels, as one row."""
    deployed = _bundle_rows(before, system, channels=tuple(channels), is_inferred=is_inferred)
    carrier = f"{unused_module_path(before, 'whole')}.message"
    label = _carrier_channel_label(deployed, _reading_roles(system, channels)[-1], carrier)
    return InsertionResult(deployed, carried={label: tuple(channels)})


@plan_step("atomic messages")
def _bundle_rows(
    before: CompiledCluster,
    system: AnalysisGraph,
    *,
    channels: tuple[str, ...],
    is_inferred: bool = False,
) -> CompiledCluster:
    origin = INFERRED_WHOLE_MESSAGES if is_inferred else WHOLE_MESSAGES
    deployed = before
    path = unused_module_path(deployed, "whole")
    for role in dict.fromkeys(
        rule_node.role for id in channels for rule_node in system.producers[id]
    ):
        deployed = embed_module(deployed, role, path, PACKER, {}, origin)
        deployed = _redirect_sends(deployed, system, role, channels, path, origin)
    for role in _reading_roles(system, channels):
        deployed = embed_module(deployed, role, path, f"{WHOLE_MODULE}:Unpacker", {}, origin)
        taken = {}
        for channel in _channels_read_by(system, role, channels):
            taken[channel.name] = f"{path}.taken_{_flat_channel_name(channel)}"
            names = {"taken": taken[channel.name]}
            deployed = _with_template_rules(
                deployed, role, templates.Unpacked, path, channel, names, origin
            )
        rules = role_of(deployed, role).program.rules
        deployed = replace_rules(
            deployed, role, {rule.name: [with_renamed_reads(rule, taken)] for rule in rules}
        )
    return without_unused_channels(before, deployed)


def _carrier_channel_label(deployed: CompiledCluster, role: str, channel: str) -> str:
    """Return the label of an inserted channel."""
    declared = role_of(deployed, role).program.collections
    return row_label(next(collection for collection in declared if collection.name == channel))


def _redirect_sends(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    role: str,
    channels: Collection[str],
    path: str,
    origin: str,
    rules: Collection[str] | None = None,
    entrance: str = "say",
) -> CompiledCluster:
    """Let the rules that send events on some channels derive `entrance` instead.

    This changes all such rules, or only `rules`.
    """
    program = role_of(deployed, role).program  # unlike in `system`, it may have its order by now
    declared = {collection.name: collection for collection in program.collections}
    labels = {row_label(system.nodes[id].collection) for id in channels}
    for rule in program.rules:
        if rules is not None and rule.name not in rules:
            continue
        is_moved = rule.op == "<~" and row_label(declared[rule.head]) in labels
        if is_moved and (origin != OUTPUT_DEDUPLICATION or is_ephemeral(program, rule)):
            channel = declared[rule.head]
            sent = f"{path}.{REPLY if entrance == REPLY else 'sent'}_{_flat_channel_name(channel)}"
            names = {"sent": sent, "say": f"{path}.{entrance}"}
            deployed = _with_template_rules(
                deployed, role, templates.Said, path, channel, names, origin
            )
            moved = replace(rule, head=sent, op="<=")
            deployed = replace_rules(deployed, role, {rule.name: [moved]})
    return deployed


def _with_template_rules(
    deployed: CompiledCluster,
    role: str,
    template: type[Program],
    path: str,
    channel: ir.Collection,
    names: Mapping[str, str],
    origin: str,
    texts: Mapping[str, ir.Expr] | None = None,
) -> CompiledCluster:
    """Add the rules of a template for one channel, unless the role has them."""
    columns = {
        "row": tuple(replace(column, key=False) for column in template_columns(channel)["row"])
    }
    part = instantiate_template(
        template, path, names, columns, texts or {"entry": ir.Const(row_label(channel))}
    )
    known = {replace(rule, name="", origin="") for rule in role_of(deployed, role).program.rules}
    rules = [rule for rule in part.rules if replace(rule, name="") not in known]
    return insert_rules(deployed, role, part.collections, rules, origin)


def _reading_roles(system: AnalysisGraph, channels: Collection[str]) -> list[str]:
    return [*dict.fromkeys(rule_node.role for id in channels for rule_node in system.readers[id])]


def _channels_read_by(
    system: AnalysisGraph, role: str, channels: Collection[str]
) -> list[ir.Collection]:
    """Return how a role declares those of the channels that it reads."""
    read = {
        id for id in channels if any(rule_node.role == role for rule_node in system.readers[id])
    }
    return [
        collection
        for collection in system.program(role).collections
        if system.collection_id(role, collection.name) in read
    ]


def _flat_channel_name(channel: ir.Collection) -> str:
    return channel.name.replace(".", "_")
