"""Ordering, one node at a time: what it answers to late, repeated and crossing messages."""

from bloomish import Address, Any, input, output, table, variables
from bloomish.programs.log.functions import SESSIONS
from bloomish.programs.log.interface import session_of
from bloomish.programs.log.ordering import (
    BLOCK,
    FOLLOWS,
    HELD,
    SHOWN,
    WINDOW,
    Outbox,
    Sequenced,
    Submitting,
    Windowed,
)
from tests.programs.scripted import Row, Said, Scripted

A, B, C = REPLICAS = ("replica-0", "replica-1", "replica-2")
ROSTERS = {"replica": REPLICAS}
S, OTHER = "speaker-0", "speaker-1"
command, replica, slot, word, yes = variables("command replica slot word yes")

# ------------------------------------------------------------------ a sender


class Saying(Submitting):
    """Submits what its client says, and keeps what its client wants."""

    say = input(word=str)
    want = input(word=str)
    drop = input(word=str)
    wanted = table(word=str, durable=True)

    wanted(word) <= want(word)
    wanted(word) <- drop(word)  # fmt: skip
    Submitting.submit(word) <= say(word)
    Submitting.keep(word) <= wanted(word)


class Speaker(Saying, Outbox):
    """Sends to the sequencer."""


class WindowedSpeaker(Saying, Windowed):
    """Sends to the first replica."""

    Windowed.target(replica) <= Saying.wanted(replica)


def sent(*rows: tuple[int, int, str]) -> Said:
    return {"submission": [(A, S, *row) for row in rows]}


def words(count: int) -> list[Row]:
    return [(f"{number:04}",) for number in range(count)]


def numbers(said: Said) -> list[int]:
    return sorted(number for _, _, number, _, _ in said["submission"])


def accept(speaker: Scripted, accepted: range) -> Said:
    return speaker.hears("accepted", *[(number,) for number in accepted])


def test_a_sender_repeats_each_command_until_it_is_accepted() -> None:
    speaker = Scripted(Speaker, S, ROSTERS)
    assert speaker.hears("say", ("a",), ("b",)) == sent((0, 0, "a"), (1, FOLLOWS, "b"))
    assert speaker.hears("say", ("a",)) == sent((2, FOLLOWS, "a"))
    assert speaker.hears("accepted", (1,)) == {}
    assert speaker.repeats() == sent((0, 0, "a"), (2, FOLLOWS, "a"))
    assert speaker.restart() == {}


def test_no_number_is_used_twice_even_after_a_crash() -> None:
    speaker, used = Scripted(Speaker, S, ROSTERS), []
    for counts in ((1,), (1, 1), (1, BLOCK, 1), (1,)):
        for count in counts:
            used += numbers(speaker.hears("say", *words(count)))
        speaker.restart()
    assert len(set(used)) == len(used) == BLOCK + 6


def test_most_commands_need_no_write_to_the_disk() -> None:
    speaker = Scripted(Speaker, S, ROSTERS, say="a")
    reserved = speaker.rows("reserved")
    assert speaker.hears("say", ("b",)) == sent((1, FOLLOWS, "b"))
    assert speaker.rows("reserved") == reserved


def test_a_command_after_a_gap_stops_waiting_once_it_is_the_oldest() -> None:
    speaker = Scripted(Speaker, S, ROSTERS)
    speaker.hears("say", ("a",), ("b",), ("c",))
    assert speaker.hears("gap", (S, 2), (S, 9), (OTHER, 1)) == speaker.hears("accepted", (0,)) == {}
    assert speaker.hears("accepted", (1,)) == sent((2, 2, "c"))
    assert speaker.hears("accepted", (2,)) == {} and speaker.keeps("after_gap") == []


def test_a_sender_knows_the_gaps_that_its_start_has_left() -> None:
    speaker = Scripted(Speaker, S, ROSTERS, want="a")
    speaker.hears("say", ("lost",))
    speaker.hears("want", ("b",))
    assert speaker.restart() == sent((0, 0, "a"), (2, FOLLOWS, "b"))
    assert speaker.hears("say", ("c",)) == sent((BLOCK + 1, FOLLOWS, "c"))
    assert speaker.hears("accepted", (0,)) == sent((2, 2, "b"))
    assert speaker.hears("accepted", (2,)) == sent((BLOCK + 1, BLOCK + 1, "c"))


