"""Insertion of messages that carry the rows of several channels: one voice, and whole messages.

Both come before a log or a queue, which then orders the new channel like any other.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Set
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.analysis_graph import AnalysisGraph, RuleNode
from bloomish.analysis.coordination import prices
from bloomish.analysis.coordination.cut import PACKER
from bloomish.analysis.coordination.log.effects import REPLY, REPLY_SENDER
from bloomish.analysis.coordination.log.senders import Entry, as_submitted
from bloomish.analysis.coordination.plan import Inserted, Insertion, Price
from bloomish.analysis.coordination.splice import (
    embed,
    free_path,
    label_of,
    new_rules,
    reading,
    replace_rules,
    role_of,
    with_fifo,
    without_unused_channels,
)
from bloomish.analysis.coordination.template import columns_of, filled, insert
from bloomish.analysis.coordination.templates import bundles as templates
from bloomish.analysis.coordination.templates import log as log_templates
from bloomish.analysis.coordination.voices import Speech
from bloomish.checks.ephemeral import is_ephemeral
from bloomish.ir.walk import atoms_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

VOICE = "bloomish.programs.log.voice"
WHOLE_MODULE = "bloomish.programs.log.whole"
SENDER = f"{VOICE}:Voice"
RECEIVER = f"{VOICE}:Ear"
REPLY_RECEIVER = f"{VOICE}:ReplyReceiver"
GATE = "bloomish.programs.log.gate"
SIEVE = "bloomish.programs.log.sieve"
ONE_VOICE = "coordination: one voice"
WHOLE = "coordination: whole messages"
BACKLOG = "bloomish.programs.log.backlog"
TO_A_COORDINATOR = f"{SIEVE}:StampingForEach", f"{SIEVE}:SievingEar"
"""The modules that carry transactions.  They have no limit, because no transaction may be lost."""
MODULES = {
    (True, True): (f"{GATE}:Numbering", f"{GATE}:Gate"),
    (False, True): (f"{SIEVE}:StampingForAll", f"{SIEVE}:SievingGate"),
    (False, False): (f"{BACKLOG}:Limited", f"{BACKLOG}:NotingEar"),
}
"""The modules at both ends of a speech, by its `is_in_unison` and `is_to_a_log`."""
STAMPING = {MODULES[False, True][0], MODULES[False, False][0], TO_A_COORDINATOR[0]}
"""The modules that stamp rows with the slot of their command."""


def insert_voice(
    before: CompiledCluster,
    system: AnalysisGraph,
    speaker: str,
    reasons: Mapping[str, str],
    replies: Set[str],
) -> Inserted:
    """Let the replicas of a role speak as one on some channels.  `reasons` says why, for each.

    On the channels `replies`, each row returns to the node that has asked for it.
    """
    path = free_path(before, f"voice_{speaker}")
    unasked = [channel for channel in reasons if channel not in replies]
    asked = [channel for channel in reasons if channel in replies]
    deployed = embed(before, speaker, path, REPLY_SENDER if asked else SENDER, {}, ONE_VOICE)
    deployed = _said(deployed, system, speaker, unasked, path, ONE_VOICE)
    deployed = _said(deployed, system, speaker, asked, path, ONE_VOICE, entrance=REPLY)
    for role in _readers(system, reasons):
        receiver = RECEIVER if role in _readers(system, unasked) else REPLY_RECEIVER
        deployed = embed(deployed, role, path, receiver, {"speaker": speaker}, ONE_VOICE)
        deployed = _heard(deployed, system, role, reasons, path)
    size = system.sizes[speaker]
    what = f"what the {size} replicas send arrives once, in the order of their log"
    return one_voice(before, deployed, speaker, reasons, what, prices.voice(size))


def insert_speech(before: CompiledCluster, system: AnalysisGraph, speech: Speech) -> Inserted:
    """Let the replicas of a role speak as one in the rules of a speech."""
    speaker = speech.speaker
    listener = speech.listener
    path = free_path(before, f"voice_{speaker}_to_{listener}")
    sending, taking = MODULES[speech.is_in_unison, speech.is_to_a_log]
    if speech.is_reply and not speech.is_to_a_log:
        taking = f"{BACKLOG}:StampedReplyReceiver"
    speakers = {} if speech.is_in_unison else {"speaker": speaker}
    deployed = embed(before, speaker, path, sending, {"listener": listener}, ONE_VOICE)
    deployed = embed(deployed, listener, path, taking, speakers, ONE_VOICE)
    units = {system.units_of_rule(speaker, rule)[0]: why for rule, why in speech.reasons.items()}
    channels = {unit.head: why for unit, why in units.items()}
    size = system.sizes[speaker]
    carried = {}
    if speech.is_to_a_log:
        deployed = _gated(deployed, system, listener, units, path)
        deployed = without_unused_channels(before, deployed)
        carried[_carrier(deployed, listener, f"{path}.copy")] = tuple(channels)
    else:
        deployed = _said(deployed, system, speaker, channels, path, ONE_VOICE, speech.reasons)
        deployed = _heard(deployed, system, listener, channels, path)
    to = f"the log of {listener}" if speech.is_to_a_log else listener
    what = f"what the {size} replicas send to {to} counts once, and keeps its order"
    if not speech.is_in_unison:
        what = f"what some of the {size} replicas send to {to} counts once"
    if speech.is_to_a_log:
        price = prices.voice(size, listener)
    else:
        price = prices.sieve(size, is_limited=True)
    return replace(one_voice(before, deployed, speaker, channels, what, price), carried=carried)


def with_slots(deployed: CompiledCluster, role: str, log: str) -> CompiledCluster:
    """Tell the modules that stamp a role's rows which slot the log at the path `log` delivers."""
    program = role_of(deployed, role).program
    for module in program.modules:
        is_told = any(rule.head == f"{module.path}.delivered" for rule in program.rules)
        if module.source in STAMPING and not is_told:
            slots = filled(templates.Slots, module.path, {"deliver": f"{log}.deliver"})
            deployed = insert(deployed, role, (), slots.rules, ONE_VOICE)
    return deployed


