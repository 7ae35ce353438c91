"""A phone book with three replicas, which should survive the loss of two."""

from bloomish import (
    Address, Cluster, Program, _, channel, here, input, min_, output, roster, scratch, table,
    variables,
)

asker, name, number, replica = variables("asker name number replica")


class Messages(Program):
    store = channel(to=Address, name=str, number=int)
    ask = channel(to=Address, asker=Address, name=str)
    answer = channel(to=Address, name=str, number=int)


class Replica(Messages):
    book = table(name=str, number=int)

    book(name, number) <= Messages.store(_, name, number)
    Messages.answer(asker, name, number) <~ Messages.ask(_, asker, name) & book(name, number)


class Phone(Messages):
    replicas = roster("replica")
    add = input(name=str, number=int)
    call = input(name=str)
    added = table(name=str, number=int)
    nearest = scratch(replica=Address)
    calls = output(name=str, number=int)

    added <= add
    nearest(min_(replica)) <= replicas(replica)
    Messages.store(replica, name, number) <~ added(name, number) & replicas(replica)
    Messages.ask(replica, here, name) <~ call(name) & nearest(replica)
    calls(name, number) <= Messages.answer(_, name, number)


cluster = Cluster(replica=Replica * 3, phone=Phone).as_written()
