"""Simulated runs of coordinated programs: once, in order, whole, and with one voice."""

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.coordination.attempt.plan_in_progress import analyse_deployment
from bloomish.analysis.coordination.editing.program_editing import role_of
from bloomish.cli.show import as_source_text
from bloomish.programs.log.sieve import BEAT
from bloomish.runtime.node.replica.log_state import LogStateReader
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.status.output_dedup_status import accept_gaps, output_dedup_status
from bloomish.runtime.simulation.random.fault_rates import parse_rates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault, NodeFault
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import load
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated, with_limit
from tests.runtime.node.status.test_health import status as status_of

FAULTS = "loss=0.1,duplicate=0.2,reorder=0.3"
ADDS = "    value <= [(0, 0)]\n    value(k, n + v) <+- {}(_, k, v) & value(k, n)\n"
BROKERS = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & workers(x)
  worker:
    other <= [(0, 0)]
    other(0, n + 1) <+- b(_, _, _) & other(0, n)
    value(k, v) <+- b(_, k, v)
    done(k, v) <= b(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def cluster(text):
    return Case("", text, {}).cluster()


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 2])
def test_a_queue_takes_each_message_once_and_in_its_senders_order(servers):
    text = f"""  server * {servers}:
{ADDS.format("a")}    other(k, v) <+- a(_, k, v)
  client:
    first = scratch(x=Address); first(min_(x)) <= servers(x)
    a(x, k, v) <~ put(k, v) & first(x)
"""

    @simulate(cluster(text), coordinate=True, seeds=5, faults=FAULTS)
    def deposits(run):
        for amount in (*[1] * 10, 5, 3):
            run.insert("client-0", "put", (0, amount))
            run.go(0.01)
        run.quiet()
        assert run.rows("server-0", "value") == [(0, 18)]
        assert run.rows("server-0", "other") == [(0, 3)]

    deposits()


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 3])
def test_the_rows_of_a_fifo_message_take_effect_together(servers):
    text = f"""  server * {servers}:
    assume("copies", value)
    value(k, v) <+- d(_, k, v)
  client * 2:
    d(x, 0, v) <~ put(_, v) & servers(x)
    d(x, 1, -v) <~ put(_, v) & servers(x)
"""

    @simulate(cluster(text), coordinate=True, seeds=3, schedule="pause server-0 0-1")
    def pairs(run):
        run.insert("client-0", "put", (0, 1))
        run.insert("client-1", "put", (0, 2))
        run.quiet()
        assert dict(run.rows("server-0", "value")) in ({0: 1, 1: -1}, {0: 2, 1: -2})
        assert run.rows("server-0", "value") == run.rows(f"server-{servers - 1}", "value")

    pairs()


@pytest.mark.slow
def test_three_replicas_hand_each_row_out_once_and_in_the_order_of_their_log():
    faults, outage = FAULTS, "restart server-1 0.3-2.0; restart worker-0 0.5-0.9"

    def hand_out(run):
        for number in range(12):
            run.insert(f"client-{number % 2}", "put", (number % 2, number))
            run.go(0.1)
        run.quiet()
        assert run.rows("worker-0", "other") == [(0, 12)]
        assert run.rows("worker-0", "value") == run.rows("server-0", "value")
        assert not any(run.rows(f"server-{n}", "voice_server.outbox") for n in range(3))

    simulate(cluster(BROKERS), coordinate=True, seeds=3, faults=faults)(hand_out)()
    simulate(cluster(BROKERS), coordinate=True, seeds=2, schedule=outage)(hand_out)()


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 3], ids=["behind a queue", "behind a log"])
def test_equal_rows_of_different_commands_all_count(servers):
    text = BROKERS.replace("b(x, k, v) <~ a(_, k, v)", "b(x, 0, 0) <~ a(_, _, _)")
    if servers == 1:
        text = text.replace(" * 3", "").replace("copies", "varies")

    @simulate(cluster(text), coordinate=True, seeds=2, faults="none")
    def count(run):
        run.insert("client-0", "put", (1, 1), (2, 2), (3, 3))
        run.quiet()
        assert run.rows("worker-0", "other") == [(0, 3)]

    count()