def one_voice(
    before: CompiledCluster,
    after: CompiledCluster,
    speaker: str,
    reasons: Mapping[str, str],
    what: str,
    price: Price,
) -> Inserted:
    """Return the insertion that has made `after` of `before`.  `reasons` has its channels."""
    rules = tuple(dict.fromkeys(new_rules(before, after)))
    insertion = Insertion("one voice", speaker, (), (), tuple(reasons), (), what, price, rules)
    return Inserted(after, (replace(insertion, reasons=tuple(reasons.values())),))


def _heard(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    role: str,
    channels: Collection[str],
    path: str,
) -> CompiledCluster:
    """Let a role send each row that it takes to itself, on the row's channel."""
    for channel in _read_by(system, role, channels):
        names = {"entry": channel.name}
        deployed = _with(deployed, role, templates.Heard, path, channel, names, ONE_VOICE)
    return with_fifo(deployed, {label_of(system.nodes[id].collection) for id in channels})


def _gated(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    listener: str,
    senders: Collection[RuleNode],
    path: str,
) -> CompiledCluster:
    """Lead the rows of some sending rules through the modules at `path`, into a role's log."""
    channels = {unit.head for unit in senders}
    taken = {
        collection.name: f"{path}.taken_{_flat(collection)}"
        for collection in _read_by(system, listener, channels)
    }
    rules = role_of(deployed, listener).program.rules
    deployed = replace_rules(
        deployed, listener, {rule.name: [reading(rule, taken)] for rule in rules}
    )
    for unit in senders:
        (channel,) = _read_by(system, listener, [unit.head])
        texts = Entry(unit.head, channel, False).texts
        moved, is_for_all = as_submitted(system.program(unit.role), unit.rule, listener)
        moved = replace(moved, head=f"{path}.{'all' if is_for_all else 'some'}_{_flat(channel)}")
        names = {
            "sent": moved.head,
            "sent_to": f"{path}.nodes_{_flat(channel)}",
            "submit": f"{path}.{'say_whole' if channel.fifo else 'say'}",
            "deliver": f"{path}.take",
            "ordered": taken[channel.name],
            "taken": taken[channel.name],
            "entry": channel.name,
        }
        sending = log_templates.Submitted if is_for_all else log_templates.SubmittedForSome
        taking = log_templates.Delivered if is_for_all else log_templates.DeliveredToSome
        parts: list[tuple[str, type[Program]]] = [(unit.role, sending), (listener, taking)]
        if any(other not in senders for other in system.producers[unit.head]):
            parts.append((listener, templates.Beside))
        for role, template in parts:
            deployed = _with(deployed, role, template, path, channel, names, ONE_VOICE, texts)
        deployed = replace_rules(deployed, unit.role, {unit.rule.name: [moved]})
    return _without_idle_rules(deployed, unit.role, {f"{path}.say", f"{path}.say_whole"})


