"""Paxos, one node at a time: what it answers to late, repeated and crossing messages.

There are five nodes. With three, a leader and any one answer are a majority.
"""

import pytest

from bloomish.programs.paxos import NEVER, Node
from bloomish.programs.protocols.failure_detector import FIRST_PATIENCE
from tests.programs.scripted import Row, Said, Scripted

A, B, C, D, E = FIVE = tuple(f"node-{number}" for number in range(5))
LOW, HIGH = (1, A), (2, C)
NO_VOTE = (NEVER, "")


def node(name: str = B, nodes: tuple[str, ...] = FIVE) -> Scripted:
    return Scripted(Node, name, {"node": nodes})


# ------------------------------------------------------------------ an acceptor


@pytest.mark.parametrize(
    ("channel", "row"),
    [("prepare", ("x", HIGH, C)), ("accept", ("x", HIGH, C, "h")), ("overtaken", ("x", HIGH))],
)
def test_who_has_heard_of_a_ballot_refuses_lower_ones_after_a_crash(channel: str, row: Row) -> None:
    acceptor = node()
    acceptor.hears(channel, row)
    acceptor.restart()
    refused = {"overtaken": [(A, "x", HIGH)]}
    assert acceptor.hears("prepare", ("x", LOW, A)) == refused
    assert acceptor.hears("accept", ("x", LOW, A, "l")) == refused
    vote = (HIGH, "h") if channel == "accept" else NO_VOTE
    assert acceptor.hears("prepare", ("x", HIGH, C)) == {"promise": [(C, "x", HIGH, B, vote)]}
    assert acceptor.hears("prepare", ("y", LOW, A)) == {"promise": [(A, "y", LOW, B, NO_VOTE)]}


def test_of_two_ballots_in_one_tick_only_the_higher_one_gets_an_answer() -> None:
    said = node().gets("accept", ("x", LOW, A, "l")).hears("prepare", ("x", HIGH, C))
    assert (said["voted"], said["promise"]) == ([], [(C, "x", HIGH, B, NO_VOTE)])


def test_a_promise_has_the_last_vote_even_after_a_crash() -> None:
    acceptor = node()
    for ballot, word in ((LOW, "z"), (HIGH, "a")):
        said = acceptor.hears("accept", ("x", ballot, ballot[1], word))
        assert said == {"voted": [(ballot[1], "x", ballot, word, B)]}
        acceptor.restart()
    said = acceptor.hears("prepare", ("x", (3, D), D))
    assert said == {"promise": [(D, "x", (3, D), B, (HIGH, "a"))]}


# ------------------------------------------------------------------ a proposer


def to_all(channel: str, *row: object) -> Said:
    return {channel: [(to, "x", *row) for to in FIVE]}


def preparing() -> Scripted:
    """Return a leader that has only its own promise."""
    leader = node(A)
    said = leader.hears("propose", ("x", "own"), ("x", "too"))
    assert said["prepare"] == to_all("prepare", LOW, A)["prepare"]
    assert said["accept"] == said["forward"] == []
    return leader


def proposed(said: Said, ballot: Row = LOW) -> list[str]:
    """Return the values that all nodes should vote for in this ballot."""
    values = sorted({value for *_, value in said["accept"]})
    assert said["accept"] == [(to, "x", ballot, A, value) for to in FIVE for value in values]
    return values


def promise(leader: Scripted, ballot: Row, acceptor: str, vote: Row = NO_VOTE) -> list[str]:
    return proposed(leader.hears("promise", ("x", ballot, acceptor, vote)), ballot)


def test_a_leader_proposes_its_own_value_when_a_majority_has_not_voted() -> None:
    leader = preparing()
    assert promise(leader, LOW, B) == promise(leader, LOW, B) == []
    assert promise(leader, LOW, C) == ["own"]


