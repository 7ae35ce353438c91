"""Insertion of messages that carry the rows of several channels: one voice, and whole messages.

Both come before a log or a queue, which then orders the new channel like any other.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination import prices
from bloomish.analysis.coordination.log.senders import Entry, as_submitted
from bloomish.analysis.coordination.plan import Inserted, Insertion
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
from bloomish.analysis.graph import System, Unit
from bloomish.checks.ephemeral import is_ephemeral
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

VOICE, WHOLE_MODULE = "bloomish.programs.log.voice", "bloomish.programs.log.whole"
GATE = "bloomish.programs.log.gate"
ONE_VOICE, WHOLE = "coordination: one voice", "coordination: whole messages"


def insert_voice(
    before: CompiledCluster, system: System, speaker: str, reasons: Mapping[str, str]
) -> Inserted:
    """Let the replicas of a role speak as one on some channels.  `reasons` says why, for each."""
    path = free_path(before, f"voice_{speaker}")
    deployed = embed(before, speaker, path, f"{VOICE}:Voice", {}, ONE_VOICE)
    deployed = _said(deployed, system, speaker, reasons, path, ONE_VOICE)
    for role in _readers(system, reasons):
        deployed = embed(deployed, role, path, f"{VOICE}:Ear", {"speaker": speaker}, ONE_VOICE)
        for channel in _read_by(system, role, reasons):
            names = {"entry": channel.name}
            deployed = _with(deployed, role, templates.Heard, path, channel, names, ONE_VOICE)
    deployed = with_fifo(deployed, {label_of(system.nodes[id].collection) for id in reasons})
    size = system.sizes[speaker]
    insertion = Insertion(
        "one voice",
        speaker,
        (),
        (),
        tuple(reasons),
        (),
        f"what the {size} replicas send arrives once, in the order of their log",
        prices.voice(size),
        tuple(dict.fromkeys(new_rules(before, deployed))),
        reasons=tuple(reasons.values()),
    )
    return Inserted(deployed, (insertion,))


def insert_gate(
    before: CompiledCluster, system: System, listener: str, reasons: Mapping[Unit, str]
) -> Inserted:
    """Let the replicas of a role speak as one to the log of the role `listener`.

    `reasons` has the rules that send, each with the reason.
    """
    speaker = next(iter(reasons)).role
    path = free_path(before, f"voice_{speaker}_to_{listener}")
    deployed = embed(before, speaker, path, f"{GATE}:Numbering", {"listener": listener}, ONE_VOICE)
    deployed = embed(deployed, listener, path, f"{GATE}:Gate", {}, ONE_VOICE)
    channels = {unit.head: why for unit, why in reasons.items()}
    taken = {one.name: f"{path}.taken_{_flat(one)}" for one in _read_by(system, listener, channels)}
    rules = role_of(deployed, listener).program.rules
    deployed = replace_rules(deployed, listener, {one.name: [reading(one, taken)] for one in rules})
    for unit in reasons:
        (channel,) = _read_by(system, listener, [unit.head])
        texts = Entry(unit.head, channel, False).texts
        moved, is_for_all = as_submitted(system.program(speaker), unit.rule, listener)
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
        parts: list[tuple[str, type[Program]]] = [(speaker, sending), (listener, taking)]
        if any(other not in reasons for other in system.producers[unit.head]):
            parts.append((listener, templates.Beside))
        for role, template in parts:
            deployed = _with(deployed, role, template, path, channel, names, ONE_VOICE, texts)
        deployed = replace_rules(deployed, speaker, {unit.rule.name: [moved]})
    size = system.sizes[speaker]
    insertion = Insertion(
        "one voice",
        speaker,
        (),
        (),
        tuple(channels),
        (),
        f"what the {size} replicas send to the log of {listener} counts once, and keeps its order",
        prices.voice(size, listener),
        tuple(dict.fromkeys(new_rules(before, deployed))),
        reasons=tuple(channels.values()),
    )
    carried = {_carrier(deployed, listener, f"{path}.copy"): tuple(channels)}
    return Inserted(without_unused_channels(before, deployed), (insertion,), carried=carried)


def insert_whole_messages(
    before: CompiledCluster, system: System, channels: Collection[str]
) -> Inserted:
    """Send all rows that a tick has for one node, on these FIFO channels, as one row."""
    deployed = before
    path = free_path(deployed, "whole")
    for role in dict.fromkeys(unit.role for id in channels for unit in system.producers[id]):
        deployed = embed(deployed, role, path, f"{WHOLE_MODULE}:Packer", {}, WHOLE)
        deployed = _said(deployed, system, role, channels, path, WHOLE)
    for role in _readers(system, channels):
        deployed = embed(deployed, role, path, f"{WHOLE_MODULE}:Unpacker", {}, WHOLE)
        taken = {}
        for channel in _read_by(system, role, channels):
            taken[channel.name] = f"{path}.taken_{_flat(channel)}"
            names = {"taken": taken[channel.name]}
            deployed = _with(deployed, role, templates.Unpacked, path, channel, names, WHOLE)
        rules = role_of(deployed, role).program.rules
        deployed = replace_rules(deployed, role, {one.name: [reading(one, taken)] for one in rules})
    carried = {_carrier(deployed, role, f"{path}.message"): tuple(channels)}
    return Inserted(without_unused_channels(before, deployed), carried=carried)


def _carrier(deployed: CompiledCluster, role: str, channel: str) -> str:
    """Return the label of an inserted channel."""
    declared = role_of(deployed, role).program.collections
    return label_of(next(one for one in declared if one.name == channel))


def _said(
    deployed: CompiledCluster,
    system: System,
    role: str,
    channels: Collection[str],
    path: str,
    origin: str,
) -> CompiledCluster:
    """Let the rules that send events on some channels derive `say` instead."""
    program = role_of(deployed, role).program  # unlike in `system`, it may have its order by now
    declared = {one.name: one for one in program.collections}
    labels = {label_of(system.nodes[id].collection) for id in channels}
    for rule in program.rules:
        is_moved = rule.op == "<~" and label_of(declared[rule.head]) in labels
        if is_moved and (origin == WHOLE or is_ephemeral(program, rule)):
            channel = declared[rule.head]
            sent = f"{path}.sent_{_flat(channel)}"
            deployed = _with(deployed, role, templates.Said, path, channel, {"sent": sent}, origin)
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
    columns = {"row": tuple(replace(one, key=False) for one in columns_of(channel)["row"])}
    part = filled(template, path, names, columns, texts or {"entry": ir.Const(label_of(channel))})
    known = {replace(one, name="", origin="") for one in role_of(deployed, role).program.rules}
    rules = [one for one in part.rules if replace(one, name="") not in known]
    return insert(deployed, role, part.collections, rules, origin)


def _readers(system: System, channels: Collection[str]) -> list[str]:
    return [*dict.fromkeys(unit.role for id in channels for unit in system.readers[id])]


def _read_by(system: System, role: str, channels: Collection[str]) -> list[ir.Collection]:
    """Return how a role declares those of the channels that it reads."""
    read = {id for id in channels if any(unit.role == role for unit in system.readers[id])}
    return [one for one in system.program(role).collections if system.id(role, one.name) in read]


def _flat(channel: ir.Collection) -> str:
    return channel.name.replace(".", "_")
