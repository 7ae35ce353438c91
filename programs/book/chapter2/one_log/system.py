"""Election, mutual exclusion and commit, read from one log that all nodes share.

Source: Schneider, "Implementing Fault-Tolerant Services Using the State Machine Approach"
(Computing Surveys 1990).
"""

from bloomish import (
    Address, Cluster, _, argmin, converged, count, field, here, input, max_, min_, notin, now,
    output, scratch, size, variables,
)
from bloomish.programs.book.chapter4.zab.system import Zab

change, first, last, n, name, node, voters, what = variables(
    "change first last n name node voters what"
)


class Member(Zab):
    ask = input(what=str, name=str)
    log = scratch(n=int, what=str, name=str, node=Address)

    Zab.wishes((now(), what, name, here)) <= ask(what, name)
    log(n, field(change, 1, str), field(change, 2, str), field(change, 3, Address)) <= (
        Zab.delivered(n, change)
    )

    # Election: the first candidate wins.
    leads = output(term=str, node=Address)
    leads(name, argmin(node, by=n)) <= log(n, "lead", name, node)

    # Mutual exclusion: the lock belongs to the first who has not given it back.
    given_back = scratch(n=int)
    holds = output(lock=str, node=Address)
    given_back(n) <= log(n, "lock", name, node) & log(last, "unlock", name, node) & (n < last)
    holds(name, argmin(node, by=n)) <= log(n, "lock", name, node) & notin(given_back(n))

    # Commit: all have said yes before anybody lost patience.
    yes = scratch(name=str, node=Address, n=int)
    said_yes = scratch(name=str, voters=int, last=int)
    lost_patience = scratch(name=str, first=int)
    too_late = scratch(name=str)
    commits = output(name=str)
    aborts = output(name=str)
    yes(name, node, min_(n)) <= log(n, "yes", name, node)
    said_yes(name, count(), max_(n)) <= yes(name, _, n)
    lost_patience(name, min_(n)) <= log(n, "no", name, _)
    too_late(name) <= lost_patience(name, first) & said_yes(name, _, last) & (first < last)
    commits(name) <= (
        said_yes(name, voters, _) & (voters == size(Zab.members)) & notin(too_late(name))
    )
    aborts(name) <= lost_patience(name, _) & notin(commits(name))

    converged(leads, holds, aborts)


cluster = Cluster(node=Member * 3)
