"""A list on three phones, from which things can be removed once.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.2, "2P-Set".
"""

from bloomish import (
    Address, Bool, Cluster, Key, Program, _, channel, converged, ghost, input, invariant, not_,
    output, roster, scratch, table, variables,
)

gone, item, phone = variables("gone item phone")


class Phone(Program):
    phones = roster("phone")
    add = input(item=str)
    remove = input(item=str)
    tell = channel(to=Address, item=str, gone=Bool)
    known = table(item=Key(str), gone=Bool)     # `gone` turns true, and never false again
    items = output(item=str)
    converged(items)

    known(item, False) <= add(item)
    known(item, True) <= remove(item) & known(item, _)
    known(item, gone) <= tell(_, item, gone)
    tell(phone, item, gone) <~ known(item, gone) & phones(phone)
    items(item) <= known(item, gone) & not_(gone)

    # The claim: a removed thing never comes back.
    removed = table(item=str)
    came_back = invariant(item=str)
    ghost(removed, came_back)

    removed(item) <+ remove(item) & known(item, _)
    came_back(item) <= removed(item) & items(item)

    # And a thing that was added stays until somebody removes it.
    pre = table(item=str)
    post = scratch(item=str)
    ghost(pre, post)

    pre <= add
    removed(item) <+ remove(item) & pre(item)
    removed(item) <= tell(_, item, True)
    post <= items
    post <= removed


cluster = Cluster(phone=Phone * 3).as_written()
