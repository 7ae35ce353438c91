"""A service in two groups: each move leaves a word at its source and at its target."""

from bloomish import Cluster, Service, _, counter, function, operation, partition, table, variables
from tests.operations import troubles

a, word = variables("a word")


@function
def fare(word: str) -> int:
    troubles.meet(word)
    return 1


# fmt: off
class Moves(Service):
    partition(by="account", groups=2)

    balance = counter(account=int)
    sent = table(account=int, word=str)
    got = table(account=int, word=str)
    move = operation(source=int, target=int, word=str)

    sent(a, word) <+ move(a, _, word)
    balance.add(a, -1) <+ move(a, _, _)
    got(a, word) <+ move(_, a, word)
    balance.add(a, fare(word)) <+ move(_, a, word)
# fmt: on


cluster = Cluster(bank=Moves * 3)
