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
    table,
    variables,
)

node, number, request, word = variables("node number request word")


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


cluster = Cluster(replica=Numbered * 3)
