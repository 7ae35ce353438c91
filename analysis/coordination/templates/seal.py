"""Rules between a user's program and the modules that seal its streams.

A stream ends in parts, such as job by job.  `part` stands for the columns that divide it, and `row`
for all others.  A stream that ends as a whole has one part, `True`.
"""

from bloomish import Address, Any, Program, _, input, notin, scratch, table, variables

part, row = variables("part row")


class Ended(Program):
    """Stores for ever that a client has said that it has no more rows for a part."""

    end = input(part=Any)
    over = table(part=Any, durable=True)

    over(part) <= end(part)


class Given(Program):
    """Passes a client's rows to the seal module, which refuses rows for parts that have ended."""

    entry = scratch(part=Any, row=Any)
    give = scratch(part=Any, row=Any)

    give(part, row) <= entry(part, row)


class EndsAfter(Program):
    """A sender has sent all rows of a part once `complete` lists that part.

    If a sender waits for several `complete` collections, one rule joins all of them.
    """

    complete = scratch(part=Any)
    ends = scratch(part=Any)

    ends(part) <= complete(part)


class EndsAtOnce(Program):
    """A sender whose rows are made of constants has nothing to wait for."""

    known = scratch(node=Address)
    ends = scratch(part=bool)

    ends(True) <= known(_)


class Once(Program):
    """Passes on each row in the first tick in which it is due, and never again."""

    due = scratch(row=Any)
    fires = scratch(row=Any)
    fired = table(row=Any, durable=True)

    fires(row) <= due(row) & notin(fired(row))
    fired(row) <+ due(row)
