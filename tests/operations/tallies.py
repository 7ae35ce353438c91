"""Counts each word.  Each rule keeps to one word, so the log can have shards."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    function,
    here,
    input,
    notin,
    output,
    roster,
    table,
    variables,
)
from tests.operations import troubles

node, number, request, word = variables("node number request word")


@function
def worth(word: str) -> int:
    return troubles.SLIPS.pop(word, 1)


# fmt: off
class Tallies(Program):
    replicas = roster("replica")
    add = input(request=str, word=str)
    added = output(request=str, number=int)
    ask = channel(to=Address, node=Address, request=str, word=str)
    tally = table(word=Key(str), number=int)

    ask(node, here, request, word) <~ add(request, word) & replicas(node)
    tally(word, worth(word)) <+- ask(_, _, _, word) & notin(tally(word, _))
    tally(word, number + 1) <+- ask(_, _, _, word) & tally(word, number)
    added(request, 1) <= ask(_, here, request, word) & notin(tally(word, _))
    added(request, number + 1) <= ask(_, here, request, word) & tally(word, number)
# fmt: on


cluster = Cluster(replica=Tallies * 3)
