"""Three replicas of a log that delete what they have applied.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 5.
"""

from bloomish import Cluster, converged
from bloomish.programs.multipaxos import Client, Replica


class Copy(Replica):
    """The claim: all replicas end with the same data, however long one of them was away."""

    converged(Replica.store)


cluster = Cluster(replica=Copy * 3, client=Client).as_written()
