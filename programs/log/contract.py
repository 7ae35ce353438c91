"""A small model of what `ordering.py` guarantees, without its protocol. It is for exploration.

The first replica numbers each command once, and tells the others. Every replica delivers one slot
per tick. One sender's commands keep their order. Other messages may be delayed, reordered and
repeated, but none is lost and no node fails. The real protocols of `ordering` hide these faults,
and have tests of their own. So this model shows a program everything that a real log could, with
few enough states to explore.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, channel, count, here, index, min_, notin, protocol,
    roster, scratch, table, variables,
)
from bloomish.programs.log.rounds import InRounds

command, count_, first, number, rank, replica, session, slot, standing = variables(
    "command count_ first number rank replica session slot standing"
)


class Agreement(Program):
    """The messages between senders and replicas."""

    replicas = roster("replica")
    head = scratch(node=Address)
    submission = channel(to=Address, session=Address, number=int, command=Any, fifo=True)
    entry = channel(to=Address, slot=int, command=Any)

    head(min_(replica)) <= replicas(replica)


class AgreedOutbox(Agreement):
    """Sends commands."""

    protocol(by="one number for each command")

    submit = scratch(command=Any)
    keep = scratch(command=Any)

    next = table(number=Max(int))
    kept = table(command=Any)
    arriving = scratch(standing=bool, command=Any)
    ranked = scratch(rank=int, command=Any)
    counted = scratch(count=int)

    next <= [(0,)]
    arriving(False, command) <= submit(command)
    arriving(True, command) <= keep(command) & notin(kept(command))
    kept(command) <+ keep(command)
    kept(command) <- kept(command) & notin(keep(command))
    ranked(index((standing, command)), command) <= arriving(standing, command)
    counted(count()) <= arriving(_, _)
    next(number + count_) <+ next(number) & counted(count_)
    Agreement.submission(replica, here, number + rank, command) <~ (
        ranked(rank, command) & next(number) & Agreement.head(replica)
    )


class Agreed(Agreement, InRounds):
    """Delivers every command once, in the same order at every replica, one per tick."""

    busy = scratch(yes=bool)
    protocol(by="one node numbers all")

    free = table(slot=Max(int), durable=True)
    known = table(session=Address, number=int, durable=True)
    fresh = scratch(session=Address, number=int, command=Any)
    placed = scratch(rank=int, command=Any)
    many = scratch(count=int)
    numbered = scratch(slot=int, command=Any)
    log = table(slot=Key(int), command=Any, durable=True)
    applied = table(slot=Max(int), durable=True)
    applying = scratch(slot=int, command=Any)

    free <= [(1,)]
    applied <= [(1,)]

    fresh(session, number, command) <= (
        Agreement.submission(_, session, number, command) & notin(known(session, number))
    )
    known(session, number) <+ fresh(session, number, _)
    placed(index((session, number, command)), command) <= fresh(session, number, command)
    many(count()) <= fresh(_, _, _)
    numbered(slot + rank, command) <= placed(rank, command) & free(slot)
    free(slot + count_) <+ free(slot) & many(count_)
    Agreement.entry(replica, slot, command) <~ (
        numbered(slot, command) & Agreement.replicas(replica) & (replica != here)
    )

    log(slot, command) <= numbered(slot, command)
    log(slot, command) <+ Agreement.entry(_, slot, command)
    applying(slot, command) <= applied(slot) & log(slot, command) & notin(busy(_))
    InRounds.due(slot, command) <= applying(slot, command)
    # This rule makes a delivery an event, so that two equal commands in a row both take effect.
    InRounds.due(slot, command) <= applying(slot, command) & Agreement.entry(_, slot, command)
    applied(slot + 1) <+ applying(slot, _)


class AgreedPeer(Agreed, AgreedOutbox):
    """A replica that also sends commands."""
