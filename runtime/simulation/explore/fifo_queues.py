"""The messages of FIFO channels that are on their way, as a part of a state.

There is one queue for each sender and receiver.  Its items are *batches*: the rows that one tick
has sent.  A tick takes the first batch of a queue as a whole, or nothing of that queue.
"""

from collections.abc import Container, Iterable
from typing import NamedTuple


class FifoBatch(NamedTuple):
    """The numbers of the messages that one tick sends to one node on FIFO channels."""

    sender: int
    receiver: int
    messages: tuple[int, ...]


Queues = tuple[FifoBatch, ...]
"""All batches, sorted by sender and receiver, and then by age."""


def enqueue(queues: Queues, batches: Iterable[FifoBatch]) -> Queues:
    """Return the queues with further batches at their ends."""
    return tuple(sorted((*queues, *batches), key=lambda batch: batch[:2]))


def queue_heads(queues: Queues, receiver: int) -> list[FifoBatch]:
    """Return the first batch of each queue to a node."""
    found: dict[int, FifoBatch] = {}
    for batch in queues:
        if batch.receiver == receiver:
            found.setdefault(batch.sender, batch)
    return [*found.values()]


def dequeue(queues: Queues, taken: Iterable[FifoBatch]) -> Queues:
    """Return the queues without the batches in `taken`, each of which is first in its queue."""
    rest = [*queues]
    for batch in taken:
        rest.remove(batch)
    return tuple(rest)


def without_senders(queues: Queues, senders: Container[int]) -> Queues:
    """Return the queues without the batches that `senders` have sent."""
    return tuple(batch for batch in queues if batch.sender not in senders)


def batch_messages(batches: Iterable[FifoBatch]) -> tuple[int, ...]:
    """Return the messages of all these batches."""
    return tuple(message for batch in batches for message in batch.messages)
