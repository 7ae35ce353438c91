"""A service whose function is not deterministic."""

from secrets import randbits

from bloomish import Cluster, Key, Service, function, operation, table, variables

(key,) = variables("key")


@function
def stamp(key: str) -> int:
    return randbits(60)  # bloomish: ignore[impure-function] the replicas must differ


class Stamps(Service):
    stamps = table(key=Key(str), number=int)
    keys = table(key=str)
    put = operation(key=str, ordered=True)

    stamps(key, stamp(key)) <+- put(key)  # fmt: skip
    keys(key) <+ put(key)  # fmt: skip


cluster = Cluster(replica=Stamps * 3)
