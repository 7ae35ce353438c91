"""A service with one large table."""

from datetime import datetime

from bloomish import Cluster, Key, Service, _, operation, table, variables

first, n = variables("first n")


class Shelf(Service):
    notes = table(id=Key(int), name=str, text=str, made=datetime)
    put = operation(id=int, name=str, text=str, made=datetime)
    drop_from = operation(first=int)

    notes <+- put
    notes(n) <- drop_from(first) & notes(n, _, _, _) & (n >= first)


cluster = Cluster(replica=Shelf * 1)
