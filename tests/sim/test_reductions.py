"""Schedules that the explorer leaves out hide no outcome, and add none."""
# fmt: off

from __future__ import annotations

import pytest

from bloomish import (
    Address,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    table,
    variables,
)
from tests.sim.small import ends_of, explored, nodes

node, x = variables("node x")


class Hearing(Program):
    """Notes whether a ping comes a second time. A node that starts tells itself to go on."""

    start = input(x=int)
    go_on = channel(to=Address, x=int)
    ping = channel(to=Address, x=int)
    heard = table(x=int)
    again = table(x=int)

    go_on(here, x) <~ start(x)
    heard(x) <+ ping(_, x)
    again(x) <= ping(_, x) & heard(x)


class PingsForAWhile(Hearing):
    on = table(x=int)

    on(x) <= Hearing.start(x)
    on(x) <- on(x) & Hearing.go_on(_, x)
    Hearing.ping("z", x) <~ on(x)


class PingsTwice(Hearing):
    Hearing.ping("z", x) <~ Hearing.start(x)
    Hearing.ping("z", x) <~ Hearing.go_on(_, x)


@pytest.mark.parametrize("program", [PingsForAWhile, PingsTwice])
def test_a_message_may_arrive_before_its_sender_ends_or_repeats_it(program: type[Program]) -> None:
    space = explored(nodes(program, "a", "z"), ("a", "start", 1))
    assert ends_of(space, "z", "again") == {(), (1,)}


class PingsAfterAWord(Hearing):
    """One node sends a ping, and another sends a word with the same ping."""

    speak = input(x=int)
    word = channel(to=Address, x=int)
    told = table(x=int)
    first = table(x=int)
    second = table(x=int)

    Hearing.ping("z", x) <~ Hearing.start(x)
    Hearing.ping("z", x) <~ speak(x)
    word("z", x) <~ speak(x)
    told(x) <+ word(_, x)
    first(x) <+ Hearing.ping(_, x) & told(x)
    second(x) <= Hearing.ping(_, x) & first(x)


def test_equal_messages_of_two_senders_may_both_arrive_late() -> None:
    space = explored(nodes(PingsAfterAWord, "a", "b", "z"), ("a", "start", 1), ("b", "speak", 1))
    assert ends_of(space, "z", "second") == {(), (1,)}


class Closing(Program):
    put = input(x=int)
    done = input(x=int)
    assume("ends", done)
    over = table(x=int)
    late = table(x=int)

    over(x) <= done(x)
    late(x) <= put(x) & over(_)


def test_a_trusted_end_of_the_input_still_comes_last() -> None:
    rows = [("a", "put", 1), ("a", "done", 0)]
    space = explored(nodes(Closing, "a"), *rows, trusted=frozenset({("a", "done")}))
    assert ends_of(space, "a", "late") == {()}
