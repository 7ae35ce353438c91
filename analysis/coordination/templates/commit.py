"""Rules between a user's program and atomic commit.

A transaction is a tuple of parts.  A part is a tuple (node, "entry", (row,), "lock"): the node that
it is for, the name of the collection whose row it is, the row, and a value to lock.  Two parts for
one node and one lock are never under way at the same time, unless their row locks show that they
touch different rows.

In these templates, `row` stands for the columns of the user's collection, `to` for the address that
a channel has before them, "entry" for its name, and "lock" for the column that is locked.
"""

from bloomish import (
    Address, Any, Program, _, collect, field, here, scratch, table, variables,
)
from bloomish.analysis.coordination.templates.tuple_fields import (
    label_of_part, lock_of_part, values_of_part,
)

held, key, node, other, part, parts = variables("held key node other part parts")
reason, row, tag, ticket, to, values = variables("reason row tag ticket to values")

Ticket = (int, int)


class Transactions(Program):
    """What the module for transactions offers: see `programs/protocols/transactions.py`."""

    submit = scratch(tag=Any, parts=Any)
    ask = scratch(ticket=Ticket, part=Any)
    can = scratch(ticket=Ticket, part=Any)
    crowded = scratch(ticket=Ticket)
    because = scratch(ticket=Ticket, reason=str)
    deliver = scratch(ticket=Ticket, part=Any)
    declined = scratch(ticket=Ticket, part=Any)
    every_lock = scratch(part=Any, holds=Any, excludes=Any, changes=bool)  # with row locks


# ------------------------------------------------------------------ roles that submit


class Gathered(Transactions):
    """All messages of one trigger are one transaction; the tag is the trigger's row."""

    single = scratch(tag=Any, part=Any)
    gathered = scratch(tag=Any, parts=Any)

    gathered(tag, collect(part)) <= single(tag, part)
    Transactions.submit(tag, parts) <= gathered(tag, parts)


class Sent(Transactions):
    """Each message becomes a part.  `sent` has the rows of the user's rule, with their trigger."""

    single = scratch(tag=Any, part=Any)
    sent = scratch(tag=Any, node=Address, row=Any)

    single(tag, (node, "entry", (row,), "lock")) <= sent(tag, node, row)


class Trigger(Transactions):
    """The trigger is a part as well, if it changes the node that it reaches."""

    single = scratch(tag=Any, part=Any)
    entry = scratch(to=Address, row=Any)

    single(("trigger", to, row), (here, "entry", (row,), "lock")) <= entry(to, row)


class Arrived(Transactions):
    """A row from outside the cluster becomes a one-part transaction for the node that got it."""

    entry = scratch(to=Address, row=Any)

    Transactions.submit(("entry", row), ((here, "entry", (row,), "lock"),)) <= entry(_, row)


# ------------------------------------------------------------------ roles that take part


class Taken(Transactions):
    """The user's rules read `taken` instead of the entry: the rows of committed parts."""

    taken = scratch(to=Address, row=Any)

    taken(here, field(values, 0, Any)) <= (
        Transactions.deliver(_, part) & (label_of_part(part) == "entry")
        & (values == values_of_part(part))
    )


class Tried(Transactions):
    """The row of a part on which this node has to vote, for the rules that decide the vote."""

    tried = scratch(ticket=Ticket, part=Any, to=Address, row=Any)

    tried(ticket, part, here, field(values, 0, Any)) <= (
        Transactions.ask(ticket, part) & (label_of_part(part) == "entry")
        & (values == values_of_part(part))
    )


class NeverRefused(Transactions):
    """The vote is always yes, because nothing refuses these rows."""

    Transactions.can(ticket, part) <= (
        Transactions.ask(ticket, part) & (label_of_part(part) == "entry")
    )


class Refused(Transactions):
    """The `refuse` rules give the reason for the abort."""

    tried = scratch(ticket=Ticket, part=Any, to=Address, row=Any)
    refused = scratch(to=Address, row=Any, reason=str)

    Transactions.because(ticket, reason) <= (
        Transactions.declined(ticket, part) & tried(ticket, part, to, row)
        & refused(to, row, reason)
    )


class OverwritesTwice(Transactions):
    """Two parts that write the same row must take turns."""

    touched = scratch(ticket=Ticket, part=Any, key=Any)

    Transactions.crowded(ticket) <= (
        touched(ticket, part, key) & touched(ticket, other, key)
        & (part != other)
    )


class GuardsClash(Transactions):
    """So must two that share a lock, if their guards read more than the rows they overwrite."""

    guarded = scratch(ticket=Ticket, part=Any)

    Transactions.crowded(ticket) <= (
        guarded(ticket, part) & guarded(ticket, other) & (part != other)
        & (lock_of_part(part) == lock_of_part(other))
    )


class RowLocksClash(Transactions):
    """As `GuardsClash`, if one of the row locks of a part conflicts with one of the other part."""

    guarded = scratch(ticket=Ticket, part=Any)

    Transactions.crowded(ticket) <= (
        guarded(ticket, part) & guarded(ticket, other) & (part != other)
        & (lock_of_part(part) == lock_of_part(other))
        & Transactions.every_lock(part, held, _, True)
        & Transactions.every_lock(other, _, held, True)
    )


class History(Transactions):
    """Keeps all delivered and declined parts, so that an exploration can tell states apart."""

    history = table(ticket=Ticket, part=Any, taken=bool)

    history(ticket, part, True) <= Transactions.deliver(ticket, part)
    history(ticket, part, False) <= Transactions.declined(ticket, part)
