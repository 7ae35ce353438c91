"""A list on three phones, in which the latest word on each thing counts.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.3, "LWW-element-Set".
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, converged, field, ghost, input, invariant,
    output, roster, table, variables,
)

item, latest, phone, time = variables("item latest phone time")


class Phone(Program):
    phones = roster("phone")
    add = input(item=str, time=int)
    remove = input(item=str, time=int)
    tell = channel(to=Address, item=str, latest=Max((int, bool)))
    known = table(item=Key(str), latest=Max((int, bool)))       # True is greater than False
    items = output(item=str)
    converged(items)

    known(item, (time, True)) <= add(item, time)
    known(item, (time, False)) <= remove(item, time)
    known(item, latest) <= tell(_, item, latest)
    tell(phone, item, latest) <~ known(item, latest) & phones(phone)
    items(item) <= known(item, latest) & field(latest, 1, bool)

    # The claim: a removed thing is on the list only if an addition is at least as late.
    removed = table(item=Key(str), time=Max(int))
    still_there = invariant(item=str)
    ghost(removed, still_there)

    removed(item, time) <= remove(item, time)
    still_there(item) <= (
        items(item) & removed(item, time) & known(item, latest) & (field(latest, 0, int) < time)
    )


cluster = Cluster(phone=Phone * 3)
