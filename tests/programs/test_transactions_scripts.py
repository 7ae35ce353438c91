"""Transactions, one node at a time: what it answers to late, repeated and crossing messages."""

import pytest

from bloomish import Address, Any, input, output, table, variables
from bloomish.programs.protocols.transactions import (
    HELD,
    NO_REASON,
    Coordinator,
    Participant,
    Submitter,
    Ticket,
)
from tests.programs.scripted import Row, Said, Scripted

BOSS, A, B = KEEPERS = ("keeper-0", "keeper-1", "keeper-2")
ROSTERS = {"keeper": KEEPERS}
TELLER, OTHER = "teller-0", "teller-1"
T1, T2, T3 = (1, 1), (1, 2), (1, 3)
node, part, tag, ticket = variables("node part tag ticket")

# ------------------------------------------------------------------ a submitter


class Teller(Submitter):
    """Submits transactions whose only part is their tag."""

    once = input(tag=str)
    want = input(tag=str)
    drop = input(tag=str)
    wanted = table(tag=str, durable=True)

    wanted(tag) <= want(tag)
    wanted(tag) <- drop(tag)  # fmt: skip
    Submitter.submit(tag, (tag,)) <= once(tag)
    Submitter.keep(tag, (tag,)) <= wanted(tag)


def begins(*rows: tuple[int, int, str]) -> Said:
    return {"begin": [(BOSS, TELLER, number, -low, (word,)) for number, low, word in rows]}


def aborted(word: str, reason: str) -> Said:
    return {"outcome": [(word, False)], "aborted": [(word, reason)]}


def test_a_submitter_shows_the_reason_for_an_abort_once() -> None:
    teller = Scripted(Teller, TELLER, ROSTERS)
    teller.hears("once", ("a",))
    assert teller.hears("abort", (1, "too little")) == aborted("a", "too little")
    assert teller.hears("abort", (1, "too little")) == teller.restart() == {}


def test_a_submitter_repeats_a_transaction_until_it_has_one_outcome() -> None:
    teller = Scripted(Teller, TELLER, ROSTERS)
    assert teller.hears("once", ("a",), ("b",)) == begins((1, 1, "a"), (2, 1, "b"))
    assert teller.restart() == teller.repeats() == begins((1, 1, "a"), (2, 1, "b"))
    assert teller.hears("result", (2, False)) == aborted("b", NO_REASON)
    assert teller.hears("result", (2, False)) == teller.hears("abort", (2, "late")) == {}
    assert teller.restart() == begins((1, 1, "a"))


def test_a_submitter_uses_no_number_twice_and_names_the_least_open_one() -> None:
    teller = Scripted(Teller, TELLER, ROSTERS)
    teller.hears("once", ("a",), ("b",), ("c",))
    teller.hears("result", (1, True))
    assert teller.hears("once", ("a",)) == begins((4, 2, "a"))
    teller.hears("result", (2, True), (3, True), (4, True))
    assert teller.restart() == {}
    assert teller.hears("once", ("a",)) == begins((5, 5, "a"))


def test_only_the_oldest_transaction_stops_waiting_at_a_gap() -> None:
    teller = Scripted(Teller, TELLER, ROSTERS)
    teller.hears("once", ("a",), ("b",))
    assert teller.hears("gap", (2,)) == {}
    teller.hears("result", (1, True))
    assert teller.hears("gap", (2,)) == {"begin": [(BOSS, TELLER, 2, 2, ("b",))]}


def test_what_is_kept_is_one_transaction_until_it_is_dropped() -> None:
    teller = Scripted(Teller, TELLER, ROSTERS)
    assert teller.hears("want", ("a",)) == teller.restart() == begins((1, 1, "a"))
    assert teller.hears("result", (1, True)) == {"outcome": [("a", True)]}
    assert teller.restart() == teller.hears("drop", ("a",)) == {}
    assert teller.hears("want", ("a",)) == begins((2, 2, "a"))


# ------------------------------------------------------------------ the coordinator


def at(keeper: str, key: str = "k") -> Row:
    return (keeper, "entry", (), key)


BOTH = (at(A), at(B))
TABLES = ("queue", "yes", "telling", "acked")


def begin(
    coordinator: Scripted, number: int = 1, parts: Row = BOTH, low: int = 1, by: str = TELLER
) -> Said:
    return coordinator.hears("begin", (by, number, low, parts))


def prepares(ticket: Row, low: Row = T1, parts: Row = BOTH) -> Said:
    return {"prepare": [(part[0], BOSS, ticket, low, (part,)) for part in parts]}


