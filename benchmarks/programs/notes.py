"""The services that `python -m benchmarks calls` runs."""

from bloomish import Cluster, Key, Service, function, operation, query, table, time_limit, variables

key, n = variables("key n")


@function
def counted_down(n: int) -> int:
    """Return 0, but never for a negative number."""
    while n != 0:
        n -= 1
    return n


class PlainNotes(Service):
    """No call of it can take long, so its program has no rules for time limits."""

    notes = table(key=Key(int), n=int)
    put = operation(key=int, n=int)
    get = query(key=int).returns(n=int)

    notes(key, n) <+- put(key, n)
    get.answer(n) <= get(key) & notes(key, n)


class Notes(PlainNotes):
    time_limit(seconds=5)

    spin = operation(n=int)

    PlainNotes.notes(0, counted_down(n)) <+- spin(n)


cluster = Cluster(notes=Notes * 3)
plain = Cluster(notes=PlainNotes * 3)
