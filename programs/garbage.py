"""Garbage collection for objects on several nodes: delete what no root reaches.

A node keeps objects, and references from them to objects here and elsewhere. A mark travels along
the references, from the roots to everything that they reach. When its user says so, a node deletes
the objects without a mark, forever. But a mark may still be on its way. So a node cannot tell a
dead object from one whose mark has not arrived yet.

Sources: Alvaro, Conway, Hellerstein, Marczak, "Consistency Analysis in Bloom" (CIDR 2011), for
unreachability as the typical non-monotone question; Plainfossé, Shapiro, "A Survey of Distributed
Garbage Collection Techniques" (1995).
"""

from bloomish import (
    Address, Cluster, Program, _, assume, channel, input, invariant, notin, output, table,
    variables,
)

home, node, source, target, thing = variables("home node source target thing")


class Heap(Program):
    """The messages between nodes: a reference from here reaches your object."""

    mark = channel(to=Address, thing=str)


class Node(Heap):
    """Keeps objects, forwards marks, and deletes what has none."""

    make = input(thing=str)
    refer = input(source=str, home=Address, target=str)
    pin = input(thing=str)
    sweep = input(number=int)
    assume("finite", pin, refer)

    things = table(thing=str, durable=True)
    references = table(source=str, home=Address, target=str, durable=True)
    reached = table(thing=str, durable=True)
    collected = table(thing=str, durable=True)
    freed = output(thing=str)
    dangling = invariant(thing=str)

    things(thing) <= make(thing)
    references(source, home, target) <= refer(source, home, target)

    reached(thing) <= pin(thing)
    reached(thing) <= Heap.mark(_, thing)
    Heap.mark(home, target) <~ references(source, home, target) & reached(source)

    collected(thing) <+ sweep(_) & things(thing) & notin(reached(thing))
    freed(thing) <= collected(thing)
    dangling(thing) <= collected(thing) & reached(thing)


# No rule here coordinates. `bloomish check` flags the deletion. The plan delays it until
# the users say that there are no more references, and no mark is on its way.
cluster = Cluster(node=Node * 2)
