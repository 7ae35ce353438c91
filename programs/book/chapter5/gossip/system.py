"""Eight nodes. Now and then, each one tells what it knows to another one, picked at random.

Source: Demers et al., "Epidemic Algorithms for Replicated Database Maintenance" (PODC 1987).
"""

from bloomish import (
    Address, Cluster, Program, _, argmin, channel, converged, ghost, here, input, periodic, random,
    roster, scratch, table, variables,
)

node, peer, rumour = variables("node peer rumour")


class Node(Program):
    nodes = roster("node")
    clock = periodic(0.1)
    hear = input(rumour=str)
    tell = channel(to=Address, rumour=str)
    chosen = scratch(peer=Address)
    rumours = table(rumour=str)
    converged(rumours)

    rumours <= hear
    rumours(rumour) <= tell(_, rumour)
    chosen(argmin(node, by=random())) <= clock(_) & nodes(node) & (node != here)
    tell(peer, rumour) <~ chosen(peer) & rumours(rumour)

    # The claim: all nodes end with the same rumours, including every rumour that they were told.
    pre = table(rumour=str)
    post = scratch(rumour=str)
    ghost(pre, post)

    pre <= hear
    post <= rumours


cluster = Cluster(node=Node * 8).as_written()
