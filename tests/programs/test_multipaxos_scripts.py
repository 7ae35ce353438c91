"""Multi-Paxos, one replica at a time: what it answers to late, repeated and crossing messages.

There are five replicas. With three, a leader and any one answer are a majority.
"""

from typing import Any

import pytest

from bloomish.programs.log.functions import NEVER
from bloomish.programs.log.membership import PATIENCE
from bloomish.programs.log.paxos import NO_OP, WINDOW
from bloomish.programs.multipaxos import Replica
from bloomish.programs.protocols.failure_detector import FIRST_PATIENCE
from tests.programs.scripted import Row, Said, Scripted

A, B, C, D, E = FIVE = tuple(f"replica-{number}" for number in range(5))
CLIENT = "client-0"
ROSTERS = {"replica": FIVE, "client": (CLIENT,)}
MEMBERS = tuple((node, "") for node in FIVE)
LOW, HIGH = (1, 1, A), (1, 2, C)
"""The first ballot of the first leader, and one of its rival."""
NO_VOTE = (0, (NEVER, NO_OP))
SILENCE = FIRST_PATIENCE + 1
"""The number of beats after which a silent node is suspected."""


def replica(name: str = B, **inputs: str) -> Scripted:
    return Scripted(Replica, name, ROSTERS, **inputs)


def call(word: str, number: int = 1) -> Row:
    """Return a command that appends a letter. Each letter has a session of its own."""
    return (CLIENT, ord(word), number, "append", "k", word, "")


def batch(*words: str) -> Row:
    return (len(words), tuple((turn, (call(word),)) for turn, word in enumerate(words)))


def change(members: Row = MEMBERS, version: str = "") -> Row:
    return (0, (members, version))


def request(node: Scripted, word: str) -> Said:
    return node.hears("request", (*call(word), CLIENT))


def having(*batches: Row, name: str = B) -> Scripted:
    """Return a replica that has applied these batches."""
    node = replica(name)
    node.hears("entry", *enumerate(batches, 1))
    return node


def value(node: Scripted) -> str:
    return dict(node.rows("store")).get("k", "")


def promised(said: Said) -> dict[int, Any]:
    """Return the votes in a promise by slot. Without a promise, there is not even slot 0."""
    return dict(vote for *_, votes in said["promise"] for vote in votes)


# ------------------------------------------------------------------ an acceptor


@pytest.mark.parametrize(
    ("channel", "row"),
    [
        ("prepare", (HIGH, C, 1)),
        ("accept", (HIGH, C, 2, batch("h"))),
        ("confirm", (HIGH, 1, C)),
        ("overtaken", (HIGH,)),
    ],
)
def test_who_has_heard_of_a_ballot_refuses_lower_ones_after_a_crash(channel: str, row: Row) -> None:
    acceptor = replica()
    acceptor.hears(channel, row)
    acceptor.restart()
    refused = {"overtaken": [(A, HIGH)]}
    assert acceptor.hears("prepare", (LOW, A, 1)) == refused
    assert acceptor.hears("accept", (LOW, A, 1, batch("l"))) == refused
    assert acceptor.hears("confirm", (LOW, 1, A)) == refused
    assert acceptor.hears("confirm", (HIGH, 1, C)) == {"confirmed": [(C, HIGH, 1, B)]}
    assert 1 not in promised(acceptor.hears("prepare", (HIGH, C, 1)))


def test_of_two_ballots_in_one_tick_only_the_higher_one_gets_an_answer() -> None:
    acceptor = replica().gets("accept", (LOW, A, 1, batch("l")))
    said = acceptor.hears("prepare", (HIGH, C, 1))
    assert (said["voted"], promised(said)) == ([], dict([NO_VOTE]))


def test_a_promise_has_the_last_vote_of_each_slot_that_the_leader_lacks() -> None:
    acceptor = replica()
    for ballot, slot, word in ((LOW, 1, "a"), (LOW, 2, "z"), (LOW, 3, "c"), (HIGH, 2, "b")):
        said = acceptor.hears("accept", (ballot, ballot[2], slot, batch(word)))
        assert said["voted"] == [(ballot[2], ballot, slot, B)]
        acceptor.restart()
    votes = promised(acceptor.hears("prepare", ((1, 3, D), D, 2)))
    assert votes == dict([NO_VOTE, (2, (HIGH, batch("b"))), (3, (LOW, batch("c")))])


