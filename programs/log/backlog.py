"""A limit for the messages of `sieve.py` that wait at a replica while their receiver is down.

Each replica has other rows to send, so each replica counts for itself.

- The messages wait in a FIFO channel.  After each hundredth of the limit, a replica adds a mark,
  which the receiver sends back.  So the replica knows how many messages may still wait.
- A channel cannot take a message back.  So at the limit, the replica drops each new message.
- When the next mark comes back, the replica reports the gap, and the receiver notes it.
"""

from bloomish import (
    Address, Key, Max, Program, _, channel, const, here, input, notin, protocol, roster, scratch,
    table, use, variables,
)
from bloomish.programs.log.sieve import NO_ROW, SievingEar, StampingForEach
from bloomish.programs.log.voice import LIMIT

below, done, first, most, node, number, row = variables("below done first most node number row")


class Marks(Program):
    """The messages by which a replica learns how far a receiver has come."""

    mark = channel(to=Address, speaker=Address, number=int, fifo=True)
    heard = channel(to=Address, receiver=Address, number=int, durable=True)
    gap = channel(to=Address, speaker=Address, first=int, below=int, fifo=True)


class Counting(Marks):
    """Counts one message for each node in `offered`.

    A node is in `full` while it has not confirmed the last `limit` messages.
    """

    listeners = roster("listener")
    offered = scratch(to=Address, has_row=bool)
    full = scratch(to=Address)
    limit = const(messages=int)
    protocol(by="a gap that the receiver notes", extensible=offered)

    # For each receiver: how many messages were sent, and how many of them it has surely taken.
    # The address of the replica keeps these tables out of snapshots.
    sent = table(replica=Key(Address), to=Key(Address), number=Max(int), durable=True)
    taken = table(replica=Key(Address), to=Key(Address), number=Max(int), durable=True)
    # How many messages with rows were dropped, and how many of them the receiver was told of.
    dropped = table(replica=Key(Address), to=Key(Address), number=Max(int), durable=True)
    reported = table(replica=Key(Address), to=Key(Address), number=Max(int), durable=True)
    numbered = scratch(to=Address, number=int)
    unreported = scratch(to=Address, first=int, below=int)

    limit <= [(LIMIT,)]
    sent(here, node, 0) <= listeners(node)
    taken(here, node, 0) <= listeners(node)
    dropped(here, node, 0) <= listeners(node)
    reported(here, node, 0) <= listeners(node)

    full(node) <= (
        sent(here, node, number) & taken(here, node, done) & limit(most) & (number - done >= most)
    )
    numbered(node, number + 1) <= offered(node, _) & sent(here, node, number) & notin(full(node))
    sent(here, node, number) <+ numbered(node, number)
    Marks.mark(node, here, number) <~ (
        numbered(node, number) & limit(most) & (number % (most // 100 + 1) == 0)
    )
    taken(here, node, number) <= Marks.heard(_, node, number)

    dropped(here, node, number + 1) <+ (
        offered(node, True) & full(node) & dropped(here, node, number)
    )
    unreported(node, first, below) <= (
        Marks.heard(_, node, _) & reported(here, node, first) & dropped(here, node, below)
        & (first < below)
    )
    Marks.gap(node, here, first, below) <~ unreported(node, first, below)
    reported(here, node, below) <+ unreported(node, _, below)


class Noting(Marks):
    """Sends each mark back, and notes that replicas have dropped messages.

    A row of `missed` is a range in a replica's count of dropped messages.  The ranges of replicas
    merge, because replicas mostly drop copies of the same rows.  So the total is an estimate.
    """

    missed = table(first=Key(int), below=Max(int), durable=True)
    accept_gaps = input(yes=bool)                           # `members replace --empty`
    protocol(by="an operator who accepts the gaps")

    Marks.heard(node, here, number) <~ Marks.mark(_, node, number)
    missed(first, below) <+ Marks.gap(_, _, first, below)
    missed(first, below) <- accept_gaps(_) & missed(first, below)


class Limited(StampingForEach):
    """Sends each row of `say` to its node, unless too many messages wait for that node."""

    # The count is a module of its own, so that its `protocol` does not cover the stamps.  The
    # planner must see those rules, to let the log wait until they have taken effect.
    backlog = use(Counting)

    backlog.offered(node, row != NO_ROW) <= StampingForEach.say(node, row)
    StampingForEach.full(node) <= backlog.full(node)


class NotingEar(SievingEar):
    """Gives each row to `take` once, and notes the gaps."""

    backlog = use(Noting)


class StampedReplyReceiver(NotingEar):
    """The same, at a node that gets only replies.  That node may return with an empty disk."""
