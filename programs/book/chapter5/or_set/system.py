"""A list on three phones, from which a phone removes only what it has seen.

Source: Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data Types"
(2011), section 3.3.5, "Observed-Remove Set".
"""

from bloomish import (
    Address, Bool, Cluster, Key, Program, _, channel, converged, ghost, here, input, invariant,
    not_, notin, now, output, roster, table, variables,
)

gone, item, phone, tag = variables("gone item phone tag")


class Phone(Program):
    phones = roster("phone")
    add = input(item=str)
    remove = input(item=str)
    tell = channel(to=Address, item=str, tag=(Address, float), gone=Bool)
    known = table(item=Key(str), tag=Key((Address, float)), gone=Bool)
    items = output(item=str)
    converged(items)

    known(item, (here, now()), False) <+ add(item)      # each addition has its own tag
    known(item, tag, True) <= remove(item) & known(item, tag, _)
    known(item, tag, gone) <= tell(_, item, tag, gone)
    tell(phone, item, tag, gone) <~ known(item, tag, gone) & phones(phone)
    items(item) <= known(item, _, gone) & not_(gone)

    # The claim: a thing stays on the list until somebody removes this very addition.
    added = table(item=str, tag=(Address, float))
    addition_lost = invariant(item=str)
    still_there = invariant(item=str)
    ghost(added, addition_lost, still_there)

    added(item, (here, now())) <+ add(item)
    addition_lost(item) <= added(item, tag) & notin(known(item, tag, True)) & notin(items(item))
    still_there(item) <= remove(item) & items(item)     # a removal takes all that the phone knows


cluster = Cluster(phone=Phone * 3).as_written()