def test_a_replica_votes_only_in_its_own_epoch() -> None:
    """Its vote for slot 2 is void, because slot 1 begins a new epoch."""
    acceptor, later = replica(), (2, 1, A)
    assert acceptor.hears("overtaken", (later,)) == {}
    assert acceptor.hears("accept", (later, A, 2, batch("n"))) == {}
    assert acceptor.hears("accept", (LOW, A, 2, batch("o")))["voted"] != []
    acceptor.hears("entry", (1, change()))
    assert acceptor.hears("accept", (LOW, A, 3, batch("o")))["voted"] == []
    acceptor.hears("decide", (LOW, 2))
    assert value(acceptor) == ""
    assert promised(acceptor.hears("prepare", (later, A, 2))) == dict([NO_VOTE])


def test_a_decision_counts_for_a_vote_of_its_ballot_or_a_later_one() -> None:
    follower, between = replica(), (1, 2, B)
    follower.hears("accept", (LOW, A, 1, batch("x")), (LOW, A, 2, batch("b")))
    follower.hears("decide", (between, 1), (LOW, 2))
    assert value(follower) == ""
    follower.hears("accept", (HIGH, C, 1, batch("a")))
    assert value(follower) == ""
    follower.hears("decide", (between, 1))
    assert value(follower) == "ab"


# ------------------------------------------------------------------ a leader


def elected(*votes: Row) -> Scripted:
    """Return the leader of the ballot LOW. One of its promises has these votes."""
    leader = replica(A)
    leader.hears("promise", (LOW, B, (NO_VOTE, *votes)), (LOW, C, (NO_VOTE,)))
    return leader


def proposed(said: Said, ballot: Row = LOW) -> dict[int, Row]:
    """Return the batches that all other replicas should vote for in this ballot, by slot."""
    batches = {slot: one for *_, slot, one in said["accept"]}
    wanted = [(to, ballot, A, *entry) for entry in batches.items() for to in FIVE[1:]]
    assert sorted(said["accept"]) == sorted(wanted)
    return batches


def vote_for(leader: Scripted, slot: int, ballot: Row = LOW) -> Said:
    return leader.hears("voted", (ballot, slot, B), (ballot, slot, C))


def test_only_the_leader_takes_a_ballot_and_never_the_same_one_twice() -> None:
    assert replica(B).at_start == {}
    leader = replica(A)
    assert leader.at_start["prepare"] == [(to, LOW, A, 1) for to in FIVE]
    assert leader.restart()["prepare"] == [(to, (1, 2, A), A, 1) for to in FIVE]


def test_a_new_leader_waits_for_a_majority_and_proposes_the_highest_votes() -> None:
    leader, ballot = having(batch("a"), name=A), (1, 3, A)
    leader.hears("overtaken", (HIGH,))
    assert proposed(request(leader, "n")) == {}
    old = ((1, (LOW, batch("a"))), (2, (LOW, batch("z"))), (4, (LOW, batch("d"))))
    for promise in ((LOW, D, (NO_VOTE,)), (ballot, B, (NO_VOTE, *old)), (ballot, B, (NO_VOTE,))):
        assert leader.hears("promise", promise) == {}
    said = leader.hears("promise", (ballot, C, (NO_VOTE, (2, (HIGH, batch("b"))))))
    assert proposed(said, ballot) == {2: batch("b"), 3: NO_OP, 4: batch("d")}
    late = [(ballot, one, (NO_VOTE, (5, (HIGH, batch("e"))))) for one in (B, D, E)]
    assert leader.hears("promise", *late) == {}
    assert leader.repeats()["prepare"] == []
    vote_for(leader, 2, ballot)
    assert proposed(vote_for(leader, 3, ballot), ballot) == {5: batch("n")}
    assert leader.keeps("promises", "queue") == []


