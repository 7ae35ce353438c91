"""A receiver that shows numbered messages as they arrive.  Nothing notices a missing one."""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, input, invariant, roster, table, variables,
)

number, receiver, text = variables("number receiver text")


class Letters(Program):
    letter = channel(to=Address, number=int, text=str)


class Sender(Letters):
    receivers = roster("receiver")
    send = input(number=int, text=str)

    Letters.letter(receiver, number, text) <~ send(number, text) & receivers(receiver)


class Receiver(Letters):
    shown = table(number=Key(int), text=str)
    too_early = invariant(number=int)

    shown(number, text) <= Letters.letter(_, number, text)
    # Your turn: a message is too early if it is shown, and the one before it is not.


cluster = Cluster(sender=Sender, receiver=Receiver).as_written()
