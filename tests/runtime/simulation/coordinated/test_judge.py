"""The judge objects to each kind of fault, and to no right program."""
# fmt: off

from functools import cache

import pytest
from click.testing import CliRunner

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    assume,
    channel,
    coordinate,
    count,
    here,
    index,
    input,
    notin,
    now,
    output,
    random,
    roster,
    scratch,
    simulate,
    table,
    variables,
)
from bloomish.cli.sim import sim
from bloomish.runtime.node.step import runtime_rules
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.workload import Insert, end_of_input_inserts
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.simulation.coordinated import planted

i, k, m, n, to, who = variables("i k m n to who")
CUT = "partition server-2|server-0,server-1,client-0 0.3-3"
"""Long enough for the log to go on without this replica."""


class Wire(Program):
    put = channel(to=Address, id=int, key=int, n=int, durable=True)
    take = channel(to=Address, id=int, key=int, n=int)
    tell = channel(to=Address, id=int, key=int, n=int, fifo=True)
    report = channel(to=Address, node=Address, id=int, durable=True)


class Asking(Wire):
    servers = roster("server")
    place = scratch(place=Key(int), node=Address)
    ask = input(id=int, key=int, n=int)
    place(index(to), to) <= servers(to)


class ToAll(Asking):
    heard = table(node=Address, id=int, durable=True)
    Wire.put(to, i, k, n) <~ Asking.ask(i, k, n) & Asking.servers(to)
    heard(who, i) <= Wire.report(_, who, i)


class ToOne(Asking):
    Wire.put(to, i, k, n) <~ Asking.ask(i, k, n) & Asking.place(k, to)


class Transferring(Asking):
    Wire.take(to, i, 0, n) <~ Asking.ask(i, k, n) & Asking.place(k % 2, to)
    Wire.put(to, i, 0, n) <~ Asking.ask(i, k, n) & Asking.place((k + 1) % 2, to)


class Owners(Wire):
    owners = table(key=int, id=int, durable=True)
    owners(k, i) <+ Wire.put(_, i, k, _) & notin(owners(k, _))


