"""A list on three phones, in which the latest addition or removal of each thing wins.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.3, "LWW-element-Set".
"""

from typing import NamedTuple

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, converged, ghost, input, invariant, notin,
    output, roster, scratch, table, variables,
)

item, later, latest, phone, time = variables("item later latest phone time")


class Change(NamedTuple):
    """At equal times an addition wins, because True is greater than False."""

    time: int
    added: bool


class Phone(Program):
    phones = roster("phone")
    add = input(item=str, time=int)
    remove = input(item=str, time=int)
    tell = channel(to=Address, item=str, latest=Max(Change))
    known = table(item=Key(str), latest=Max(Change))
    items = output(item=str)
    converged(items)

    known(item, Change(time, True)) <= add(item, time)
    known(item, Change(time, False)) <= remove(item, time)
    known(item, latest) <= tell(_, item, latest)
    tell(phone, item, latest) <~ known(item, latest) & phones(phone)
    items(item) <= known(item, latest) & latest.added

    # The claim: a thing is on the list exactly if no removal is later than all its additions.
    seen = table(item=str, time=int, added=bool)
    outdated = scratch(item=str, time=int)
    wanted = scratch(item=str)
    still_there = invariant(item=str)
    missing = invariant(item=str)
    ghost(seen, outdated, wanted, still_there, missing)

    seen(item, time, True) <= add(item, time)
    seen(item, time, False) <= remove(item, time)
    seen(item, latest.time, latest.added) <= tell(_, item, latest)
    outdated(item, time) <= seen(item, time, True) & seen(item, later, False) & (later > time)
    wanted(item) <= seen(item, time, True) & notin(outdated(item, time))
    still_there(item) <= items(item) & notin(wanted(item))
    missing(item) <= wanted(item) & notin(items(item))


cluster = Cluster(phone=Phone * 3).as_written()
