"""A shopping cart on three replicas, which coordinates nothing, not even the checkout.

Source: Conway et al., "Logic and Lattices for Distributed Programming" (SoCC 2012), section 5.
"""

from bloomish import (
    Any, Cluster, function, ghost, input, invariant, notin, roster, table, variables,
)
from bloomish.programs.cart import LatticeCart, Shop

change, item, quantity, replica, request, requests, session = variables(
    "change item quantity replica request requests session"
)


@function
def listed(requests: Any) -> Any:
    """Return the requests that a checkout lists.  A single number n stands for 1, 2, ..., n."""
    return tuple(range(1, requests + 1)) if isinstance(requests, int) else requests


class Shopper(Shop):
    """One device.  A checkout lists the requests that its screen has shown."""

    replicas = roster("replica")
    do = input(session=str, request=int, item=str, change=int)
    pay = input(session=str, requests=Any)

    Shop.act(replica, session, request, item, change) <~ (
        do(session, request, item, change) & replicas(replica)
    )
    Shop.checkout(replica, session, listed(requests)) <~ pay(session, requests) & replicas(replica)


class Replica(LatticeCart):
    """The claim: a bill that was printed never changes."""

    printed = table(session=str, item=str, quantity=int)
    corrected = invariant(session=str, item=str)
    ghost(printed, corrected)

    printed <+ LatticeCart.receipt
    corrected(session, item) <= (
        printed(session, item, quantity) & notin(LatticeCart.receipt(session, item, quantity))
    )


cluster = Cluster(replica=Replica * 3, shopper=Shopper * 2).as_written()
