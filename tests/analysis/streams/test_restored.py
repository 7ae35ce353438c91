"""A queue in time order, and a wait for rest, go on from a copy of the data, or from an export."""

import io
import shutil
import sys

import pytest

from bloomish import launch
from bloomish.cli.main import run
from tests.analysis.streams import test_quiescence
from tests.analysis.streams.test_windows import written
from tests.runtime.node.support import async_test, until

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
