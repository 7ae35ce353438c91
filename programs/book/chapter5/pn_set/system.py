"""A list on three phones that counts how often each thing was added and removed.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.4, "PN-Set".
"""

from bloomish import (
    Address, Cluster, Key, Program, _, channel, converged, ghost, here, input, invariant, now,
    output, roster, scratch, sum_, table, variables,
)

change, count, item, n, phone, tag = variables("change count item n phone tag")


class Phone(Program):
    phones = roster("phone")
    add = input(item=str)
    remove = input(item=str)
    tell = channel(to=Address, item=str, tag=(Address, float), change=int)
    changes = table(item=str, tag=(Address, float), change=int)
    total = scratch(item=Key(str), count=int)
    items = output(item=str)
    converged(items)

    changes(item, (here, now()), 1) <= add(item)
    changes(item, (here, now()), -1) <= remove(item)
    changes(item, tag, change) <= tell(_, item, tag, change)
    tell(phone, item, tag, change) <~ changes(item, tag, change) & phones(phone)
    total(item, sum_(change)) <= changes(item, _, change)
    items(item) <= total(item, count) & (count > 0)

    # The claim: each addition counts by itself.
    added = table(item=str, time=float)
    made = scratch(item=str, additions=int)
    counted = scratch(item=str, additions=int)
    uncounted = invariant(item=str)
    ghost(added, made, counted, uncounted)

    added(item, now()) <= add(item)
    made(item, sum_(1)) <= added(item, _)
    counted(item, sum_(change)) <= changes(item, _, change) & (change > 0)
    uncounted(item) <= made(item, n) & counted(item, count) & (count < n)


cluster = Cluster(phone=Phone * 3)
