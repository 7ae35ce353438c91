"""Nodes that share the keys among themselves, and let a new node join.

Source: Karger et al., "Consistent Hashing and Random Trees" (STOC 1997).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, here, input, invariant, output, roster,
    scratch, table, use, variables,
)
from bloomish.programs.book.lib.ring import Ring

key, member, node = variables("key member node")


class Node(Program):
    ring = use(Ring)
    nodes = roster("node")
    join = input(node=Address)
    put = input(key=str)
    tell_member = channel(to=Address, node=Address)
    tell_key = channel(to=Address, key=str)
    members = table(node=Address)
    keys = table(key=str)
    serves = output(key=str)
    served = table(key=str)
    passed_on = table(key=str, node=Address)

    members <= join
    members(node) <= tell_member(_, node)
    keys <= put
    keys(key) <= tell_key(_, key)

    # Who keeps a key follows from the key and the members.
    ring.member <= members
    ring.wanted <= keys
    serves(key) <= ring.home(key, 0, here)
    tell_key(node, key) <~ ring.home(key, 0, node)
    served(key) <+ serves(key)
    passed_on(key, node) <= served(key) & ring.home(key, 0, node) & (node != here)
    tell_member(node, member) <~ members(member) & nodes(node)

    # The claim: a key moves only to a node that is new.
    spared = table(key=str, node=Address)       # other members while this node served the key
    needless_move = invariant(key=str, node=Address)
    ghost(spared, needless_move)

    spared(key, node) <+ serves(key) & members(node) & (node != here)
    needless_move(key, node) <= spared(key, node) & ring.home(key, 0, node)

    # All nodes end with the same ring, so they agree on the home of each key.
    on_ring = scratch(node=Address)
    ghost(on_ring)
    converged(on_ring)

    on_ring <= ring.member


cluster = Cluster(node=Node * 4).as_written()
