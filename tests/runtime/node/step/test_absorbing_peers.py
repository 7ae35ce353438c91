"""A peer that absorbs repetitions gets each row once, and all rows again if it may lack some."""

import asyncio
import itertools
import shutil
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

import bloomish
from bloomish.cli.main import run
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.connection_context import ConnectionContext, ConnectionLimits
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.network.node_directory import Directory
from bloomish.runtime.network.transport import Transport, open_listener
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step import frame_sender
from tests.runtime.node import copies
from tests.runtime.node.support import async_test, counter
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

pytestmark = [pytest.mark.usefixtures("quiet_log"), pytest.mark.slow(quick=2)]
SOME_REPETITIONS = 0.15
"""In this time, a row that is repeated at all is repeated several times."""


class Pair:
    """The sender `a` and the receiver `b`, in this process.  `got` has the rows that reach `b`."""

    def __init__(self, **limits):
        quick = {"resend_first": 0.01, "resend_last": 0.02, "backoff_last": 0.02}
        self.limits = ConnectionLimits(backoff_first=0.01, **quick | limits)
        self.directory = Directory("pair")
        self.nodes, self.got, self.starts = {}, [], itertools.count(1)

    async def start(self, name, absorbs=True):
        program = bloomish.compile(copies.Replica).program
        rosters = {"replica": ["b"]}
        context = ConnectionContext(name, self.directory, next(self.starts), self.limits)
        evaluator = make_evaluator(program, node=name, rosters=rosters)
        node = self.nodes[name] = Node(
            program, evaluator, Transport(context), values=Values((), {})
        )
        if not absorbs:
            context.absorbed = frozenset()
        if name == "b":
            self.got.clear()
            take = node.loop.on_rows_arrived

            def noted(*frame):
                self.got += [row[1:] for rows in rows_in_frame(frame[-1]).values() for row in rows]
                take(*frame)

            node.loop.on_rows_arrived = noted
        listener = open_listener("127.0.0.1", 0)
        self.directory.nodes[name] = listener.getsockname()
        await node.transport.listen(listener)
        node.begin()

    def insert(self, collection, *rows, at="a"):
        self.nodes[at].evaluator.insert(collection, rows)
        self.nodes[at].loop.tick_now()

    async def gets(self, *rows):
        """Check that exactly these rows reach the receiver next."""
        await self.gets_some(len(rows))
        await asyncio.sleep(SOME_REPETITIONS)
        assert self.got == [*rows]
        self.got.clear()

    async def gets_some(self, count):
        while len(self.got) < count:
            await asyncio.sleep(0.005)


@asynccontextmanager
async def running(**limits):
    pair = Pair(**limits)
    try:
        await pair.start("b")
        await pair.start("a")
        yield pair
    finally:
        for node in pair.nodes.values():
            await node.close(0)


@async_test
async def test_a_row_is_sent_once_and_a_lattice_sends_its_increase_also_across_a_cut():
    async with running() as pair:
        pair.insert("add", (1,))
        pair.insert("grow", (1,), (2,))
        await pair.gets((1,), ((1, 2),))
        pair.nodes["a"].transport.disconnect_peers()
        pair.insert("add", (2,))
        pair.insert("grow", (3,))
        await pair.gets((2,), ((3,),))


@pytest.mark.parametrize("is_idle", [True, False])
@async_test
async def test_a_restarted_peer_gets_one_copy_and_no_increase_before_it(is_idle):
    async with running(keepalive=0.05) as pair:
        pair.insert("grow", (1,), (2,))
        await pair.gets(((1, 2),))
        await pair.nodes["b"].close(0)
        if not is_idle:
            pair.insert("grow", (3,))
        await pair.start("b")
        await pair.gets(((1, 2) if is_idle else (1, 2, 3),))
        pair.insert("grow", (4,))
        await pair.gets(((4,),))


@async_test
async def test_an_increase_that_waits_for_a_commit_does_not_reach_a_restarted_peer():
    async with running() as pair:
        pair.insert("grow", (1,))
        await pair.gets(((1,),))
        sender = pair.nodes["a"]
        sender.gate.pause(True)
        pair.insert("grow", (2,))
        await pair.nodes["b"].close(0)
        await pair.start("b")
        while sender.counters.connections_made < 2:
            await asyncio.sleep(0.005)
        pair.insert("grow", (3,))
        sender.gate.pause(False)
        await pair.gets(((1, 2),), ((3,),))


@async_test
async def test_dropped_frames_are_made_up_for():
    async with running(queue_limit=100) as pair:
        pair.insert("grow", (0,))
        await pair.gets(((0,),))
        sender, place = pair.nodes["a"], pair.directory.nodes["b"]
        with open_listener("127.0.0.1", 0) as closed:
            pair.directory.nodes["b"] = closed.getsockname()
        sender.transport.disconnect_peers()
        for item in range(1, 10):
            pair.insert("grow", (item,))
        while not sender.counters.rows_lost:
            await asyncio.sleep(0.005)
        pair.directory.nodes["b"] = place
        await pair.gets((tuple(range(10)),))