def decisions(commit: bool, *keepers: str, ticket: Row = T1) -> Said:
    return {"decision": [(keeper, BOSS, ticket, commit) for keeper in keepers]}


def result(commit: bool, number: int = 1) -> Said:
    return {"result": [(TELLER, number, commit)]}


def abort(reason: str = NO_REASON, number: int = 1) -> Said:
    return {"abort": [(TELLER, number, reason)]}


def lacking_one_vote() -> Scripted:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    assert begin(coordinator) == prepares(T1)
    for _ in range(2):
        assert coordinator.hears("vote", (A, T1, True)) == {}
    return coordinator


def committed() -> Scripted:
    coordinator = lacking_one_vote()
    assert coordinator.hears("vote", (B, T1, True)) == result(True) | decisions(True, A, B)
    return coordinator


def ended(commit: bool) -> Scripted:
    coordinator = committed() if commit else lacking_one_vote()
    if commit:
        assert coordinator.hears("ack", (A, T1), (B, T1)) == {}
    else:
        assert coordinator.hears("vote", (B, T1, False)) == abort()
    return coordinator


def test_a_commit_outlives_a_crash_and_is_told_until_all_have_acknowledged_it() -> None:
    coordinator = committed()
    assert coordinator.restart() == decisions(True, A, B)
    assert coordinator.hears("vote", (B, T1, True)) == {}
    assert coordinator.hears("ack", (A, T1)) == {}
    assert coordinator.repeats() == decisions(True, B)
    assert coordinator.hears("ack", (B, T1)) == coordinator.repeats() == {}
    assert coordinator.keeps(*TABLES) == []


def test_an_open_transaction_keeps_its_ticket_after_a_crash_and_new_ones_come_later() -> None:
    coordinator = lacking_one_vote()
    for life in (2, 3):
        assert coordinator.restart() == prepares(T1)
        assert begin(coordinator) == {}
        assert begin(coordinator, life, (at("nobody"),))["prepare"][0][2] == (life, 1)
    assert coordinator.hears("vote", (A, T1, True), (B, T1, True))["result"] == [(TELLER, 1, True)]


def test_a_submission_in_the_first_tick_gets_no_ticket_of_the_last_life() -> None:
    coordinator = ended(True)
    assert coordinator.crash().hears("begin", (TELLER, 2, 1, BOTH)) == {}
    assert begin(coordinator, 2) == prepares((2, 1), low=(2, 1))


@pytest.mark.parametrize("commit", [False, True])
def test_a_repeated_submission_gets_the_same_answer_until_the_submitter_has_it(
    commit: bool,
) -> None:
    coordinator = ended(commit)
    assert coordinator.keeps(*TABLES) == []
    assert coordinator.restart() == {}
    for _ in range(2):
        assert begin(coordinator) == result(commit) | ({} if commit else abort())
    assert begin(coordinator, 2, (), low=2) == result(True, 2)
    assert coordinator.rows("answered") == [(TELLER, 2, True)]
    assert coordinator.restart() == begin(coordinator) == {}
    assert begin(coordinator, by=OTHER) == prepares((3, 1), low=(3, 1))


def test_who_said_yes_to_an_aborted_transaction_is_told_so() -> None:
    coordinator = ended(False)
    assert coordinator.hears("vote", (A, T1, True)) == decisions(False, A)
    assert coordinator.hears("vote", (B, T1, False)) == {}


def test_an_abort_waits_for_its_reason_and_keeps_it_through_a_crash() -> None:
    coordinator = lacking_one_vote()
    assert coordinator.hears("vote", (BOSS, T1, False)) == {}
    assert coordinator.hears("objection", (T1, "too little")) == abort("too little")
    assert coordinator.restart() == {}
    assert begin(coordinator, low=-1) == abort("too little")
    begin(coordinator, 2, (), low=2)
    assert coordinator.rows("reasons") == []


def test_a_part_for_a_stranger_aborts_the_transaction() -> None:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    said = begin(coordinator, parts=(at(A), at("nobody")))
    assert said["abort"] == [(TELLER, 1, "a part is for a node that does not read it")]
    assert coordinator.repeats() == {}


def test_a_rival_waits_until_all_have_acknowledged_the_commit_before_it() -> None:
    coordinator, rival = lacking_one_vote(), (at(A),)
    assert begin(coordinator, 2, rival) == {}
    assert coordinator.hears("vote", (B, T1, True)) == result(True) | decisions(True, A, B)
    assert coordinator.restart() == decisions(True, A, B)
    assert coordinator.hears("ack", (B, T1)) == {}
    assert coordinator.hears("ack", (A, T1)) == prepares(T2, parts=rival)


