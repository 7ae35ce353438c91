"""Slow nodes and bursts of inserts, and the checks that an outbox stays bounded and drains.

A simulated run has far fewer messages than the memory of a node holds.  So in a run with these
faults, a node has room for only two messages to each receiver, and spills all others.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

from bloomish.runtime.network.framing import START_OF_DURABLE, MessageKind, unpack_message
from bloomish.runtime.node.step.durable_delivery import Frames, Room
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode

LITTLE_ROOM: Room = (2, 1024)
SLOW_STEP = SECOND // 10
"""How long each step of a slow node takes."""
RECOVERY = 5 * SECOND
"""This long after the last fault, the messages from before must have been delivered."""


def overfull_outboxes(node: SimulatedNode, repeated: Frames) -> Iterator[str]:
    """Yield a text for each receiver for which a node has more messages in memory than fit.

    A repetition shows them, because it has all messages in memory and no others.
    """
    room = node.delivery.settings.resident
    messages = Counter(
        receiver
        for receiver, frame in repeated
        if frame.startswith(START_OF_DURABLE) and unpack_message(frame)[0] == MessageKind.KEPT
    )
    for receiver, count in messages.items():
        if room is not None and count > room[0]:
            yield f"it has {count} messages for {receiver} in memory"


def undrained_outboxes(
    node: SimulatedNode, last: Mapping[str, int], nodes: Mapping[str, SimulatedNode]
) -> Iterator[str]:
    """Yield a text for each running receiver that still lacks a message up to its `last` number."""
    for name, oldest in node.delivery.unacknowledged().items():
        receiver = nodes[name]
        runs = all(end.up and not end.stopped for end in (node, receiver))
        if runs and oldest <= last.get(name, 0) and not receiver.core.unreadable.status():
            yield f"its outbox for {name} has not drained"
