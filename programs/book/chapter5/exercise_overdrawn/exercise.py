"""Two branches of a bank that pay out money from one account.  Nothing notices an empty account."""

from bloomish import (
    Address, Cluster, Program, _, channel, here, input, invariant, output, roster, sum_, table,
    variables,
)

amount, branch, has, number, place = variables("amount branch has number place")


class Branch(Program):
    branches = roster("branch")
    pay_out = input(number=int, amount=int)
    tell = channel(to=Address, place=Address, number=int, amount=int)
    changes = table(place=Address, number=int, amount=int)
    balance = output(amount=int)
    overdrawn = invariant(amount=int)

    changes <= [("opening", 0, 100)]
    changes(here, number, 0 - amount) <+ (
        pay_out(number, amount) & balance(has) & (amount <= has)
    )
    changes(place, number, amount) <= tell(_, place, number, amount)
    tell(branch, place, number, amount) <~ changes(place, number, amount) & branches(branch)
    balance(sum_(amount)) <= changes(_, _, amount)
    # Your turn: an account is overdrawn if its balance is below zero.


cluster = Cluster(branch=Branch * 2).as_written()
