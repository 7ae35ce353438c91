"""Which ticks of a hosted node share a commit, and what waits for that commit."""

from pathlib import Path

import pytest

from bloomish import Address, Program, _, channel, compile, table, variables
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.node.group.replicated_disk import GroupDisk
from bloomish.runtime.node.group.row_encoding import decode_cells
from bloomish.runtime.node.group.storage_program import LogHead
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.program_versions import Version
from tests.runtime.node.clients.test_requests import made, ticks
from tests.runtime.node.step.test_disk_first import arrive, let_hear
from tests.runtime.node.support import in_virtual_time

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
item, hops = variables("item hops")


class Relay(Program):
    """Sends an item to itself `hops` times, and then to its peer."""

    hop = channel(to=Address, item=int, hops=int)
    done = channel(to=Address, item=int)
    seen = table(item=int, hops=int, durable=True)

    seen(item, hops) <= hop(_, item, hops)
    hop("x-0", item, hops - 1) < ~hop(_, item, hops) & (hops > 0)
    done("y-0", item) < ~hop(_, item, 0)


class Primary:
    """A hosted node whose group takes a commit only when the test says so."""

    def __init__(self):
        compiled = compile(Relay)
        version = Version(compiled.program, compiled.externals)
        self.commands, self.heard = [], []
        self.node = Node(
            version.program,
            make_evaluator(version.program, version.externals, node="x-0"),
            made(Relay).transport,
            values=Values(),
            store=GroupDisk(version, decode_cells([]), 1, self.commands.append, Path("unused")),
        )
        let_hear(self.heard.append, self.node)
        self.node.begin()
        self.node.commits.now(wait=False)

    async def receive(self, item, hops):
        await ticks()
        arrive(self.node, pack([MessageKind.ROWS, "y-0", {"Relay.hop": [["x-0", item, hops]]}]))
        await ticks()

    async def finish_commit(self):
        self.node.gate.on_log_applied(LogHead(1, "", "", len(self.commands)))
        await ticks()

    def submitted_rows(self):
        cells = [cell for _, _, cells, _ in self.commands for cell in cells]
        return sorted(decode_cells(cells).tables["seen"])


@in_virtual_time
async def test_rows_that_arrive_during_a_commit_share_a_tick_after_it():
    primary = Primary()
    for item in (1, 2, 3):
        await primary.receive(item, 0)
    assert primary.node.counters.ticks == 1 and primary.node.loop.is_tick_pending
    await primary.finish_commit()
    assert primary.node.counters.ticks == 2 and not primary.node.loop.is_tick_pending
    assert primary.submitted_rows() == [(1, 0), (2, 0), (3, 0)]
    await primary.node.close()


@in_virtual_time
async def test_rows_to_the_node_itself_share_a_commit_for_which_peers_wait():
    primary = Primary()
    await primary.receive(1, 2)
    await primary.finish_commit()
    assert primary.submitted_rows() == [(1, 0), (1, 1), (1, 2)] and not primary.heard
    await primary.finish_commit()
    assert len(primary.heard) == 1 and len(primary.commands) == 2
    await primary.node.close()


@in_virtual_time
async def test_a_node_that_never_stops_ticking_still_commits():
    primary = Primary()
    await primary.receive(1, 10**9)
    await primary.finish_commit()
    assert primary.node.loop.tick_wanted and (1, 10**9) in primary.submitted_rows()
    await primary.node.close()