def test_a_commit_that_is_not_known_to_all_is_not_called_closed() -> None:
    """A participant would otherwise forget the parts before it has delivered them."""
    coordinator, parts = committed(), (at(A, "other"),)
    assert begin(coordinator, 2, parts) == prepares(T2, T1, parts)
    coordinator.hears("ack", (A, T1), (B, T1))
    assert begin(coordinator, 3, (at(B),)) == prepares(T3, T2, (at(B),))


def test_each_transaction_has_its_own_ticket_votes_and_acknowledgements() -> None:
    coordinator = committed()
    second, third = (at(A, "x"), at(B, "x")), (at(A, "y"), at(B, "y"))
    coordinator.hears("begin", (TELLER, 2, 1, second), (TELLER, 3, 1, third))
    assert coordinator.hears("vote", (A, T2, True), (B, T3, True)) == {}
    assert coordinator.hears("vote", (A, T3, False)) == abort(number=3)
    said = coordinator.hears("vote", (B, T2, True))
    assert said == result(True, 2) | decisions(True, A, B, ticket=T2)
    coordinator.hears("ack", (A, T2), (B, T2))
    assert coordinator.repeats() == decisions(True, A, B)
    assert begin(coordinator, 4, third) == prepares((1, 4), T1, third)


def numbers_by_ticket(coordinator: Scripted) -> list[int]:
    return [number for _, _, _, number, _ in sorted(coordinator.rows("queue"))]


def test_one_submitters_transactions_get_their_tickets_in_order() -> None:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    assert begin(coordinator, 4, low=-1) == begin(coordinator, 2, low=-1) == {}
    assert begin(coordinator, 1, low=-1) == prepares(T1)
    assert numbers_by_ticket(coordinator) == [1, 2]
    begin(coordinator, 3, low=-1)
    assert numbers_by_ticket(coordinator) == [1, 2, 3, 4] and coordinator.keeps("held") == []


def test_a_submitter_hears_of_a_gap_when_it_repeats_the_transaction_after_it() -> None:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    assert begin(coordinator, 7, low=-1) == begin(coordinator, 8, low=-1) == {}
    assert begin(coordinator, 7, low=-1) == {"gap": [(TELLER, 7)]}
    assert begin(coordinator, 7, low=7) == prepares(T1)
    assert numbers_by_ticket(coordinator) == [7, 8]


def test_a_submitter_of_release_0_11_does_not_wait_at_a_gap() -> None:
    assert begin(Scripted(Coordinator, BOSS, ROSTERS), 7, low=1) == prepares(T1)


def test_what_is_held_for_one_submitter_is_bounded() -> None:
    coordinator = Scripted(Coordinator, BOSS, ROSTERS)
    coordinator.hears("begin", *[(TELLER, number, -1, BOTH) for number in range(5, HELD + 50)])
    assert [number for _, number, _ in coordinator.rows("held")] == [*range(5, HELD + 5)]


# ------------------------------------------------------------------ a participant


class Voter(Participant):
    """Can do the parts that it was allowed since its start."""

    allow = input(part=Any)
    forbid = input(ticket=Ticket)
    suspect = input(node=Address)
    crowd = input(ticket=Ticket)
    allowed = table(part=Any)
    done = output(part=Any)
    refused = output(part=Any)

    allowed(part) <= allow(part)
    Participant.can(ticket, part) <= Participant.ask(ticket, part) & allowed(part)
    Participant.veto(ticket) <= forbid(ticket)
    Participant.crowded(ticket) <= crowd(ticket)
    Participant.passes(ticket, part) <= Participant.turn(ticket, part) & allowed(part)
    Participant.suspected(node) <= suspect(node)
    done(part) <= Participant.deliver(ticket, part)
    refused(part) <= Participant.declined(ticket, part)


P, Q = at(A, "p"), at(A, "q")


def vote(yes: bool, ticket: Row = T1) -> Said:
    return {"vote": [(BOSS, A, ticket, yes)]}


def no(reason: str, ticket: Row = T1) -> Said:
    return {"vote": [(BOSS, BOSS, ticket, False)], "objection": [(BOSS, ticket, reason)]}


NO_EFFECT, FAILS = "entry has no effect", "a tick would fail"


def ask(voter: Scripted, ticket: Row = T1, low: Row = T1) -> Said:
    return voter.hears("prepare", (BOSS, ticket, low, (P, Q)))


