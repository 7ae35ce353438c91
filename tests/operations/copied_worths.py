"""A program whose function gives a wrong result in the thread of one replica."""

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    assume,
    channel,
    input,
    notin,
    output,
    roster,
    table,
    variables,
)
from tests.operations.worths import worth

node, number, request, word = variables("node number request word")


class Copies(Program):
    replicas = roster("replica")
    put = input(word=str)
    read = input(request=str, word=str)
    sent = channel(to=Address, word=str)
    worths = table(word=Key(str), number=int)
    size = table(number=Max(int))
    assume("copies", worths, size)
    answer = output(request=str, number=int)

    size <= [(0,)]
    sent(node, word) <~ put(word) & replicas(node)  # fmt: skip
    size(number + 1) <+ sent(_, _) & size(number)  # fmt: skip
    is_new = sent(_, word) & notin(worths(word, _))
    worths(word, number + worth(word)) <+ is_new & size(number)  # fmt: skip
    answer(request, number) <= read(request, word) & worths(word, number)


cluster = Cluster(replica=Copies * 3)
