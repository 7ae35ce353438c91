"""A service whose calls can take for ever, fail on one row, or have a huge answer."""

from bloomish import (
    Cluster, Key, Service, SetUnion, count, each, function, now, operation, query, table,
    time_limit, timer, variables,
)

at, k, n, name, ns, rate, text, x, y, z = variables("at k n name ns rate text x y z")


@function
def counted_down(n: int) -> int:
    """Never ends for a negative number, and catches what it can."""
    steps = 0
    while n != 0:
        try:
            n, steps = n - 1, steps + 1
        except Exception:
            pass
    return steps


class Slow(Service, offline=True):
    known = table(n=Key(int), steps=int)
    noted = table(n=int)
    points = table(n=int)
    found = table(k=Key(str), n=int)
    passes = table(name=Key(str), at=float | None, rate=float)
    mail = table(k=Key(int), text=str)

    compute = operation(n=int, ordered=True)
    note = operation(n=int)
    steps_of = query(n=int).returns(steps=int)
    fill = operation(ns=SetUnion(int))
    search = operation(k=str)
    issue = operation(name=str, at=float | None, rate=float, ordered=True)
    expire = timer(name=str)
    send = operation(k=int, text=str)
    fetch = operation().returns(k=int, text=str)

    known(n, counted_down(n)) <+- compute(n)
    noted(counted_down(n)) <+ note(n)
    steps_of.answer(counted_down(n)) <= steps_of(n)
    points(n) <+ fill(ns) & each(n, ns)
    found(k, count()) <+- search(k) & points(x) & points(y) & points(z) & (x + y + z < 0)

    passes(name, at, rate) <+- issue(name, at, rate)
    expire.due(name) <= passes(name, at, rate) & (at <= now()) & (1.0 / rate > 0)
    passes(name, at, rate) <- expire(name) & passes(name, at, rate)

    mail(k, text) <+ send(k, text)
    mail(k, text) <- fetch() & mail(k, text)
    fetch.answer(k, text) <= fetch() & mail(k, text)


class Limited(Slow):
    time_limit(seconds=0.5)


limited = Cluster(slow=Limited * 1)
unlimited = Cluster(slow=Slow * 1)
