"""Two people raise a flag before they enter a room, and enter if no other flag is up.

Sources: Lamport, "How to Make a Multiprocessor Computer That Correctly Executes Multiprocess
Programs" (IEEE TC 1979); Dijkstra, "Cooperating Sequential Processes" (1965), for Dekker's flags.
"""

from bloomish import (
    Address, Cluster, Program, SetUnion, _, channel, each, ghost, here, input, invariant, min_,
    notin, roster, scratch, table, variables,
)

node, owner, owners = variables("node owner owners")


class Node(Program):
    nodes = roster("node")
    enter = input(number=int)
    submit = channel(to=Address, owner=Address, durable=True)
    raised = channel(to=Address, owners=SetUnion(Address))
    orders = scratch(node=Address)
    ordered = table(owners=SetUnion(Address), durable=True)
    flags = table(owner=Address, durable=True)
    others = scratch(owner=Address)
    inside = table(owner=Address, durable=True)

    # One node orders the flags.  Each message has all flags so far, so no flag overtakes another.
    orders(min_(node)) <= nodes(node)
    submit(node, here) <~ enter(_) & orders(node)
    ordered({owner}) <= submit(_, owner)
    raised(node, owners) <~ ordered(owners) & nodes(node)

    # Once its own flag is up, a node looks for other flags in its local copy.  It asks nobody.
    flags(owner) <= raised(_, owners) & each(owner, owners)
    others(owner) <= flags(owner) & (owner != here)
    inside(here) <= flags(here) & notin(others(_))

    # The claim: the two are never both inside.
    call = channel(to=Address, owner=Address)
    both_inside = invariant(other=Address)
    ghost(call, both_inside)

    call(node, here) <~ inside(here) & nodes(node)
    both_inside(owner) <= inside(here) & call(_, owner) & (owner != here)

    # Whoever wants to enter gets in, or sees the flag of the other.
    pre = table(owner=Address)
    post = scratch(owner=Address)
    ghost(pre, post)

    pre(here) <= enter(_)
    post <= inside
    post(here) <= flags(here) & flags(owner) & (owner != here)


cluster = Cluster(node=Node * 2).as_written()