def test_a_slot_is_decided_by_a_majority_of_votes_for_it_in_one_ballot() -> None:
    leader = elected()
    assert proposed(request(leader, "a")) == {1: batch("a")}
    for vote in ((LOW, 1, B), (LOW, 1, B), ((1, 0, A), 1, C), (LOW, 2, C), (LOW, 2, D)):
        assert leader.hears("voted", vote) == {}
    assert leader.hears("voted", (LOW, 1, E)) == {
        "decide": [(to, LOW, 1) for to in FIVE[1:]],
        "reply": [(CLIENT, CLIENT, ord("a"), 1, True, "a")],
    }
    assert leader.hears("voted", (LOW, 1, D)) == leader.repeats() == {}
    assert leader.keeps("proposal", "tally") == []


@pytest.mark.parametrize("slot", [1, 2])
def test_a_leader_counts_its_own_vote_only_if_it_has_cast_it(slot: int) -> None:
    """It has promised a higher ballot in the tick after its proposal."""
    leader = elected()
    if slot == 2:
        request(leader, "a")  # its vote for another slot does not count either
    leader.gets("request", (*call("b"), CLIENT)).tick()
    assert slot not in promised(said := vote_for(leader.gets("prepare", (HIGH, C, 1)), slot))
    assert (said["decide"], value(leader)) == ([], "")


def test_commands_wait_for_a_slot_and_share_it() -> None:
    leader = elected()
    for slot, word in enumerate("abc"[:WINDOW], 1):
        assert proposed(request(leader, word)) == {slot: batch(word)}
    assert request(leader, "x") == request(leader, "y") == {}
    assert proposed(vote_for(leader, 1)) == {WINDOW + 1: batch("x", "y")}
    assert proposed(vote_for(leader, 2)) == {}


def test_commands_that_do_not_fit_into_a_batch_take_the_next_slot() -> None:
    large = [(CLIENT, n, 1, "put", f"{n}", "x" * 600_000, "", CLIENT) for n in range(2)]
    assert list(proposed(elected().hears("request", *large))) == [1, 2]


def test_a_leader_that_is_overtaken_begins_anew() -> None:
    """Promises and votes for its old ballot do not count for what it proposes now."""
    leader, ballot = elected(), (1, 3, A)
    request(leader, "a")
    said = request(leader.gets("overtaken", (HIGH,)).tick(), "b")
    assert (said["accept"], leader.repeats()["accept"]) == ([], [])
    votes = (NO_VOTE, (1, (HIGH, batch("h"))))
    assert leader.hears("promise", *[(LOW, late, (NO_VOTE,)) for late in (B, D, E)]) == {}
    said = leader.hears("promise", (ballot, B, votes), (ballot, C, votes))
    assert proposed(said, ballot) == {1: batch("h"), 2: batch("b")}
    assert leader.rows("established") == [(ballot,)]
    assert vote_for(leader, 1, LOW) == {}
    vote_for(leader, 1, ballot)
    assert value(leader) == "h"


def test_a_leader_that_takes_a_snapshot_proposes_again_what_it_has_not_applied() -> None:
    """Nobody else may have heard that the second slot is decided."""
    leader, ballot, reached = elected(), (1, 2, A), (2, 2, 2, (1, MEMBERS, ""))
    request(leader, "a")
    request(leader, "b")
    vote_for(leader, 2)
    leader.gets("failed", *[(other, 1) for other in FIVE[1:]]).hears("offer", (B, reached, 1))
    said = leader.hears("piece", (reached, 0, 0, ("", "k", "a"), ""))
    assert said["prepare"] == [(to, ballot, A, 2) for to in FIVE]
    said = leader.hears("promise", (ballot, B, (NO_VOTE,)), (ballot, C, (NO_VOTE,)))
    assert proposed(said, ballot) == {2: batch("b")}


@pytest.mark.parametrize("word", ["a", "h"])
def test_a_leader_whose_slot_has_gone_to_another_batch_begins_anew(word: str) -> None:
    """It has nothing left to send, so nobody would tell it that it was overtaken."""
    leader = elected()
    request(leader, "a")
    said = leader.hears("entry", (1, batch(word)))
    assert {row[:2] for row in said["prepare"]} == {(to, (1, 2, A)) for to in FIVE if word == "h"}


