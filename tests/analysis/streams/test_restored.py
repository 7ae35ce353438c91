"""A queue in time order, and a wait for rest, go on from a copy, an export or a backup."""

import asyncio
import io
import shutil
import sys
from functools import partial

import pytest

from bloomish import RowsRejected, coordinate, launch
from bloomish.analysis.streams.time_order_fold import why_not_folded
from bloomish.cli.main import run
from tests.analysis.streams import test_quiescence
from tests.analysis.streams.test_windows import written
from tests.runtime.node.support import async_test
from tests.waiting import until

TOTALS = (
    "total = table(key=Key(int), n=int); total <= [(0, 0)]; "
    "total(0, n + k) <+- given(_, k, _) & total(0, n); "
    "result(i, n + k) <= given(i, k, _) & total(0, n)"
)


def in_time_order(folder):
    """Stop with the rows 3 and 4 in the queue.  Row 5 then comes between them."""
    rows = [(4, 1000, 40), (2, 10, 8), (1, 1, 5), (3, 100, 20)]
    before = [("node-0", "given", rows), ("node-0", "watermark", [(10,)])]
    after = [("node-0", "given", [(5, 5, 30)]), ("node-0", "watermark", [(50,)])]
    expected = [(1, 1), (2, 11), (3, 111), (4, 1116), (5, 116)]
    return written(folder, TOTALS), before, after, "node-0", expected


def at_rest(folder):
    """Stop when one loader has ended.  The other one then joins two components."""
    before = [("loader-0", "pair", [(1, 2), (3, 4), (7, 8)]), ("loader-0", "done", [(True,)])]
    after = [("loader-1", "pair", [(2, 3)]), ("loader-1", "done", [(True,)])]
    path = test_quiescence.program(folder, *test_quiescence.PROGRAMS[test_quiescence.components])
    return path, before, after, "master-0", [(1, 4), (7, 2)]


async def insert(cluster, steps):
    for name, input, rows in steps:
        async with cluster.connect(name, timeout=60) as node:
            await node.insert(input, rows)


@pytest.mark.slow
@pytest.mark.parametrize("case", [in_time_order, at_rest], ids=lambda one: one.__name__)
@async_test
async def test_a_copy_and_an_export_go_on(case, tmp_path, capsys, monkeypatch):
    path, before, after, last, expected = case(tmp_path)
    data, file, imported = tmp_path / "data", tmp_path / "cluster.toml", tmp_path / "imported"
    async with launch(path, coordinate=True, data=data, cluster_file=file) as cluster:
        await insert(cluster, before)
        kept = shutil.copy(file, tmp_path / "kept.toml")
    imported.mkdir()
    for store in data.glob("*.sqlite"):
        capsys.readouterr()
        assert run(["data", "export", str(store)]) == 0
        lines = io.BytesIO(capsys.readouterr().out.encode())
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(lines))
        command = ["data", "import", str(imported / store.name), "--cluster", str(kept)]
        assert run([*command, "--allow-empty"]) == 0
    for folder in (shutil.copytree(data, tmp_path / "copy"), imported):
        async with launch(path, coordinate=True, data=folder) as cluster:
            await insert(cluster, after)
            async with cluster.connect(last, timeout=60) as node:

                async def is_whole(node=node):
                    return len(await node.contents("result")) >= len(expected)

                await until(is_whole)
                assert await node.contents("result") == expected


FOLDED = (
    "total = table(key=Key(int), n=int); total <= [(0, 0)]; "
    "total(0, n + k) <+- given(_, k, _) & total(0, n); "
    "sums = table(id=int, n=int, window=int); "
    "sums(i, n + k, t // 100) <= given(i, k, t) & total(0, n); "
    "most = output(window=int, rows=int, n=int, final=True); "
    "most(w, count(), max_(n)) <= sums(_, n, w); "
    'assume("fd", given, key="id", value="key time"); assume("unread", sums)'
)


@pytest.mark.slow
@async_test
async def test_a_backup_has_the_queue_and_the_partial_results_of_a_folded_stream(tmp_path):
    path, file, backup = written(tmp_path, FOLDED), tmp_path / "cluster.toml", tmp_path / "backup"
    assert not why_not_folded(coordinate(path).deployed.deployment.roles[0].program)
    rows = [(4, 1000, 40), (2, 10, 8), (1, 1, 5), (3, 100, 20)]
    options = {"coordinate": True, "cluster_file": file, "check": False}
    async with launch(path, data=tmp_path / "data", **options) as cluster:
        await insert(cluster, [("node-0", "given", rows), ("node-0", "watermark", [(10,)])])
        async with cluster.connect("node-0", timeout=60) as node:
            await until(partial(node.contents, "stream_table_sums.partial"))
            assert await node.contents("stream_table_sums.partial") == [(0, 2, 11)]
            assert not await node.contents("sums")
        assert await asyncio.to_thread(run, ["backup", str(backup), "--cluster", str(file)]) == 0
        kept = shutil.copy(file, tmp_path / "kept.toml")
    data = tmp_path / "restored"
    command = ["restore", str(backup), "--cluster", str(kept), "--data", str(data)]
    assert await asyncio.to_thread(run, command) == 0
    async with launch(path, data=data, **options) as cluster:
        again = [*rows, (5, 5, 30)]  # two of these are late, and the others count once
        with pytest.raises(RowsRejected, match="rejected 2 rows"):
            await insert(cluster, [("node-0", "given", again)])
        await insert(cluster, [("node-0", "watermark", [(100,)])])
        async with cluster.connect("node-0", timeout=60) as node:
            await until(partial(node.contents, "most"))
            assert await node.contents("most") == [(0, 5, 1116)]
