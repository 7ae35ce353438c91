"""A node syncs its disk only for what a crash must not undo."""

import asyncio
from pathlib import Path
from time import monotonic

import pytest

from bloomish import coordinate, launch, simulate
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.step.core import Core, CoreConfig, SyncPolicy
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.node.support import async_test, counted, counter

WORDS = f"{Path(__file__).parents[4]}/benchmarks/programs/words.py:program"
HEARTBEATS = """
from bloomish import *

key, n, node = variables("key n node")

class Heart(Program):
    peers = roster("node")
    every = periodic(0.02)
    beat = channel(to=Address, sender=Address, time=float)
    heard = table(node=Key(Address), time=Max(float))
    assume("lossy", beat)
    {line}
    put = input(key=int)
    keys = table(key=int)

    beat(node, here, 1.0 * n) <~ every(n) & peers(node)
    heard(node, {time}) <= beat(_, node, n)
    keys(key) <= put(key)

cluster = Cluster(node=Heart * 3)
"""
FORGETS = 'assume("forgets", heard)'
DETECTS = f"""{FORGETS}; up = output(node=Address); assume("varies", heard)
    up(node) <= every(_) & heard(node, n) & (now() - n < 1.0)"""
"""A failure detector gets a queue, whose clock is a durable table."""
COUNTS = """
from bloomish import *

n, node = variables("n node")

class Counts(Program):
    peers = roster("node")
    count, greet, tell = periodic(1.0), periodic(2.0), periodic(3.0)
    hello = channel(to=Address, n=int)
    total = channel(to=Address, n=int)
    assume("lossy", hello, total)
    highest = table(n=Max(int))
    heard = output(n=int)

    highest(n) <= count(n)
    hello(node, n) <~ greet(n) & peers(node) & (node != here)
    total(node, n) <~ tell(_) & highest(n) & peers(node) & (node != here)
    heard(n) <= hello(_, n)
    heard(n) <= total(_, n)

cluster = Cluster(node=Counts * 2)
"""


@pytest.mark.slow
@pytest.mark.parametrize("may_defer", [True, False], ids=["coordinated", "as written"])
def test_a_timer_syncs_only_when_its_effect_leaves_the_node(may_defer):
    exec(compile(COUNTS, "counts.py", "exec"), names := {"__name__": "counts"})
    made = coordinate(names["cluster"]).deployed
    (role,) = made.deployment.roles
    nodes = ["node-0", "node-1"]
    evaluator = make_evaluator(role.program, made.externals["node"], rosters={"node": nodes})
    config = CoreConfig(nodes, "1", has_disk=True, send_early=pytest.fail, may_defer=may_defer)
    core = Core(role.program, evaluator, config)

    def fire(timer, number, is_seen=False):
        evaluator.insert(timer, [(number,)])
        ready = core.tick(0.0, lambda done: is_seen)
        written = []
        if ready.sync is SyncPolicy.NOW:
            written = core.writes(syncing=True)
            core.mark_synced()
        return ready.sync.name, any("highest" in one for one in written), len(core.frames(ready))

    assert fire("greet", 1) == ("NOW", False, 1), "the first write marks the disk as used"
    if not may_defer:
        assert [fire("count", 1), fire("greet", 2)] == [("SOON", False, 0), ("NOW", True, 1)]
        return
    assert [fire("count", 1), fire("greet", 2)] == [("LATER", False, 0), ("LATER", False, 1)]
    assert fire("tell", 1) == ("NOW", True, 1)
    assert fire("tell", 2) == ("NO", False, 1)
    assert fire("count", 2) == ("LATER", False, 0)
    assert fire("greet", 3, is_seen=True) == ("NOW", True, 1)


TICKETS = """
from bloomish import *

(n,) = variables("n")

class Tickets(Program):
    clock = periodic(0.5)
    take = input(request=str)
    drawn = output(n=int)
    last = table(id=Key(int), n=int)
    last <= [(0, 0)]
    last(0, n + 1) <+- clock(_) & last(0, n)
    last(0, n + 1) <+- take(_) & last(0, n)
    drawn(n) <= clock(_) & last(0, n)

cluster = Cluster(node=Tickets)
"""


@pytest.mark.slow
@pytest.mark.parametrize("may_defer", [True, False])
def test_what_a_timer_writes_through_a_queue_is_synced_before_a_client_sees_it(may_defer):
    exec(compile(TICKETS, "tickets.py", "exec"), names := {"__name__": "tickets"})
    made = coordinate(names["cluster"]).deployed
    (role,) = made.deployment.roles
    evaluator = make_evaluator(role.program, made.externals["node"])
    config = CoreConfig(["node-0"], "1", has_disk=True, send_early=pytest.fail, may_defer=may_defer)
    core = Core(role.program, evaluator, config)
    core.tick(0.0, lambda done: False)
    core.writes(syncing=True)
    core.mark_synced()
    evaluator.insert("clock", [(1,)])
    assert core.tick(0.0, lambda done: True).sync is SyncPolicy.NOW
    assert any("last" in one for one in core.writes(syncing=True))


@pytest.mark.slow
@pytest.mark.parametrize("line", [FORGETS, DETECTS, ""], ids=["forgets", "detects", "durable"])
@async_test
async def test_idle_nodes_do_not_sync_for_heartbeats_that_may_be_lost(tmp_path, line):
    (program := tmp_path / "heart.py").write_text(
        HEARTBEATS.format(line=line, time="now()" if line == DETECTS else "n")
    )
    async with launch(program, data=tmp_path / "data") as cluster:

        async def syncs():
            return await total("commits")

        async def total(name):
            return sum([await counter(cluster, node, name) for node in cluster.members])

        before = await syncs()
        async with cluster.connect("node-0") as node:
            await node.insert("put", [(1,)])
        assert await syncs() > before, "the nodes have disks"
        for node in cluster.members:
            await counted(cluster, node, "rows_in", await counter(cluster, node, "rows_in") + 50)
        rows, before, began = await total("rows_in"), await syncs(), monotonic()
        await asyncio.sleep(3)  # no polling, because a node syncs before it shows its status
        assert await syncs() - before < 3 * (monotonic() - began)
        assert await total("rows_in") > rows + 100


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["reference", pytest.param("engine", marks=needs_engine)])
@pytest.mark.parametrize("sender", ["replica-0", "replica-1"], ids=["leader", "follower"])
def test_a_decided_command_leaves_the_outbox_without_a_sync(sender, evaluator):
    @simulate(WORDS, seeds=1, faults="none", evaluator=evaluator)
    def put(run):
        def wait_for(condition):
            while not condition():
                run.go(0.001)

        def on_disk():
            return [*run.world.nodes[sender].disk.get("order.unsent", ())]

        run.go(2)  # the first replica becomes the leader
        run.insert(sender, "put", ("first", "key", "old"))
        wait_for(on_disk)
        assert not run.rows(sender, "words"), "the command is on the disk before it is decided"
        wait_for(lambda: not run.rows(sender, "order.unsent"))
        assert run.rows(sender, "words") == [("key", "old")] and on_disk()

        # The sender sends its command again.  That must not undo a later one.
        run.world._crash_node(run.world.nodes[sender], False)
        run.insert("replica-2", "put", ("second", "key", "new"))
        wait_for(lambda: run.rows("replica-2", "words") == [("key", "new")])
        run.world._restart(run.world.nodes[sender], False)
        run.quiet()
        assert not run.rows(sender, "order.unsent")
        for node in run.world.nodes:
            assert run.rows(node, "words") == [("key", "new")]

    put()
