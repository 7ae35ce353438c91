"""Rules that hold back repeated rows for a node that is down: see `retry_suppression.py`.

`row` stands for the columns of the user's channel, "entry" for its name, and "key" for what all
copies of a row share.
"""

from bloomish import Address, Any, Program, _, channel, each, here, notin, scratch, table, variables
from bloomish.analysis.coordination.templates.tuple_fields import label_of, row_of

command, commands, node, row = variables("command commands node row")


class Retrying(Program):
    """What `programs/protocols/retries.py` offers, the user's channel, its log and its queue."""

    due = scratch(to=Address, key=Any)
    answered = scratch(to=Address)
    held = scratch(to=Address, key=Any)
    mark = channel(to=Address, copy=Any)
    takes_marks = table(node=Address)
    entry = channel(to=Address, row=Any)
    submitted = scratch(row=Any)
    done = scratch(number=int)
    queue = table(slot=int, commands=Any)
    memory_queue = table(number=int, slot=int, commands=Any)
    ordered = scratch(to=Address, row=Any)


# ------------------------------------------------------------------ a sender


class Retried(Retrying):
    """The user's rule derives `sent` instead of sending."""

    sent = scratch(node=Address, row=Any)
    passed = scratch(node=Address, row=Any)

    Retrying.due(node, "key") <= sent(node, row)
    passed(node, row) <= sent(node, row) & notin(Retrying.held(node, "key"))
    Retrying.entry(node, row) <~ passed(node, row)


class Marked(Retried):
    """A copy for a relay gets a mark."""

    Retrying.mark(node, ("entry", row)) <~ Retried.passed(node, row) & Retrying.takes_marks(node)


class Resubmitted(Retrying):
    """The user's rule derives `sent` instead of `submitted`, whose rows become commands."""

    sent = scratch(row=Any)

    Retrying.due(here, "key") <= sent(row)
    Retrying.submitted(row) <= sent(row) & notin(Retrying.held(here, "key"))


class Logged(Retrying):
    """A log answers by taking any command of this node."""

    Retrying.answered(here) <= Retrying.done(_)


# ------------------------------------------------------------------ a relay


class Relayed(Retrying):
    """`first` has a row in each tick in which the user's rules read a row that is no copy."""

    first = scratch(yes=bool)

    first(True) <= Retrying.entry(_, row) & notin(Retrying.mark(_, ("entry", row)))


class RelayedBehindQueue(Retrying):
    """The same, if the rows wait in a queue.

    A row is `marked` only if no equal row waits before it.  So the next such row is this copy.
    """

    first = scratch(yes=bool)
    has_marks = scratch(yes=bool)
    rounds = scratch(commands=Any)
    waiting = scratch(row=Any)
    marked = table(row=Any)

    has_marks(True) <= Retrying.mark(_, _)
    rounds(commands) <= has_marks(_) & Retrying.queue(_, commands)
    rounds(commands) <= has_marks(_) & Retrying.memory_queue(_, _, commands)
    waiting(row_of(command)) <= (
        rounds(commands) & each(command, commands) & (label_of(command) == "entry")
    )
    marked(row) <+ (
        Retrying.entry(_, row) & Retrying.mark(_, ("entry", row)) & notin(waiting(row))
    )
    marked(row) <- Retrying.ordered(_, row) & marked(row)
    # The queue may have skipped the marked row, because its rules failed.
    marked(row) <- Retrying.entry(_, row) & marked(row)
    first(True) <= Retrying.ordered(_, row) & notin(marked(row))
