"""An order by consensus, one replica at a time: late, repeated and crossing commands."""

from random import Random

import pytest

from bloomish import Any, SetUnion, input, output, table, variables
from bloomish.programs.log.functions import NEVER, SESSIONS
from bloomish.programs.log.interface import session_of
from bloomish.programs.log.ordering import FOLLOWS, Replicated, ReplicatedPeer, Submitting
from bloomish.programs.log.paxos import NO_OP
from bloomish.programs.protocols.failure_detector import FIRST_PATIENCE
from tests.programs.scripted import Row, Said, Scripted

A, B, C = REPLICAS = ("replica-0", "replica-1", "replica-2")
S, OTHER = "speaker-0", "speaker-1"
FIRST = (1, 1, A)
command, parts, slot, word = variables("command parts slot word")


class Peer(ReplicatedPeer):
    """Submits what its client says, and shows what is delivered or installed."""

    say = input(word=str)
    say_set = input(words=SetUnion(str))
    pause = input(word=str)
    paused = table(word=str)
    heard = output(command=Any)
    got = output(parts=Any)

    Submitting.submit(word) <= say(word)
    Submitting.submit(("set", parts)) <= say_set(parts)
    paused(word) <= pause(word)
    Replicated.busy(True) <= paused(word)
    Replicated.submitters(word) <= paused(word)
    Replicated.part(("state", word)) <= Replicated.copying(word)
    heard(command) <= Replicated.deliver(slot, command)
    got(parts) <= Replicated.installed(slot, parts)


def peer(name: str = B) -> Scripted:
    return Scripted(Peer, name, {"replica": REPLICAS})


def batch(*entries: Row) -> Row:
    return (len(entries), tuple((turn, (entry,)) for turn, entry in enumerate(entries)))


def learn(node: Scripted, slot: int, *entries: Row) -> Said:
    return node.hears("log.entry", (slot, batch(*entries)))


def elect(leader: Scripted, ballot: Row = FIRST) -> Said:
    return leader.hears("log.promise", (ballot, B, ((0, (NEVER, NO_OP)),)))


def leading() -> Scripted:
    leader = peer(A)
    elect(leader)
    return leader


def proposed(said: Said) -> list[Row]:
    return [(slot, one) for to, _, _, slot, one in said["accept"] if to == B]


def beat(node: Scripted, *alive: str, times: int = 1) -> Said:
    for _ in range(times):
        node.gets("log.detector.heartbeat", *[(one,) for one in alive])
        said = node.hears("log.detector.beat", (1,))
    return said


X, Y, Z = (S, 0, 0, "x"), (S, 1, 0, "y"), (S, 2, 1, "z")
AFTER_GAP = (S, 5, 1, "after a gap")


@pytest.mark.slow
def test_a_command_is_proposed_once_and_accepted_when_it_is_decided() -> None:
    leader = leading()
    said = leader.hears("submission", X)
    assert (proposed(said), said["accepted"], said["passed"]) == ([(1, batch(X))], [], [])
    assert leader.hears("submission", X) == leader.hears("passed", X) == {}
    assert proposed(leader.hears("passed", Y)) == [(2, batch(Y))]
    said = leader.hears("log.voted", (FIRST, 1, B))
    assert (said["heard"], said["accepted"]) == ([("x",)], [(S, 0)])
    assert leader.rows("waiting") == [Y]
    assert leader.hears("submission", X) == {"accepted": [(S, 0)]}


def test_a_leader_proposes_what_waits_whenever_it_has_won_a_ballot() -> None:
    leader = peer(A)
    assert leader.hears("submission", X) == {}
    assert proposed(elect(leader)) == [(1, batch(X))]
    leader.hears("log.voted", (FIRST, 1, B))
    leader.gets("log.overtaken", ((1, 2, C),)).hears("submission", Y)
    assert proposed(elect(leader, (1, 3, A))) == [(2, batch(Y))]


def test_who_does_not_lead_passes_a_command_on_and_forgets_it() -> None:
    follower = peer()
    assert follower.hears("submission", X) == {"passed": [(A, *X)]}
    assert follower.hears("passed", X) == {}
    assert follower.keeps("waiting") == []
    assert learn(follower, 1, X) == {"heard": [("x",)]}


def knows_x_y_and_z(node: Scripted) -> None:
    """Check that slot 2 delivers only the commands that are new."""
    assert (node.rows("lows"), node.rows("seen")) == ([(S, 3)], [(S, 5)])
    assert node.hears("passed", X) == {"accepted": [(S, 0)]}
    assert node.hears("passed", Y) == {"accepted": [(S, 1)]}
    assert node.hears("passed", (S, 3, 0, "new")) == {}
    said = learn(node, 2, X, Y, AFTER_GAP, (S, 3, 0, "new"), (OTHER, 0, 0, "other"))
    assert said == {"heard": [("new",), ("other",)]}


