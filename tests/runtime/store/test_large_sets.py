"""A large set that grows is not written again, and each reader of the changes has all of it."""

import asyncio
import json
import random
import shutil
from contextlib import closing
from functools import partial
from itertools import count

import pytest

from bloomish import Any, Key, ORSet, Program, SetUnion, input, launch, table, variables
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.changes import has_layers, join_changes, split_changes
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.node.group import row_encoding
from bloomish.runtime.node.group.storage_program import machine_independent_text
from bloomish.runtime.node.replica import table_digests
from bloomish.runtime.simulation.world.simulated_disk import SimulatedDisk
from bloomish.runtime.store import (
    changes_to_sql,
    journal,
    journal_checkpoint,
    net_changes,
    sql_tables,
    sqlite_database,
)
from bloomish.runtime.store.export_import import export_rows
from bloomish.runtime.store.store import Store
from tests.runtime.node.kills import going_on, insert_rows, killed
from tests.runtime.store.test_long_values import Writer, with_engine

pytestmark = [pytest.mark.usefixtures("quiet_log"), with_engine]
key, item, items = variables("key item items")


class Sets(Program):
    put = input(key=int, item=Any)
    revoke = input(key=int, item=Any)
    drop = input(key=int)
    bags = table(key=Key(int), items=SetUnion(Any), durable=True)
    tagged = table(key=Key(int), items=ORSet(Any), durable=True)

    bags(key, {item}) <= put(key, item)
    bags(key, items) <- drop(key) & bags(key, items)  # fmt: skip
    tagged(key, ({(item, 0)}, set())) <= put(key, item)
    tagged(key, (set(), {(item, 0)})) <= revoke(key, item)


def changes_of(node, collection, rows):
    node.insert(collection, rows)
    return node.series(0.0, 10, 1e6).packed


def tables_of(node):
    return {name: set(node.contents(name)) for name in ("bags", "tagged")}


def random_changes(node, steps, element=int):
    """Yield the changes of sets that pass the size at which they get layers, and begin anew."""
    draw = random.Random(1)
    for _step in range(steps):
        place, kind = draw.randrange(2), draw.random()
        size = draw.choice((1, 1, 1, 15, 16, 100, 1_000))
        rows = [(place, element(draw.randrange(4_000))) for _ in range(size)]
        if kind < 0.05:
            yield changes_of(node, "drop", [(place,)])
        else:
            yield changes_of(node, "revoke" if kind < 0.3 else "put", rows)


