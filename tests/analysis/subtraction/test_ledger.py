"""What a plan keeps by default, and what it asks."""

import json

import pytest

from bloomish import ProgramError, coordinate
from bloomish.analysis.report.plan_report import as_data, render
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, MessageFault, NodeFault
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated

pytestmark = pytest.mark.slow
ADDING = "value <= [(0, 0)]; value(k, n + v) <+- a(_, k, v) & value(k, n)"


def planned(text):
    return coordinate(Case("", text, {}).cluster())


def entries(made, subject, topic="channel"):
    found = (one for one in made.plan.ledger if (one.topic, one.subject) == (topic, subject))
    return [(one.mechanism, one.rule or one.exception or one.basis) for one in found]


def played(made, inserts, faults=(), seconds=8, rates=None, seed=0):
    world = World(simulated(made.deployed), seed, rates or FaultRates(), [*faults])
    for time, node, input, row in inserts:
        world.at(int(time * SECOND), world.insert, node, input, [row])
    world.run(seconds * SECOND)
    return world


COUNTER = f"""  server:
    {ADDING}
    answer(x, v, n + v) <~ a(_, k, v) & value(k, n) & clients(x)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    done(k, v) <= answer(_, k, v)
"""


def test_a_write_behind_a_queue_is_answered_once():
    made = planned(COUNTER)
    inserts = [(v / 10, "client-0", "put", (0, v)) for v in range(1, 9)]
    for seed in range(4):
        restart = NodeFault("restart", "server-0", (2 + seed) * SECOND // 10 + 900, SECOND)
        rates = FaultRates(loss=0.2, duplicate=0.2)
        world = played(made, inserts, [restart], seconds=30, rates=rates, seed=seed)
        assert world.outputs("client-0", "done") == [(v, v * (v + 1) // 2) for v in range(1, 9)]


@pytest.mark.parametrize(
    "receiver",
    [
        "result(k, v) <= a(_, k, v)",
        'kept = table(k=int, v=int); assume("copies", kept); kept(k, v) <+ a(_, k, v)',
        "kept = table(k=int, v=int); kept(k, v) <+ a(_, k, v)",
        "done(k, v) <= a(_, k, v)",
    ],
)
def test_the_network_loses_no_row(receiver):
    made = planned(
        f"  server:\n    {receiver}\n  client:\n    a(x, k, v) <~ put(k, v) & servers(x)\n"
    )
    drop = MessageFault("drop", "client-0", "server-0", 1)
    world = played(made, [(0.1, "client-0", "put", (1, 2))], [drop])
    name = receiver.partition("(")[0].partition(" ")[0]
    assert (world.rows if name == "kept" else world.outputs)("server-0", name) == [(1, 2)]
    assert made.status == 0 and world.lost == 1


LOCK = """  server:
    seen(k, v) <+ a(_, k, v) & notin(seen(k, _))
    answer(x, k, v) <~ a(_, k, v) & notin(seen(k, _)) & clients(x)
    answer(x, k, v) <~ a(_, k, v) & seen(k, v) & clients(x)
    seen(k, v) <- b(_, k, v) & seen(k, v)
  client:
    noted(k, v) <+ put(k, v)
    a(x, k, v) <~ beat(_) & noted(k, v) & servers(x)
    noted(k, v) <- answer(_, k, v) & noted(k, v)
    b(x, k, v) <~ drop(k, v) & servers(x)
"""


@pytest.mark.parametrize("restarted", [None, "client-0", "server-0"])
def test_a_late_retry_does_not_take_a_released_lock_again(restarted):
    made = planned(LOCK)
    assert entries(made, "Wire.a") == entries(made, "Wire.answer") == [("lossy", "asked")]
    faults = [MessageFault("duplicate", "client-0", "server-0", 1, 4 * SECOND)]
    faults += [NodeFault("restart", restarted, 3 * SECOND, 4 * SECOND)] * bool(restarted)
    inserts = [(0.1, "client-0", "put", (1, 1)), (2.5, "client-0", "drop", (1, 1))]
    assert played(made, inserts[:1], faults).rows("server-0", "seen") == [(1, 1)]
    assert played(made, inserts, faults).rows("server-0", "seen") == []


def test_a_standing_request_is_repeated_until_it_is_granted():
    made = planned(LOCK.replace("beat(_) & ", ""))
    inserts = [(0.1, "client-0", "put", (1, 1)), (1, "client-0", "put", (1, 2))]
    world = played(made, [*inserts, (2, "client-0", "drop", (1, 1))], seconds=20)
    assert world.rows("server-0", "seen") == [(1, 2)]


TIMED = "  server:\n    {}\n  client:\n    seen(k, v) <+ put(k, v)\n    {}\n"
EACH_FIRING = "a(x, k, v) <~ beat(_) & seen(k, v) & servers(x)"
KEEPING = "other(k, v) <+- a(_, k, v)"
NOT_LOSSY = {
    "a salary": (ADDING, EACH_FIRING),
    "an invoice for each firing": (
        "noted(k, v) <= a(_, k, v)",
        EACH_FIRING.replace("(_) & seen(k, v", "(v) & seen(k, _"),
    ),
    "a row that is kept under its time": (
        "log = table(k=int, at=float, durable=True); log(k, now()) <+ a(_, k, _)",
        EACH_FIRING,
    ),
    "a flush": (KEEPING, f"{EACH_FIRING}; seen(k, v) <- beat(_) & seen(k, v)"),
    "a deadline": (KEEPING, f"{EACH_FIRING} & (now() < v)"),
    "a schedule": (KEEPING, EACH_FIRING.replace("beat(_)", "beat(v)")),
    "a limit of attempts": (
        KEEPING,
        "value(k, 0) <+ put(k, _); value(k, n + 1) <+- beat(_) & value(k, n);"
        " a(x, k, 1) <~ beat(_) & value(k, n) & (n < 3) & servers(x)",
    ),
}


@pytest.mark.parametrize("name", NOT_LOSSY)
def test_a_timer_whose_rows_all_count_gets_no_lossy_channel(name):
    made = planned(TIMED.format(*NOT_LOSSY[name]))
    assert entries(made, "Wire.a")[0] in [("FIFO", "full"), ("durable", "any order")]
    assert all(one.basis != "asked" for one in made.plan.ledger)


def test_a_late_copy_of_a_reset_does_not_undo_other_messages():
    resetting = "value(k, 0) <+- a(_, k, _)"
    text = TIMED.format(resetting, "a(x, 0, 0) <~ beat(_) & servers(x)")
    assert entries(planned(text), "Wire.a") == [("plain", "for ever")]
    text = text.replace(resetting, f"{resetting}; value(k, n + v) <+- put(k, v) & value(k, n)")
    assert entries(planned(text), "Wire.a") == [("lossy", "asked")]


def test_a_job_for_a_poll_is_kept_although_the_poll_may_be_lost():
    made = planned("""  server:
    seen(k, v) <+ put(k, v)
    view(0, min_(v)) <= seen(_, v)
    answer(x, k, v) <~ a(_, _, _) & view(_, v) & seen(k, v) & clients(x)
    answer(x, 0, 0) <~ a(_, _, _) & notin(view(_, _)) & clients(x)
    seen(k, v) <- a(_, _, _) & view(_, v) & seen(k, v)
  client:
    a(x, 0, 0) <~ beat(_) & servers(x)
    noted(k, v) <= answer(_, k, v)
""")
    assert entries(made, "Wire.a") == [("lossy", "asked")]
    assert entries(made, "Wire.answer")[0][0] in ("FIFO", "durable")


GOSSIP = {
    "an observed-remove set": """  server * 3:
    partner = scratch(peer=Address)
    seen(k, v) <= put(k, v)
    gone(k, v) <+ drop(k, _) & seen(k, v)
    partner(argmin(x, by=random())) <= beat(_) & servers(x) & (x != here)
    a(x, k, v) <~ partner(x) & seen(k, v)
    b(x, k, v) <~ partner(x) & gone(k, v)
    seen(k, v) <= a(_, k, v)
    gone(k, v) <= b(_, k, v)
    done(k, v) <= seen(k, v) & notin(gone(k, v))
""",
    "registers with versions": """  server * 3:
    assume("varies", value)
    value(k, v) <+- put(k, v)
    a(x, k, v) <~ beat(_) & value(k, v) & servers(x) & (x != here)
    value(k, v) <+ a(_, k, v) & notin(value(k, _))
    value(k, v) <+- a(_, k, v) & value(k, n) & (v > n)
""",
    "a heartbeat that stops": TIMED.format(
        "noted(k, v) <+ a(_, k, v); noted(k, v) <- b(_, k, v) & noted(k, v)",
        f"{EACH_FIRING}; seen(k, v) <- drop(k, v); b(x, k, v) <~ drop(k, v) & servers(x)",
    ),
}


@pytest.mark.parametrize("name", GOSSIP)
def test_gossip_is_neither_written_nor_kept_for_a_dead_node(name, monkeypatch):
    made = planned(GOSSIP[name])
    sender = "client-0" if "client" in GOSSIP[name] else "server-1"
    crash = NodeFault("crash", "server-0", 20 * SECOND, 20 * SECOND)
    world = played(made, [(0.1, sender, "put", (1, 1))], [crash], seconds=10)
    writes = []
    monkeypatch.setattr(SimulatedDisk, "write", lambda _, packed: writes.extend(packed))
    sent = world.messages
    world.run(60 * SECOND)
    assert world.messages > sent + 30 and not writes
    assert not any(node.delivery.unacknowledged() for node in world.nodes.values())


STORE = "  store:\n    value(k, v) <+- b(_, k, v)\n    value(k, v) <- c(_, k, _) & value(k, v)\n"
WRITER = "  client:\n    a(x, k, v) <~ put(k, v) & {}\n    {}\n"
DELETING = "c(x, k, v) <~ drop(k, v) & stores(x)"
RELAY = "  relay:\n    b(x, k, v) <~ a(_, k, v) & stores(x)\n"
BUFFER = """  relay:
    buffer = table(k=int, v=int{})
    buffer(k, v) <+ a(_, k, v)
    b(x, k, v) <~ beat(_) & buffer(k, v) & stores(x)
    buffer(k, v) <- beat(_) & buffer(k, v)
"""
RANKS = "ranks = scratch(n=Key(int), x=Address); ranks(index(x), x) <= relays(x)"
POOL = STORE + RELAY.replace("relay:", "relay * 2:")
FORWARDING = f"""  server * 3:
    assume("varies", value); {RANKS.replace("relays", "servers")}
    value(k, v) <+- a(_, k, v); value(k, v) <+- b(_, k, v)
    b(x, k, v) <~ a(_, k, v) & {{}}
  client:
    {RANKS.replace("relays", "servers")}
    a(x, k, v) <~ put(k, v) & {{}}
"""
QUESTIONS = {
    "a relay and a direct way": (
        STORE + RELAY + WRITER.format("relays(x)", DELETING),
        "two routes",
        'assume("unordered", b, c)',
    ),
    "a route through a buffer": (
        STORE + BUFFER.format(", durable=True") + WRITER.format("relays(x)", DELETING),
        "two routes",
        'assume("unordered", c, b)',
    ),
    "a pool that the value chooses": (
        POOL
        + WRITER.format("ranks(v % 2, x)", "pass").replace(
            "  client:\n", f"  client:\n    {RANKS}\n"
        ),
        "two routes",
        'assume("unordered", b)',
    ),
    "a relay of the same role": (
        """  server * 3:
    assume("varies", seen, noted)
    a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ put(k, v) & servers(x)
    c(x, k, v) <~ b(_, k, v) & servers(x)
    seen(k, v) <+ a(_, k, v); noted(k, v) <+ c(_, k, v) & seen(k, v)
""",
        "two routes",
        'assume("unordered", a, c)',
    ),
    "a row that is forwarded to its owner": (
        FORWARDING.format("ranks(k % 3, x)", "ranks(v % 3, x)"),
        "two routes",
        'assume("unordered", a, b)',
    ),
    "a row that may return to its node": (
        FORWARDING.format("ranks(0, x)", "ranks(k % 3, x)"),
        "two routes",
        'assume("unordered", a, b)',
    ),
    "several relays that all get the row": (
        POOL + WRITER.format("relays(x)", "pass"),
        "two routes",
        'assume("unordered", b)',
    ),
    "a standing amount": (
        TIMED.format(ADDING, EACH_FIRING.replace("beat(_) & ", "")),
        "standing rule",
        'assume("lossy", a)',
    ),
}


@pytest.mark.parametrize("name", QUESTIONS)
def test_a_question_gives_status_1_until_its_line_is_written(name):
    text, kind, line = QUESTIONS[name]
    made = planned(text)
    assert {question.kind for question in made.plan.questions} == {kind}
    assert made.runs and made.status == 1
    assert f"write `{line.partition(',')[0]}" in " ".join(render(made).split())
    answered = planned(f"{text}    {line}\n")
    assert answered.status == 0 and "stated" in {entry.basis for entry in answered.plan.ledger}


def test_a_pool_that_the_key_chooses_is_one_route():
    text = QUESTIONS["a pool that the value chooses"][0].replace("v % 2", "k % 2")
    assert planned(text).strict_status == 0


VIEW = "known = scratch(k=int, v=int); known({}) <= value(k, v); "


@pytest.mark.parametrize(
    ("rule", "questions"),
    [
        ("noted(k, n) <+ b(_, k, _) & value(k, n)", 0),
        ("noted(k, n) <+ b(_, k, _) & value(k + 1, n)", 1),
        ("noted(k, n) <+ b(_, k, _) & value(y, n) & (y != k)", 1),
        ("noted(k, n) <+ b(_, k, v) & value(v, n)", 1),
        ("value(v, n) <- b(_, _, v) & value(v, n)", 1),
        (VIEW.format("k, v") + "noted(k, n) <+ b(_, k, _) & known(k, n)", 0),
        (VIEW.format("v, k") + "noted(k, n) <+ b(_, k, _) & known(k, n)", 1),
        ("done(k, n) <= b(_, k, _) & value(k + 1, n)", 1),
    ],
)
def test_a_pool_is_two_routes_if_a_row_uses_another_key(rule, questions):
    text = QUESTIONS["a pool that the value chooses"][0].replace("v % 2", "k % 2")
    made = planned(text.replace("  store:\n", f"  store:\n    {rule}\n"))
    assert [question.kind for question in made.plan.questions] == ["two routes"] * questions


@pytest.mark.parametrize("onward", ["ranks((k + 1) % 3, x)", "ranks(n, here) & ranks(n + 1, x)"])
def test_a_chain_of_copies_is_one_route(onward):
    assert planned(FORWARDING.format(onward, "ranks(k % 3, x)")).strict_status == 0


@pytest.mark.parametrize(
    "onlooker",
    [
        "noted(k, v) <+ ask(k, _) & gone(k, v) & notin(seen(k, _))",
        "noted(k, sum_(v)) <+ ask(k, _) & gone(k, _) & seen(k, v)",
        "done(k, v) <= ask(k, _) & gone(k, v) & notin(seen(k, _))",
    ],
)
def test_a_plan_names_two_routes_if_a_third_rule_sees_a_state_between_them(onlooker):
    store = f"  store:\n    seen(k, v) <+ b(_, k, v); gone(k, v) <+ c(_, k, v); {onlooker}\n"
    made = planned(store + RELAY + WRITER.format("relays(x)", DELETING))
    assert [question.kind for question in made.plan.questions] == ["two routes"]


FLUSH = """  server:
    value(k, v) <+- e(_, k, v)
  relay:
    e(x, k, v) <~ d(_, k, v) & servers(x)
  client:
    {0}(k, v) <+ put(k, v); {0}(k, v) <- drop(_, _) & {0}(k, v)
    d(x, k, v) <~ drop(_, _) & {0}(k, v) & relays(x)
"""


def test_a_message_that_may_overwrite_a_key_twice_is_a_question():
    made = planned(FLUSH.format("seen"))
    assert ["two rows for one key" in one.text for one in made.plan.questions] == [True]
    puts = [(v / 10, "client-0", "put", (0, v)) for v in (1, 2)]
    assert played(made, [*puts, (1, "client-0", "drop", (0, 0))]).rows("server-0", "value") == []
    keyed = "  wire:\n    d = channel(to=Key(Address), k=Key(int), v=int, fifo=True)\n"
    for text in (FLUSH.format("other"), keyed + FLUSH.format("seen")):
        assert not planned(text).plan.questions


def test_two_routes_that_only_decide_a_key_conflict_are_a_question():
    store = "  store:\n    value(k, v) <+ b(_, k, v); value(k, v) <+ c(_, k, v)\n"
    made = planned(store + RELAY + WRITER.format("relays(x)", DELETING))
    assert [one.lines for one in made.plan.questions] == [('assume("unordered", Wire.b, Wire.c)',)]


def test_additions_may_take_two_routes():
    subtracting = "value(k, n - v) <+- c(_, k, v) & value(k, n)"
    store = f"  store:\n    {ADDING.replace('a(', 'b(')}; {subtracting}\n"
    assert planned(store + RELAY + WRITER.format("relays(x)", DELETING)).strict_status == 0


TRANSFER = """  server * 2:
    assume("varies", value); assume("decides", value)
    value <= [(0, 10)]
    {}
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    answer(x, 1, v) <~ a(_, k, v) & value(k, n) & (n < v) & clients(x)
    answer(x, 2, v) <~ b(_, k, v) & clients(x)
  client:
    a(x, 0, v) <~ move(x, _, _, v)
    b(y, 0, v) <~ move(_, y, _, v)
    c(here, 3, v) <~ move(_, _, _, v)
    done(k, v) <= answer(_, k, v); done(k, v) <= c(_, k, v)
    assume("together", a, b)
"""
DEBIT = "value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)"


@pytest.mark.parametrize(
    "value", ["when(n >= v, n - v, n)", "greatest(n - v, 0)", "n - when(n >= v, v, 0)"]
)
def test_a_vote_that_may_keep_the_old_value_is_a_question(value):
    made = planned(TRANSFER.format(f"value(k, {value}) <+- a(_, k, v) & value(k, n)"))
    assert [question.kind for question in made.plan.questions] == ["vote"] and made.status == 1


def test_an_aborted_transaction_sends_the_refusal_and_the_rows_beside_its_parts():
    made = planned(TRANSFER.format(DEBIT))
    assert made.status == 0
    world = played(made, [(0.1, "client-0", "move", ("server-0", "server-1", 0, 50))])
    assert sorted(world.outputs("client-0", "done")) == [(1, 50), (3, 50)]


def test_the_ledger_has_each_channel_arrival_and_vote():
    made = planned(TRANSFER.format(DEBIT))
    ledger = json.loads(json.dumps(as_data(made)))["ledger"]
    subjects = {
        topic: {one["subject"] for one in ledger if one["topic"] == topic}
        for topic in ("channel", "arrival", "vote")
    }
    channels = {"Wire.a", "Wire.b", "Wire.c", "Wire.answer"}
    assert subjects == {
        "channel": channels,
        "arrival": {*channels, "client.move"},
        "vote": {"Wire.a", "Wire.b"},
    }
    assert len(render(made).splitlines()) <= 30 < len(render(made, details=True).splitlines())


def test_one_question_asks_about_a_retry_and_its_answer():
    made = planned(LOCK)
    assert [one.lines for one in made.plan.questions] == [('assume("lossy", a, answer)',)]
    assert made.status == 1 and "`fifo=True`" in render(made)
    assert planned(f'{LOCK}    assume("lossy", a, answer)\n').strict_status == 0


def test_a_channel_that_keeps_its_rows_cannot_be_lossy():
    with pytest.raises(ProgramError, match="cannot be lossy"):
        planned('  server:\n    done(k, v) <= d(_, k, v)\n    assume("lossy", d)\n')


def test_a_plan_does_not_warn_of_replicas_about_which_it_asks():
    made = planned("""  cache * 2:
    seen(k, v) <+ ask(k, v)
    seen(k, v) <- seen(k, v) & value(k, _)
    value(k, v) <+- a(_, k, v)
  server:
    other(k, v) <+- put(k, v)
    a(x, k, v) <~ put(k, v) & caches(x)
""")
    assert [one.kind for one in made.plan.questions] == ["copies"]
    assert not as_data(made)["warnings"]


def test_a_log_needs_no_line_for_the_order_of_a_client():
    text = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
    assert entries(planned(text), "Wire.a") == [("log", "full")]
    assert entries(planned(f'{text}    assume("forgets", a)\n'), "Wire.a") == [("log", "stated")]
    assert entries(planned(text.replace("a(", "d(")), "Wire.d") == [("log", "full")]
