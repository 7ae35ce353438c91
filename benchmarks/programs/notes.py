"""The service that `python -m benchmarks calls` runs."""

from bloomish import Cluster, Key, Service, function, operation, query, table, time_limit, variables

key, n = variables("key n")


@function
def counted_down(n: int) -> int:
    """Return 0, but never for a negative number."""
    while n != 0:
        n -= 1
    return n


class Notes(Service):
    time_limit(seconds=5)

    notes = table(key=Key(int), n=int)
    put = operation(key=int, n=int)
    spin = operation(n=int)
    get = query(key=int).returns(n=int)

    notes(key, n) <+- put(key, n)
    notes(0, counted_down(n)) <+- spin(n)
    get.answer(n) <= get(key) & notes(key, n)


cluster = Cluster(notes=Notes * 3)
