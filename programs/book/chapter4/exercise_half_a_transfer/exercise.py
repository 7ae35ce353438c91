"""A teller tells two banks to do their part of a transfer.  One of them may refuse."""

from bloomish import (
    Address, Cluster, Program, _, channel, here, input, invariant, notin, roster, table,
    variables,
)

bank, done, node, transfer = variables("bank done node transfer")


class Messages(Program):
    order = channel(to=Address, teller=Address, transfer=str)
    result = channel(to=Address, transfer=str, bank=Address, done=bool)


class Bank(Messages):
    close = input(number=int)               # from now on, this bank refuses
    closed = table(number=int)

    closed <= close
    Messages.result(node, transfer, here, True) <~ (
        Messages.order(_, node, transfer) & notin(closed(_))
    )
    Messages.result(node, transfer, here, False) <~ Messages.order(_, node, transfer) & closed(_)


class Teller(Messages):
    banks = roster("bank")
    begin = input(transfer=str)
    results = table(transfer=str, bank=Address, done=bool)
    half_done = invariant(transfer=str)

    Messages.order(bank, here, transfer) <~ begin(transfer) & banks(bank)
    results(transfer, bank, done) <= Messages.result(_, transfer, bank, done)
    # Your turn: a transfer is half done if one bank has done it, and another one has refused.


cluster = Cluster(bank=Bank * 2, teller=Teller).as_written()