@pytest.mark.slow
@pytest.mark.parametrize("clerks", [1, 2])
def test_only_the_first_of_two_rows_in_one_tick_is_passed_on(clerks):
    """Two clerks would agree even without a queue, but on both rows."""
    text = f"""  server:
    seen(k, 0) <+ a(_, k, _)
    b(x, k, v) <~ a(_, k, v) & notin(seen(k, _)) & clerks(x)
  clerk * {clerks}:
    noted(k, v) <= b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""

    @simulate(cluster(text), coordinate=True, seeds=2, faults=FAULTS)
    def ballots(run):
        run.insert("client-0", "put", (1, 1), (1, 2))
        run.quiet()
        assert len(run.rows("clerk-0", "noted")) == 1

    ballots()


TWO_LOGS = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    {}
  worker * 3:
    assume("copies", value, other)
    other <= [(0, 0)]
    other(0, n + 1) <+- b(_, _, _) & other(0, n)
    value(k, 12 // v) <+- b(_, k, v)
    assume("unordered", b)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
    {}
"""
TO_ALL = "b(x, k, v) <~ a(_, k, v) & workers(x)"


@pytest.mark.slow
@pytest.mark.sample("two rows for a command", "beside a client's rows")
@pytest.mark.parametrize(
    ("server", "client", "count"),
    [
        (TO_ALL, "pass", 11),
        (f"{TO_ALL}; b(x, k + 2, v) <~ a(_, k, v) & workers(x)", "pass", 22),
        (TO_ALL, "b(x, 9, 1) <~ put(_, 5) & workers(x); assume('apart', a, b)", 12),
    ],
    ids=["one row", "two rows for a command", "beside a client's rows"],
)
def test_a_second_log_takes_each_row_of_the_first_once(server, client, count):
    """The row with the value 0 fails at the workers, and must not hold back the later ones."""
    made = coordinate(cluster(TWO_LOGS.format(server, client)))
    assert not (made.status or made.plan.warnings)
    outages = [NodeFault("restart", node, SECOND, 3 * SECOND) for node in ("server-0", "worker-1")]
    world = World(simulated(made.deployed), 1, parse_rates(FAULTS), outages)
    world.run(SECOND // 2)
    put(world, (1, 2, 0, *range(3, 12)))
    world.run(15 * SECOND)
    ((_, last),) = world.rows("server-1", "value")
    for worker in ("worker-0", "worker-1", "worker-2"):
        assert world.rows(worker, "other") == [(0, count)]
        assert (0, 12 // last) in world.rows(worker, "value")


TO_TWO = '{0}(x, k, v) <~ {1} & workers(x) & (x == "worker-0")'
TO_TWO += "; " + TO_TWO.replace("worker-0", "worker-1")
COPIES = """  wire:
    b = channel(to=Address, k={}, v=int)
  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    {}
  worker * 2:
    assume("copies", value, other)
    other <= [(0, 0)]
    other(0, n * 10 + v) <+- b(_, _, v) & other(0, n)
    value(k, v) <+- b(_, k, v)
    assume("unordered", b)
  client * 2:
    assume("apart", a, b)
    a(x, k, v) <~ put(k, v) & servers(x)
    {}
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("key", "server", "client"),
    [
        ("int", "pass", TO_TWO.format("b", "put(k, v)")),
        ("Key(int)", "pass", TO_TWO.format("b", "put(k, v)")),
        ("int", TO_TWO.format("b", "a(_, k, v)"), "b(x, k, v) <~ drop(k, v) & workers(x)"),
    ],
    ids=["from clients", "on a channel with a key", "from another log"],
)
def test_a_row_that_two_rules_send_to_two_copies_is_one_command(key, server, client):
    made = coordinate(cluster(COPIES.format(key, server, client)))
    assert not (made.status or made.plan.warnings)
    sender = role_of(made.deployed, "client" if server == "pass" else "server").program
    assert sum(".nodes_" in one.name for one in sender.collections) == 1
    world = World(simulated(made.deployed), 1, parse_rates(FAULTS), [])
    for number in range(1, 9):
        world.insert(f"client-{number % 2}", "put", [(number, number)])
        world.run(world.now + number % 2 * SECOND // 100)
    world.run(8 * SECOND)
    ((_, digits),) = world.rows("worker-0", "other")
    assert sorted(str(digits)) == [*"12345678"] and world.rows("worker-1", "other") == [(0, digits)]


@pytest.mark.slow
def test_a_row_that_only_one_replica_sends_counts_once():
    """One voice would lose some of these rows, because each replica has numbers of its own."""
    text = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    b(x, k, v) <~ c(_, k, v) & notin(value(k, _)) & workers(x)
  worker:
    other <= [(0, 0)]
    other(0, n + 1) <+- b(_, _, _) & other(0, n)
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    a(x, k, v) <~ drop(k, v) & servers(x)
    c(x, k, v) <~ put(k, v) & rank(v % 3, x)
"""
    made = coordinate(cluster(text))
    assert not (made.status or made.plan.warnings)
    world = World(simulated(made.deployed), 1, parse_rates(FAULTS), [])
    world.run(SECOND // 2)
    put(world, range(9))
    world.run(8 * SECOND)
    assert world.rows("worker-0", "other") == [(0, 9)]


TWO_OF_THREE = """  server * 3:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    {}
  worker * {}:
    assume("{}", value, other)
    other <= [(0, 0)]
    other(0, n + 1) <+- b(_, _, _) & other(0, n)
    value({}, v) <+- b(_, k, v)
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    a(x, k, v) <~ put(k, v) & rank(k % 3, x)
    a(x, k, v) <~ put(k, v) & rank((k + 1) % 3, x)
"""
LATER = "later = scratch(k=int, v=int); later(k, v) <+ a(_, k, v)"
AGAIN = f"{TO_ALL}; {LATER}; b(x, k, v) <~ later(k, v) & workers(x)"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("server", "workers", "intent", "times"),
    [(TO_ALL, 2, "varies", 1), (TO_ALL, 3, "copies", 1), (AGAIN, 1, "varies", 2)],
    ids=["to queues", "to a log", "twice for a command"],
)
def test_a_row_that_two_of_three_replicas_send_counts_once(server, workers, intent, times):
    """Some commands are equal.  Rows go on while a replica is down, which later repeats them."""
    made = coordinate(cluster(TWO_OF_THREE.format(server, workers, intent, "k")))
    assert not (made.status or made.plan.warnings)
    outages = [NodeFault("restart", "server-1", 1, 12 * SECOND)]
    world = World(simulated(made.deployed), 1, parse_rates(FAULTS), outages)
    for number in range(12):
        world.insert("client-0", "put", [(number % 3, number // 6)])
        world.run(world.now + SECOND // 20)
    for moment in (12 * SECOND - 1, 18 * SECOND):
        world.run(moment)
        stored = {*world.rows("server-0", "value"), *world.rows("server-2", "value")}
        for worker in range(workers):
            assert world.rows(f"worker-{worker}", "other") == [(0, 12 * times)]
            assert {*world.rows(f"worker-{worker}", "value")} == stored


@pytest.mark.slow
def test_a_receiver_forgets_the_slots_that_all_replicas_have_passed():
    """The third replica gets no command, and so has no row to send."""
    made = coordinate(cluster(TWO_OF_THREE.format(TO_ALL, 1, "varies", "k")))
    world = World(simulated(made.deployed), 1)
    world.run(SECOND)
    put(world, range(3 * BEAT))
    world.run(world.now + SECOND)
    assert world.rows("worker-0", "other") == [(0, 3 * BEAT)]
    assert len(world.rows("worker-0", "voice_server_to_worker.seen")) <= BEAT + 2
    server = world.nodes["server-0"]
    (log,) = LogStateReader(server.member.program, server.evaluator).log_states()
    assert log.own_tables == ("value",)  # `members replace` does not ask for the stamps


@pytest.mark.slow
def test_a_plan_warns_if_different_replicas_overwrite_one_key():
    made = coordinate(cluster(TWO_OF_THREE.format(TO_ALL, 1, "varies", "0")))
    assert made.status == 1 and "may overtake each other" in made.plan.warnings[0]


@pytest.fixture(scope="module")
def brokers():
    return coordinate(cluster(BROKERS)).deployed


def put(world, numbers):
    for number in numbers:
        world.insert("client-0", "put", [(0, number)])
        world.run(world.now + SECOND // 20)


@pytest.mark.slow
def test_a_replica_that_caught_up_by_snapshot_speaks_for_the_others(brokers):
    """The worker hears only the replica that was away while the commands were applied."""
    others, end = ("server-0", "server-1"), 60 * SECOND
    planned = [
        LinkFault("partition", ("worker-0",), others, 0, end),
        NodeFault("restart", "server-2", 1, 12 * SECOND),
    ]
    world = World(simulated(brokers), 1, planned=planned)
    world.run(SECOND)
    put(world, range(150))
    assert world.rows("worker-0", "other") == [(0, 0)]
    world.run(20 * SECOND)
    assert world.rows("worker-0", "other") == [(0, 150)]
    assert world.rows("worker-0", "value") == [(0, 149)]


def with_a_limit_of_four(deployed):
    """Return a world in which the first worker is down for four seconds."""
    deployed = with_limit(deployed, "server", 4)
    return World(simulated(deployed), 1, planned=[NodeFault("restart", "worker-0", 1, 4 * SECOND)])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "last"),
    [(BROKERS, 9), (TWO_OF_THREE.format(TO_ALL, 1, "varies", "k"), 3)],
    ids=["all replicas keep the newest", "two of three keep the oldest"],
)
def test_a_full_outbox_drops_messages_and_the_receiver_sees_the_gap(text, last):
    world = with_a_limit_of_four(coordinate(cluster(text)).deployed)

    def status(node):
        return output_dedup_status(world.nodes[node].member.program, world.nodes[node].evaluator)

    world.run(SECOND)
    put(world, range(10))
    assert status("server-1")["outboxes"] == {"worker-0": [4, 4]}
    world.run(9 * SECOND)
    assert world.rows("worker-0", "other") == [(0, 4)] and status("worker-0")["missed"] == 6
    assert world.rows("worker-0", "value") == [(0, last)]
    assert status("server-1")["outboxes"] == {"worker-0": [0, 4]}
    worker = world.nodes["worker-0"]
    assert accept_gaps(worker.member.program, worker.evaluator)
    put(world, [10])
    world.run(11 * SECOND)
    assert world.rows("worker-0", "other") == [(0, 5)]
    assert status("worker-0")["missed"] == 0 and not world.violations


def test_status_warns_of_a_half_full_outbox_and_fails_for_a_gap():
    speaker = status_of("server-0", logs=[], voice={"outboxes": {"worker-0": [5, 10]}, "missed": 0})
    receiver = status_of("worker-0", logs=[], voice={"outboxes": {}, "missed": 3})
    found = assess_health({"server-0": speaker, "worker-0": receiver})
    assert "keeps 5 messages for worker-0" in found.warnings[0]
    assert "worker-0: has missed 3 messages" in found.problems[0]


@pytest.mark.slow
@pytest.mark.parametrize("to", [["servers(x)"], ["rank(k % 2, x)", "rank((k + 1) % 2, x)"]])
def test_a_plan_warns_if_several_replicas_send_one_row_to_their_own_role(to):
    text = f"""  server * 2:
    first = scratch(x=Address); first(min_(x)) <= servers(x)
    value(k, v) <+- a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & first(x)
    other(k, v) <+- b(_, k, v)
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    {"; ".join(f"a(x, k, v) <~ put(k, v) & {one}" for one in to)}
"""
    made = coordinate(cluster(text), "paxos")
    assert made.status == 1 and "takes each row up to 2 times" in made.plan.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize(("clients", "copies"), [(1, 2), (2, 2), (1, 1)])
def test_a_commit_over_copies_points_to_replicated(clients, copies):
    text = f"""  server * 4:
    assume("{"copies" if copies > 1 else "varies"}", value)
    value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
  client * {clients}:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    home = scratch(n=int, x=Address); home(n // 2, x) <= rank(n, x)
    a(x, k, v) <~ put(k, v) & {"home" if copies > 1 else "rank"}(k % 2, x)
    b(x, k + 1, v) <~ put(k, v) & {"home" if copies > 1 else "rank"}((k + 1) % 2, x)
"""
    plan = coordinate(cluster(text)).plan
    assert [one.mechanism for one in plan.insertions] == ["atomic commit"]
    assert any("`server=replicated(Server, 3) * n`" in one for one in plan.warnings) == (copies > 1)


TRANSFERS = """  server * 2:
    assume("varies", value, other)
    value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    value(k, v) <+ b(_, k, v) & notin(value(k, _))
    {}
  client:
    assume("together", a, b)
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    a(x, k, v) <~ put(k, v) & rank(k % 2, x)
    b(x, k + 1, v) <~ put(k, v) & rank((k + 1) % 2, x)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("condition", "counted"),
    [("", 28), (" & value(k, n) & (n < v)", 20)],
    ids=["attempts", "refusals"],
)
def test_a_plan_asks_which_table_decides_a_vote_and_its_line_keeps_the_money(condition, counted):
    rules = "value <= [(0, 10)]; other <= [(0, 0)]; "
    rules += f"other(0, v + m) <+- a(_, k, v) & other(0, m){condition}"
    (question,) = coordinate(cluster(TRANSFERS.format(rules))).plan.questions
    assert question.lines[0] == 'assume("decides", value)'
    stated = cluster(TRANSFERS.format(f"{rules}; {question.lines[0]}"))
    assert not coordinate(stated).status

    @simulate(stated, coordinate=True, seeds=3, faults=FAULTS)
    def transfers(run):
        for amount in (3, 20, 5):
            run.insert("client-0", "put", (0, amount))
        run.quiet()
        assert run.rows("server-0", "value") == [(0, 2)]
        assert (1, 8) in run.rows("server-1", "value")
        assert run.rows("server-0", "other") == [(0, counted)]

    transfers()


@pytest.mark.slow
def test_a_plan_fails_if_a_refused_part_changes_copies():
    text = """  server * 2:
    assume("copies", value, other); assume("decides", value)
    value(k, v) <+ a(_, k, v) & notin(value(k, _))
    other(k, v) <+- a(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
    made = coordinate(cluster(text), "2pc")
    assert made.status == 1 and "may differ after an abort" in made.plan.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        TWO_LOGS.format(
            f'{TO_ALL}; assume("copies", other); other(k, v) <+- a(_, k, v) & (now() > 0)', "pass"
        ),
        BROKERS.replace("b(", "d(").replace(
            "    d(x", "    d(x, k + 2, v) <~ a(_, k, v) & workers(x)\n    d(x"
        ),
    ],
    ids=["a clock before a second log", "a FIFO message of two rows"],
)
def test_one_voice_is_no_reason_for_a_refusal(text):
    made = coordinate(cluster(text))
    assert not made.status and "one voice" in {one.mechanism for one in made.plan.insertions}


STARTED_BY_REPLICAS = """  server * 3:
    assume("copies", other); assume("together", b, c)
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= workers(x)
    other(k, v) <+- a(_, k, v)
    b(x, k, v) <~ a(_, k, v) & rank(k % 2, x)
    c(x, k + 1, v) <~ a(_, k, v) & rank((k + 1) % 2, x)
  worker * 2:
    assume("varies", value); assume("decides", value)
    value <= [(0, 10), (1, 0)]
    value(k, n - v) <+- b(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- c(_, k, v) & value(k, n)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


@pytest.mark.slow
def test_a_transaction_that_three_replicas_start_takes_effect_once():
    """Equal commands all count, and the transfers go on while a replica is down."""
    made = coordinate(cluster(STARTED_BY_REPLICAS))
    assert not (made.status or made.plan.warnings)
    outages = [NodeFault("restart", "server-0", 1, 12 * SECOND)]
    world = World(simulated(made.deployed), 1, parse_rates(FAULTS), outages)
    put(world, (1, 1, 20, 1, 2, *[0] * BEAT))  # one message is only a beat
    for moment in (12 * SECOND - 1, 18 * SECOND):
        world.run(moment)
        assert (0, 5) in world.rows("worker-0", "value")
        assert (1, 5) in world.rows("worker-1", "value")
    assert not world.violations


@pytest.mark.slow
@pytest.mark.parametrize("intent", ["varies", "copies"], ids=["to queues", "to a log"])
def test_the_order_of_a_log_of_one_node_is_kept(intent):
    text = f"""  server:
    assume("copies", value)
    value(k, v) <+- a(_, k, v)
    {TO_ALL}
  worker * 2:
    assume("{intent}", value)
    value(k, v) <+- b(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""

    @simulate(cluster(text), coordinate=True, seeds=4, faults=FAULTS)
    def writes(run):
        for number in range(8):
            run.insert(f"client-{number % 2}", "put", (0, number))
            run.go(0.002)
        run.quiet()
        assert run.rows("worker-0", "value") == run.rows("server-0", "value")

    writes()


@pytest.mark.slow
def test_one_replica_keeps_its_order_into_a_second_log():
    text = f"""  server * 2:
    value(k, v) <+- a(_, k, v)
    {TO_ALL}
  worker * 2:
    value(k, v) <+- b(_, k, v)
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    a(x, k, v) <~ put(k, v) & rank(k % 2, x)
"""
    made = coordinate(cluster(text), "paxos")
    modules = role_of(made.deployed, "server").program.modules
    assert any(one.source.endswith(":FifoDetectingOutbox") for one in modules)


@pytest.mark.slow
def test_a_plan_warns_if_a_late_copy_may_bring_a_deleted_row_back():
    text = (
        BROKERS.partition("  worker:")[0]
        + """  worker:
    value(k, v) <+ b(_, k, v) & notin(value(k, _))
    value(k, v) <- drop(k, _) & value(k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
    )
    made = coordinate(cluster(text), shards=2)
    assert made.status == 1 and "takes each row up to 3 times" in made.plan.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize(
    "text", [STARTED_BY_REPLICAS, TWO_OF_THREE.format(TO_ALL, 1, "varies", "k")], ids=["2pc", "2/3"]
)
def test_the_file_of_a_plan_with_stamps_needs_no_more_coordination(text, tmp_path):
    path = tmp_path / f"stamped_{len(text)}.py"
    path.write_text(as_source_text(coordinate(cluster(text)).deployed.deployment))
    assert not analyse_deployment(load(str(path)).cluster).report.status
