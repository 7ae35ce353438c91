"""Links that deliver messages in the order in which they were sent.

Embed `Fifo`, derive `send`, and read `deliver`.  In one tick, at most one message of each sender is
delivered.  Of several messages to one node in one tick, the smallest goes first.  Each message is
sent once, so nothing may get lost.
"""

from bloomish import (
    Address, Any, Key, Max, Program, _, channel, here, index, protocol, scratch, table,
    variables,
)

message, number, rank, sender, to = variables("message number rank sender to")


class Fifo(Program):
    protocol(by="the sender numbers its messages")

    send = scratch(to=Address, message=Any)
    deliver = scratch(sender=Address, number=int, message=Any)

    packet = channel(to=Address, sender=Address, number=int, message=Any)
    ranked = scratch(to=Address, rank=int, message=Any)
    sent = table(to=Key(Address), count=Max(int), durable=True)
    waiting = table(sender=Key(Address), number=Key(int), message=Any, durable=True)
    taken = table(sender=Key(Address), count=Max(int), durable=True)

    ranked(to, index(message, per=to), message) <= send(to, message)
    sent(to, 0) <= send(to, _)
    packet(to, here, number + rank, message) <~ sent(to, number) & ranked(to, rank, message)
    sent(to, number + rank + 1) <+ sent(to, number) & ranked(to, rank, _)

    taken(sender, 0) <= packet(_, sender, _, _)
    waiting(sender, number, message) <= packet(_, sender, number, message)
    deliver(sender, number, message) <= waiting(sender, number, message) & taken(sender, number)
    taken(sender, number + 1) <+ deliver(sender, number, _)
    waiting(sender, number, message) <- deliver(sender, number, message)
