"""Schedules that the explorer leaves out hide no outcome, and add none."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Program,
    _,
    assume,
    channel,
    here,
    input,
    notin,
    scratch,
    table,
    tick_number,
    variables,
)
from tests.runtime.simulation.small import ends_of, explored, nodes

at, x = variables("at x")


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


class Asking(Program):
    """Notes whether a has heard a ping before it is asked."""

    put = input(x=int)
    ask = channel(to=Address, x=int)
    ping = channel(to=Address, x=int)
    heard = table(x=int)
    knew = table(x=int)

    ask("a", x) <~ put(x)
    heard(x) <= ping(_, x)
    knew(x) <= ask(_, _) & heard(x)


class PingsAfterACrash(Asking):
    on_disk = table(x=int, durable=True)
    in_memory = table(x=int)

    on_disk(x) <= Asking.put(x)
    in_memory(x) <= Asking.put(x)
    Asking.ping("a", x) <~ on_disk(x) & notin(in_memory(x))


class PingsLater(Asking):
    kept = table(x=int, at=int)

    kept(x, tick_number()) <= Asking.put(x)
    Asking.ping("a", x) <~ kept(x, at) & (tick_number() > at)


@pytest.mark.parametrize(("program", "crashes"), [(PingsAfterACrash, 1), (PingsLater, 0)])
def test_a_node_without_messages_may_still_send_one(program: type[Program], crashes: int) -> None:
    space = explored(nodes(program, "a", "b"), ("b", "put", 1), crashes=crashes)
    assert ends_of(space, "a", "knew") == {(), (1,)}


class Keeping(Program):
    put = input(x=int)
    passed = channel(to=Address, x=int)
    kept = table(x=int)

    passed("z", x) <~ put(x)
    kept(x) <= passed(_, x)


ALL_SUBSETS = {(), (1,), (2,), (1, 2)}
TRUSTED = frozenset({("a", "put"), ("z", "passed")})


@pytest.mark.parametrize("limits", [{"crashes": 1}, {"losses": 2}, {"step": "action"}], ids=str)
def test_nothing_is_trusted_with_faults_or_actions(limits: dict[str, object]) -> None:
    rows = [("a", "put", 1), ("a", "put", 2)]
    space = explored(nodes(Keeping, "a", "z"), *rows, trusted=TRUSTED, **limits)
    held = {space.nodes[1].held_rows(state.locals[1], "kept") for state in space.states}
    assert {tuple(sorted(value for (value,) in rows)) for rows in held} == ALL_SUBSETS


def test_actions_are_tried_in_every_order() -> None:
    """Their states are counted, to compare a program with its specification."""
    space = explored(nodes(Closing, "a", "b"), ("a", "done", 1), ("b", "done", 1), step="action")
    assert len(space.states) == 4


class Meeting(Program):
    """A question is answered if it comes exactly one tick after a row."""

    put = input(x=int)
    ask = input(x=int)
    echo = channel(to=Address, x=int)
    recent = scratch(x=int)
    answered = table(x=int)

    echo(here, x) <~ put(x)
    recent(x) <+ put(x)
    answered(x) <= ask(_) & recent(x)


def test_a_trusted_message_does_not_use_up_a_tick_that_another_one_could_meet() -> None:
    rows = [("a", "put", 1), ("a", "ask", 0)]
    space = explored(nodes(Meeting, "a"), *rows, trusted=frozenset({("a", "echo")}))
    assert ends_of(space, "a", "answered") == {(), (1,)}
