"""A bank on one group of three replicas, and on four, for `python -m benchmarks services`."""

from typing import Any

from bloomish import Cluster, Service, _, counter, invariant, operation, partition, variables

a, n = variables("a n")


def bank(groups: int) -> Any:
    """Return a bank in which all calls are ordered."""

    class Bank(Service):
        if groups > 1:
            partition(by="account", groups=groups)

        balance = counter(account=int)
        overdrawn = invariant(account=int)
        change = operation(account=int, amount=int, ordered=True)
        transfer = operation(source=int, target=int, amount=int, ordered=True)

        overdrawn(a) <= balance(a, n) & (n < 0)
        balance.add(a, n) <+ change(a, n)
        balance.add(a, -n) <+ transfer(a, _, n)
        balance.add(a, n) <+ transfer(_, a, n)

    return Cluster(bank=Bank * 3)


one_group, four_groups = bank(1), bank(4)