class Values(Wire):
    values = table(key=Key(int), n=int, durable=True)
    assume("copies", values)
    values(k, 60 // n) <+- Wire.put(_, _, k, n)


class Showing(Values):
    old = output(id=int, n=int)
    old(i, m) <= Wire.put(_, i, k, _) & Values.values(k, m)


class Reporting(Values):
    clients = roster("client")
    Wire.report(to, here, i) <~ Wire.put(_, i, k, _) & Values.values(k, _) & clients(to)


class Leases(Wire):
    leases = table(key=Key(int), until=float, durable=True)
    lots = table(key=Key(int), lot=float, durable=True)
    leases(k, now() + 0.5) <+ Wire.put(_, _, k, _) & notin(leases(k, _))
    leases(k, m) <- leases(k, m) & (m < now())
    lots(k, random()) <+- Wire.put(_, _, k, _)


class Repeating(Wire):
    """Keeps sending one row. The others travel on a FIFO channel."""

    servers = roster("server")
    ask = input(id=int, key=int, n=int)
    first = table(id=int, durable=True)
    first <= [(-1,)]
    Wire.put(to, i, 0, 1) <~ first(i) & servers(to)
    Wire.tell(to, i, k, n) <~ ask(i, k, n) & servers(to)


class Told(Values):
    Values.values(k, n) <+- Wire.tell(_, _, k, n)


class Bank(Wire):
    balance = table(key=Key(int), n=int, durable=True)
    balance <= [(0, 9)]
    balance(k, m - n) <+- Wire.take(_, _, k, n) & balance(k, m) & (m >= n)
    balance(k, m + n) <+- Wire.put(_, _, k, n) & balance(k, m)


class Counting(Wire):
    rows = table(key=int, id=int, durable=True)
    total = output(key=int, n=int, final=True)
    rows(k, i) <= Wire.put(_, i, k, _)
    total(k, count()) <= rows(k, _)


class Spreading(Asking):
    Wire.take(to, i, k, n) <~ Asking.ask(i, k, n) & Asking.servers(to)


class Cache(Wire):
    seen = table(id=int)
    seen(i) <= Wire.take(_, i, _, _)


class CopiedCache(Cache):
    assume("copies", Cache.seen)


replicas = Cluster(server=Values * 3, client=ToAll)
CLUSTERS = {
    "replicas": (replicas, {}),
    "two logs": (replicas, {"shards": 2}),
    "showing": (Cluster(server=Showing * 3, client=ToAll), {}),
    "reporting": (Cluster(server=Reporting * 3, client=ToAll), {}),
    "leases": (Cluster(server=Leases * 3, client=ToAll), {}),
    "standing beside FIFO": (Cluster(server=Told * 3, client=Repeating), {}),
    "shards": (Cluster(server=Owners * 3, client=ToOne), {}),
    "shards with a log": (Cluster(server=Owners * 3, client=ToOne), {"mechanism": "paxos"}),
    "bank": (Cluster(server=Bank * 2, client=Transferring), {}),
    "totals": (Cluster(server=Counting * 3, client=ToOne), {}),
    "caches": (Cluster(server=Cache * 3, client=Spreading), {}),
    "copied caches": (Cluster(server=CopiedCache * 3, client=Spreading), {}),
}


@cache
def coordinated(name):
    cluster, options = CLUSTERS[name]
    made = coordinate(cluster, **options)
    assert made.runs and made.plan.insertions
    return made


def played(name, faults="", spoil=lambda deployed: deployed, lies=False):
    """Return a world after one request, and then three at a time.  The first divides by zero."""
    made = coordinated(name)
    verdicts = [(*one[:3], one[3] and not lies) for one in verdicts_of(made)]
    original, options = CLUSTERS[name]
    spec = TargetSpec(name, coordinate=True, **options)
    lines = made.plan.unwritten_lines
    cluster = attach_original(original, spoil(made.deployed), verdicts, spec, (), lines)
    world = JudgedWorld(cluster, planned=parse_schedule(faults, cluster.nodes))
    inserts = [
        Insert((id + 2) // 3 * SECOND // 2 + SECOND // 4, "client-0", "ask", (row,))
        for id in range(16)
        for row in [(id, id // 2 % 3, id)]
    ]
    for one in [*inserts, *end_of_input_inserts(cluster, inserts, 3 * SECOND)]:
        world.at(one.time, world.insert, one.node, one.collection, one.rows)
    world.run(3 * SECOND)
    world.heal()
    world.run(4 * SECOND)
    world.judge_when_quiescent()
    return world


def assert_objects(world, kind, words):
    found = [str(one) for one in world.violations]
    assert any(one.startswith(kind) and words in one for one in found), found


@pytest.mark.slow
@pytest.mark.sample(
    "replicas", "standing beside FIFO", "shards", "shards with a log", "bank", "totals"
)
@pytest.mark.parametrize("name", CLUSTERS)
def test_a_right_program_gets_no_objection(name):
    restarts = "restart server-1 1.2503-1.6; restart client-0 2.2502-2.4; restart server-0 2.6-2.9"
    for faults in ("", restarts, *[CUT] * (name != "bank")):
        world = played(name, faults)
        assert world.violations == [] and world.was_compared
        assert all(shadow.follows for shadow in world.shadows.values())


ALONE = "partition client-0|server-0,server-1,server-2 0.6-3; restart client-0 2-2.1"
DROPPED = "oneway client-0>server-1 0.7-0.8"
LOSSY = "; ".join(f"oneway server-{number}>client-0 0.7-1.2" for number in range(3))
FAULTS = {
    "outbox_in_memory": ("replicas", ALONE, "lost:", "it would change values"),
    "snapshots_lack_the_tables": ("replicas", CUT, "lost:", "it lacks values("),
    "all_commands_share_a_tick": ("shards", "", "not one at a time:", "in one tick, and no"),
    "commands_are_for_all_nodes": ("shards with a log", "", "invented:", "nobody has sent it"),
    "repetitions_count": ("replicas", LOSSY, "invented:", "it was sent once, and taken"),
    "one_node_misses_its_parts": ("bank", "", "torn transaction:", "was never taken"),
    "one_replica_gets_no_commands": ("shards with a log", "", "lost:", "it would change owners"),
    "the_agreed_time_stands_still": ("leases", "", "false plan:", "its agreed time is"),
    "seals_do_not_wait": ("totals", "", "false verdict:", "the row was taken back"),
    "seals_do_not_count": ("totals", DROPPED, "invented:", "unlike the original with all rows"),
    "seals_never_end": ("totals", "", "lost:", "which the original has with all rows"),
}


@pytest.mark.slow(quick=["all_commands_share_a_tick", "seals_do_not_wait"])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_planted_fault_is_found(fault):
    name, faults, kind, words = FAULTS[fault]
    assert_objects(played(name, faults, getattr(planted, fault)), kind, words)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "words"),
    [("reporting", "it would change heard"), ("shards with a log", "owners(")],
)
def test_a_log_that_drops_commands_which_a_replica_needs_is_found(name, words, monkeypatch):
    monkeypatch.setattr(runtime_rules, "retain_commands", lambda program: program)
    anew = planted.in_rules(lambda rule: rule)  # the rules of a node are cached for each program
    assert_objects(played(name, CUT, anew), "lost:", words)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "faults", "kind", "words"),
    [
        ("showing", CUT, "lost:", "a snapshot has skipped it, although its verdict is `ordered`"),
        ("shards", "", "false verdict:", "without `per node`, but only server-0 has owners("),
    ],
)
def test_a_verdict_that_lacks_its_per_node_is_found(name, faults, kind, words):
    assert_objects(played(name, faults, lies=True), kind, words)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["caches", "copied caches"])
