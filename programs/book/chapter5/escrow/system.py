"""Two branches that pay out money from one account, each from its own share.

Source: O'Neil, "The Escrow Transactional Method" (TODS 1986).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, here, input, invariant, min_, output, roster,
    scratch, sum_, table, variables,
)

amount, branch, number, place, request, rest = variables("amount branch number place request rest")


class Branch(Program):
    branches = roster("branch")
    pay_out = input(number=int, amount=int)
    tell = channel(to=Address, place=Address, number=int, amount=int)
    changes = table(place=Address, number=int, amount=int, durable=True)
    share = scratch(rest=int)
    waiting = table(request=(int, int))
    first = scratch(request=(int, int))
    balance = output(amount=int)
    overdrawn = invariant(amount=int)
    converged(balance)

    changes <= [("branch-0", 0, 50), ("branch-1", 0, 50)]       # together, the account has 100
    share(sum_(amount)) <= changes(here, _, amount)

    # Requests that arrive together are served one after the other.
    waiting((number, amount)) <= pay_out(number, amount) & (amount > 0)
    first(min_(request)) <= waiting(request)
    waiting <- first
    changes(here, number, 0 - amount) <+ first((number, amount)) & share(rest) & (amount <= rest)

    changes(place, number, amount) <= tell(_, place, number, amount)
    tell(branch, place, number, amount) <~ changes(place, number, amount) & branches(branch)
    balance(sum_(amount)) <= changes(_, _, amount)
    overdrawn(amount) <= balance(amount) & (amount < 0)


cluster = Cluster(branch=Branch * 2)
