"""Notes the time at which each word has come, so its inserted log has an agreed time."""

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    notin,
    now,
    output,
    roster,
    table,
    variables,
)

node, request, word = variables("node request word")


class Dated(Program):
    replicas = roster("replica")
    take = input(request=str, word=str)
    taken = output(request=str)
    ask = channel(to=Address, node=Address, request=str, word=str)
    dates = table(word=str, time=float)
    assume("copies", dates)

    ask(node, here, request, word) <~ take(request, word) & replicas(node)  # fmt: skip
    dates(word, now()) <+ ask(_, _, _, word) & notin(dates(word, _))  # fmt: skip
    taken(request) <= ask(_, here, request, _)


cluster = Cluster(replica=Dated * 3)
