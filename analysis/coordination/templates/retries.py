"""Rules that hold back repeated rows for a node that is down: see `retry_suppression.py`.

`row` stands for the columns of the user's channel, and "key" for what all copies of a row share.
"""

from bloomish import Address, Any, Program, channel, notin, scratch, variables

node, row = variables("node row")


class Retrying(Program):
    """What `programs/protocols/retries.py` offers, and the user's channel."""

    due = scratch(to=Address, key=Any)
    held = scratch(to=Address, key=Any)
    entry = channel(to=Address, row=Any)


class Retried(Retrying):
    """The user's rule derives `sent` instead of sending."""

    sent = scratch(node=Address, row=Any)
    passed = scratch(node=Address, row=Any)

    Retrying.due(node, "key") <= sent(node, row)
    passed(node, row) <= sent(node, row) & notin(Retrying.held(node, "key"))
    Retrying.entry(node, row) <~ passed(node, row)
