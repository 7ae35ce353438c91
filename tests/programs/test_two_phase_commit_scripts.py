"""Two-phase commit, one node at a time: what it answers to late, repeated and crossing messages."""

import pytest

from bloomish.programs.protocols.failure_detector import FIRST_PATIENCE
from bloomish.programs.two_phase_commit import Coordinator, Participant
from tests.programs.scripted import Row, Said, Scripted

A, B, C = PARTICIPANTS = ("participant-0", "participant-1", "participant-2")
BOSS = "coordinator-0"
ROSTERS = {"coordinator": (BOSS,), "participant": PARTICIPANTS}
TABLES = ("open", "yes", "committed", "acked")


def decisions(commit: bool, *participants: str) -> list[Row]:
    return [(one, "t", commit, BOSS) for one in participants]


def decided(commit: bool) -> Said:
    return {"decision": decisions(commit, A, B, C), "result": [("t", commit)]}


def lacking_one_vote() -> Scripted:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    assert coordinator.hears("begin", ("t",)) == {"prepare": [(p, "t", BOSS) for p in (A, B, C)]}
    for voter in (A, B, A):
        assert coordinator.hears("vote", ("t", voter, True)) == {}
    return coordinator


def committed() -> Scripted:
    coordinator = lacking_one_vote()
    assert coordinator.hears("vote", ("t", C, True)) == decided(True)
    return coordinator


def let_doubt(coordinator: Scripted, reason: str) -> Scripted:
    """Give the coordinator a reason to abort in its next tick."""
    if reason == "silence":
        coordinator.beat(times=FIRST_PATIENCE)
        return coordinator.gets("detector.beat", (1,)).tick()
    return coordinator.gets(reason, ("t", A, False) if reason == "vote" else ("t",))


@pytest.mark.parametrize("reason", ["vote", "give_up", "silence"])
def test_a_reason_to_abort_counts_only_before_the_last_yes(reason: str) -> None:
    before = let_doubt(lacking_one_vote(), reason)
    assert before.rest() == decided(False)
    assert before.hears("vote", ("t", C, True)) == {"decision": decisions(False, C)}
    assert before.keeps(*TABLES) == []
    together = let_doubt(lacking_one_vote(), reason)
    assert together.hears("vote", ("t", C, True)) == decided(True)
    assert let_doubt(committed(), reason).rest() == {}


def test_a_commit_outlives_a_crash_and_is_told_until_all_have_acknowledged_it() -> None:
    coordinator = committed()
    coordinator.hears("ack", ("t", A))
    assert coordinator.restart() == {"decision": decisions(True, A, B, C)}
    assert coordinator.hears("vote", ("t", C, True)) == {}
    assert coordinator.hears("begin", ("t",)) == {"result": [("t", True)]}
    for done, left in ((A, (B, C)), (B, (C,)), (C, ())):
        coordinator.hears("ack", ("t", done))
        assert coordinator.repeats()["decision"] == decisions(True, *left)
    coordinator.hears("ack", ("t", A))
    assert coordinator.keeps(*TABLES) == []


def test_a_vote_that_comes_twice_in_a_row_gives_one_result() -> None:
    coordinator = lacking_one_vote().gets("vote", ("t", C, True)).tick()
    assert coordinator.hears("vote", ("t", C, True))["result"] == []


def test_a_crash_aborts_what_was_open() -> None:
    """The votes of all participants come again, and now they are too late."""
    coordinator = lacking_one_vote()
    assert coordinator.restart() == {}
    votes = [("t", one, True) for one in PARTICIPANTS]
    assert coordinator.hears("vote", *votes) == {"decision": decisions(False, A, B, C)}


def test_each_transaction_has_its_own_votes_and_acknowledgements() -> None:
    coordinator = committed()
    coordinator.hears("begin", ("u",), ("v",))
    assert coordinator.hears("vote", ("u", A, True), ("u", B, True), ("v", C, True)) == {}
    assert coordinator.hears("give_up", ("v",))["result"] == [("v", False)]
    assert coordinator.hears("vote", ("u", C, True))["result"] == [("u", True)]
    coordinator.hears("ack", *[("u", one) for one in PARTICIPANTS])
    assert coordinator.repeats() == {"decision": decisions(True, A, B, C)}
    assert coordinator.rows("committed") == [("t",)]


# ------------------------------------------------------------------ a participant

YES, NO = {"vote": [(BOSS, "t", A, True)]}, {"vote": [(BOSS, "t", A, False)]}


def in_doubt() -> Scripted:
    participant = Scripted(Participant, A, ROSTERS)
    assert participant.hears("prepare", ("t", BOSS)) == YES
    return participant


def test_a_yes_stands_after_a_crash_and_after_a_late_veto() -> None:
    participant = in_doubt()
    assert participant.restart() == YES
    participant.hears("veto", ("t",))
    assert participant.hears("prepare", ("t", BOSS)) == {}
    assert participant.repeats() == YES
    assert participant.hears("decision", ("t", True, BOSS))["done"] == [("t", True)]


def test_a_veto_outlives_a_crash_and_is_told_whenever_the_question_comes() -> None:
    participant = Scripted(Participant, A, ROSTERS)
    assert participant.hears("veto", ("t",)) == participant.restart() == {}
    assert participant.hears("prepare", ("t", BOSS)) == {**NO, "done": [("t", False)]}
    assert participant.hears("prepare", ("t", BOSS)) == NO
    assert participant.repeats() == {}


def test_a_commit_is_final() -> None:
    """A coordinator of release 0.5 forgets it. Then it answers a late vote with an abort."""
    participant = in_doubt()
    acknowledged = {"ack": [(BOSS, "t", A)]}
    assert participant.hears("decision", ("t", True, BOSS)) == {
        **acknowledged,
        "done": [("t", True)],
    }
    assert participant.restart() == {"done": [("t", True)]}
    assert participant.hears("decision", ("t", True, BOSS)) == acknowledged
    assert participant.hears("decision", ("t", False, BOSS)) == {}
    assert participant.hears("prepare", ("t", BOSS)) == participant.repeats() == {}


@pytest.mark.parametrize("commit", [False, True])
def test_who_has_not_voted_takes_no_decision(commit: bool) -> None:
    assert in_doubt().hears("decision", ("u", commit, BOSS)) == {}


def test_only_who_is_in_doubt_and_hears_nothing_is_blocked() -> None:
    participant = in_doubt()
    participant.beat(alive=[BOSS], times=2 * FIRST_PATIENCE)
    assert participant.rows("blocked") == []
    participant.beat(times=2 * FIRST_PATIENCE)
    assert participant.rows("blocked") == [("t", BOSS)]
    assert participant.hears("decision", ("t", False, BOSS)) == {"done": [("t", False)]}
    assert participant.rows("blocked") == []