def test_what_is_kept_has_one_number_until_it_is_dropped() -> None:
    speaker = Scripted(Speaker, S, ROSTERS)
    assert speaker.gets("say", ("z",)).hears("want", ("a",)) == sent((0, 0, "z"), (1, FOLLOWS, "a"))
    assert speaker.restart() == sent((1, 1, "a"))
    assert speaker.hears("accepted", (1,)) == speaker.repeats() == {}
    assert speaker.hears("drop", ("a",)) == speaker.restart() == {}
    assert numbers(speaker.hears("want", ("a",))) == [BLOCK + 2]


def test_a_command_in_the_first_tick_does_not_settle_one_that_was_kept() -> None:
    """A replica that heard so would accept the kept command, and never deliver it."""
    speaker = Scripted(Speaker, S, ROSTERS, want="kept")
    assert sorted(speaker.restart(say="a")["submission"])[0] == (A, S, 0, 0, "kept")
    assert speaker.hears("say", ("b",)) == sent((BLOCK + 2, FOLLOWS, "b"))


def test_only_the_two_oldest_blocks_are_under_way() -> None:
    speaker = Scripted(WindowedSpeaker, S, ROSTERS, want=A)
    assert numbers(speaker.hears("say", *words(2 * WINDOW))) == [*range(1, 2 * WINDOW)]
    assert accept(speaker, range(1, WINDOW)) == {}
    assert numbers(speaker.hears("accepted", (0,))) == [2 * WINDOW]


# ------------------------------------------------------------------ a fixed sequencer


class Listener(Sequenced):
    """Shows what is delivered. It is busy for as long as its client says."""

    pause = input(yes=str)
    go_on = input(yes=str)
    paused = table(yes=str)
    heard = output(slot=int, command=Any)

    paused(yes) <= pause(yes)
    paused(yes) <- go_on(yes)  # fmt: skip
    Sequenced.busy(True) <= paused(yes)
    heard(slot, command) <= Sequenced.deliver(slot, command)


def entries(number: int, text: str, session: Address = S) -> Row:
    return ((session, number, text),)


def filled(slot: int, turn: Row, *replicas: str) -> Said:
    return {"filled": [(one, slot, turn) for one in replicas or (B, C)]}


def accepted(number: int, session: str = S) -> Said:
    return {"accepted": [(session, number)]}


def in_slot(slot: int, number: int, text: str, session: str = S) -> Said:
    """Return what the sequencer says about a new command."""
    heard = {"heard": [(slot, text)]}
    return accepted(number, session) | filled(slot, entries(number, text, session)) | heard


def test_the_sequencer_sends_a_slot_until_each_replica_has_stored_it() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    assert sequencer.hears("submission", (S, 0, 0, "a")) == in_slot(1, 0, "a")
    assert sequencer.restart() == filled(1, entries(0, "a"))
    assert sequencer.hears("submission", (S, 1, 0, "b")) == in_slot(2, 1, "b")
    sequencer.hears("stored", (B, 1), (B, 2), (C, 2))
    assert sequencer.repeats() == filled(1, entries(0, "a"), C)


def test_a_repeated_command_is_accepted_again_and_gets_no_second_slot() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    sequencer.hears("submission", (S, 0, 0, "a"), (S, 1, 0, "b"))
    sequencer.restart()
    assert sequencer.hears("submission", (S, 0, 0, "a")) == accepted(0)
    assert sequencer.hears("submission", (S, 2, 1, "c")) == in_slot(3, 2, "c")
    assert (sequencer.rows("lows"), sequencer.rows("seen")) == ([(S, 1)], [(S, 1), (S, 2)])
    sequencer.restart()
    assert sequencer.hears("submission", (S, 0, 0, "a")) == accepted(0)
    assert sequencer.hears("submission", (S, 1, 0, "b")) == accepted(1)
    assert sequencer.hears("submission", (OTHER, 0, 0, "a")) == in_slot(4, 0, "a", OTHER)


