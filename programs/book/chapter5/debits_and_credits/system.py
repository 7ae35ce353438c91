"""Two tellers change one account at the same time.

Source: Helland, "Building on Quicksand" (CIDR 2009).
"""

from bloomish import (
    Address, Cluster, Program, _, channel, ghost, here, input, output, roster, scratch, sum_, table,
    use, variables,
)
from bloomish.programs.book.lib.ledger import Ledger

amount, n, node, number, teller = variables("amount n node number teller")


class Branch(Program):
    """Keeps every change of the account.  The balance is their sum."""

    branches = roster("branch")
    change = input(number=int, amount=int)
    tell = channel(to=Address, teller=Address, number=int, amount=int)
    changes = table(teller=Address, number=int, amount=int, durable=True)
    balance = output(amount=int)

    changes <= [("opening", 0, 100)]
    changes(here, number, amount) <= change(number, amount)
    changes(teller, number, amount) <= tell(_, teller, number, amount)
    tell(node, teller, number, amount) <~ changes(teller, number, amount) & branches(node)
    balance(sum_(amount)) <= changes(_, _, amount)

    # The claim: in the end, each branch shows 100 and all changes.
    ledger = use(Ledger, node="branch")
    pre = scratch(amount=int)
    post = scratch(amount=int)
    ghost(pre, post)

    ledger.change(number, n) <= change(number, n)
    pre(100 + amount) <= ledger.total(amount)
    post <= balance


cluster = Cluster(branch=Branch * 2).as_written()
