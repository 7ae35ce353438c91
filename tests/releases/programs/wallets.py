"""A service in two groups.  A transfer between them is an atomic commit."""

from bloomish import Cluster, Key, Service, _, counter, operation, partition, table, variables

a, b, n = variables("a b n")


class Wallets(Service):
    partition(by="owner", groups=2)

    balance = counter(owner=str)
    received = table(owner=Key(str), number=Key(int))
    transfer = operation(source=str, target=str, number=int)

    balance.add(a, -n) <+ transfer(a, _, n)
    balance.add(b, n) <+ transfer(_, b, n)
    received(b, n) <+ transfer(_, b, n)


cluster = Cluster(wallets=Wallets * 2)
