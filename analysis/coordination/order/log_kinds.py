"""The modules that can order the commands of a role, and the plan's description of each."""

from collections.abc import Iterable
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.coordination.plan.coordination_plan import LogKind

ORDERING = "bloomish.programs.log.ordering"
OUTBOXES = "bloomish.programs.log.outboxes"
CONTRACT = "bloomish.programs.log.contract"
TURNS = "bloomish.programs.log.turns"


@dataclass(frozen=True, slots=True)
class LogImplementation:
    """One kind of log: the modules that keep it and submit to it, and its text in the plan."""

    module: str
    keeper: str
    outbox: str
    """The senders' module.  It is "" if each receiver has its own queue, because senders and
    channels then stay unchanged."""
    what: str = ""

    def submitter_module(self, replaced: Iterable[ir.Collection], is_receiver: bool) -> str:
        """Return the module that submits commands in place of rows on the channels `replaced`.

        The module keeps the strongest guarantee, durable or FIFO, of any replaced channel.
        """
        name = f"{self.keeper}Peer" if is_receiver else self.outbox
        channels = [
            collection
            for collection in replaced
            if collection.kind == "channel" and collection.durable
        ]
        if self.module != ORDERING or not channels:
            return f"{self.module}:{name}"
        return (
            f"{OUTBOXES}:{'Fifo' if any(channel.fifo for channel in channels) else 'Durable'}{name}"
        )


QUEUES = LogImplementation(TURNS, "Turns", "")


def log_for(nodes: int, kind: LogKind) -> LogImplementation:
    """Return the log for a role with this number of nodes; a single node needs no consensus."""
    if kind == "contract":
        return LogImplementation(CONTRACT, "Agreed", "AgreedOutbox", "one log, by its contract")
    if nodes == 1 or kind == "sequencer":
        return LogImplementation(ORDERING, "Sequenced", "Outbox", "one log, at the one node")
    what = f"one log of Multi-Paxos, {nodes} replicas"
    return LogImplementation(ORDERING, "Replicated", "DetectingOutbox", what)
