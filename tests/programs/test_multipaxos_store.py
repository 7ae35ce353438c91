"""The store on top of Multi-Paxos: clients, sessions and keys do not disturb each other."""

from itertools import product
from random import Random

from bloomish.programs import multipaxos
from bloomish.programs.multipaxos import SWEEP, Client
from tests.programs.scripted import Row, Scripted
from tests.programs.test_multipaxos_scripts import (
    CLIENT,
    ROSTERS,
    A,
    B,
    batch,
    call,
    confirm,
    elected,
    having,
    proposed,
    replica,
    request,
    value,
    vote_for,
)

OTHER = "client-1"
SESSIONS = tuple(product((CLIENT, OTHER), (1, 2)))


def test_what_each_operation_does_and_answers() -> None:
    leader = elected()
    steps = [
        ("cas", "x", "y", False, ""),
        ("put", "x", "", True, "x"),
        ("cas", "y", "z", False, "x"),
        ("cas", "x", "y", True, "y"),
        ("append", "z", "", True, "yz"),
    ]
    for number, (op, a, b, *answer) in enumerate(steps, 1):
        leader.hears("request", (CLIENT, 7, number, op, "k", a, b, CLIENT))
        assert vote_for(leader, number)["reply"] == [(CLIENT, CLIENT, 7, number, *answer)]


def test_a_command_that_its_session_has_left_behind_has_no_effect() -> None:
    leader = elected()
    leader.hears("request", (*call("a", 2), CLIENT))
    vote_for(leader, 1)
    assert request(leader, "a") == {}
    leader.hears("entry", (2, batch("a")))
    assert value(leader) == "a"


def execute(state: dict[str, str], command: Row) -> Row:
    """Apply a command to a dictionary, and return the reply that its client should get."""
    client, session, number, op, key, a, b = command
    old = state.get(key, "")
    ok = op != "cas" or old == a
    if ok:
        state[key] = {"put": a, "append": old + a, "cas": b}[op]
    return (client, client, session, number, ok, state.get(key, ""))


def test_commands_that_share_a_batch_are_answered_as_by_a_dictionary() -> None:
    """With the new commands, the last one of each session arrives again."""
    leader, random = elected(), Random(1)
    state: dict[str, str] = {}
    last: dict[Row, Row] = {}
    replies: dict[Row, Row] = {}
    for slot in range(1, 41):
        new = {}
        for who in random.sample(SESSIONS, 3):
            number = last[who][2] + 1 if who in last else 1
            op, key = random.choice(("put", "append", "cas")), f"{slot // 2 + random.randrange(3)}"
            new[who] = (*who, number, op, key, *random.sample(("", "x", "y"), 2))
        said = leader.hears("request", *[(*one, B) for one in (*last.values(), *new.values())])
        assert sorted(said["reply"]) == sorted(replies.values())
        _, turns = proposed(said)[slot]
        commands = [command for _, turn in turns for command in turn]
        assert sorted(commands) == sorted(new.values())
        expected = {command[:2]: execute(state, command) for command in commands}
        assert sorted(vote_for(leader, slot)["reply"]) == sorted(expected.values())
        assert dict(leader.rows("store")) == state
        last |= new
        replies |= expected


def test_a_repeated_command_is_answered_to_its_own_client_only() -> None:
    leader = elected()
    mine, other = ((client, 1, 1, "put", "k", client, "", B) for client in (CLIENT, OTHER))
    leader.hears("request", mine, other)
    vote_for(leader, 1)
    assert leader.hears("request", mine) == {"reply": [(CLIENT, CLIENT, 1, 1, True, CLIENT)]}


def test_a_command_that_is_in_the_log_twice_leaves_the_rest_of_its_turn_alone() -> None:
    twice, once = (CLIENT, 1, 1, "append", "j", "a", ""), (OTHER, 1, 1, "append", "k", "b", "")
    node = having((1, ((0, (twice,)),)), (1, ((0, (twice, once)),)))
    assert dict(node.rows("store")) == {"j": "a", "k": "b"}