def test_a_crash_of_their_sender_lets_no_tables_differ(name):
    world = played(name, f"{CUT}; restart client-0 2-2.1")
    assert world.violations == []
    assert len({frozenset(world.rows(f"server-{one}", "seen")) for one in range(3)}) == 1


# ------------------------------------------------------------------ for users

shards = CLUSTERS["shards"][0]


@pytest.fixture
def spoiled(monkeypatch, tmp_path):
    """Let `coordinate` give all commands one tick."""
    made = coordinated("shards")
    wrong = type(made)(made.plan, planted.all_commands_share_a_tick(made.deployed), made.before,
                       made.after)
    monkeypatch.setattr(
        "bloomish.analysis.coordinate.coordinate_deployment", lambda *_, **__: wrong
    )
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


def simulated(*arguments):
    done = CliRunner().invoke(sim, [f"{__file__}:shards", *arguments], standalone_mode=False)
    return done.return_value, done.output


@pytest.mark.slow
def test_sim_needs_no_property_of_a_coordinated_program():
    assert simulated("--seeds", "2", "--no-coordinate")[0] == 3
    status, text = simulated("--seeds", "2")
    assert status == 0 and "no property was violated" in text


def test_sim_says_if_no_row_has_passed_through_the_coordination():
    lost = "partition client-0|server-0,server-1,server-2 0-5; crash client-0 4"
    status, text = simulated("--seed", "0", "--coordinate", "--schedule", lost)
    assert status == 3 and "NOT TESTED: the inserted coordination, because no row" in text


@pytest.mark.slow
def test_sim_prints_an_objection_with_its_replay(spoiled):
    status, text = simulated("--coordinate", "--rows", "12")
    assert status == 1 and "not one at a time: owners of server-" in text and "\nreplay: " in text


def test_simulate_raises_an_objection(spoiled):
    @simulate(shards, coordinate=True, seeds=1, faults="none")
    def test(run):
        run.insert("client-0", "ask", (1, 0, 0), (2, 0, 0))
        run.quiet()

    with pytest.raises(AssertionError, match=r"(?s)not one at a time: owners .* one tick.*replay"):
        test()


@pytest.mark.slow
def test_a_row_that_a_test_puts_on_a_channel_is_not_invented():
    @simulate(shards, coordinate=True, seeds=1, faults="none")
    def test(run):
        run.insert("server-0", "put", ("server-0", 1, 0, 0))
        run.quiet()
        assert run.rows("server-0", "owners") == [(0, 1)]

    test()
