"""One voice into another log: its replicas take each row once, and in the order of the first log.

Each replica of the first log submits the same rows to the second log.  So the second log has each
row several times, and a gate behind it lets only the first copy pass.

- The rows of one tick get a number, and each a rank.  The counter is a table behind the first log,
  so all its replicas give a row the same number and rank.
- The channel is FIFO.  So the first copy of a row comes before the first copy of any later tick.
- The gate remembers the ranks that it has seen of the greatest number.  Lower numbers are copies.
- A replica with a new disk begins at a later number, and may be ahead of the others.  The gate
  notes the numbers that were skipped, and still takes their rows when they come.
"""

from bloomish import (
    Address, Any, Key, Program, _, channel, collect, count, each, index, notin, roster, scratch,
    table, variables,
)

below, last, left, node, number, rank, ranks, row, rows = variables(
    "below last left node number rank ranks row rows"
)


class Copies(Program):
    """The message from each replica of the first log to the second log."""

    copy = channel(to=Address, number=int, rank=int, ranks=int, rows=Any, fifo=True)


class Numbering(Copies):
    """Sends each row of `say`, and all rows of `say_whole` as one.  Both are behind one log."""

    listeners = roster("listener")
    say = scratch(row=Any)
    say_whole = scratch(row=Any)

    next = table(one=Key(int), number=int, durable=True)
    message = scratch(rows=Any)
    ranked = scratch(rank=int, rows=Any)
    counted = scratch(ranks=int)

    next <= [(0, 1)]

    message((row,)) <= say(row)
    message(collect(row)) <= say_whole(row)
    ranked(index(rows), rows) <= message(rows)
    counted(count()) <= message(_)
    Copies.copy(node, number, rank, ranks, rows) <~ (
        ranked(rank, rows) & counted(ranks) & next(0, number) & listeners(node)
    )
    next(0, number + 1) <+- message(_) & next(0, number)


class Gate(Copies):
    """Gives the rows of each first copy to `take`.  These rules must be behind one log."""

    take = scratch(number=int, row=Any)

    # The greatest number that has passed, and how many of its ranks have not.
    top = table(one=Key(int), number=int, left=int, durable=True)
    seen = table(number=int, rank=int, durable=True)
    skipped = table(last=int, below=int, durable=True)      # these numbers may lack some ranks
    first = scratch(number=int, rank=int, ranks=int, rows=Any)

    top <= [(0, 0, 0)]

    first(number, rank, ranks, rows) <= (
        Copies.copy(_, number, rank, ranks, rows) & top(0, last, _) & (number >= last)
        & notin(seen(number, rank))
    )
    first(number, rank, ranks, rows) <= (
        Copies.copy(_, number, rank, ranks, rows) & skipped(last, below) & (last <= number)
        & (number < below) & notin(seen(number, rank))
    )
    take(number, row) <= first(number, _, _, rows) & each(row, rows)

    seen(number, rank) <+ first(number, rank, _, _)
    top(0, last, left - 1) <+- first(last, _, _, _) & top(0, last, left)
    top(0, number, ranks - 1) <+- first(number, _, ranks, _) & top(0, last, _) & (number > last)
    seen(last, rank) <- first(last + 1, _, _, _) & top(0, last, 0) & seen(last, rank)
    skipped(last, number) <+ (
        first(number, _, _, _) & top(0, last, left) & (number > last)
        & ((number > last + 1) | (left > 0))
    )
