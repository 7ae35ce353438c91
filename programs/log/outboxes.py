"""Senders that keep the guarantees of a durable or FIFO channel when a log replaces the channel.

- A *durable* sender has each command on its disk until the log has it.
- A *FIFO* sender is durable, too. It sends the commands of a tick only when the commands of all
  earlier ticks are in the log. So its order also holds at replicas that still run release 0.11.0,
  which do not keep the order of a sender themselves.

Each class here replaces the class of `ordering.py` with which its name ends: `FifoOutbox` replaces
`Outbox`.
"""

from bloomish import Address, Any, Key, _, notin, scratch, table, use, variables
from bloomish.programs.log.membership import Watching
from bloomish.programs.log.ordering import (
    FOLLOWS, WINDOW, DetectingOutbox, Ordering, Outbox, Replicated, ReplicatedPeer, Sequenced,
    SequencedPeer, Sequencing, Submitting,
)

command, first, low, lowest, number, replica, session = variables(
    "command first low lowest number replica session"
)


class Lasting(Submitting):
    """Sends its outstanding commands again after a crash."""

    # `first` is the lowest number among the commands of the same tick.
    unsent = table(number=Key(int), first=int, low=int, command=Any, durable=True)

    unsent(number, first, FOLLOWS, command) <= (
        Submitting.numbered(number, command) & Submitting.base(first)
    )
    unsent(number, first, low, command) <- (
        unsent(number, first, low, command) & Submitting.done(number)
    )
    Submitting.restored(number, command) <= (
        unsent(number, _, _, command) & notin(Submitting.next(_))
    )


class DurableOutbox(Lasting, Outbox):
    """A durable `Outbox`."""


class DurableDetectingOutbox(Lasting, DetectingOutbox):
    """A durable `DetectingOutbox`."""


class DurableSequencedPeer(Lasting, SequencedPeer):
    """A durable `SequencedPeer`."""


class DurableReplicatedPeer(Lasting, ReplicatedPeer):
    """A durable `ReplicatedPeer`."""


class TickByTick(Lasting):
    """Sends the outstanding commands of the earliest tick to the `target`."""

    target = scratch(replica=Address)
    earliest = scratch(first=int, lowest=int)

    # After a start, all kept commands are outstanding again. But the commands that are already
    # logged are no longer in `unsent`. Add them with `first = -1`, so that they are all sent
    # together.
    Lasting.unsent(number, -1, low, command) <+ (
        Submitting.kept(command, number, low) & notin(Submitting.next(_)) & (number >= 0)
        & notin(Lasting.unsent(number, _, _, _))
    )
    earliest(first, lowest) <= Submitting.lowest(lowest) & Lasting.unsent(lowest, first, _, _)
    Ordering.submission(replica, session, number, low, command) <~ (
        earliest(first, lowest) & Lasting.unsent(number, first, _, _)
        & (number // WINDOW <= lowest // WINDOW + 1) & Submitting.sending(number, low, command)
        & target(replica) & Submitting.sender(session)
    )


class FifoOutbox(TickByTick, Sequencing):
    """A FIFO `Outbox`."""

    TickByTick.target(replica) <= Sequencing.sequencer(replica)


class FifoDetectingOutbox(TickByTick):
    """A FIFO `DetectingOutbox`."""

    log = use(Watching)
    TickByTick.target(replica) <= log.detector.leader(replica)
    log.oldest_unanswered(number) <= log.detector.beat(_) & Submitting.lowest(number)


class FifoSequencedPeer(FifoOutbox, Sequenced):
    """A FIFO `SequencedPeer`."""


class FifoReplicatedPeer(TickByTick, Replicated):
    """A FIFO `ReplicatedPeer`. A leader sends its own commands to itself."""

    TickByTick.target(replica) <= Replicated.log.detector.leader(replica)