def willing(voter: Scripted | None = None) -> Scripted:
    return (voter or Scripted(Voter, A, ROSTERS)).gets("allow", (P,), (Q,))


def in_doubt() -> Scripted:
    voter = willing()
    assert ask(voter) == vote(True)
    return voter


ACK = {"ack": [(BOSS, A, T1)]}
DONE = {"done": [(P,), (Q,)]}


def test_a_yes_stands_after_a_crash_though_the_parts_are_no_longer_possible() -> None:
    voter = in_doubt()
    assert voter.restart() == vote(True)
    assert ask(voter.gets("forbid", (T1,))) == {}
    assert voter.repeats() == vote(True)
    assert voter.hears("decision", (BOSS, T1, True)) == ACK | DONE


def test_a_no_stands_after_a_crash_though_the_parts_have_become_possible() -> None:
    voter = Scripted(Voter, A, ROSTERS).gets("allow", (P,))
    assert ask(voter) == no(NO_EFFECT) | {"refused": [(Q,)]}
    assert voter.restart() == {}
    assert ask(voter) == ask(willing(voter)) == no(NO_EFFECT)
    assert voter.repeats() == {}


def test_a_veto_counts_only_while_its_transaction_is_asked_for() -> None:
    assert ask(willing().gets("forbid", (T1,))) == no("two parts need one row")
    voter = willing()
    assert ask(voter.gets("forbid", (T2,))) == vote(True)
    assert ask(voter, T2) == vote(True, T2)


def test_a_request_without_parts_gets_a_no_that_stands() -> None:
    voter = willing()
    assert voter.hears("prepare", (BOSS, T1, T1, ())) == no(FAILS)
    assert ask(voter) == no(FAILS)
    both = (BOSS, T2, T1, ()), (BOSS, T2, T1, (P, Q))
    assert voter.hears("prepare", *both) == no(FAILS, T2)
    assert voter.rows("prepared") == []


def test_a_late_request_declines_nothing_while_a_later_ticket_has_its_lock() -> None:
    voter = Scripted(Voter, A, ROSTERS).gets("allow", (P,))
    assert voter.hears("prepare", (BOSS, T3, T1, (P,))) == vote(True, T3)
    assert ask(voter) == no(NO_REASON)
    assert voter.hears("prepare", (BOSS, T2, T1, (Q,))) == no(NO_EFFECT, T2) | {"refused": [(Q,)]}


def test_a_commit_is_delivered_once() -> None:
    """The coordinator forgets it. Then it answers a late vote with an abort."""
    voter = in_doubt()
    assert voter.hears("decision", (BOSS, T1, True)) == ACK | DONE
    assert voter.restart() == {}
    assert voter.hears("decision", (BOSS, T1, True)) == ACK
    assert voter.hears("decision", (BOSS, T1, False)) == {}
    assert ask(willing(voter)) == voter.repeats() == {}


def test_crowded_parts_take_turns_and_a_crash_repeats_none() -> None:
    voter = willing()
    to_itself = {"prepare": [(A, BOSS, T1, T1, (P, Q))] * 2}
    assert ask(voter.gets("crowd", (T1,))) == to_itself | vote(True)
    voter.gets("decision", (BOSS, T1, True)).tick()  # the turn of P
    assert voter.restart() == vote(True)
    assert voter.hears("decision", (BOSS, T1, True)) == ACK | {"done": [(Q,)]}
    assert voter.hears("decision", (BOSS, T1, True)) == ACK


def test_an_abort_delivers_nothing_and_ends_the_doubt() -> None:
    voter = in_doubt()
    assert voter.hears("suspect", (B,)) == {}
    assert voter.hears("suspect", (BOSS,)) == {"blocked": [(T1, BOSS)]}
    assert voter.hears("decision", (BOSS, T1, False)) == voter.repeats() == {}
    assert voter.hears("suspect", (BOSS,)) == {}


def test_a_participant_forgets_closed_tickets_and_never_votes_on_them_again() -> None:
    voter = in_doubt()
    voter.hears("decision", (BOSS, T1, True))
    assert ask(voter, T2) == vote(True, T2)
    assert voter.hears("decision", (BOSS, T2, True))["done"] == DONE["done"]
    assert ask(voter, T3, low=T2) == vote(True, T3)
    assert [row[0] for row in voter.rows("prepared")] == [T2, T3]
    assert voter.rows("settled") == [(T2, True)]
    assert voter.restart() == vote(True, T3)
    assert ask(willing(voter)) == {}
