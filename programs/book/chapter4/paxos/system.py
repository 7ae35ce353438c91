"""Paxos: a value that a majority has accepted stays, even if the leader changes.

Source: Lamport, "Paxos Made Simple" (2001).
"""

from bloomish import Cluster, _, ghost, invariant, scratch, table, variables
from bloomish.programs.paxos import Node

instance, one, other = variables("instance one other")


class Member(Node):
    """Two decisions for one name must never meet."""

    two_decisions = invariant(instance=str, one=str, other=str)
    two_decisions(instance, one, other) <= (
        Node.decided(instance, one) & Node.decided(instance, other) & (one < other)
    )

    # A name for which this node has proposed a value gets one.
    pre = table(instance=str)
    post = scratch(instance=str)
    ghost(pre, post)

    pre(instance) <= Node.propose(instance, _)
    post(instance) <= Node.chosen(instance, _)


cluster = Cluster(node=Member * 3)
