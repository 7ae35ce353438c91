"""A node syncs its disk only for what a crash must not undo."""

from pathlib import Path
from time import monotonic

import pytest

from bloomish import launch, simulate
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
    assume("forgets", heard)
    put = input(key=int)
    keys = table(key=int)

    beat(node, here, now()) <~ every(_) & peers(node)
    heard(node, n) <= beat(_, node, n)
    keys(key) <= put(key)

cluster = Cluster(node=Heart * 3)
"""


@pytest.mark.slow
@async_test
async def test_idle_nodes_do_not_sync_for_heartbeats_that_may_be_lost(tmp_path):
    (program := tmp_path / "heart.py").write_text(HEARTBEATS)
    async with launch(program, data=tmp_path / "data") as cluster:

        async def syncs():
            return sum([await counter(cluster, node, "commits") for node in cluster.members])

        before = await syncs()
        async with cluster.connect("node-0") as node:
            await node.insert("put", [(1,)])
        assert await syncs() > before, "the nodes have disks"
        before, began = await syncs(), monotonic()
        for node in cluster.members:
            await counted(cluster, node, "rows_in", await counter(cluster, node, "rows_in") + 200)
        assert await syncs() - before < 3 * (monotonic() - began)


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
