"""Which messages of a deployment must take effect together.

A transfer sends a debit to one node and a credit to another.  The bank may refuse the debit, and
then the credit must not happen either.  So the two messages are a transaction.  Messages form one
if

- one trigger sends to several nodes (`fan_out.py`), and one of them may refuse its message
  (`effects.py`); or
- the node that receives the trigger may refuse the trigger's local effect, but sends the messages
  even then.

Two cases are not transactions.  One is a broadcast to replicas that all run the same rules, because
a log makes them agree.  The other is a node that sends only if it accepts the trigger.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.coordination.commit.effects import Effects
from bloomish.analysis.coordination.commit.fan_out import (
    FanOut,
    broadcasts,
    fan_outs,
    goes_to_several,
    has_broadcast,
)
from bloomish.analysis.coordination.cut import is_private
from bloomish.analysis.graph import System
from bloomish.analysis.result import Point

Place = tuple[str, str]
"""A role, and the name that one of its collections has in the analyser's graph."""


@dataclass(frozen=True, slots=True)
class Claim:
    """The channels that carry transactions, and the roles where they take effect."""

    channels: frozenset[str] = frozenset()
    roles: frozenset[str] = frozenset()
    home: frozenset[Place] = frozenset()
    """The triggers that also have an effect at the node that receives them."""


class Transactions:
    """The messages of one analysed deployment that must take effect together."""

    def __init__(self, system: System) -> None:
        self.system = system

    @cached_property
    def claim(self) -> Claim:
        """Find all transactions."""
        system = self.system
        if not system.closed:
            return Claim()
        wires = {
            node.collection.wire
            for id, node in system.nodes.items()
            if node.kind == "channel"
            and not any(is_private(system, name, id) for name in system.roles)
        }
        to_all = {
            (receiver, system.id(name, message.rule.head))
            for name, role in system.roles.items()
            for fan_out in fan_outs(name, role.program, wires)
            for one in fan_out.messages
            for receiver, message in broadcasts(
                role.program, replace(fan_out, messages=(one,))
            ).items()
            if receiver in system.roles and system.roles[receiver].size > 1
        }
        channels: set[str] = set()
        roles: set[str] = set()
        home: set[Place] = set()
        for name, role in system.roles.items():
            for fan_out in fan_outs(name, role.program, wires):
                sent = {system.id(name, message.rule.head) for message in fan_out.messages}
                receivers = {unit.role for channel in sent for unit in system.readers[channel]}
                several = goes_to_several(role.program, fan_out) or self._to_roles(name, fan_out)
                refused = several and any(self._may_refuse(r, sent) for r in receivers)
                at_home = _has_effect_at_home(role.program, fan_out)
                at_home = at_home and sent <= self._changing(receivers)
                at_home = at_home and (name, system.id(name, fan_out.trigger)) not in to_all
                if refused or at_home:
                    channels |= sent
                    roles |= receivers
                if at_home:
                    roles.add(name)
                    home.add((name, system.id(name, fan_out.trigger)))
        return Claim(frozenset(channels), frozenset(roles), frozenset(home))

    def needed_by(self, point: Point) -> bool:
        """Return whether a point of order lies in a transaction, or depends on one."""
        if self.sends(point):
            return True
        claim, system = self.claim, self.system
        if point.role not in claim.roles:
            return False
        heads = {unit.head for unit in system.stated(point.role, point.rule)}
        return any(
            nx.has_path(system.digraph, arriving, head)
            for arriving in (*claim.channels, *(node for _, node in claim.home))
            for head in heads
            if head in system.digraph
        )

    def sends(self, point: Point) -> bool:
        """Return whether a point is a rule that sends a transaction's messages."""
        units = self.system.stated(point.role, point.rule)
        return any(unit.head in self.claim.channels for unit in units)

    def entries(self) -> set[Place]:
        """Return the *entries*: the places at which the messages of transactions arrive."""
        claim = self.claim
        return {
            (unit.role, use.node)
            for channel in claim.channels
            for unit in self.system.readers[channel]
            for use in unit.positives
            if use.node == channel and unit.role in claim.roles
        } | claim.home

    def at_home(self, entries: Collection[Place]) -> frozenset[Place]:
        """Return the entries whose rows become transactions at the node that they reach.

        These are the entries in `claim.home`, and the entries whose rows a node forwards without
        looking at its state.  The effect on the node and the messages that it sends are then one
        transaction.
        """
        system = self.system
        wires = {
            system.nodes[node].collection.wire
            for _, node in entries
            if system.nodes[node].kind == "channel"
        }
        every = [
            fan_out
            for name, role in system.roles.items()
            for fan_out in fan_outs(name, role.program, wires)
        ]
        parts_of_others = {
            system.id(fan_out.role, message.rule.head)
            for fan_out in every
            if has_broadcast(program := system.program(fan_out.role), fan_out)
            or goes_to_several(program, fan_out)
            for message in fan_out.messages
        }
        home: set[Place] = set()
        for fan_out in every:
            node = system.id(fan_out.role, fan_out.trigger)
            if (fan_out.role, node) not in entries or node in parts_of_others | self.claim.channels:
                continue
            effects = Effects(system.program(fan_out.role), frozenset({fan_out.trigger}))
            if system.nodes[node].kind in ("input", "channel"):
                if not any(effects.is_guarded(message.rule) for message in fan_out.messages):
                    home.add((fan_out.role, node))
        return self.claim.home | home

    def _to_roles(self, name: str, fan_out: FanOut) -> bool:
        """Return whether a trigger broadcasts to several roles.

        A role counts only if it may refuse the message, or if the message changes its state.
        """
        roles = {
            role
            for role, message in broadcasts(self.system.program(name), fan_out).items()
            for channel in (self.system.id(name, message.rule.head),)
            if self._may_refuse(role, {channel}) or channel in self._changing([role])
        }
        return len(roles) > 1

    def _changing(self, roles: Iterable[str]) -> set[str]:
        """Return the channels whose messages change state that other messages depend on."""
        channels: set[str] = set()
        for role in roles:
            program = self.system.program(role)
            names = [c.name for c in program.collections if c.kind == "channel"]
            effects = Effects(program, frozenset(names))
            for name in names:
                if any(
                    rule.op in ("<+-", "<-") or rule.head in effects.watched
                    for rule in effects.by_entry(name)
                ):
                    channels.add(self.system.id(role, name))
        return channels

    def _may_refuse(self, role: str, channels: set[str]) -> bool:
        """Return whether a role may refuse a message on one of these channels."""
        program = self.system.program(role)
        names = [c.name for c in program.collections if self.system.id(role, c.name) in channels]
        effects = Effects(program, frozenset(names))
        return any(effects.is_guarded(rule) for name in names for rule in effects.by_entry(name))


def _has_effect_at_home(program: ir.Program, fan_out: FanOut) -> bool:
    """Return whether the trigger has a local effect that the receiving node may refuse.

    The result is False if the messages depend on the same condition as the effect, because the node
    then sends nothing when it refuses.
    """
    kinds = {c.name: c.kind for c in program.collections}
    if kinds[fan_out.trigger] not in ("input", "channel"):
        return False
    effects = Effects(program, frozenset({fan_out.trigger}))
    refused = any(effects.is_guarded(rule) for rule in effects.by_entry(fan_out.trigger))
    checked = any(effects.is_guarded(message.rule) for message in fan_out.messages)
    return refused and not checked and not has_broadcast(program, fan_out)