def unusual(number):
    """Return a long text, a value that only Python translates, or one of 1, 1.0 and True."""
    return "x" * 5_000 + str(number) if number % 50 == 0 else (number // 3, 1.0, True)[number % 3]


@pytest.mark.slow
def test_the_bytes_of_one_more_element_do_not_grow_with_the_set(tmp_path):
    def bytes_per_element(size):
        (folder := tmp_path / str(size)).mkdir()
        writer = Writer(folder, Sets)
        for collection in ("put", "revoke"):
            writer.store.apply(changes_of(writer.node, collection, [(0, n) for n in range(size)]))
        writer.store.commit()
        before = writer.store._journal.size
        for number in range(400):
            writer.put(0, -1 - number)
            writer.store.commit()
        with closing(writer.store):
            return (writer.store._journal.size - before) / 400

    assert 0 < bytes_per_element(100_000) <= bytes_per_element(2_000) * 1.1 < 1_000


@pytest.mark.slow
@pytest.mark.parametrize(("element", "wait"), [(int, 0.0), (str, 60.0), (unusual, 60.0)])
def test_a_node_that_is_killed_at_any_commit_has_its_sets(element, wait, tmp_path, monkeypatch):
    monkeypatch.setattr(journal, "ROOM", 12_000)
    monkeypatch.setattr(journal_checkpoint, "TIMEOUT", wait)
    (live := tmp_path / "live").mkdir()
    writer, omissions = Writer(live, Sets), 0
    for step, packed in enumerate(random_changes(writer.node, 90, element)):
        writer.store.apply(packed)
        writer.store.commit()
        writer.store.checkpoint_step()
        if step % 3:
            continue
        path = shutil.copytree(live, tmp_path / str(step)) / "x-0.sqlite"
        content = sqlite_database.Database(path, "x-0", writer.program, Values(), ()).read()
        omissions += content.omitted is not None
        with monkeypatch.context() as patch:
            for module in (sqlite_database, journal, net_changes, sql_tables, changes_to_sql):
                patch.setattr(module, "ENGINE", step % 2 == 0)
            with closing(Store(path, "x-0", writer.program, Values())) as store:
                found = {name: set(rows) for name, rows in store.tables().items()}
        assert found == tables_of(writer.node)
    writer.store.close()
    assert omissions


def test_a_copy_and_an_export_have_the_elements_that_only_the_journal_has(tmp_path):
    writer = Writer(tmp_path, Sets)
    for numbers in (range(1_100), range(1_100, 1_120), [1_120]):
        writer.store.apply(changes_of(writer.node, "put", [(0, n) for n in numbers]))
        writer.store.commit()
    writer.store.save_as(copy := tmp_path / "copy" / "x-0.sqlite")
    writer.store.close()
    lines = [json.loads(line) for line in export_rows(copy, ())]
    (bag,) = (one["row"]["items"] for one in lines if one["table"] == "bags")
    assert bag == {"set": [*range(1_121)]}


@pytest.mark.slow
def test_a_simulated_disk_a_group_and_the_digests_follow_the_sets(monkeypatch):
    node, disk, stored = make_evaluator(Sets.ir, node="x-0"), SimulatedDisk(), {}
    writes = row_encoding.CellWrites(Sets.ir)
    writes.change_rows(row_encoding.NOTES, (), [("program", machine_independent_text(Sets.ir))])
    followed, scanned = (
        table_digests.TableDigests(node, ["bags", "tagged"], has_disk) for has_disk in (True, False)
    )
    layered = 0
    for step, packed in enumerate(random_changes(node, 60)):
        layered += any(map(has_layers, packed.values()))
        disk.write([packed])
        disk.sync()
        assert {name: set(rows) for name, rows in disk.tables().items()} == tables_of(node)

        writes.append(join_changes(packed))
        stored |= {one[0]: one for part in writes.take_command_cells() for one in part}
        cells = [one for one in stored.values() if one[1] != row_encoding.GONE]
        found = row_encoding.decode_cells(cells).tables
        assert {name: set(found.get(name, ())) for name in disk.tables()} == tables_of(node)
        assert not any(split_changes(content)[0] for _, _, content in cells)

        followed.record_commit(packed)
        followed.enqueue_changes(hold=3)
        if step % 10 == 0:
            sums = []
            for digests in (followed, scanned):
                digests.read(sums.append, scan=False)
                while digests.step():
                    pass
            assert sums[0] == sums[1]
    assert layered > 20


BAG = """
from bloomish import *

item = variables("item")

class Bag(Program):
    add = input(item=int)
    bag = table(items=SetUnion(int), durable=True)
    bag({item}) <= add(item)

cluster = Cluster(bag=Bag * 1)
"""


@pytest.mark.slow
def test_a_process_that_is_killed_has_each_element_that_it_has_acknowledged(tmp_path):
    (program := tmp_path / "growing_bag.py").write_text(BAG)
    told = [(number,) for number in range(5_000)]

    async def kill_under_load():
        async with launch(program, data=tmp_path / "data") as cluster:
            async with cluster.connect("bag-0") as node:
                await node.insert("add", told)

            async def check():
                wanted = {number for (number,) in told}
                async with cluster.connect("bag-0") as node:
                    ((found,),) = await node.contents("bag")
                assert found >= wanted

            load = partial(insert_rows, cluster, "bag-0", "add", zip(count(len(told))), told)
            async with going_on([load]):
                await killed(cluster, lambda: ["bag-0"], 4, random.Random(0), told.__len__, check)

    asyncio.run(kill_under_load())