def _without_idle_rules(deployed: CompiledCluster, role: str, views: Set[str]) -> CompiledCluster:
    """Remove the rules that read one of these views, if no rule fills that view.

    Otherwise the analyser would assume that the view has rows at any time, and not only in the tick
    of a command.
    """
    rules = role_of(deployed, role).program.rules
    empty = views - {rule.head for rule in rules}
    idle = (rule for rule in rules if any(atom.collection in empty for atom in atoms_of(rule)))
    return replace_rules(deployed, role, {rule.name: [] for rule in idle})


def insert_whole_messages(
    before: CompiledCluster, system: AnalysisGraph, channels: Collection[str]
) -> Inserted:
    """Send all rows that a tick has for one node, on these FIFO channels, as one row."""
    deployed = before
    path = free_path(deployed, "whole")
    for role in dict.fromkeys(unit.role for id in channels for unit in system.producers[id]):
        deployed = embed(deployed, role, path, PACKER, {}, WHOLE)
        deployed = _said(deployed, system, role, channels, path, WHOLE)
    for role in _readers(system, channels):
        deployed = embed(deployed, role, path, f"{WHOLE_MODULE}:Unpacker", {}, WHOLE)
        taken = {}
        for channel in _read_by(system, role, channels):
            taken[channel.name] = f"{path}.taken_{_flat(channel)}"
            names = {"taken": taken[channel.name]}
            deployed = _with(deployed, role, templates.Unpacked, path, channel, names, WHOLE)
        rules = role_of(deployed, role).program.rules
        deployed = replace_rules(
            deployed, role, {rule.name: [reading(rule, taken)] for rule in rules}
        )
    carried = {_carrier(deployed, role, f"{path}.message"): tuple(channels)}
    return Inserted(without_unused_channels(before, deployed), carried=carried)


def _carrier(deployed: CompiledCluster, role: str, channel: str) -> str:
    """Return the label of an inserted channel."""
    declared = role_of(deployed, role).program.collections
    return label_of(next(collection for collection in declared if collection.name == channel))


def _said(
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
    labels = {label_of(system.nodes[id].collection) for id in channels}
    for rule in program.rules:
        if rules is not None and rule.name not in rules:
            continue
        is_moved = rule.op == "<~" and label_of(declared[rule.head]) in labels
        if is_moved and (origin == WHOLE or is_ephemeral(program, rule)):
            channel = declared[rule.head]
            sent = f"{path}.{REPLY if entrance == REPLY else 'sent'}_{_flat(channel)}"
            names = {"sent": sent, "say": f"{path}.{entrance}"}
            deployed = _with(deployed, role, templates.Said, path, channel, names, origin)
            moved = replace(rule, head=sent, op="<=")
            deployed = replace_rules(deployed, role, {rule.name: [moved]})
    return deployed


def _with(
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
    columns = {"row": tuple(replace(column, key=False) for column in columns_of(channel)["row"])}
    part = filled(template, path, names, columns, texts or {"entry": ir.Const(label_of(channel))})
    known = {replace(rule, name="", origin="") for rule in role_of(deployed, role).program.rules}
    rules = [rule for rule in part.rules if replace(rule, name="") not in known]
    return insert(deployed, role, part.collections, rules, origin)


def _readers(system: AnalysisGraph, channels: Collection[str]) -> list[str]:
    return [*dict.fromkeys(unit.role for id in channels for unit in system.readers[id])]


def _read_by(system: AnalysisGraph, role: str, channels: Collection[str]) -> list[ir.Collection]:
    """Return how a role declares those of the channels that it reads."""
    read = {id for id in channels if any(unit.role == role for unit in system.readers[id])}
    return [
        collection
        for collection in system.program(role).collections
        if system.id(role, collection.name) in read
    ]


def _flat(channel: ir.Collection) -> str:
    return channel.name.replace(".", "_")
