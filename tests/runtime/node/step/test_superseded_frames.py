"""Under a plan, gossip does not queue up for a node that is down."""

import pytest

from bloomish import launch
from bloomish.runtime.node.step.superseded_frames import MOST_WAITING
from tests.runtime.node.support import async_test
from tests.waiting import until

GOSSIP = """from bloomish import *
from bloomish import _

k, peer = variables("k peer")

class Node(Program):
    peers = roster("node")
    put = input(k=int)
    tell = channel(to=Address, k=int)
    own = table(k=int, durable=True)
    heard = table(k=int)
    beat = periodic(0.02)
    own(k) <+ put(k)
    {}
    tell(peer, k) <~ beat(_) & own(k) & peers(peer) & (peer != here)
    heard(k) <= tell(_, k)
    assume("varies", own, heard)

cluster = Cluster(node=Node * 2)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    ["", "drop = input(k=int); own(k) <- drop(k); assume('lossy', tell)"],
    ids=["plain", "lossy"],
)
@async_test
async def test_gossip_for_a_dead_node_leaves_a_short_queue(tmp_path, rule):
    program = tmp_path / "gossip.py"
    program.write_text(GOSSIP.format(rule))
    async with launch(str(program), coordinate=True, data=tmp_path / "data") as cluster:
        async with cluster.connect("node-0") as node:
            cluster.kill("node-1")
            await cluster.wait_for("dead", "node-1")
            await node.insert("put", [(1,)])

            async def has_skipped():
                return (await node.status())["counters"]["resends_held_back"] > 50

            await until(has_skipped)
            await node.insert("put", [(2,)])
            assert (await node.status())["queues"]["node-1"][0] < 2 * MOST_WAITING
        await cluster.restart("node-1")
        async with cluster.connect("node-1") as peer:

            async def has_heard():
                return sorted(await peer.contents("heard")) == [(1,), (2,)]

            await until(has_heard)
