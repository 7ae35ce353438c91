"""A service without free calls and escrow.  A letter passes a task, and then a timer."""

from bloomish import Cluster, Key, Service, _, operation, table, task, timer, variables

n, stamp = variables("n stamp")


def frank(key: str, number: int) -> int:
    return number + 1


class Post(Service):
    letters = table(number=int)
    franked = table(number=Key(int), stamp=int)
    delivered = table(number=Key(int), stamp=int)
    send = operation(number=int, ordered=True)
    franking = task(frank, number=int)
    deliver = timer(number=int)

    letters(n) <+ send(n)
    franking.due(n) <= letters(n)
    letters(n) <- franking(n, _)
    franked(n, stamp) <+ franking(n, stamp)
    deliver.due(n) <= franked(n, _)
    franked(n, stamp) <- deliver(n) & franked(n, stamp)
    delivered(n, stamp) <+ deliver(n) & franked(n, stamp)


cluster = Cluster(post=Post * 3)