def step_down(leader: Scripted) -> Said:
    """Let the others know that the leader has failed, so that the next one leads."""
    return leader.hears("failed", (A, 1))


def test_who_no_longer_leads_proposes_nothing_and_passes_requests_on() -> None:
    leader = elected()
    for word in "abc":
        request(leader, word)
    step_down(leader)
    assert leader.repeats()["accept"] == [] == leader.keeps("queue")
    assert vote_for(leader, 1).keys() == {"decide"}
    assert request(leader, "d") == {"request": [(B, *call("d"), A)]}
    assert leader.hears("request", (*call("d"), C)) == {}  # else it could go round in a circle
    assert read(leader, "r").keys() == {"request"}
    assert leader.hears("wished", ((False, E, ""), 1)) == {}
    leader.beat(FIVE, PATIENCE + 1)
    again = leader.hears("failed", *[(other, 1) for other in FIVE[1:]])
    assert proposed(again) == {2: batch("b")}
    candidate = replica(A)
    step_down(candidate)
    assert candidate.repeats()["prepare"] == []


def test_a_change_of_the_replicas_has_a_slot_of_its_own() -> None:
    leader = elected().gets("wished", ((False, E, ""), 1))
    assert proposed(request(leader, "a")) == {1: change(MEMBERS[:4]), 2: batch("a")}
    said = vote_for(leader, 1)
    assert said["prepare"] == [(to, (2, 1, A), A, 2) for to in FIVE[:4]]
    assert vote_for(leader, 2) == {}
    assert value(leader) == ""


def test_a_leader_that_has_removed_itself_decides_nothing_behind_the_change() -> None:
    """It takes no new ballot, so it still has its proposal for slot 2."""
    leader = elected().gets("wished", ((False, A, ""), 1))
    assert proposed(request(leader, "a")) == {1: change(MEMBERS[1:]), 2: batch("a")}
    vote_for(leader, 1)
    assert vote_for(leader, 2) == {}
    assert value(leader) == ""


@pytest.mark.parametrize("waits_for", ["nothing", "promises", "votes", "confirmations"])
def test_a_leader_fails_if_it_waits_for_too_long(waits_for: str) -> None:
    leader = replica(A) if waits_for == "promises" else elected()
    if waits_for in ("votes", "confirmations"):
        (request if waits_for == "votes" else read)(leader, "a")
    for _ in range(PATIENCE + 1):  # only beats count, however many ticks there are
        leader.hears("progress", (B, 1))
    leader.beat(FIVE, PATIENCE)
    assert leader.repeats()["failed"] == []
    leader.beat(FIVE)
    told = [] if waits_for == "nothing" else [(to, A, 1) for to in (CLIENT, *FIVE[1:])]
    assert leader.repeats()["failed"] == told


def test_neither_a_follower_fails_nor_a_leader_that_gets_on_slowly() -> None:
    follower, leader = replica(), elected()
    for word in "ab":
        request(leader, word)
    for slot in (1, 2):
        for node in (follower, leader):
            node.beat(FIVE, PATIENCE - 1)
            assert node.repeats()["failed"] == []
        vote_for(leader, slot)


# ------------------------------------------------------------------ reads


def read(leader: Scripted, word: str) -> Said:
    return leader.hears("request", (CLIENT, ord(word), 2, "get", "k", "", "", CLIENT))


def answers(said: Said) -> list[tuple[str, str]]:
    """Return the values that reads have got, each with the letter of its session."""
    return [(chr(session), got) for _, _, session, number, _, got in said["reply"] if number == 2]


def confirm(leader: Scripted, number: int, ballot: Row = LOW) -> Said:
    return leader.hears("confirmed", (ballot, number, B), (ballot, number, C))


