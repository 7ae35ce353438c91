"""Each node passes on what it hears. So either all living nodes hear something, or none does.

Source: Chandra, Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (JACM 1996),
figure 2.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, input, roster, scratch, table,
    variables,
)

node, text = variables("node text")


class Node(Program):
    nodes = roster("node")
    say = input(text=str)
    tell = channel(to=Address, text=str)
    heard = table(text=str)
    converged(heard)

    heard <= say
    heard(text) <= tell(_, text)
    tell(node, text) <~ heard(text) & nodes(node)

    # The claim: all nodes hear the same messages, including every message that they have said.
    pre = table(text=str)
    post = scratch(text=str)
    ghost(pre, post)

    pre <= say
    post <= heard


cluster = Cluster(node=Node * 4).as_written()