def test_a_command_that_is_in_the_log_again_is_skipped_even_after_a_crash() -> None:
    follower = peer()
    said = learn(follower, 1, X, Y, X, Z, AFTER_GAP)
    assert said == {"heard": [("x",), ("y",), ("z",), ("after a gap",)]}
    follower.write()
    follower.restart()
    knows_x_y_and_z(follower)


@pytest.mark.parametrize("seed", range(6))
def test_any_rounds_deliver_just_the_commands_that_are_new(seed: int) -> None:
    """Rounds have runs of numbers, with gaps and repetitions. Two sets are the oracle."""
    chance, follower = Random(seed), peer()
    done, following, without_rows = {S: set(), OTHER: set()}, {S: 0, OTHER: 0}, 0
    for slot in range(1, 41):
        rounds, wanted = [], []
        for _ in range(chance.randint(1, 3)):
            entries = set()
            for session in chance.sample([S, OTHER], chance.randint(1, 2)):
                first = max(following[session] + chance.choice([0] * 8 + [-3, -1, 1]), 0)
                numbers = [first + n for n in range(chance.randint(1, 4)) if chance.random() < 0.95]
                following[session] = max([following[session], *(n + 1 for n in numbers)])
                for number in numbers * 2:  # one number may come with two different lows
                    low = max(number - chance.choice([2, 9]), 0)
                    entries.add((session, number, low, (session, number)))
            wanted += {(one[3],) for one in entries if one[1] not in done[one[0]]}
            for session, number, low, _command in entries:
                done[session] |= {number, *range(low)}
            rounds += [(len(rounds), tuple(sorted(entries)))] * bool(entries)
        said = follower.hears("log.entry", (slot, (len(rounds), tuple(rounds))))
        assert sorted(said["heard"]) == sorted(wanted)
        below = {(one, n) for one, low in follower.rows("lows") for n in range(low)}
        assert below | {*follower.rows("seen")} == {(one, n) for one in done for n in done[one]}
        without_rows += all(one != S for one, _ in follower.rows("seen"))
    assert 0 < without_rows < 40


def test_the_first_number_that_is_not_settled_may_come_after_later_ones() -> None:
    leader = leading()
    leader.hears("submission", Z)
    leader.hears("log.voted", (FIRST, 1, B))
    said = leader.hears("submission", Y)
    assert (proposed(said), said["accepted"]) == ([(2, batch(Y))], [])
    assert leader.hears("log.voted", (FIRST, 2, B))["heard"] == [("y",)]


def test_an_image_carries_the_state_and_the_commands_that_were_seen() -> None:
    giver, taker = peer(), peer(C)
    learn(giver, 1, X, Y, Z, AFTER_GAP)
    assert giver.keeps("log.part") == []
    ((_, *offer),) = giver.hears("log.fetch", (C, 0))["offer"]
    ((_, *more),) = taker.hears("log.offer", tuple(offer))["more"]
    pieces = giver.hears("log.more", tuple(more))["piece"]
    ((parts,),) = taker.hears("log.piece", *[piece[1:] for piece in pieces])["got"]
    assert ("state", C) in parts
    knows_x_y_and_z(taker)


def test_a_busy_replica_delivers_nothing_and_still_tells_submitters_that_it_lives() -> None:
    follower = peer()
    follower.hears("pause", (S,))
    assert learn(follower, 1, X) == {}
    assert (S, B) in beat(follower, A)["heartbeat"]


def test_a_leader_takes_its_own_commands_without_a_message() -> None:
    leader = leading()
    said = leader.hears("say", ("w",))
    assert (proposed(said), said["submission"]) == ([(1, batch((A, 0, 0, "w")))], [])
    said = leader.hears("log.voted", (FIRST, 1, B))
    assert (said["heard"], said["accepted"], said["submission"]) == ([("w",)], [], [])
    assert leader.keeps("outstanding", "waiting") == []


def test_a_replica_sends_its_own_command_to_each_leader_until_it_is_delivered() -> None:
    follower, own = peer(C), (C, 0, 0, "w")
    assert follower.hears("say", ("w",)) == {"submission": [(A, *own)]}
    learn(follower, 1, X)
    beat(follower, B, times=FIRST_PATIENCE + 1)
    assert follower.repeats()["submission"] == [(B, *own)]
    learn(follower, 2, own)
    assert follower.repeats()["submission"] == []


def following(number: int, session: str = S) -> Row:
    return (session, number, FOLLOWS, f"w{number}")


def test_a_leader_proposes_a_senders_commands_in_order_without_waiting_for_a_decision() -> None:
    leader = leading()
    assert leader.hears("submission", following(2)) == {}
    assert proposed(leader.hears("submission", X)) == [(1, batch(X))]
    said = leader.hears("submission", following(1))
    assert proposed(said) == [(2, batch(following(1), following(2)))]
    assert leader.keeps("held") == []


