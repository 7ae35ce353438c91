"""Three nodes agree on a temperature: halfway between the lowest and the highest proposal."""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, count, here, input, invariant, max_, min_,
    roster, scratch, size, table, variables,
)

high, low, node, number, value = variables("high low node number value")


class Node(Program):
    nodes = roster("node")
    propose = input(value=int)
    tell = channel(to=Address, node=Address, value=int)
    own = table(value=int)
    proposals = table(node=Key(Address), value=int)
    range = scratch(nodes=int, low=int, high=int)
    decided = table(value=int)
    invalid = invariant(value=int)

    own <= propose
    tell(node, here, value) <~ own(value) & nodes(node)
    proposals(node, value) <= tell(_, node, value)
    range(count(), min_(value), max_(value)) <= proposals(_, value)
    decided((low + high) // 2) <= range(number, low, high) & (number == size(nodes))
    # Your turn: a decision is invalid if nobody has proposed it.


cluster = Cluster(node=Node * 3).as_written()