@async_test
async def test_a_peer_that_comes_back_without_names_gets_whole_values_again_and_again():
    async with running() as pair:
        pair.insert("grow", (1,))
        await pair.gets(((1,),))
        await pair.nodes["b"].close(0)
        pair.insert("grow", (2,))
        await pair.start("b", absorbs=False)
        await pair.gets_some(3)
        assert {*pair.got} == {((1, 2),)}


@async_test
async def test_a_rejected_row_withdraws_the_name_of_its_channel_only():
    async with running() as pair:
        pair.insert("name", (1, 20), at="b")
        pair.insert("add", (5,))
        await pair.gets((5,))
        pair.insert("name", (1, 10))
        await pair.gets_some(8)
        assert pair.got.count((5,)) <= 1 and pair.got.count((1, 10)) >= 7


@async_test
async def test_no_increase_follows_a_value_that_was_too_large_to_send(monkeypatch):
    monkeypatch.setattr(frame_sender, "FRAME_MAXIMUM", 100)
    async with running() as pair:
        pair.insert("add", (5,))
        await pair.gets((5,))
        pair.insert("grow", *((item,) for item in range(100)))
        pair.insert("grow", (100,))
        await asyncio.sleep(SOME_REPETITIONS)
        assert pair.nodes["b"].evaluator.contents("bag") == []


async def all_hold(cluster, nodes, items):
    async def have_converged():
        for name in nodes:
            async with cluster.connect(name) as node:
                held = await node.contents("known"), await node.contents("bag")
            if (sorted(held[0]), held[1]) != ([(item,) for item in items], [({*items},)]):
                return False
        return True

    await until(have_converged)


async def add(cluster, name, items):
    async with cluster.connect(name) as node:
        for collection in ("add", "grow"):
            await node.insert(collection, [(item,) for item in items])


@async_test
async def test_replicas_on_processes_are_silent_and_fill_one_that_has_restarted():
    async def sent():
        return sum([await counter(cluster, name, "bytes_out") for name in cluster.members])

    async with bloomish.launch(copies.__file__, coordinate=False) as cluster:
        await add(cluster, "replica-0", range(1000))
        await all_hold(cluster, cluster.members, range(1000))
        cluster.kill("replica-1")
        await cluster.wait_for("dead", "replica-1")
        await cluster.restart("replica-1")
        await all_hold(cluster, cluster.members, range(1000))
        await cluster.quiet()
        before = await sent()
        await add(cluster, "replica-1", [1000])
        await all_hold(cluster, cluster.members, range(1001))
        await cluster.quiet()
        assert await sent() - before < 1000


@async_test
async def test_a_new_primary_gets_again_what_it_kept_in_memory(tmp_path):
    text = Path(copies.__file__).read_text().replace("Replica * 3", "replicated(Replica, 3) * 2")
    (program := tmp_path / "groups.py").write_text(f"from bloomish import replicated\n{text}")
    nodes = ["replica-0", "replica-1"]
    async with bloomish.launch(
        str(program), coordinate=False, data=tmp_path / "data", check=False
    ) as cluster:
        await add(cluster, "replica-0", range(10))
        await add(cluster, "replica-0", [10])
        await all_hold(cluster, nodes, range(11))
        cluster.kill(primary := await cluster.primary_of("replica-1"))
        await cluster.wait_for("dead", primary)
        await all_hold(cluster, nodes, range(11))


@async_test
async def test_why_follows_a_grown_value_back_through_a_trace(tmp_path, capsys):
    trace = tmp_path / "run.jsonl"
    async with bloomish.launch(copies.__file__, coordinate=False, trace=trace) as cluster:
        for item in range(3):
            await add(cluster, "replica-0", [item])
            await all_hold(cluster, cluster.members, range(item + 1))
    assert run(["why", "bag(_)", "--trace", str(trace), "--node", "replica-2"]) == 0
    said = capsys.readouterr().out
    assert all(f"grow({item})" in said for item in range(3)), said


def test_an_upgrade_a_rollback_and_a_restore_bring_all_rows_again(tmp_path):
    old = Path(copies.__file__).read_text().replace("Replica * 3", "Replica * 2")
    old = old.replace(
        "bag = table(items=SetUnion(int)", "bag = table(items=SetUnion(int), durable=True"
    )
    heard = (
        "heard = table(items=SetUnion(int))\n    heard(items) <= share(_, items)\n    known <= add"
    )
    (program := tmp_path / "versions.py").write_text(old)
    sender, receiver = names = "replica-0", "replica-1"
    folder, backup = tmp_path / receiver, tmp_path / "backup"

    def grow(item):
        site.nodes[sender].insert("grow", [(item,)])
        site.nodes[sender].insert("add", [(item,)])

    def holds(items, table="bag"):
        until(lambda: site.rows(table, receiver) == [({*items},)])
        until(lambda: sorted(site.rows("known", receiver)) == [(item,) for item in items])

    with site_of(tmp_path, program, *names) as site:
        grow(0)
        holds([0])
        site.stop(receiver)
        shutil.copytree(folder, backup)
        program.write_text(old.replace("known <= add", heard))
        site.found(receiver)
        grow(1)
        holds([0, 1], "heard")
        site.stop(receiver)
        program.write_text(old)
        site.found(receiver)
        holds([0, 1])
        site.stop(receiver)
        shutil.rmtree(folder)
        backup.rename(folder)
        site.found(receiver)
        holds([0, 1])