def test_a_read_needs_a_majority_that_was_asked_after_it() -> None:
    leader = elected()
    assert read(leader, "r") == {"confirm": [(to, LOW, 1, A) for to in FIVE[1:]]}
    assert read(leader, "s") == confirm(leader, 2) == confirm(leader, 1, HIGH) == {}
    assert leader.hears("confirmed", (LOW, 1, B)) == leader.hears("confirmed", (LOW, 1, B)) == {}
    assert answers(leader.hears("confirmed", (LOW, 1, C))) == [("r", "")]
    assert confirm(leader, 1) == {}
    assert answers(confirm(leader, 2)) == [("s", "")]
    assert leader.repeats() == {}
    assert leader.keeps("asked", "of_round", "backing", "round_", "cleared") == []


def test_a_read_waits_for_all_that_may_have_been_decided_before_it() -> None:
    """The last leader may have answered both commands."""
    leader = elected((1, ((1, 0, B), batch("a"))), (2, ((1, 0, B), batch("b"))))
    read(leader, "r")
    assert answers(confirm(leader, 1)) == answers(vote_for(leader, 1)) == []
    assert answers(vote_for(leader, 2)) == [("r", "ab")]
    assert leader.keeps("cleared") == []


def test_each_read_waits_for_its_own_slot() -> None:
    leader = elected()
    for number, (word, reader) in enumerate(("ar", "bs"), 1):
        request(leader, word)
        read(leader, reader)
        assert answers(confirm(leader, number)) == []
    assert answers(vote_for(leader, 1)) == [("r", "a")]
    assert answers(vote_for(leader, 2)) == [("s", "ab")]


def test_a_read_needs_a_majority_of_the_epoch_in_which_it_was_asked() -> None:
    """Two of four have confirmed. The other two are a majority of the next epoch, and may write."""
    leader = Scripted(Replica, A, {**ROSTERS, "replica": FIVE[:4]})
    leader.hears("promise", (LOW, B, (NO_VOTE,)), (LOW, C, (NO_VOTE,)))
    assert read(leader, "r")["confirm"] != []
    leader.hears("confirmed", (LOW, 1, B))
    assert answers(leader.hears("entry", (1, change((MEMBERS[0], *MEMBERS[2:4]))))) == []


@pytest.mark.parametrize("same_tick", [False, True])
def test_a_confirmed_read_is_lost_with_its_epoch(same_tick: bool) -> None:
    """It waits for slot 1, which begins an epoch. The poll has not asked that epoch's members."""
    leader = elected((1, ((1, 0, B), change(MEMBERS[:4]))))
    read(leader, "r")
    if not same_tick:
        assert answers(confirm(leader, 1)) == [] and leader.keeps("cleared") == ["cleared"]
    leader.gets("entry", (1, change(MEMBERS[:4]))).tick()
    assert answers(confirm(leader, 1)) == [] and leader.keeps("cleared") == []


def test_a_follower_keeps_no_reads() -> None:
    follower = replica()
    assert read(follower, "r").keys() == {"request"} and follower.keeps("asked") == []


def test_reads_are_lost_with_the_ballot() -> None:
    leader, ballot = elected(), (1, 3, A)
    read(leader, "r")
    read(leader, "s")
    assert leader.hears("overtaken", (HIGH,))["confirm"] == []
    assert read(leader, "t") == {}
    leader.hears("promise", (ballot, B, (NO_VOTE,)), (ballot, C, (NO_VOTE,)))
    assert confirm(leader, 1) == {}
    ((_, _, number, _), *_) = leader.repeats()["confirm"]
    assert answers(confirm(leader, number, ballot)) == [("t", "")]


# ------------------------------------------------------------------ the state


def test_a_replica_goes_on_where_it_was_after_a_crash() -> None:
    """The command `a` is in the log twice. A leader would answer it again, and not propose it."""
    node = having(batch("a", "b"), NO_OP)
    node.hears("entry", (4, batch("d")))
    node.write()
    node.restart()
    assert node.beat()["progress"] == [(to, B, 3) for to in FIVE if to != B]
    assert node.hears("fetch", (C, 1)) == {"entry": [(C, 1, batch("a", "b")), (C, 2, NO_OP)]}
    assert node.hears("entry", (3, batch("a", "c"))) == {}
    assert value(node) == "abcd"
    assert request(node, "a")["reply"] == [(CLIENT, CLIENT, ord("a"), 1, True, "a")]


def test_empty_slots_hold_nothing_up() -> None:
    assert value(having(NO_OP, NO_OP, batch("a"))) == "a"


