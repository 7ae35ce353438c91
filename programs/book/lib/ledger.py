"""Lists every change of a number at every node.  Only tests need it, to know the right total.

Embed `Ledger`, derive `change`, and read `total`.  `name` tells the changes of one node apart.
"""

from bloomish import (
    Address, Any, Program, _, channel, ghost, here, roster, scratch, sum_, table, variables,
)

amount, name, node, owner = variables("amount name node owner")


class Ledger(Program):
    nodes = roster("node")
    change = scratch(name=Any, amount=int)
    total = scratch(amount=int)

    tell = channel(to=Address, owner=Address, name=Any, amount=int)
    changes = table(owner=Address, name=Any, amount=int, durable=True)
    ghost(change, total, tell, changes)

    changes(here, name, amount) <= change(name, amount)
    changes(owner, name, amount) <= tell(_, owner, name, amount)
    tell(node, here, name, amount) <~ changes(here, name, amount) & nodes(node) & (node != here)
    total(sum_(amount)) <= changes(_, _, amount)
