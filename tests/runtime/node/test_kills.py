"""SIGKILL at any moment: no acknowledged write is lost, and nobody votes twice.

Here a few kills; `pytest --tier campaign tests/runtime/node/test_kills.py` kills two hundred
times in each of the three ways.  Nodes that answer before they commit are caught by the same.
"""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from bloomish.runtime.operate.cluster.launcher import LocalProcesses
from tests.runtime.node.kills import Hasty, kill_a_store, kill_acceptors, kill_the_node_of_a_client

HERE = Path(__file__).parent
NOTES = f"{HERE / 'failing.py'}:Failing"
MANY = 50


def store(folder: Path, kills: int, launcher: LocalProcesses | None = None) -> list[str]:
    """Check writes that were acknowledged over the network."""
    told, lost = asyncio.run(kill_a_store(folder, kills, 1, launcher))
    assert told >= 3 * kills
    return lost


def client(folder: Path, kills: int, launcher: LocalProcesses | None = None) -> list[str]:
    """Check rows whose insert has returned."""
    told, lost = asyncio.run(kill_the_node_of_a_client(NOTES, folder, kills, 2, launcher))
    assert told >= 3 * kills
    return lost


def acceptors(folder: Path, kills: int, launcher: LocalProcesses | None = None) -> list[str]:
    """Check the promises and votes that Paxos nodes have received."""
    votes = asyncio.run(kill_acceptors(folder, kills, 3, launcher))
    assert votes.told >= 20 * kills and len(votes.decided) >= kills
    return votes.contradictions()


Way = Callable[..., list[str]]
WAYS: list[Way] = [store, client, acceptors]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("way", [store, client])
def test_a_killed_node_keeps_its_word(way: Way, tmp_path: Path) -> None:
    assert way(tmp_path, 4) == []


@pytest.mark.campaign
@pytest.mark.parametrize("way", WAYS)
def test_a_node_that_answers_before_it_commits_is_caught(way: Way, tmp_path: Path) -> None:
    kills = 12 if way is acceptors else 4  # a forgotten vote is noticed only if somebody asks again
    for attempt in range(3):  # a kill may come at a moment when nothing can be lost
        folder = tmp_path / str(attempt)
        folder.mkdir()
        if way(folder, kills, Hasty()):
            return
    pytest.fail("nothing that was told was forgotten")


@pytest.mark.campaign
@pytest.mark.parametrize("way", WAYS)
def test_many_kills(way: Way, tmp_path: Path) -> None:
    assert way(tmp_path, MANY) == []
