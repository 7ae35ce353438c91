"""Three replicas that remember the highest bid of an auction.

Source: Vogels, "Eventually Consistent" (CACM 2009).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, input, invariant, max_, notin, output,
    roster, table, variables,
)

amount, best, node = variables("amount best node")


class Replica(Program):
    replicas = roster("replica")
    bid = input(amount=int)
    tell = channel(to=Address, amount=int)
    bids = table(amount=int)
    highest = output(amount=int)
    nobody_bid = invariant(amount=int)
    converged(highest)

    bids(amount) <= bid(amount)
    bids(amount) <= tell(_, amount)
    tell(node, amount) <~ bids(amount) & replicas(node)
    highest(max_(amount)) <= bids(amount)
    nobody_bid(amount) <= highest(amount) & notin(bids(amount))

    # No bid of this replica's users is above the highest.
    own = table(amount=int)
    overlooked = invariant(amount=int)
    ghost(own, overlooked)

    own <= bid
    overlooked(amount) <= own(amount) & highest(best) & (amount > best)


cluster = Cluster(replica=Replica * 3).as_written()
