"""A node that stamps its events with a counter, so that later events have greater stamps."""

from bloomish import Cluster, Key, Max, Program, _, input, invariant, table, variables

event, one, other, time = variables("event one other time")


class Node(Program):
    work = input(event=str)
    clock = table(time=Max(int))
    stamps = table(event=Key(str), time=int, durable=True)
    same_stamp = invariant(one=str, other=str, time=int)

    clock <= [(1,)]
    stamps(event, time) <= work(event) & clock(time)
    clock(time + 1) <+ work(_) & clock(time)
    same_stamp(one, other, time) <= stamps(one, time) & stamps(other, time) & (one < other)


cluster = Cluster(node=Node).as_written()
