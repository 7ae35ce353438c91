"""Rules that put the rows of several channels into one message, and take them out again.

In these templates, `row` stands for the columns of the user's channel, and "entry" for its name.
"""

from typing import NamedTuple

from bloomish import Address, Any, Program, _, as_record, channel, here, index, scratch, variables
from bloomish.analysis.coordination.templates.tuple_fields import label_of, row_of

item, node, parts, rank, row, slot, tag = variables("item node parts rank row slot tag")


class Bundle(Program):
    """What the module at the other end of these rules offers."""

    say = scratch(to=Address, item=Any)
    take = scratch(number=int, item=Any)


class Said(Bundle):
    """The user's rules derive `sent` instead of sending."""

    sent = scratch(node=Address, row=Any)

    Bundle.say(node, ("entry", row)) <= sent(node, row)


class Heard(Bundle):
    """The receiver sends each row to itself, so its own rules read the channel as before."""

    entry = channel(to=Address, row=Any)

    entry(here, row_of(item)) <~ Bundle.take(_, item) & (label_of(item) == "entry")


class Slots(Program):
    """Tells a module that stamps rows which slot the log delivers."""

    deliver = scratch(slot=int, command=Any)
    delivered = scratch(slot=int)

    delivered(slot) <= deliver(slot, _)


class Proposal(NamedTuple):
    """A transaction on its way from a replica to the coordinator."""

    rank: int
    parts: Any


class Commit(Bundle):
    """What the module for transactions offers."""

    submit = scratch(tag=Any, parts=Any)
    coordinator = scratch(node=Address)


class Proposed(Commit):
    """A replica derives `transaction` instead of submitting it.

    A tag may hold the replica's address.  So a rank tells transactions with equal parts apart.
    """

    transaction = scratch(tag=Any, parts=Any)
    ranked = scratch(parts=Any, rank=int)

    ranked(parts, index(tag, per=parts)) <= transaction(tag, parts)
    Bundle.say(node, Proposal(rank, parts)) <= ranked(parts, rank) & Commit.coordinator(node)


class Resubmitted(Commit):
    """The coordinator submits the transactions of the replicas."""

    Commit.submit(as_record(item, Proposal).rank, as_record(item, Proposal).parts) <= (
        Bundle.take(_, item)
    )


class Unpacked(Program):
    """The user's rules read `taken` instead of the channel."""

    take = scratch(item=Any)
    taken = scratch(to=Address, row=Any)

    taken(here, row_of(item)) <= take(item) & (label_of(item) == "entry")


class Beside(Program):
    """The user's rules read `taken`, so it also gets the rows that still come by the channel."""

    entry = scratch(to=Address, row=Any)
    taken = scratch(to=Address, row=Any)

    taken(here, row) <= entry(_, row)
