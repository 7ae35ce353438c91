"""An insert that makes a lattice value too large to be sent or stored is rejected."""

import asyncio

import pytest

import bloomish
from bloomish.runtime.node.step import growth_limits
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.simulation.world.world import World

SOURCE = """
from bloomish import *
from bloomish import _

key, node, word, words = variables("key node word words")

class Sharing(Program):
    share = channel(to=Address, key=int, words=SetUnion(str))

class Writer(Sharing):
    readers = roster("{to}")
    add = input(key=int, word=str)
    sets = table(key=Key(int), words=SetUnion(str), durable={is_durable})
    sets(key, {{word}}) {op} add(key, word)
    Sharing.share(node, key, words) <~ sets(key, words) & readers(node) & (node != here)
    sets(key, words) <= Sharing.share(_, key, words)

class Reader(Sharing):
    sets = table(key=Key(int), words=SetUnion(str))
    sizes = output(key=Key(int), n=Max(int))
    sets(key, words) <= Sharing.share(_, key, words)
    sizes(key, words.size()) <= sets(key, words)

cluster = Cluster(writer=Writer * 2, reader=Reader)
"""
A, B = "writer-0", "writer-1"


@pytest.fixture
def source_of(tmp_path):
    def write(to, is_durable=False, op="<="):
        file = tmp_path / f"{tmp_path.name}.py"
        file.write_text(SOURCE.format(to=to, is_durable=is_durable, op=op))
        return str(file)

    return write


def fill(world, node, count=200):
    """Insert words of 10 bytes one by one, and a word for another key beside each."""
    for number in range(count):
        world.insert(node, "add", [(0, f"{node[-1]}{number:08}"), (1, str(number % 7))])
        world.run(world.now + SECOND // 100)
    return [row.reason for row in world.nodes[node].rejected_rows.rows]


def sizes(world, node):
    return [len(words) for _, words in world.rows(node, "sets")]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
@pytest.mark.parametrize(
    ("to", "op", "verb"),
    [("reader", "<=", "sent"), ("writer", "<=", "stored"), ("writer", "<+", "stored")],
)
def test_only_the_rows_beyond_the_limit_are_rejected(
    source_of, monkeypatch, evaluator, to, op, verb
):
    monkeypatch.setattr(growth_limits, verb.upper(), 1_805 + (verb == "sent") * len("reader-0"))
    world = World(load_cluster(source_of(to, verb == "stored", op)), evaluator=evaluator)
    reasons = fill(world, A)
    assert sizes(world, A) == sizes(world, "reader-0" if to == "reader" else B) == [180, 7]
    assert len(reasons) == 20
    assert f"could not be {verb}\n  help: give each element its own row" in reasons[0]


@pytest.mark.slow
def test_a_value_that_peers_fetch_in_parts_need_not_fit_a_frame(source_of, monkeypatch):
    monkeypatch.setattr(growth_limits, "SENT", 100)
    world = World(load_cluster(source_of("writer")))
    assert not fill(world, A, 20)
    assert sizes(world, B) == [20, 7]


@pytest.mark.slow
def test_rows_that_two_nodes_have_acknowledged_are_merged_beyond_the_limit(source_of, monkeypatch):
    monkeypatch.setattr(growth_limits, "STORED", 15)
    world = World(load_cluster(source_of("writer", is_durable=True)))
    for node in (A, B):
        world.insert(node, "add", [(0, node)])
    world.run(SECOND)
    assert sizes(world, A) == sizes(world, B) == [2]
    assert not world.rejected_rows


@pytest.mark.slow
def test_a_running_node_refuses_a_set_beyond_a_frame_and_sends_the_rest_again(source_of):
    async def grow():
        async with bloomish.launch(
            source_of("reader"), in_memory=True, coordinate=False
        ) as cluster:
            async with cluster.connect(A) as writer:
                for number in range(3):
                    await writer.insert("add", [(0, str(number) * 5_000_000)])
                with pytest.raises(bloomish.RowsRejected, match="could not be sent"):
                    await writer.insert("add", [(0, "3" * 5_000_000)])
                await writer.insert("add", [(0, "small")])
            cluster.kill("reader-0")
            await cluster.wait_for("dead", "reader-0")
            await cluster.restart("reader-0")
            async with cluster.connect("reader-0") as reader, asyncio.timeout(60):
                while await reader.contents("sizes") != [(0, 4)]:
                    await asyncio.sleep(0.1)

    asyncio.run(grow())
