"""All replicas of a log hold the same values, and no promise is too large for a message."""

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloomish import Any, Program, _, each, input, output, scratch, variables
from bloomish.ir.sets import set_of
from bloomish.ir.value_order import order_key
from bloomish.notation.program import compile
from bloomish.programs.log.ordering import Replicated, ReplicatedPeer, Submitting
from bloomish.programs.log.packing import (
    MARK,
    PAGE,
    as_log_receives,
    end_of_vote_page,
    with_set_marks,
    without_set_marks,
)
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.reference.expressions import pack_value
from tests.programs import test_multipaxos_scripts as five
from tests.programs.log.test_replicated_scripts import FIRST, REPLICAS, A, B, C, elect
from tests.programs.planted import Bug, found, planted
from tests.programs.scripted import Scripted
from tests.programs.test_multipaxos import campaign
from tests.runtime.node.replica.test_snapshots import ROSTERS, Giver

x, y = variables("x y")
SETS = (frozenset({2, 1}), (frozenset(), MARK), (MARK, True, 1))
leaves = st.sampled_from([MARK, True, False, 1, 1.0, 2, "a", None])
values = st.recursive(
    leaves,
    lambda inner: st.one_of(st.lists(inner, max_size=3).map(make) for make in (tuple, set_of)),
    max_leaves=8,
)


class Packing(Program):
    given = input(value=Any)
    made = scratch(received=Any, marked=Any, back=Any, unmarked=Any)
    votes = input(votes=Any)
    end = scratch(slot=int)

    made(
        as_log_receives(x),
        with_set_marks(x),
        without_set_marks(with_set_marks(x)),
        without_set_marks(as_log_receives(x)),
    ) <= given(x)
    end(end_of_vote_page(x)) <= votes(x)


def derived(which, given, value, read):
    made = compile(Packing)
    node = make_evaluator(made.program, made.externals, which=which)
    node.insert(given, [(value,)])
    node.tick()
    (row,) = node.contents(read)
    return row


def sent(value):
    return msgpack.unpackb(pack_value(value), use_list=False)


@pytest.mark.slow
@given(values)
def test_a_value_arrives_as_the_functions_say(value):
    rows = [derived(which, "given", value, "made") for which in ("engine", "reference")]
    assert order_key(rows[0]) == order_key(rows[1])
    received, with_marks, back, _ = map(order_key, rows[0])
    assert received == order_key(sent(value))
    assert with_marks == order_key(sent(rows[0][1]))
    assert back == order_key(value)


@pytest.mark.parametrize("which", ["engine", "reference"])
@pytest.mark.parametrize(
    ("shares", "end"), [([], 0), ([2], 0), ([0.4, 0.4], 0), ([2, 0], 8), ([0.4, 0.4, 0.4, 0], 9)]
)
def test_a_page_has_the_votes_that_fit_and_at_least_one(which, shares, end):
    votes = ((0, ""), *((slot, "x" * int(PAGE * share)) for slot, share in enumerate(shares, 7)))
    assert derived(which, "votes", votes, "end") == (end,)


class Peer(ReplicatedPeer):
    say = input(command=Any)
    heard = output(command=Any)
    got = output(part=Any)

    Submitting.submit(x) <= say(x)
    heard(x) <= Replicated.deliver(_, x)
    Replicated.part(("state", SETS)) <= Replicated.copying(_)
    got(y) <= Replicated.installed(_, x) & each(y, x)


def peer(name):
    return Scripted(Peer, name, {"replica": REPLICAS})


@pytest.mark.slow
def test_a_leader_delivers_its_own_command_as_the_others_do():
    leader, follower = peer(A), peer(B)
    elect(leader)
    (_, *accept), _ = leader.hears("say", (SETS,))["accept"]
    follower.hears("log.accept", tuple(accept))
    heard = leader.hears("log.voted", (FIRST, 1, B))["heard"]
    assert heard == follower.hears("log.decide", (FIRST, 1))["heard"] != []


