"""Retries that do not pile up for a node that is down.

A client sends a deposit, and repeats it every second until the bank answers. If that channel is
FIFO, the client keeps each copy on its disk until the bank has it. So a repeated row goes to a node
only if that node has answered a probe since the last copy.

Probes and their answers may be lost, because each retry sends a probe.

A relay answers probes while the bank behind it is down, so it must hold the copies back itself. But
two equal first attempts must both arrive. So the client marks its copies.
"""

from bloomish import (
    Address, Any, Program, _, channel, here, notin, protocol, scratch, table, variables,
)

key, node = variables("key node")

BY = "a row is repeated only for a node that answers"


class Holding(Program):
    """Says which retries to hold back. Copies of one row have the same key."""

    due = scratch(to=Address, key=Any)
    answered = scratch(to=Address)
    held = scratch(to=Address, key=Any)
    unanswered = table(to=Address, key=Any)
    protocol(by=BY)

    held(node, key) <= due(node, key) & unanswered(node, key)
    unanswered(node, key) <+ due(node, key) & notin(unanswered(node, key))
    unanswered(node, key) <- answered(node) & unanswered(node, key)


class Probes(Program):
    probe = channel(to=Address, sender=Address)
    answer = channel(to=Address, receiver=Address)


class Retrying(Holding, Probes):
    """Asks the receiver of each retry whether it is up."""

    Probes.probe(node, here) <~ Holding.due(node, _)
    Holding.answered(node) <= Probes.answer(_, node)


class Answering(Probes):
    """Tells a sender that this node is up."""

    protocol(by=BY)

    Probes.answer(node, here) <~ Probes.probe(_, node)


class Marks(Program):
    """A mark says that a row is a copy. It is durable, so both travel in one message."""

    mark = channel(to=Address, copy=Any, durable=True)


class Marking(Retrying, Marks):
    """Knows which nodes take marks. Any other would reject them, and never answers."""

    takes_marks = table(node=Address)

    takes_marks(node) <+ Holding.answered(node)
