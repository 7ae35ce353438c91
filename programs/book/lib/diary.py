"""A copy of what users have put in, at the nodes that judge a claim.  Only tests need it.

Embed `Diary` at both ends, derive `note` from an input, and read `entries`.  The notes travel on
their own channel, so they are right even if the system is not.  A node that dies may leave notes
unsent.
"""

from bloomish import (
    Address, Program, _, channel, ghost, here, now, roster, scratch, table, variables,
)

name, node, number, owner, text, time = variables("name node number owner text time")


class Diary(Program):
    readers = roster("reader")
    note = scratch(name=str, text=str, number=int)
    entries = table(owner=Address, time=float, name=str, text=str, number=int, durable=True)

    tell = channel(to=Address, owner=Address, time=float, name=str, text=str, number=int)
    ghost(note, entries, tell)

    entries(here, now(), name, text, number) <= note(name, text, number)
    entries(owner, time, name, text, number) <= tell(_, owner, time, name, text, number)
    tell(node, here, time, name, text, number) <~ (
        entries(here, time, name, text, number) & readers(node) & (node != here)
    )
