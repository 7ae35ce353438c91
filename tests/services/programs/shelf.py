"""A service with one table that may be large."""

from datetime import datetime

from bloomish import Cluster, Key, Service, count, operation, query, table, variables

id, made, text = variables("id made text")


class Shelf(Service, offline=True):
    notes = table(id=Key(int), text=str, made=datetime)
    put = operation(id=int, text=str, made=datetime)
    drop = operation(id=int)
    size = query().returns(rows=int)

    notes(id, text, made) <+- put(id, text, made)
    notes(id, text, made) <- drop(id) & notes(id, text, made)
    size.answer(count()) <= size() & notes(id, text, made)


cluster = Cluster(replica=Shelf * 3)
