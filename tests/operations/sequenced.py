"""Replicas with a fixed sequencer, and a function that fails at the node that a word names."""

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    field,
    function,
    here,
    input,
    table,
    use,
    variables,
)
from bloomish.programs.log.ordering import SequencedPeer
from tests.operations import troubles

command, word = variables("command word")


@function
def checked(word: str, node: Address) -> str:
    if word == node or troubles.SLIPS.pop(word, 0):
        raise MemoryError
    if word == "wrong":
        raise ValueError(word)
    return word


class Words(Program):
    order = use(SequencedPeer)
    say = input(word=str)
    words = table(word=str)

    order.submit((word,)) <= say(word)
    words(checked(field(command, 0, str), here)) <= order.deliver(_, command)


cluster = Cluster(replica=Words * 3)
