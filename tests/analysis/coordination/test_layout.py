"""Shards get a queue each, replicas get a log, and rows keep their order on the way."""

from pathlib import Path

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.coordination.subtraction import subtracting_pass
from bloomish.analysis.report.plan_report import render
from bloomish.programs import backups, chain, sharded_names
from bloomish.targets.program_loading import load

PROGRAM = """
from bloomish import *
from bloomish import _
from bloomish.programs.protocols.sharding import shard_of
k, v, n, to, w = variables("k v n to w")
class Wire(Program):
    servers = roster("server")
    put = channel(to=Address, k=int, v=int{channel})
    ask = channel(to=Address, k=int)
class Client(Wire):
    write = input(k=int, v=int)
    {client}
class Server(Wire):
    store = table(k=Key(int), v=int, durable=True)
    store(k, v) <+- Wire.put(_, k, v)
    {server}
cluster = Cluster(server=Server * {servers}, client=Client * {clients})
"""
PUT = "Wire.put(to, k, v) <~ "
TO_ALL = PUT + "write(k, v) & Wire.servers(to)"
RANKED = "at = scratch(n=int, to=Address); at(index(to), to) <= Wire.servers(to); "
BY_KEY = RANKED + PUT + "write(k, v) & at(shard_of(k, 3), to)"
LAYOUTS = {
    "the client names the node": (
        "shards",
        "aim = input(to=Address, k=int, v=int); " + PUT + "aim(to, k, v)",
    ),
    "a rank chooses": ("shards", BY_KEY),
    "a test on the rank chooses": (
        "shards",
        RANKED + PUT + "write(k, v) & at(n, to) & (k % 3 == n)",
    ),
    "a const chooses": (
        "shards",
        "at = const(n=int, to=Address); at <= [(0, 'server-0'), (1, 'server-1')]; "
        + (PUT + "write(k, v) & at(k % 2, to)"),
    ),
    "the least node": (
        "shards",
        "one = scratch(to=Address); one(min_(to)) <= Wire.servers(to); "
        + (PUT + "write(k, v) & one(to)"),
    ),
    "through a scratch": (
        "shards",
        RANKED + "out = scratch(to=Address, k=int, v=int); "
        "out(to, k, v) <= write(k, v) & at(k % 3, to); " + PUT + "out(to, k, v)",
    ),
    "a question to all changes nothing": (
        "shards",
        BY_KEY + "; get = input(k=int); Wire.ask(to, k) <~ get(k) & Wire.servers(to)",
        "seen = output(v=int); seen(v) <= Wire.ask(_, k) & store(k, v)",
    ),
    "to all": ("replicas", TO_ALL),
    "to all, through a scratch": (
        "replicas",
        "out = scratch(to=Address, k=int, v=int); out(to, k, v) <= write(k, v) & Wire.servers(to); "
        + (PUT + "out(to, k, v)"),
    ),
    "to two of three": ("replicas", RANKED + PUT + "write(k, v) & at(n, to) & (k % 3 != n)"),
    "by two rules": (
        "replicas",
        RANKED + PUT + "write(k, v) & at(0, to); " + PUT + "write(k, v) & at(1, to)",
    ),
    "to subscribers": (
        "replicas",
        "join = input(to=Address); known = table(to=Address, durable=True); known(to) <= join(to); "
        + (PUT + "write(k, v) & known(to)"),
    ),
    "forwarded by the key's own node": (
        "followers",
        BY_KEY,
        "tell = channel(to=Address, k=int, v=int); store(k, v) <+- tell(_, k, v); "
        "tell(to, k, v) <~ Wire.put(_, k, v) & Wire.servers(to) & (to != here)",
    ),
    "both": (
        "replicas and shards",
        BY_KEY + "; drop = input(k=int); Wire.ask(to, k) <~ drop(k) & Wire.servers(to)",
        "assume('copies', store); store(k, 0) <+- Wire.ask(_, k)",
    ),
    "a deletion at all": (
        "independent",
        BY_KEY + "; drop = input(k=int); Wire.ask(to, k) <~ drop(k) & Wire.servers(to)",
        "store(k, v) <- Wire.ask(_, k) & store(k, v)",
    ),
}


def written(folder, client, server="", channel="", servers=3, clients=2):
    path = folder / "program.py"
    path.write_text(PROGRAM.format(**locals()))
    return str(path)


def order_at(made, role):
    orders = (one for one in made.plan.insertions if isinstance(one, Order))
    (found,) = (one for one in orders if one.role == role and one.layout)
    return found


@pytest.mark.slow
@pytest.mark.parametrize("name", LAYOUTS)
def test_the_plan_says_what_a_role_is(name, tmp_path):
    kind, *rules = LAYOUTS[name]
    if kind == "replicas" and not name.startswith("to all"):
        rules.append("assume('copies', store)")
    made = coordinate(written(tmp_path, *rules))
    found = order_at(made, "server")
    assert (found.layout, made.after.status) == (kind, 0)
    assert found.mechanism == ("consensus" if "replicas" in kind else "local order")
    assert f"nodes    {kind}: " in render(made, details=True)


@pytest.mark.slow
def test_a_queue_adds_no_channel_and_changes_no_rule_of_a_sender():
    before = {
        role.name: role.program for role in load(sharded_names.__name__).cluster.deployment.roles
    }
    made = coordinate(sharded_names.cluster)
    registry, client = (role.program for role in made.deployed.deployment.roles)
    channels = {one.name for one in before["registry"].collections if one.kind == "channel"}
    assert client.rules == before["client"].rules and order_at(made, "registry").price.messages == 0
    assert {one.name for one in registry.collections if one.kind == "channel"} == channels
    assert [one.name for one in client.collections if one.fifo] == ["claim", "belongs"]


