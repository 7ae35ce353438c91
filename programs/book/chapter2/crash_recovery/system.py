"""A machine that hands out numbered tickets, and remembers the last number on its disk.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 2.
"""

from bloomish import (
    Address, Cluster, Key, Max, Program, _, channel, here, index, input, invariant, notin,
    roster, scratch, table, variables,
)

client, machine, number, one, other, rank, request = variables(
    "client machine number one other rank request"
)


class Messages(Program):
    want = channel(to=Address, client=Address, request=int)
    ticket = channel(to=Address, request=int, number=int)


class Machine(Messages):
    next = table(number=Max(int), durable=True)
    given = table(client=Key(Address), request=Key(int), number=int, durable=True)
    queue = scratch(rank=int, client=Address, request=int)

    next <= [(1,)]
    queue(index((client, request)), client, request) <= (
        Messages.want(_, client, request) & notin(given(client, request, _))
    )
    given(client, request, number + rank) <+ queue(rank, client, request) & next(number)
    next(number + rank + 1) <+ queue(rank, _, _) & next(number)
    Messages.ticket(client, request, number) <~ given(client, request, number)


class Client(Messages):
    machines = roster("machine")
    draw = input(request=int)
    tickets = table(request=int, number=int)
    same_number = invariant(one=int, other=int, number=int)

    Messages.want(machine, here, request) <~ draw(request) & machines(machine)
    tickets(request, number) <= Messages.ticket(_, request, number)
    same_number(one, other, number) <= (
        tickets(one, number) & tickets(other, number) & (one < other)
    )


cluster = Cluster(machine=Machine, client=Client).as_written()
