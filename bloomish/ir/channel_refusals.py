"""The views that a channel gets from its `refuse` rules: see `notation/channel_refusals.py`.

Stores hold these names, so they never change.
"""

from bloomish import ir


def matches_of(channel: str) -> str:
    """Return the view that has each match of a channel's `refuse` rules."""
    return f"{channel}.refuse"


def refused_of(channel: str) -> str:
    """Return the view that has each refused row, with its reason."""
    return f"{channel}.refused"


def accepted_of(channel: str) -> str:
    """Return the view that the other rules read in place of the channel."""
    return f"{channel}.accepted"


def refuse_rules(program: ir.Program, channel: str) -> list[ir.Rule]:
    """Return the rules by which a program refuses rows of a channel, in their order."""
    head = matches_of(channel)
    rules = [rule for rule in program.rules if rule.head == head]
    kinds = (collection.kind for collection in program.collections if collection.name == channel)
    return rules if rules and "channel" in kinds else []
