"""The modules that can order the commands of a role, and the plan's description of each."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.coordination.plan import LogKind, Mechanism, Price

ORDERING = "bloomish.programs.log.ordering"
OUTBOXES = "bloomish.programs.log.outboxes"
CONTRACT = "bloomish.programs.log.contract"
TURNS = "bloomish.programs.log.turns"


@dataclass(frozen=True, slots=True)
class Log:
    """One kind of log: the modules that keep it and submit to it, and its text in the plan."""

    module: str
    keeper: str
    outbox: str
    """The senders' module.  It is "" if each receiver has its own queue, because senders and
    channels then stay unchanged."""
    mechanism: Mechanism
    price: Price
    what: str

    def sender(self, replaced: Iterable[ir.Collection], is_keeper: bool) -> str:
        """Return the module that submits commands in place of rows on the channels `replaced`.

        The module keeps the strongest guarantee, durable or FIFO, of any replaced channel.
        """
        name = f"{self.keeper}Peer" if is_keeper else self.outbox
        channels = [one for one in replaced if one.kind == "channel" and one.durable]
        if self.module != ORDERING or not channels:
            return f"{self.module}:{name}"
        return f"{OUTBOXES}:{'Fifo' if any(one.fifo for one in channels) else 'Durable'}{name}"


QUEUES = Log(
    TURNS,
    "Turns",
    "",
    "local order",
    Price(0, "the order needs none", 0, "only what a node that is down does itself"),
    "a queue at each node",
)
FOLLOWING = Price(
    0,
    "the order needs none",
    0,
    "all writes, while the sender is down: there is no failover. A node that has lost its disk "
    "cannot be cured, because no log has the earlier rows",
)
"""The price of queues at nodes that follow the order of one sender."""


def log_for(nodes: int, kind: LogKind) -> Log:
    """Return the log for a role with this number of nodes; a single node needs no consensus."""
    alone = Price(
        2, "2: submission and acknowledgement", 1, "everything, while the one node is down"
    )
    several = Price(
        2 + 3 * (nodes - 1),
        "2 + 3(n - 1) for n nodes: submission and acknowledgement; accept, vote and decision for "
        "each other node",
        2,
        _stops(nodes),
    )
    mechanism: Mechanism = "local order" if nodes == 1 else "consensus"
    price = alone if nodes == 1 else several
    if kind == "contract":
        return Log(CONTRACT, "Agreed", "AgreedOutbox", mechanism, price, "one log, by its contract")
    if nodes == 1 or kind == "sequencer":
        return Log(ORDERING, "Sequenced", "Outbox", mechanism, price, "one log, at the one node")
    what = f"one log of Multi-Paxos, {nodes} replicas"
    return Log(ORDERING, "Replicated", "DetectingOutbox", mechanism, price, what)


def _stops(nodes: int) -> str:
    """Return what stops while some replicas of a log are down."""
    affected = "everything that reads or writes this state"
    majority = nodes // 2 + 1
    if majority == nodes:
        return f"{affected}, as soon as one of the {nodes} nodes is down; a third node helps"
    return f"nothing, as long as {majority} of {nodes} nodes are up; with fewer, {affected}"
