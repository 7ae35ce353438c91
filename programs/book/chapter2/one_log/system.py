"""Election, mutual exclusion and commit, read from one log that all nodes share.

Source: Schneider, "Implementing Fault-Tolerant Services Using the State Machine Approach"
(Computing Surveys 1990).
"""

from typing import NamedTuple

from bloomish import (
    Address, Cluster, _, argmax, argmin, converged, count, either, ghost, here, input, invariant,
    max_, min_, notin, now, output, scratch, size, table, variables,
)
from bloomish.programs.book.chapter4.zab.system import Zab

first, last, n, name, node, voters, what = variables("first last n name node voters what")


class Wish(NamedTuple):
    time: float
    what: str
    name: str
    node: Address


class Member(Zab):
    ask = input(what=str, name=str)
    log = scratch(n=int, what=str, name=str, node=Address)

    Zab.wishes(Wish(now(), what, name, here)) <= ask(what, name)
    log(n, what, name, node) <= Zab.delivered(n, Wish(_, what, name, node))

    # Election: the first candidate wins.
    leads = output(term=str, node=Address)
    leads(name, argmin(node, by=n)) <= log(n, "lead", name, node)

    # Mutual exclusion: the lock belongs to the first requester in the log who has not released it.
    given_back = scratch(n=int)
    holds = output(lock=str, node=Address)
    given_back(n) <= log(n, "lock", name, node) & log(last, "unlock", name, node) & (n < last)
    holds(name, argmin(node, by=n)) <= log(n, "lock", name, node) & notin(given_back(n))

    # Commit: a transaction commits if the log has a yes from every node before the first no.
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

    # The claim: all nodes draw the same conclusions.
    outcomes = scratch(name=str, commit=bool)
    ghost(outcomes)
    converged(leads, holds, outcomes)

    outcomes(name, True) <= commits(name)
    outcomes(name, False) <= aborts(name)

    # The claim: each request of this node takes effect, and no result contradicts its requests.
    asked = table(what=str, name=str, durable=True)
    last_wish = scratch(name=str, what=str)
    unwanted = invariant(name=str)
    pre = scratch(what=str, name=str)
    post = scratch(what=str, name=str)
    ghost(asked, last_wish, unwanted, pre, post)

    asked <= ask
    last_wish(name, argmax(what, by=n)) <= (
        log(n, what, name, here) & either(what == "lock", what == "unlock")
    )
    unwanted(name) <= holds(name, here) & last_wish(name, "unlock")
    unwanted(name) <= leads(name, here) & notin(asked("lead", name))
    unwanted(name) <= holds(name, here) & notin(asked("lock", name))
    unwanted(name) <= commits(name) & notin(asked("yes", name))
    unwanted(name) <= commits(name) & aborts(name)
    pre("lead", name) <= asked("lead", name)
    pre("no", name) <= asked("no", name)
    pre("lock", name) <= asked("lock", name) & notin(asked("unlock", name))
    post("lead", name) <= leads(name, _)
    post("no", name) <= outcomes(name, _)
    post("lock", name) <= holds(name, _)


cluster = Cluster(node=Member * 3).as_written()
