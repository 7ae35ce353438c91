"""A service with escrow: replicas sell from their shares."""

from bloomish import Cluster, Service, counter, invariant, operation, table, variables

n, word = variables("n word")


# fmt: off
class Tickets(Service, offline=True):
    left = counter(escrow=True)
    sold_out = invariant(n=int)
    printed = table(word=str)
    sold = table(word=str)
    issue = operation(word=str)
    buy = operation(word=str)

    left <= [(24,)]
    sold_out(n) <= left(n) & (n < 0)
    printed(word) <+ issue(word)
    left.add(1) <+ issue(word)
    sold(word) <+ buy(word)
    left.add(-1) <+ buy(word)
# fmt: on


cluster = Cluster(replica=Tickets * 3)
