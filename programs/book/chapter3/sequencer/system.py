"""One node numbers all messages, and the others deliver them by number.

Source: Defago, Schiper, Urban, "Total Order Broadcast and Multicast Algorithms: Taxonomy and
Survey" (Computing Surveys 2004), section 4.1.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, converged, ghost, here, index, input, protocol,
    roster, scratch, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

client, node, number, place, rank, text = variables("client node number place rank text")


class Messages(Program):
    submit = channel(to=Address, client=Address, text=str)
    ordered = channel(to=Address, number=Key(int), text=str)
    diary = use(Diary, reader="replica")


class Client(Messages):
    sequencers = roster("sequencer")
    say = input(text=str)

    Messages.submit(node, here, text) <~ say(text) & sequencers(node)
    Messages.diary.note("", text, 0) <= say(text)       # for the claim


class Sequencer(Messages):
    protocol(by="one node numbers all messages")
    replicas = roster("replica")
    next = table(number=Max(int), durable=True)
    ranked = scratch(rank=int, text=str)

    next <= [(0,)]
    ranked(index((text, client)), text) <= Messages.submit(_, client, text)
    next(number + rank + 1) <+ next(number) & ranked(rank, _)
    Messages.ordered(node, number + rank, text) <~ (
        next(number) & ranked(rank, text) & replicas(node)
    )


class Replica(Messages):
    """Holds a message back until all earlier ones have been delivered."""

    protocol(by="one node numbers all messages", ordered=Messages.ordered)
    received = table(number=Key(int), text=str)
    next = table(one=Key(int), number=int)
    log = table(place=Key(int), text=str)
    converged(log)

    next <= [(1, 0)]
    received(number, text) <= Messages.ordered(_, number, text)
    log(place, text) <= next(1, place) & received(place, text)
    next(1, place + 1) <+- next(1, place) & received(place, _)

    # The claim: both logs are the same, and have all that clients have said.
    pre = scratch(text=str)
    post = scratch(text=str)
    ghost(pre, post)

    pre(text) <= Messages.diary.entries(_, _, _, text, _)
    post(text) <= log(_, text)


cluster = Cluster(client=Client * 2, sequencer=Sequencer, replica=Replica * 2).as_written()