def heard(said: Said) -> str:
    return "".join(text for _, text in said["heard"])


def test_a_command_is_held_until_the_one_before_it_has_come() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    assert sequencer.hears("submission", (S, 3, FOLLOWS, "a"), (S, 1, FOLLOWS, "c")) == {}
    assert heard(sequencer.hears("submission", (OTHER, 0, 0, "x"))) == "x"
    assert heard(sequencer.hears("submission", (S, 0, 0, "d"))) == "dc"
    assert heard(sequencer.hears("submission", (S, 2, FOLLOWS, "b"))) == "ba"
    assert sequencer.keeps("held", "seen") == []


def test_a_sender_hears_of_a_gap_when_it_repeats_the_command_after_it() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    commands = (S, 7, FOLLOWS, "a"), (S, 8, FOLLOWS, "b")
    assert sequencer.hears("submission", *commands) == {}
    assert sequencer.hears("submission", *commands) == {"gap": [(S, S, 7)]}
    assert heard(sequencer.hears("submission", (S, 7, 7, "a"))) == "ab"


def test_a_command_of_release_0_11_does_not_stand_for_the_ones_before_it() -> None:
    """Its sender has been updated since, and still repeats number 0."""
    sequencer = Scripted(Listener, A, ROSTERS)
    assert heard(sequencer.hears("submission", (S, 1, 0, "b"), (S, 2, FOLLOWS, "c"))) == "b"
    assert heard(sequencer.hears("submission", (S, 0, 0, "a"))) == "a"
    assert heard(sequencer.hears("submission", (S, 2, 2, "c"))) == "c"


def test_what_is_held_for_one_node_is_bounded() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    for session in (session_of(S, "disk", 1), session_of(S, "disk", 2)):
        sequencer.hears("submission", *[(session, n, FOLLOWS, "a") for n in range(5, HELD + 50)])
        assert sequencer.rows("held") == [(session, n, "a") for n in range(5, HELD + 5)]


def test_only_the_sequencer_gives_slots() -> None:
    assert Scripted(Listener, B, ROSTERS).hears("submission", (S, 0, 0, "a")) == {}


def test_a_replica_delivers_each_stored_slot_once_and_in_order_even_after_a_crash() -> None:
    listener = Scripted(Listener, B, ROSTERS)
    assert listener.hears("filled", (2, entries(1, "b"))) == {"stored": [(A, B, 2)]}
    assert listener.restart() == {}
    assert listener.hears("filled", (1, entries(0, "a")))["heard"] == [(1, "a"), (2, "b")]
    assert listener.restart() == {}
    assert listener.hears("filled", (1, entries(0, "a"))) == {"stored": [(A, B, 1)]}


def test_a_busy_replica_delivers_later() -> None:
    listener = Scripted(Listener, B, ROSTERS, pause="yes")
    assert listener.hears("filled", (1, entries(0, "a"))) == {"stored": [(A, B, 1)]}
    assert listener.hears("go_on", ("yes",)) == {"heard": [(1, "a")]}


def test_old_slots_leave_the_log_and_do_not_come_back() -> None:
    listener = Scripted(Listener, B, ROSTERS)
    slots = [(slot, entries(slot, "a")) for slot in range(1, SHOWN + 2)]
    assert len(listener.hears("filled", *slots)["heard"]) == SHOWN + 1
    listener.hears("filled", slots[0])
    assert listener.rows("log") == slots[1:]


def test_the_sequencer_forgets_an_expired_session_and_gives_its_commands_no_slot() -> None:
    sequencer = Scripted(Listener, A, ROSTERS)
    old, *later = [(session_of(S, "disk", now), 0, 0, "a") for now in range(SESSIONS + 1)]
    assert sequencer.hears("submission", old)["filled"]
    sequencer.hears("submission", *later)
    assert sequencer.hears("submission", old) == {}
    assert len(sequencer.rows("lows")) == SESSIONS
