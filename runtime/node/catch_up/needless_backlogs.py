"""Drops the backlog for a node that is down, if that node can fetch the rows from a peer instead.

A node names in each WELCOME the durable channels that it *keeps*: each message goes to its whole
role, and is only copied into a durable table that can be merged.  Suppose that a sender has only
such channels.  Then a *witness*, a running node of the role that has acknowledged all messages,
stores all that the backlog would bring.

A node that has joined the role has not got the earlier messages.  So it is a witness only from a
start on at which the sender has no backlog.
"""

import json

from bloomish import ir
from bloomish.runtime.network.connection_context import NodeTransport
from bloomish.runtime.node.step.commit_schedule import CommitSchedule
from bloomish.runtime.node.step.core import Core
from bloomish.runtime.node.step.durable_delivery import numbered_channels
from bloomish.runtime.node.step.retransmission import Retransmitter
from bloomish.runtime.store.store import Store

NOTE = "witnesses"
"""The name under which a store keeps the nodes that were sent all messages of its outbox."""


class NeedlessBacklogs:
    """The backlogs of one sender that its receivers can do without."""

    def __init__(
        self,
        program: ir.Program,
        core: Core,
        transport: NodeTransport,
        commits: CommitSchedule,
        repeats: Retransmitter,
    ) -> None:
        heads = {rule.head for rule in program.rules if rule.op == "<~"}
        self._sent = {wire for wire, one in numbered_channels(program).items() if one.name in heads}
        rosters = core.config.sharing.rosters
        # The rosters of a log follow its members, so not each of their nodes gets all messages.
        self._roles = [*rosters.values()] if self._sent and not core.replica.logs.prefixes else []
        self._witnesses = set[str]()
        self._core = core
        self._transport = transport
        self._commits = commits
        self._repeats = repeats

    def begin(self, store: Store) -> None:
        """Find the possible witnesses, once the outbox is loaded.  Raise StoreError."""
        if self._roles:
            noted = set(json.loads(store.notes().get(NOTE, "[]")))
            self._witnesses = {node for nodes in self._roles for node in nodes}
            if self._core.delivery.unacknowledged():
                self._witnesses &= noted
            if self._witnesses != noted:
                store.set_note(NOTE, json.dumps(sorted(self._witnesses)))

    def witnesses_for(self, receiver: str) -> list[str]:
        """Return the running nodes that store the messages for a receiver, or soon will."""
        context, outbound = self._transport.context, self._transport.outbound

        def keeps_all(node: str) -> bool:
            if node == context.address:
                return self._sent <= context.kept
            peer = outbound.get(node)
            return peer is not None and not peer.unreachable and self._sent <= peer.kept

        if receiver not in outbound or not outbound[receiver].unreachable:
            return []
        peers = (node for nodes in self._roles if receiver in nodes for node in nodes)
        return [node for node in peers if node in self._witnesses and keeps_all(node)]

    def drop(self) -> None:
        """Drop each long backlog whose rows a witness has stored."""
        delivery = self._core.delivery
        for receiver in delivery.behind() if self._witnesses else ():
            if {*self.witnesses_for(receiver)} - delivery.unacknowledged().keys():
                delivery.drop([receiver])
                self._commits.commit_soon()
                self._repeats.send_spilled_soon()  # reading the rest back removes it
                self._transport.context.warn(
                    "backlog", f"dropped the backlog for {receiver}, which will fetch these rows"
                )
