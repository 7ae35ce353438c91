"""A live view on real processes: readers see rows come and go, and no log holds them up."""

from pathlib import Path

import pytest

from bloomish import launch
from bloomish.runtime.client.client import Change, Watch
from tests.runtime.node.support import HERE, async_test, until_started


async def until_added(watch: Watch[Change], row: tuple[object, ...]) -> list[tuple[object, bool]]:
    """Return the changes up to the one that adds a row."""
    changes: list[tuple[object, bool]] = []
    while (row, True) not in changes:
        (change,) = await watch.take(1)
        changes.append((change.row, change.added))
    return changes


@pytest.mark.campaign
@async_test
async def test_a_dashboard_stays_alive_beside_a_log(tmp_path: Path) -> None:
    """The coordination is for the nicknames; the number of games and the leader do without."""
    async with launch(
        HERE / "arcade.py", coordinate=True, data=tmp_path, restart="on-failure"
    ) as cluster:
        machine, board = await cluster.connect("machine-0"), await cluster.connect("board-1")
        number, leader = board.changes("number"), board.changes("leader")
        await machine.insert("played", [(1, "ada", 30)])
        assert await until_added(leader, ("ada", 30)) == [(("ada", 30), True)]
        await machine.insert("played", [(2, "bob", 50)])
        assert await until_added(leader, ("bob", 50)) == [(("ada", 30), False), (("bob", 50), True)]
        assert await until_added(number, (2,)) == [((1,), True), ((1,), False), ((2,), True)]

        cluster.kill("board-1")
        await until_started(cluster, "board-1", 2)
        board = await cluster.connect("board-1")
        leader = board.changes("leader")
        (current,) = await leader.take(1)
        assert (current.row, current.added, current.first) == (("bob", 50), True, True)
        await machine.insert("played", [(3, "eve", 70)])
        assert await until_added(leader, ("eve", 70)) == [(("bob", 50), False), (("eve", 70), True)]
