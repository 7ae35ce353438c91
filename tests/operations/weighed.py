"""A program and a service that call a function for each ordered write."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    Service,
    _,
    channel,
    function,
    here,
    input,
    operation,
    output,
    roster,
    table,
    time_limit,
    variables,
)
from tests.operations import troubles

node, number, request, word = variables("node number request word")


@function
def heft(word: str) -> int:
    troubles.meet(word)
    return len(word)


class Weighed(Program):
    replicas = roster("replica")
    take = input(request=str, word=str)
    taken = output(request=str, number=int)
    ask = channel(to=Address, node=Address, request=str, word=str)
    totals = table(word=Key(str), number=int)
    last = table(number=Max(int))

    last <= [(0,)]
    ask(node, here, request, word) <~ take(request, word) & replicas(node)  # fmt: skip
    totals(word, number + heft(word)) <+ ask(_, _, _, word) & last(number)  # fmt: skip
    last(number + 1) <+ ask(_, _, _, _) & last(number)  # fmt: skip
    taken(request, number + 1) <= ask(_, here, request, _) & last(number)


class Weights(Service, offline=True):
    time_limit(seconds=5)
    notes = table(word=str)
    weights = table(word=Key(str), weight=int)
    note = operation(word=str)
    weigh = operation(word=str, ordered=True)

    notes(word) <+ note(word)  # fmt: skip
    weights(word, heft(word)) <+- weigh(word)  # fmt: skip


program = Cluster(replica=Weighed * 3)
service = Cluster(replica=Weights * 3)
