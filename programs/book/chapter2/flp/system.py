"""Paxos in which every node believes that it leads, so that all of them propose at once.

Sources: Fischer, Lynch, Paterson, "Impossibility of Distributed Consensus with One Faulty Process"
(JACM 1985); Lamport, "Paxos Made Simple" (2001), for the protocol and its rival proposers.
"""

from bloomish import Cluster, here, invariant, variables
from bloomish.programs.paxos import Node

instance, one, other = variables("instance one other")


class Rival(Node):
    two_decisions = invariant(instance=str, one=str, other=str)

    Node.detector.leader(here) <= Node.nodes(here)
    two_decisions(instance, one, other) <= (
        Node.decided(instance, one) & Node.decided(instance, other) & (one < other)
    )


cluster = Cluster(node=Rival * 3).as_written()
