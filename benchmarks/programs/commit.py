"""Clients of two-phase commit as rules. Each begins a transaction when its last one is decided."""

from bloomish import Cluster, Key, _, input, output, scratch, table, variables
from bloomish.programs.two_phase_commit import Coordinator, Participant

last, number, session, text, tx = variables("last number session text tx")
high, low = variables("high low")


class Load(Coordinator):
    """A session begins with one number and continues to another."""

    go = input(session=int, number=int, last=int)
    done = output(session=int)

    goal = table(session=Key(int), last=int)
    current = table(tx=Key(str), session=int, number=int)
    decided = scratch(tx=str, session=int, number=int)
    next_one = scratch(session=int, number=int)
    named = scratch(tx=str, session=int, number=int)
    digits = table(place=Key(int), text=str)

    digits <= [(n, f"{n:03}") for n in range(1000)]
    goal(session, last) <+- go(session, _, last)
    decided(tx, session, number) <= Coordinator.result(tx, True) & current(tx, session, number)
    next_one(session, number) <= go(session, number, _)
    next_one(session, number + 1) <= (
        decided(_, session, number) & goal(session, last) & (number < last)
    )
    # A name is used only once: the session's three digits, and the number's six.
    named(text + high + low, session, number) <= (
        next_one(session, number) & digits(session, text)
        & digits(number // 1000, high) & digits(number % 1000, low)
    )
    Coordinator.open(tx) <+ named(tx, _, _)
    current(tx, session, number) <+ named(tx, session, number)
    current(tx, session, number) <- decided(tx, session, number)
    done(session) <= decided(_, session, number) & goal(session, number)


cluster = Cluster(coordinator=Load, participant=Participant * 3)
