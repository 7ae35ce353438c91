"""Leases: a client loses its lock or job when it is silent for too long.

Clocks of different machines are never compared. Each replica measures how long it has known a
renewal, with its own timer. When that time exceeds the lease, the replica logs an expiry. If a new
renewal reaches the log first, the lease goes on. The client measures from the moment before it
asked for the renewal. So the client is the first to know that its lease has ended.

A program that embeds `Leases` derives `live`, and sends each row of `lapsed` through the log. When
that row is delivered, the program ends the lease, unless it has been renewed meanwhile.

Source: Gray, Cheriton, "Leases: An Efficient Fault-Tolerant Mechanism for Distributed File Cache
Consistency" (SOSP 1989).
"""

from bloomish import (
    Key, Max, Program, _, notin, periodic, protocol, scratch, table, variables,
)

first, number, renewal, ttl = variables("first number renewal ttl")

PERIOD = 0.5


class Leases(Program):
    protocol(by="the place of each renewal in the log")

    live = scratch(renewal=Key(str), ttl=Max(float))    # the last renewal of each lease
    lapsed = table(renewal=str)

    beat = periodic(PERIOD)
    since = table(renewal=Key(str), number=int)     # the first beat that saw the renewal

    since(renewal, number) <+ beat(number) & live(renewal, _) & notin(since(renewal, _))
    # A beat can be late, so the first interval between beats does not count towards the `ttl`.
    lapsed(renewal) <= (
        beat(number) & since(renewal, first) & live(renewal, ttl)
        & ((number - first - 1) * PERIOD > ttl)
    )
    since(renewal, first) <- since(renewal, first) & notin(live(renewal, _))
    lapsed(renewal) <- lapsed(renewal) & notin(live(renewal, _))
