"""Which disks are guarded, and which rosters must keep their nodes."""

import pytest

from bloomish import Program
from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.stored_names import stored_path
from bloomish.programs.protocols import streams
from bloomish.runtime.node.safety_checks.disk_and_roster_requirements import (
    REMEMBERING,
    depends_on_own_disk,
    fixed_rosters,
)
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.streams.test_quiescence import PROGRAMS, busiest, program

SENDER = """
from bloomish import *
from bloomish import _
from bloomish.programs.log.turns import Turns
from bloomish.programs.protocols.sharding import shard_of

key, n, node, other = variables("key n node other")

class Wire(Program):
    put = channel(to=Address, key=int)

class Inner(Program):
    order = use(Turns)

class Shard(Wire):
    keys = table(key=int, durable={durable})
    keys(key) <= Wire.put(_, key)
    {more}

class Client(Wire):
    shards = roster("shard")
    want = input(key=int)
    got = input(key=int, node=Address)
    pairs = scratch(key=int, node=Address)
    nodes = scratch(node=Address)
    seen = output(key=int)
    {rules}

cluster = Cluster(shard=Shard * 2, client=Client)
"""
TO_ALL = "Wire.put(node, key) <~ want(key) & shards(node)"
PLACING = {
    "size": "seen(key % size(shards)) <= want(key)",
    "index": "pairs(index(node), node) <= shards(node)",
    "count": "seen(count()) <= shards(_)",
    "greatest": "nodes(max_(node)) <= shards(node)",
    "negation": "seen(key) <= got(key, node) & notin(shards(node))",
    "view": "nodes(node) <= shards(node) & notin(got(_, node)); "
    "pairs(index(node), node) <= nodes(node)",
    "rendezvous": "pairs(key, argmin(node, by=shard_of((key, node), 99))) <= "
    "want(key) & shards(node)",
    "ring": "pairs(n, node) <= shards(node) & (n == shard_of(node, 99)); "
    "seen(min_(n)) <= pairs(n, _) & want(key) & (n >= key)",
    "successor": "nodes(min_(node)) <= shards(node) & got(_, other) & (node > other)",
    "nobody is nearer": "nodes(node) <= shards(node) & shards(other) & (other > node); "
    "Wire.put(node, key) <~ want(key) & shards(node) & notin(nodes(node))",
}
JOINING = {
    "broadcast": TO_ALL,
    "first node": "nodes(min_(node)) <= shards(node)",
    "count for each node": "pairs(count(), node) <= shards(node) & want(_)",
    "count of answers": "seen(count()) <= got(_, node) & shards(node)",
    "wait for all": "pairs(key, node) <= want(key) & shards(node) & notin(got(key, node)); "
    "seen(key) <= want(key) & notin(pairs(key, _))",
}


def declared(folder, rules=TO_ALL, durable=True, more=""):
    path = folder / "sender.py"
    path.write_text(SENDER.format(rules=rules, durable=durable, more=more))
    return target_roles(load_target(TargetSpec(str(path))))


def fixed(cluster):
    return {role.name: fixed_rosters(cluster, role) for role in cluster.roles}


@pytest.mark.parametrize("rules", PLACING.values(), ids=PLACING)
def test_a_roster_that_rules_rank_count_or_negate_is_fixed(tmp_path, rules):
    shards = {"shard": ["shard-0", "shard-1"]}
    assert fixed(declared(tmp_path, rules)) == {"shard": shards, "client": shards}


@pytest.mark.parametrize("rules", JOINING.values(), ids=JOINING)
def test_a_roster_that_rules_only_join_may_grow(tmp_path, rules):
    assert fixed(declared(tmp_path, rules)) == {"shard": {}, "client": {}}


def test_nodes_without_durable_tables_have_no_rows_to_misplace(tmp_path):
    assert fixed(declared(tmp_path, PLACING["index"], durable=False)) == {"shard": {}, "client": {}}


@pytest.mark.parametrize(
    ("more", "is_guarded"),
    [
        ("anything = use(Turns)", True),
        ("nested = use(Inner)", True),
        ("stream_order = table(queue=int, durable=True)", False),
    ],
)
def test_a_queue_is_known_by_its_module_and_not_by_its_name(tmp_path, more, is_guarded):
    assert depends_on_own_disk(declared(tmp_path, more=more).role("shard").program) == is_guarded


def test_a_log_guards_its_disks_and_its_members_itself():
    cluster = target_roles(load_target(TargetSpec("bloomish.programs.state", coordinate=True)))
    (role,) = cluster.roles
    assert not depends_on_own_disk(role.program) and fixed_rosters(cluster, role) == {}


@pytest.mark.slow
def test_an_inserted_commit_guards_all_its_parties():
    cluster = target_roles(load_target(TargetSpec("bloomish.programs.bank", coordinate=True)))
    assert all(depends_on_own_disk(role.program) for role in cluster.roles)


STREAM = """
from bloomish import *
from bloomish import _

node, number, time = variables("node number time")

class Wire(Program):
    sent = channel(to=Address, id=int, time=int)

class Source(Wire):
    workers = roster("worker")
    event = input(id=int, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    Wire.sent(node, number, time) <~ event(number, time) & workers(node)

class Worker(Wire):
    events = table(id=int, time=int)
    events(number, time) <= Wire.sent(_, number, time)
    out = output(minute=int, events=int, final=True)
    out(time // 60, count()) <= events(_, time)

cluster = Cluster(source=Source * 2, worker=Worker)
"""


@pytest.mark.slow
def test_the_producers_of_a_stream_decide_its_frontier(tmp_path):
    (tmp_path / "stream.py").write_text(STREAM)
    for _ in ("planned", "remembered"):
        cluster = target_roles(
            load_target(TargetSpec(str(tmp_path / "stream.py"), coordinate=True))
        )
        sources = {"source": ["source-0", "source-1"]}
        assert fixed(cluster) == {"source": sources, "worker": sources}
        assert all(depends_on_own_disk(role.program) for role in cluster.roles)


@pytest.mark.slow
def test_all_nodes_that_wait_for_rest_keep_their_disks_and_their_rosters(tmp_path):
    path = program(tmp_path, *PROGRAMS[busiest])
    cluster = target_roles(load_target(TargetSpec(path, coordinate=True)))
    assert all(depends_on_own_disk(role.program) for role in cluster.roles)
    assert all(one.keys() == {"loader", "shard", "master"} for one in fixed(cluster).values())


def test_each_module_of_streams_that_keeps_progress_is_known():
    modules = (one for one in vars(streams).values() if isinstance(one, type))
    own = {
        one for one in modules if issubclass(one, Program) and one.__module__ == streams.__name__
    }
    without_progress = {streams.Late, streams.Marks, streams.Marking}
    assert set(map(stored_path, own - without_progress)) <= REMEMBERING