@pytest.mark.slow
def test_shards_share_a_log_on_request():
    assert order_at(coordinate(sharded_names.cluster, "paxos"), "registry").mechanism == "consensus"


def overwrite(run):
    for number in range(12):
        run.insert(f"client-{number % 2}", "put", (number, "ab"[number % 3 % 2], f"v{number}"))
        run.go(0.002 * (number % 4))
    run.quiet()
    assert sum(len(run.rows(f"client-{n}", "done")) for n in (0, 1)) == 12
    stores = {tuple(sorted(run.rows(n, "store"))) for n in run.nodes if not n.startswith("client")}
    assert len(stores) == 1, "the nodes end with different rows"


NETWORK = "loss=0.1,duplicate=0.1,reorder=0.5"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("target", "mechanism"),
    [(chain.cluster, ""), (backups.cluster, "fifo"), (backups.cluster, "")],
    ids=["chain", "fifo", "backups"],
)
def test_all_nodes_end_with_the_same_rows(target, mechanism):
    simulate(target, coordinate=True, mechanism=mechanism, seeds=8, faults=NETWORK)(overwrite)()


@pytest.mark.slow
def test_a_chain_with_local_orders_alone_diverges(monkeypatch, tmp_path):
    monkeypatch.setattr("bloomish.analysis.result_cache.cache_folder", lambda: tmp_path)
    monkeypatch.setattr(subtracting_pass, "with_guarantees", lambda attempt: attempt)
    text = Path(chain.__file__).read_text().replace("fifo=True", "durable=True")
    (file := tmp_path / "loose_chain.py").write_text(text.replace('assume("unordered"', "# ("))
    with pytest.raises(AssertionError, match="different rows"):
        simulate(str(file), coordinate=True, seeds=20, faults=NETWORK)(overwrite)()


@pytest.mark.slow
def test_fifo_is_proposed_and_never_taken_unasked():
    made, asked = coordinate(backups.cluster), coordinate(backups.cluster, "fifo")
    assert order_at(made, "backup").mechanism == "consensus" and "`--with fifo`" in render(
        made, details=True
    )
    assert order_at(asked, "backup").mechanism == "local order" and not asked.after.status
    assert not asked.after.verdict("backup.store").own
    text = " ".join(render(asked).split())
    assert "there is no failover" in text and "lost its disk cannot be repaired" in text


@pytest.mark.slow
def test_subscribers_of_one_sender_follow_it_and_are_not_called_equal(tmp_path):
    asked = coordinate(written(tmp_path, LAYOUTS["to subscribers"][1], clients=1))
    assert order_at(asked, "server").mechanism == "local order" and not asked.after.status
    assert asked.after.verdict("server.store").own


@pytest.mark.slow
@pytest.mark.sample("two senders", "a clock")
@pytest.mark.parametrize(
    ("server", "clients", "why"),
    [
        ("", 2, "only if one node sends them all their rows"),
        ("at = table(k=Key(int), t=float); at(k, now()) <+- Wire.put(_, k, _)", 1, "now()"),
        ("at = table(k=Key(int), t=float); at(k, random()) <+- Wire.put(_, k, _)", 1, "random()"),
    ],
    ids=["two senders", "a clock", "chance"],
)
def test_fifo_is_refused_if_replicas_could_differ(server, clients, why, tmp_path):
    target = written(tmp_path, TO_ALL, server, clients=clients)
    made = coordinate(target, "fifo")
    assert not made.runs and any(why in one.why for one in made.plan.refusals)
    assert "--with fifo" not in render(coordinate(target), details=True)


SENDER = "client-0"
SERVERS = ",".join(f"server-{number}" for number in range(3))


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 3])
@pytest.mark.parametrize("option", ["durable", "fifo"])
def test_a_log_keeps_the_promise_of_the_channel_that_it_replaces(option, servers, tmp_path):
    target = written(tmp_path, TO_ALL, channel=f", {option}=True", servers=servers, clients=2)
    cut = f"partition {SENDER}|{SERVERS[: 9 * servers - 1]} 1.5-4.0; restart {SENDER} 2.5-3.0"

    @simulate(target, coordinate=True, seeds=3, faults="none", schedule=cut, ticks=10**6)
    def nothing_is_lost(run):
        run.go(2.0)
        for value in (5, 9, 7, 1):
            run.insert(SENDER, "write", (0, value), (value, value))
            run.go(0.05)
        run.go(8.0)
        for server in SERVERS.split(",")[:servers]:
            rows = dict(run.rows(server, "store"))
            assert rows.keys() == {0, 1, 5, 7, 9} and (option == "durable" or rows[0] == 1)

    nothing_is_lost()


@pytest.mark.slow
def test_the_verdict_says_that_a_snapshot_may_skip_events(tmp_path):
    shown = "old = output(k=int, v=int); old(k, v) <= Wire.put(_, k, _) & store(k, v)"
    report = "; told = channel(to=Address, k=int, durable=True); told(here, k) <~ old(k, _)"
    skipping = coordinate(written(tmp_path, TO_ALL, shown)).after.verdict("server.old")
    assert skipping.own and "by snapshot skips some of its events" in skipping.advice
    (tmp_path / "keeping").mkdir()
    keeping = coordinate(written(tmp_path / "keeping", TO_ALL, shown + report))
    assert not keeping.after.verdict("server.old").own
