"""Paxos: a value that a majority has accepted stays, even if the leader changes.

Source: Lamport, "Paxos Made Simple" (2001).
"""

from bloomish import Cluster, _, ghost, invariant, scratch, table, variables
from bloomish.programs.paxos import Node

instance, one, other = variables("instance one other")


class Member(Node):
    """Checks that a node never learns two different decisions for one instance."""

    two_decisions = invariant(instance=str, one=str, other=str)
    two_decisions(instance, one, other) <= (
        Node.decided(instance, one) & Node.decided(instance, other) & (one < other)
    )

    # If this node has proposed a value for an instance, a value is chosen in the end.
    pre = table(instance=str)
    post = scratch(instance=str)
    ghost(pre, post)

    pre(instance) <= Node.propose(instance, _)
    post(instance) <= Node.chosen(instance, _)


cluster = Cluster(node=Member * 3).as_written()
