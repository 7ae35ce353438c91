"""Gives each word the next number.  A command that counted twice would leave a gap."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    channel,
    here,
    input,
    output,
    roster,
    scratch,
    sum_,
    table,
    variables,
)

amount, node, number, request, word = variables("amount node number request word")


class Numbered(Program):
    replicas = roster("replica")
    take = input(request=str, word=str)
    taken = output(request=str, number=int)
    ask = channel(to=Address, node=Address, request=str, word=str)
    numbers = table(word=Key(str), number=Key(int))
    last = table(number=Max(int))

    last <= [(0,)]
    ask(node, here, request, word) <~ take(request, word) & replicas(node)  # fmt: skip
    numbers(word, number + 1) <+ ask(_, _, _, word) & last(number)  # fmt: skip
    last(number + 1) <+ ask(_, _, _, _) & last(number)  # fmt: skip
    taken(request, number + 1) <= ask(_, here, request, _) & last(number)

    # Two large pledges make `total` overflow, a tick after the second one is applied.
    pledge = input(number=int, amount=int)
    audit = input(word=str)
    pledged = channel(to=Address, number=int, amount=int)
    audited = channel(to=Address, word=str)
    pledges = table(number=Key(int), amount=int)
    total = scratch(amount=int)
    audits = table(word=str, amount=int)

    pledged(node, number, amount) <~ pledge(number, amount) & replicas(node)  # fmt: skip
    audited(node, word) <~ audit(word) & replicas(node)  # fmt: skip
    pledges(number, amount) <+- pledged(_, number, amount)  # fmt: skip
    total(sum_(amount)) <= pledges(_, amount)
    audits(word, amount) <+ audited(_, word) & total(amount)  # fmt: skip


cluster = Cluster(replica=Numbered * 3)
