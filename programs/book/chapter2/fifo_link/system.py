"""A link that delivers all lines of a sender, once each, in the order in which they were written.

Source: Cachin, Guerraoui, Rodrigues, "Introduction to Reliable and Secure Distributed Programming"
(2011), on FIFO links.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, ghost, here, index, input, invariant, notin,
    protocol, roster, scratch, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

n, node, rank, text, time = variables("n node rank text time")


class Messages(Program):
    protocol(by="the sender numbers its lines")

    packet = channel(to=Address, sender=Address, number=int, text=str)
    received = channel(to=Address, number=int)
    diary = use(Diary, reader="printer")


class Sender(Messages):
    printers = roster("printer")
    write = input(text=str)
    ranked = scratch(rank=int, text=str)
    next = table(number=Max(int), durable=True)
    unconfirmed = table(number=Key(int), text=str, durable=True)

    # Number the lines, and repeat each one until the printer has it.
    next <= [(1,)]
    ranked(index(text), text) <= write(text)
    unconfirmed(n + rank, text) <+ next(n) & ranked(rank, text)
    next(n + rank + 1) <+ next(n) & ranked(rank, _)
    Messages.packet(node, here, n, text) <~ unconfirmed(n, text) & printers(node)
    unconfirmed(n, text) <- unconfirmed(n, text) & Messages.received(_, n)

    Messages.diary.note("", text, 0) <+ write(text)     # for the claim


class Printer(Messages):
    arrived = table(sender=Key(Address), number=Key(int), text=str, durable=True)
    printed = table(sender=Key(Address), number=Key(int), text=str, durable=True)

    # Hold a line back until the one before it is printed.
    arrived(node, n, text) <= Messages.packet(_, node, n, text)
    Messages.received(node, n) <~ Messages.packet(_, node, n, _)
    printed(node, 1, text) <= arrived(node, 1, text)
    printed(node, n, text) <= arrived(node, n, text) & printed(node, n - 1, _)

    # The claim: no line overtakes an earlier one, and in the end all are printed in written order.
    overtook = invariant(sender=Address, number=int)
    pre = scratch(sender=Address, place=int, text=str)
    post = scratch(sender=Address, place=int, text=str)
    ghost(overtook, pre, post)

    overtook(node, n) <= printed(node, n, _) & (n > 1) & notin(printed(node, n - 1, _))
    pre(node, index((time, text), per=node), text) <= Messages.diary.entries(node, time, _, text, _)
    post(node, n - 1, text) <= printed(node, n, text)


cluster = Cluster(sender=Sender * 2, printer=Printer).as_written()