def test_a_leader_that_was_overtaken_proposes_the_highest_vote_of_a_new_majority() -> None:
    leader, ballot = preparing(), (3, A)
    promise(leader, LOW, B)
    said = leader.hears("overtaken", ("x", HIGH))
    assert said["prepare"] == to_all("prepare", ballot, A)["prepare"]
    assert promise(leader, LOW, C) == promise(leader, ballot, D, ((1, D), "z")) == []
    assert promise(leader, ballot, E, (HIGH, "y")) == ["y"]
    assert promise(leader, ballot, B, ((2, D), "later")) == []
    assert proposed(leader.repeats(), ballot) == ["y"]


def test_a_ballot_has_one_value_even_after_a_crash() -> None:
    leader = preparing()
    promise(leader, LOW, B)
    promise(leader, LOW, C)
    assert proposed(leader.hears("forward", ("x", "another"))) == []
    assert proposed(leader.restart()) == ["own"]
    assert promise(leader, LOW, B) == promise(leader, LOW, C) == promise(leader, LOW, D) == []


def test_a_leader_promises_its_ballot_before_anybody_hears_of_it() -> None:
    leader = node(A).gets("propose", ("x", "own")).tick().tick()
    assert leader.rows("promised") == leader.rows("attempt") == [("x", LOW)]


def test_a_value_goes_to_each_leader_until_there_is_a_decision() -> None:
    follower = node(C)
    forward = {"forward": [(A, "x", "own")]}
    assert follower.hears("propose", ("x", "own")) == follower.restart() == forward
    follower.beat(alive=[B], times=FIRST_PATIENCE + 1)
    assert follower.repeats() == {"forward": [(B, "x", "own")]}
    follower.hears("inform", ("x", "other", B))
    assert follower.repeats() == {}


def test_who_leads_no_longer_stops_proposing() -> None:
    for promises in ([], [C, D]):
        leader = node()
        leader.beat(times=FIRST_PATIENCE + 1)
        assert leader.hears("forward", ("x", "v"))["prepare"] != []
        leader.hears("promise", *[("x", (1, B), one, NO_VOTE) for one in promises])
        assert leader.beat(alive=[A])["heartbeat"] == [(to, B) for to in (A, C, D, E)]
        leader.hears("overtaken", ("x", HIGH))
        assert leader.repeats() == {"forward": [(A, "x", "v")]}
        assert leader.rows("attempt") == [("x", (1, B))]


# ------------------------------------------------------------------ a learner

CHOSEN = {"chosen": [("x", "v")]}


def test_more_than_half_of_the_votes_of_one_ballot_decide_for_ever() -> None:
    learner = node(nodes=FIVE[:4])
    for ballot, voter in ((LOW, A), (LOW, A), (HIGH, C), (LOW, D)):
        assert learner.hears("voted", ("x", ballot, "v", voter)) == {}
    told = CHOSEN | {"inform": [(A, "x", "v", B)]}
    assert learner.hears("voted", ("x", LOW, "v", C)) == learner.restart() == told
    assert learner.hears("informed", ("x", A)) == learner.repeats() == {}


def test_who_is_told_the_decision_confirms_it_each_time() -> None:
    learner, confirmed = node(), {"informed": [(A, "x", B)]}
    assert learner.hears("inform", ("x", "v", A)) == CHOSEN | confirmed
    assert learner.hears("inform", ("x", "v", A)) == confirmed
    assert learner.repeats() == {}


def test_a_leader_tells_the_decision_until_all_know_it_and_proposes_no_more() -> None:
    leader = preparing()
    promise(leader, LOW, B)
    promise(leader, LOW, C)
    assert leader.hears("voted", ("x", LOW, "own", B)) == {}
    assert leader.hears("voted", ("x", LOW, "own", C))["chosen"] == [("x", "own")]
    leader.hears("informed", ("x", B), ("x", C))
    assert leader.repeats() == {"inform": [(to, "x", "own", A) for to in (D, E)]}
