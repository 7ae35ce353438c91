"""The stores of release 0.7.0 go on, and get guards in place.

The archive has the data folders of the clusters in `meters.py`.
Each cluster has had the rows (1, 1, 2, 5), (2, 1, 2, 15), (3, 1, 4, 35) and
(4, 2, 4, 42), and then the watermark 40.
"""

import tarfile
from contextlib import suppress
from pathlib import Path

import pytest

from bloomish import RowsRejected, launch
from tests.releases.scenarios import PROGRAMS
from tests.runtime.node.support import async_test
from tests.waiting import until


@pytest.fixture
def released(tmp_path):
    with tarfile.open(Path(__file__).with_name("release-0.7.0.tar.xz")) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    return tmp_path


GOING_ON = {
    # The first new row alone divides by zero.
    "rate": (
        [(5, 1, 0, 75), (6, 1, 4, 76)],
        [(-1, 50), (0, 50), (1, 50), (2, 25), (3, 37), (4, 50), (6, 50), (7, 50)],
        False,
    ),
    # The hour 9 is over, but its day is not.
    "hourly": ([(5, 0, 0, 95)], [(0, 0, 1), (0, 1, 1), (1, 3, 1), (1, 4, 1)], True),
    # The row takes effect although the watermark is behind it.
    "latest": ([(5, 1, 9, 500)], [(1, 9), (2, 4)], True),
}
"""For each cluster: more rows, the result after the watermark 100, and whether `status` warns."""


@pytest.mark.slow
@pytest.mark.parametrize("name", GOING_ON)
@async_test
async def test_a_store_goes_on_with_its_open_windows(name, released):
    rows, expected, differs = GOING_ON[name]
    target, data = f"{PROGRAMS}/meters.py:{name}", released / "data" / name
    for _ in range(2):  # the second start finds the store as this release has written it
        async with launch(target, coordinate=True, data=data) as cluster:
            source, worker = [await cluster.connect(node) for node in ("source-0", "worker-0")]
            for row in rows:
                with suppress(RowsRejected):  # the second start is behind the watermark
                    await source.insert("given", [row])
            await source.insert("watermark", [(100,)])

            async def is_done(worker=worker):
                return sorted(await worker.contents("result")) == expected

            await until(is_done)
            status = await worker.status()
            assert ("kept_plan" in status, status["rejected_rows"]) == (differs, 0)