def test_commands_on_different_keys_share_a_turn_unless_they_share_a_session() -> None:
    first, second = ((CLIENT, 1, number, "put", f"{number}", "v", "") for number in (1, 2))
    other = (OTHER, 1, 1, "put", "k", "v", "")
    said = elected().hears("request", *[(*one, B) for one in (first, second, other)])
    assert proposed(said) == {1: (2, ((0, (first, other)), (1, (second,))))}


def test_a_read_gets_the_value_of_its_key_on_the_way_that_it_came() -> None:
    leader = elected()
    leader.hears("request", *[(CLIENT, ord(key), 1, "put", key, key * 2, "", B) for key in "jk"])
    vote_for(leader, 1)
    leader.hears("request", *[(OTHER, ord(key), 1, "get", key, "", "", B) for key in "ijk"])
    values = {"i": "", "j": "jj", "k": "kk"}
    answers = [(OTHER, ord(key), 1, True, values[key]) for key in "ijk"]
    assert sorted(confirm(leader, 1)["reply"]) == [(B, *one) for one in answers]
    assert sorted(replica(B).hears("reply", *answers)["reply"]) == [(OTHER, *a) for a in answers]


def test_a_client_sends_one_call_of_a_session_at_a_time_and_takes_one_answer() -> None:
    client = Scripted(Client, CLIENT, ROSTERS)
    calls = [(7, number, "put", "k", "v", "") for number in (1, 2)]
    first, second = ([(A, CLIENT, *one, CLIENT)] for one in calls)
    assert client.hears("invoke", *calls) == {"request": first}
    assert client.hears("reply", (CLIENT, 8, 1, True, "v")) == {}
    reply = (CLIENT, 7, 1, True, "v")
    assert client.hears("reply", reply) == {"answer": [reply[1:]], "request": second}
    assert client.hears("reply", reply) == {}
    assert client.repeats() == {"request": second}


def test_each_session_of_a_client_has_its_own_turn() -> None:
    calls = [(session, number, "put", "k", "v", "") for session, number in ((7, 1), (7, 2), (8, 2))]
    said = Scripted(Client, CLIENT, ROSTERS).hears("invoke", *calls)
    assert sorted(said["request"]) == [(A, CLIENT, *one, CLIENT) for one in (calls[0], calls[2])]


def test_the_least_sessions_of_a_client_expire_and_none_of_their_commands_runs_again(
    monkeypatch,
) -> None:
    monkeypatch.setattr(multipaxos, "SESSIONS", 2)  # the rule still asks for more than 10,000
    calls = [(CLIENT, session, 1, "append", f"{session}", "a", "") for session in range(10_001)]
    others = [(OTHER, 0, number, "put", "k", "", "") for number in range(1, SWEEP)]
    rounds = [tuple(calls), *((one,) for one in others)]
    giver, taker = replica(), replica("replica-3")
    giver.hears("entry", (1, (SWEEP, tuple(enumerate(rounds)))))
    assert [row[:2] for row in giver.rows("sessions")] == [
        (CLIENT, 9_999), (CLIENT, 10_000), (OTHER, 0),
    ]  # fmt: skip
    taker.hears("offer", (A, reached := giver.hears("fetch", (A, 0))["offer"][0][2], 1))
    (saved,) = (row for *_, row in giver.rows("kept") if row[0] == "first_session")
    taker.hears("piece", (reached, 0, 0, saved, ""))
    for node, old in ((giver, [("0", "a")]), (taker, [])):
        assert node.hears("request", (*calls[0], A)) == {"too_old": [(CLIENT, 0, 1)]}
        node.hears("entry", (2, (1, ((0, (calls[0],)),))))
        assert [row for row in node.rows("store") if row[0] == "0"] == old

    client = Scripted(Client, CLIENT, ROSTERS)
    client.hears("invoke", calls[0][1:])
    assert client.hears("too_old", (0, 1)) == {"session_expired": [(0, 1)]}
    assert client.keeps("waiting") == []