def test_a_leader_may_learn_its_own_command_from_two_ballots_at_once():
    leader, later = peer(A), (1, 2, B)
    elect(leader)
    (*_, slot, batch), _ = leader.hears("say", (SETS,))["accept"]
    leader.gets("log.accept", (later, B, slot, batch)).gets("log.decide", (later, slot))
    assert len(leader.hears("log.voted", (FIRST, slot, B))["heard"]) == 1


def test_a_snapshot_keeps_the_sets_in_a_column_of_any():
    giver, taker = peer(B), peer(C)
    giver.hears("log.entry", (1, (0, ())))
    ((_, *offer),) = giver.hears("log.fetch", (C, 0))["offer"]
    ((_, *more),) = taker.hears("log.offer", tuple(offer))["more"]
    pieces = giver.hears("log.more", tuple(more))["piece"]
    got = taker.hears("log.piece", *[piece[1:] for piece in pieces])["got"]
    assert (("state", SETS),) in got


@pytest.mark.slow
def test_a_node_marks_the_rows_of_its_copy_too():
    class Giving(five.Replica):
        five.Replica.part(("set", {x})) <= five.Replica.copying(_) & five.Replica.store(x, _)

    giver = Giver([], program=Giving)
    ((_to, reached, _rows),) = giver.hears("fetch", (ROSTERS["replica"][1], 1))["offer"]
    pieces = giver.hears("more", (ROSTERS["replica"][1], reached, 0))["piece"]
    assert ("set", frozenset({""})) in [without_set_marks(piece[3]) for piece in pieces]


@pytest.mark.slow
def test_a_new_leader_gets_votes_that_are_too_large_for_one_message():
    ballot = (1, 3, five.A)
    large = {n: (1, ((0, ((*five.call("x")[:5], f"{n}" * 9_000_000, ""),)),)) for n in (1, 2, 3)}
    acceptor, leader = five.replica(five.B), five.replica(five.A)
    for slot, batch in large.items():
        acceptor.hears("accept", (five.HIGH, five.C, slot, batch))
    said = leader.hears("overtaken", (five.HIGH,))
    leader.hears("promise", (ballot, five.C, (five.NO_VOTE,)))
    for first, kind in enumerate(("vote_page", "vote_page", "promise"), 1):
        assert said["accept"] == [] and (five.B, ballot, five.A, first) in said["prepare"]
        ((name, (row,)),) = acceptor.hears("prepare", (ballot, five.A, first)).items()
        assert name == kind and len(pack_value(row)) < FRAME_MAXIMUM
        said = leader.hears(kind, row[1:])
    assert five.proposed(said, ballot) == large
    assert leader.keeps("vote_pages_end", "promises") == []


SMALL = [
    ("end_of_vote_page(votes)", "one_vote(votes)"),
    (
        "NO_OP = ",
        "from bloomish import function\n@function\ndef one_vote(votes: Any) -> int:\n"
        "    return votes[2][0] if votes[2:] else 0\nNO_OP = ",
    ),
]
"""No bug: a leader then gets each vote in a page of its own."""


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(3), pytest.param(range(100), marks=pytest.mark.campaign)])
def test_small_pages_are_safe_under_faults(seeds, tmp_path):
    runs = campaign(
        planted(Bug("small pages", "log.paxos", SMALL, ""), "multipaxos:cluster", tmp_path)
    )
    assert [seed for seed in seeds if runs.broken(seed)] == []


@pytest.mark.slow
def test_these_runs_find_a_page_that_is_taken_for_a_promise(tmp_path):
    hasty = (
        "promises(ballot, set(), votes) <= MultiPaxos.vote_page(_, ballot, _,",
        "promises(ballot, {acceptor}, votes) <= MultiPaxos.vote_page(_, ballot, acceptor,",
    )
    bug = Bug("a page for a promise", "log.paxos", [*SMALL, hasty], "torn", seed=19)
    assert found(campaign(planted(bug, "multipaxos:cluster", tmp_path)), bug) is not None
