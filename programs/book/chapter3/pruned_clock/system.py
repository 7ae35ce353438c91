"""Vector clocks whose stamps have at most two entries, however many nodes there are.

Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007), section
4.4, for dropping entries.
"""

# mypy: disable-error-code="call-overload, return-value, no-any-return"
from bloomish import (
    Address, Any, Cluster, Program, VectorClock, _, channel, either, function, ghost, here, input,
    invariant, not_, notin, output, roster, scratch, table, variables,
)

event, exact, first, later, node, other, second, stamp, step, time, to = variables(
    "event exact first later node other second stamp step time to"
)

ENTRIES = 2
"""The maximum number of entries in a stamp."""


@function
def pruned(time: VectorClock, own: Address) -> VectorClock:
    """Keep `ENTRIES` entries of a clock: the entry of the node `own`, then the largest others."""
    entries = sorted(time, key=lambda entry: (entry[0] != own, -entry[1], entry[0]))
    return dict(entries[:ENTRIES])


@function
def counts(stamp: VectorClock, node: Address) -> int:
    """Return how many steps of `node` the stamp has counted."""
    return dict(stamp).get(node, 0)


class Messages(Program):
    """`exact` is the stamp of a clock that drops nothing.  Only the claim reads it."""

    letter = channel(to=Address, event=str, stamp=VectorClock, exact=VectorClock)
    report = channel(
        to=Address, node=Address, step=int, event=str, stamp=VectorClock, exact=VectorClock,
        durable=True,
    )


class Node(Messages):
    observers = roster("observer")
    work = input(event=str)                 # something happens here
    tell = input(event=str, to=Address)     # something happens here, and another node hears of it
    clock = table(stamp=VectorClock, exact=VectorClock, durable=True)
    latest = scratch(stamp=VectorClock, exact=VectorClock)
    happens = scratch(event=str)
    stamped = scratch(event=str, stamp=VectorClock, exact=VectorClock)

    clock <= [({}, {})]
    happens(event) <= work(event)
    happens(event) <= tell(event, _)
    happens("hear of " + event) <= Messages.letter(_, event, _, _)
    latest <= clock
    latest(stamp, exact) <= Messages.letter(_, _, stamp, exact)
    stamped(event, pruned(stamp.tick(here), here), exact.tick(here)) <= (
        happens(event) & latest(stamp, exact)
    )
    clock(stamp, exact) <+ stamped(_, stamp, exact)
    Messages.letter(to, event, stamp, exact) <~ tell(event, to) & stamped(event, stamp, exact)
    Messages.report(to, here, counts(stamp, here), event, stamp, exact) <~ (
        stamped(event, stamp, exact) & observers(to)
    )


class Observer(Messages):
    events = table(
        node=Address, step=int, event=str, stamp=VectorClock, exact=VectorClock, durable=True
    )
    seems = scratch(first=str, second=str, early=Any, late=Any)
    before = output(first=str, second=str)
    missed = output(first=str, second=str)      # ordered, but the stamps do not show it

    # Event A came before event B if the stamp of B has counted A's step at A's node.
    events(node, step, event, stamp, exact) <= Messages.report(_, node, step, event, stamp, exact)
    seems(first, second, (node, step), (other, later)) <= (
        events(node, step, first, time, _) & events(other, later, second, stamp, _)
        & either(node != other, step != later) & (counts(stamp, node) >= step)
    )
    before(first, second) <= seems(first, second, _, _)
    missed(first, second) <= (
        events(node, step, first, _, time) & events(other, later, second, _, exact)
        & time.before(exact) & notin(seems(_, _, (node, step), (other, later)))
    )

    # The claim: the stamps show no order that is not there.
    invented = invariant(first=str, second=str)
    ghost(invented)

    invented(first, second) <= (
        events(node, step, first, _, time) & events(other, later, second, _, exact)
        & seems(_, _, (node, step), (other, later)) & not_(time.before(exact))
    )


cluster = Cluster(node=Node * 4, observer=Observer).as_written()
