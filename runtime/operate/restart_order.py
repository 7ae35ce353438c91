"""Says in which order to restart the roles, if the new version of a role reads further channels.

A node drops the rows of a channel that its rules do not read, even if the channel is durable.  So
a receiver needs the new rules before its senders get them.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import NamedTuple

from bloomish import ir
from bloomish.ir.walk import atoms_of, walk_expressions
from bloomish.runtime.node.replica.inserted_mechanisms import read_channels, stored_mechanisms


class NewChannel(NamedTuple):
    """A channel that only the new version of a role reads, with one role that sends on it."""

    receiver: str
    label: str
    sender: str

    def __str__(self) -> str:
        return f"{self.receiver} reads {self.label} from {self.sender}"


def new_channels(role: str, old: ir.Program, new: Mapping[str, ir.Program]) -> Iterator[NewChannel]:
    """Yield what a role newly reads, and may get while it still has the `old` rules.

    `new` has the rules of each role, without coordination.
    """
    if role not in new or old.service is not None:
        return
    switches_at_once = role in stored_mechanisms(old, f"{role}-0").logs
    labels = read_channels(new[role]) - _taken_labels(old) - _sealed_labels(old, new)
    for label in sorted(labels):
        for sender, program in new.items():
            rules = () if sender == role and switches_at_once else _sending_rules(program, label)
            if not all(_answers_new_request(rule, program, old, new) for rule in rules):
                yield NewChannel(role, label, sender)


def restart_order(channels: Sequence[NewChannel]) -> list[str] | None:
    """Return the roles, each receiver before its senders.  Return None if no such order exists."""
    sorter: TopologicalSorter[str] = TopologicalSorter()
    for channel in channels:
        sorter.add(channel.sender, channel.receiver)
    try:
        return [*sorter.static_order()]
    except CycleError:
        return None


def _answers_new_request(
    rule: ir.Rule, sender: ir.Program, old: ir.Program, new: Mapping[str, ir.Program]
) -> bool:
    """Return whether a rule sends only to a node that has asked on a channel that `old` lacks.

    That node has the new rules already.
    """
    known = {collection.wire for collection in old.collections}
    labels = {one.name: one.wire for one in sender.collections if one.kind == "channel"}
    for atom in atoms_of(rule):
        label = labels.get(atom.collection)
        if label is None or label in known or atom.negated or rule.args[0] not in atom.args:
            continue
        column = atom.args.index(rule.args[0])
        requests = (one for program in new.values() for one in _sending_rules(program, label))
        if all(isinstance(request.args[column], ir.Here) for request in requests):
            return True
    return False


def _taken_labels(program: ir.Program) -> set[str]:
    """Return the labels of the channels that a program reads, or that its inserted rules carry."""
    inserted = (part for rule in program.rules if rule.origin for part in walk_expressions(rule))
    constants = (part.value for part in inserted if isinstance(part, ir.Const))
    texts = {value.removesuffix("@") for value in constants if isinstance(value, str)}
    return {*read_channels(program), *texts}


def _sealed_labels(old: ir.Program, new: Mapping[str, ir.Program]) -> set[str]:
    """Return the labels of the channels in `new` whose rows `old` gets through a seal.

    The module of a seal has channels of its own, but it is named after the user's channel.
    """
    modules = (re.fullmatch(r"seal\d*_(\w+)\.\w+\.item", label) for label in read_channels(old))
    sealed = {found[1] for found in modules if found}
    channels = (one for program in new.values() for one in program.collections if one.wire)
    return {one.wire for one in channels if one.name.replace(".", "_") in sealed}


def _sending_rules(program: ir.Program, label: str) -> list[ir.Rule]:
    names = {channel.name for channel in program.collections if channel.wire == label}
    return [rule for rule in program.rules if rule.op == "<~" and rule.head in names]