def test_a_replica_asks_for_entries_only_whom_it_knows_to_be_ahead() -> None:
    node = having(batch("a"))
    assert node.hears("progress", (C, 1), (D, 2), (E, 3)) == {"fetch": [(E, B, 2)]}
    strangers = [("spare-0", 1), ("spare-1", 2)]
    assert node.hears("progress", *strangers) == {"progress": [("spare-0", B, 2)]}


def deleted_below(node: Scripted) -> int:
    """Return the first slot that a replica still has. It knows all votes from there on."""
    first = min(slot for slot in range(1, 9) if node.hears("fetch", (E, slot))["entry"])
    assert promised(node.hears("prepare", (HIGH, C, first - 1))) == {} or first == 1
    assert promised(node.hears("prepare", (HIGH, C, first))).keys() == {0, *range(first, 6)}
    assert node.hears("fetch", (E, first))["entry"] == [(E, n, NO_OP) for n in range(first, 6)]
    return first


def after_five_slots() -> Scripted:
    node = replica()
    node.hears("accept", *[(LOW, A, slot, NO_OP) for slot in range(1, 6)])
    node.hears("decide", *[(LOW, slot) for slot in range(1, 6)])
    return node


def test_a_replica_keeps_what_any_live_member_may_need() -> None:
    node = after_five_slots()
    node.hears("progress", (A, 6), (C, 6), (D, 4), ("spare-0", 1))
    node.beat(FIVE, 2)
    assert deleted_below(node) == 1  # nothing is known of E
    node.hears("progress", (E, 2), (E, 3))
    node.beat(FIVE, 2)
    assert deleted_below(node) == 2
    node.hears("needs", ("spare-0", 3))
    node.beat(FIVE[:4], SILENCE + 2)
    assert deleted_below(node) == 3
    node.hears("needs", ("spare-0", 5))
    node.beat(FIVE[:4], 2)
    node.write()
    node.restart()
    assert deleted_below(node) == 4
    node.hears("entry", (3, NO_OP))
    assert [row[0] for row in node.rows("log")] == [4, 5]
    assert [row[0] for row in node.rows("vote")] == [0, 4, 5]
    late = node.hears("accept", (HIGH, C, 3, batch("x")), (HIGH, C, 4, NO_OP))
    assert late["voted"] == [(C, HIGH, 4, B)]


def test_a_leader_gives_a_snapshot_itself_once_a_crash_has_set_its_helper_back() -> None:
    """The last report of B counts, and not the highest one. Otherwise E would wait for ever."""
    leader = elected()
    leader.hears("entry", *[(slot, NO_OP) for slot in range(1, 6)])
    leader.hears("progress", *[(other, 6) for other in FIVE[1:]])
    leader.beat(FIVE, 2)
    leader.hears("progress", *[(other, 3) for other in (C, D, E)])
    assert leader.hears("fetch", (E, 3)) == {}
    leader.hears("progress", (B, 3))
    assert [to for to, *_ in leader.hears("fetch", (E, 3))["offer"]] == [E]


def test_a_member_that_never_reports_holds_the_log_back_until_it_is_suspected() -> None:
    node = after_five_slots()
    node.hears("progress", (A, 4), (C, 4))
    node.beat((A, C, D), SILENCE + 2)
    assert deleted_below(node) == 1
    node.beat((A, C), SILENCE + 2)
    assert deleted_below(node) == 4


def test_a_replica_that_has_left_holds_nothing_back() -> None:
    node = after_five_slots()
    node.hears("progress", (E, 1))
    node.hears("entry", (6, change(MEMBERS[:4])))
    node.hears("progress", *[(other, 7) for other in FIVE[:4]])
    node.beat(FIVE, 3)
    assert node.keeps("log") == []


def test_a_replica_keeps_what_it_has_not_applied_itself() -> None:
    node = replica()
    node.hears("accept", (LOW, A, 1, batch("a")))
    node.hears("progress", *[(other, 9) for other in FIVE if other != B])
    node.beat(FIVE, 2)
    assert 1 in promised(node.hears("prepare", (HIGH, C, 1)))
