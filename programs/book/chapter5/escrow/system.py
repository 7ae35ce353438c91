"""Two branches that pay out money from one account, each from its own share.

Source: O'Neil, "The Escrow Transactional Method" (TODS 1986).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, here, input, invariant, min_, now,
    output, roster, scratch, sum_, table, variables,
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

    # The claim has a second half: a branch pays all that its own share covers.
    asked = table(number=int, amount=int)
    ever = table(time=float, number=int, amount=int, durable=True)
    wanted = scratch(amount=int)
    pre = scratch(number=int, amount=int)
    post = scratch(number=int, amount=int)
    ghost(asked, ever, wanted, pre, post)

    asked(number, amount) <= pay_out(number, amount) & (amount > 0)
    ever(now(), number, amount) <= pay_out(number, amount) & (amount > 0)
    wanted(sum_(amount)) <= ever(_, _, amount)
    pre(number, amount) <= asked(number, amount) & wanted(rest) & (rest <= 50)
    post(number, 0 - amount) <= changes(here, number, amount)


cluster = Cluster(branch=Branch * 2).as_written()
