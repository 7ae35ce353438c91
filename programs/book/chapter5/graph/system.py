"""Who knows whom, on three phones.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.4.1, "2P2P-Graph".
"""

from bloomish import (
    Address, Bool, Cluster, Program, _, channel, converged, ghost, input, invariant, not_, notin,
    output, roster, scratch, table, variables,
)

first, gone, name, phone, second = variables("first gone name phone second")


class Phone(Program):
    phones = roster("phone")
    add = input(name=str)
    remove = input(name=str)
    connect = input(first=str, second=str)
    tell_person = channel(to=Address, name=str, gone=Bool)
    tell_link = channel(to=Address, first=str, second=str)

    people = table(name=str, gone=Bool)
    links = table(first=str, second=str)
    present = scratch(name=str)
    knows = output(first=str, second=str)
    converged(knows)

    people(name, False) <= add(name)
    people(name, True) <= remove(name) & people(name, _)
    links <= connect
    people(name, gone) <= tell_person(_, name, gone)
    links(first, second) <= tell_link(_, first, second)
    tell_person(phone, name, gone) <~ people(name, gone) & phones(phone)
    tell_link(phone, first, second) <~ links(first, second) & phones(phone)

    present(name) <= people(name, gone) & not_(gone)
    knows(first, second) <= links(first, second) & present(first) & present(second)

    # The claim: no connection leads to a person who was removed, and all others are shown.
    added = table(name=str)
    removed = table(name=str)
    connected = table(first=str, second=str)
    loose_end = invariant(name=str)
    missing = invariant(first=str, second=str)
    ghost(added, removed, connected, loose_end, missing)

    added <= add
    added(name) <= tell_person(_, name, _)
    removed(name) <= remove(name) & added(name)
    removed(name) <= tell_person(_, name, True)
    connected <= connect
    loose_end(name) <= knows(name, _) & removed(name)
    loose_end(name) <= knows(_, name) & removed(name)
    missing(first, second) <= (
        connected(first, second) & added(first) & added(second) & notin(knows(first, second))
        & notin(removed(first)) & notin(removed(second))
    )


cluster = Cluster(phone=Phone * 3).as_written()
