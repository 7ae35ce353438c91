"""Retries that do not pile up for a node that is down.

A client sends a deposit, and repeats it every second until the bank answers. If that channel is
FIFO, the client keeps each copy on its disk until the bank has it. So a repeated row goes to a node
only if that node has answered a probe since the last copy.

Probes and their answers may be lost, because each retry sends a probe.
"""

from bloomish import (
    Address, Any, Program, _, channel, here, notin, protocol, scratch, table, variables,
)

key, node = variables("key node")

BY = "a row is repeated only for a node that answers"


class Probes(Program):
    probe = channel(to=Address, sender=Address)
    answer = channel(to=Address, receiver=Address)


class Retrying(Probes):
    """Says which retries to hold back. Copies of one row have the same key."""

    due = scratch(to=Address, key=Any)
    held = scratch(to=Address, key=Any)
    unanswered = table(to=Address, key=Any)
    protocol(by=BY)

    Probes.probe(node, here) <~ due(node, _)
    held(node, key) <= due(node, key) & unanswered(node, key)
    unanswered(node, key) <+ due(node, key) & notin(unanswered(node, key))
    unanswered(node, key) <- Probes.answer(_, node) & unanswered(node, key)


class Answering(Probes):
    """Tells a sender that this node is up."""

    protocol(by=BY)

    Probes.answer(node, here) <~ Probes.probe(_, node)
