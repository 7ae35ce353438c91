"""A store that keeps a copy of every row on each of three nodes.

Source: Takada, "Distributed systems for fun and profit" (2013), chapter 1.
"""

from bloomish import (
    Address, Cluster, Program, _, channel, converged, ghost, here, index, input, output, roster,
    scratch, table, use, variables,
)
from bloomish.programs.book.lib.diary import Diary

asker, key, many, number, place, replica, value = variables(
    "asker key many number place replica value"
)


class Messages(Program):
    store = channel(to=Address, key=str, value=str)
    ask = channel(to=Address, asker=Address, number=int, key=str)
    answer = channel(to=Address, number=int, value=str)
    diary = use(Diary, reader="replica")


class Replica(Messages):
    held = table(key=str, value=str, durable=True)

    held(key, value) <= Messages.store(_, key, value)
    Messages.answer(asker, number, value) <~ Messages.ask(_, asker, number, key) & held(key, value)

    converged(held)

    # The claim: in the end, each replica has every row that was put.
    pre = scratch(key=str, value=str)
    post = scratch(key=str, value=str)
    ghost(pre, post)

    pre(key, value) <= Messages.diary.entries(_, _, key, value, _)
    post <= held


class Client(Messages):
    """Sends each row to all replicas, again and again.  Asks as many replicas as its user wants."""

    replicas = roster("replica")
    put = input(key=str, value=str)
    get = input(number=int, key=str, replicas=int)
    rows = table(key=str, value=str, durable=True)
    places = scratch(place=int, replica=Address)
    got = output(number=int, value=str)

    rows <= put
    Messages.store(replica, key, value) <~ rows(key, value) & replicas(replica)
    places(index(replica), replica) <= replicas(replica)
    Messages.ask(replica, here, number, key) <~ (
        get(number, key, many) & places(place, replica) & (place < many)
    )
    got(number, value) <= Messages.answer(_, number, value)

    # An answer is a value that was put under the key of the question.
    questions = table(number=int, key=str, durable=True)
    pre = table(number=int, value=str)
    post = scratch(number=int, value=str)
    ghost(questions, pre, post)

    Messages.diary.note(key, value, 0) <= put(key, value)
    questions(number, key) <= get(number, key, _)
    pre <= got
    post(number, value) <= questions(number, key) & Messages.diary.entries(_, _, key, value, _)


cluster = Cluster(replica=Replica * 3, client=Client).as_written()