def test_a_command_that_is_logged_too_early_is_skipped_and_counts_later() -> None:
    follower = peer()
    assert learn(follower, 1, X, following(2), following(3)) == {"heard": [("x",)]}
    said = learn(follower, 2, following(1), following(2), following(1), following(3))
    assert said == {"heard": [("w1",), ("w2",), ("w3",)]}
    assert (follower.rows("lows"), follower.rows("seen")) == ([(S, 4)], [])


def test_a_new_leader_holds_what_the_last_one_has_logged_too_early() -> None:
    leader = leading()
    said = learn(leader, 1, X, following(2))
    assert (said["heard"], said["accepted"]) == ([("x",)], [(S, 0)])
    assert leader.rows("held") == [(S, 2, "w2")]


def test_a_held_command_goes_on_when_an_earlier_leader_has_logged_the_one_before_it() -> None:
    leader = leading()
    leader.hears("submission", following(1))
    ((_, logged),) = proposed(learn(leader, 1, X))
    assert logged == batch(following(1))


def test_no_command_queues_up_behind_one_that_will_be_skipped() -> None:
    leader = leading()
    leader.hears("submission", X, following(1), following(2))
    learn(leader, 1, following(1))
    assert leader.hears("submission", following(3)) == {}
    assert [number for _, number, _ in leader.rows("held")] == [1, 3]


def test_a_leader_logs_its_own_command_again_if_it_was_early() -> None:
    leader, first, second = leading(), (A, 0, 0, "w0"), following(1, A)
    leader.hears("say", ("w0",), ("w1",))
    assert learn(leader, 1, second)["heard"] == []
    assert proposed(leader.hears("say", ("w2",))) == []
    ((_, logged),) = proposed(elect(leader, (1, 2, A)))
    assert logged == batch(first, second, following(2, A))


def test_a_leader_takes_one_of_two_copies_that_an_update_of_the_sender_has_made_unlike() -> None:
    said = leading().hears("submission", (S, 7, 0, "x"), (S, 7, 7, "x"))
    assert proposed(said) == [(1, batch((S, 7, 7, "x")))]


@pytest.mark.parametrize("number", [0, 1])
def test_a_leader_takes_its_own_command_once_if_a_sent_copy_has_a_tuple_for_a_set(number) -> None:
    leader = peer(A)
    leader.hears("say_set", (frozenset("a"),))
    leader.hears("say_set", (frozenset("b"),))
    copies = (A, 0, 0, ("set", ("a",))), (A, 1, FOLLOWS, ("set", ("b",)))
    leader.gets("log.promise", (FIRST, B, ((0, (NEVER, NO_OP)),))).tick()
    (logged,) = proposed(leader.hears("passed", copies[number]))
    assert peer().hears("log.entry", logged)["heard"] == [(copy[3],) for copy in copies]


def test_a_leader_goes_on_if_it_holds_a_sent_copy_of_its_own_command_with_a_set() -> None:
    leader, second = leading(), (A, 1, FOLLOWS, ("set", ("b",)))
    leader.hears("say", ("w0",))
    leader.hears("say_set", (frozenset("b"),))
    learn(leader, 1, second)
    assert leader.rows("held") == [(A, 1, second[3])]
    beat(leader, B, C)
    assert leader.rows("held") == []
    assert [row[:3] for row in leader.rows("waiting")] == [(A, 0, 0), (A, 1, FOLLOWS)]


def test_old_sessions_of_a_node_expire_and_their_commands_never_count_again() -> None:
    leader, taker = leading(), peer(C)
    first = [(session, 0, 0, "old") for session in (S, session_of(S, "f"), session_of(S, "z", 1))]
    later = [(session_of(S, "a", 2 + n), 0, 0, "new") for n in range(SESSIONS)]
    assert len(learn(leader, 1, *first, (OTHER, 0, 0, "other"), *later[1:])["heard"]) == 19
    assert len(leader.rows("lows")) == SESSIONS + 1
    assert learn(leader, 2, later[0], *first)["heard"] == [("new",)]
    kept = [(session, 1) for session, *_ in later] + [(OTHER, 1)]
    assert leader.rows("lows") == kept
    leader.write()
    ((_, *offer),) = leader.hears("log.fetch", (C, 0))["offer"]
    ((_, *more),) = taker.hears("log.offer", tuple(offer))["more"]
    taker.hears("log.piece", *[one[1:] for one in leader.hears("log.more", tuple(more))["piece"]])
    unseen = (first[2][0], 1, 0, "unseen")
    for node in (leader, taker):
        assert learn(node, 3, *first, unseen) == {} and node.rows("lows") == kept
