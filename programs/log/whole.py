"""Whole messages: the rows that one tick sends to a node on FIFO channels travel as one row.

A queue or a log takes one row at a time.  Without this module, it could put the row of another
sender between two rows that the program sends together.
"""

from bloomish import Address, Any, Program, _, channel, collect, each, protocol, scratch, variables

node, row, rows = variables("node row rows")


class Whole(Program):
    message = channel(to=Address, rows=Any, fifo=True)


class Packer(Whole):
    """Sends the rows of `say`."""

    say = scratch(to=Address, row=Any)

    protocol(by="the rows of one tick are one message, as on a FIFO channel")
    Whole.message(node, collect(row)) <~ say(node, row)


class Unpacker(Whole):
    """Gives all rows of a message to `take`."""

    take = scratch(row=Any)

    take(row) <= Whole.message(_, rows) & each(row, rows)
