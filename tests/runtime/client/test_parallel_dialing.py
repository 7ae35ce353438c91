"""Silent replicas hold up no client, and the choice among replicas keeps its preferences."""

import asyncio

import pytest

from bloomish.runtime.client import parallel_dialing
from bloomish.runtime.client.dialer import group_of_node
from bloomish.runtime.client.parallel_dialing import best_connection


class Connection:
    def __init__(self, name, why_not_ready):
        self.node = name
        self.is_open = True
        self.welcome = asyncio.get_running_loop().create_future()
        self.welcome.set_result({"why_not_ready": why_not_ready})

    def close(self):
        self.is_open = False


def choose(behaviours, **preferences):
    """Return the name of the chosen replica, and those that were dialed.

    A `silent` replica never answers.  A `late` one answers when all replicas have been dialed.
    """
    dialed = []
    connections = []

    async def dial(name):
        dialed.append(name)
        behaviour = behaviours[name]
        if behaviour == "silent":
            await asyncio.Event().wait()
        while behaviour == "late" and len(dialed) < len(behaviours):
            await asyncio.sleep(0.001)
        if behaviour == "down":
            return None
        connections.append(Connection(name, "no majority" if behaviour == "unready" else ""))
        return connections[-1]

    async def main():
        chosen = await best_connection(list(behaviours), dial, **preferences)
        await asyncio.gather(
            *asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True
        )
        await asyncio.sleep(0)
        still_open = [connection for connection in connections if connection.is_open]
        assert still_open == ([chosen] if chosen else [])
        return chosen and chosen.node

    return asyncio.run(main()), dialed


@pytest.fixture(autouse=True)
def short_head_start(monkeypatch):
    monkeypatch.setattr(parallel_dialing, "HEAD_START", 0.01)


def test_a_replica_that_answers_in_time_is_the_only_one_dialed(monkeypatch):
    monkeypatch.setattr(parallel_dialing, "HEAD_START", 600)
    assert choose({"a": "ready", "b": "ready"}) == ("a", ["a"])
    assert choose({"a": "down", "b": "ready"}) == ("b", ["a", "b"])


def test_nobody_waits_for_silent_replicas():
    silent = {f"silent-{number}": "silent" for number in range(40)}
    assert choose(silent | {"last": "ready"})[0] == "last"


@pytest.mark.parametrize(
    "behaviours, preferences, expected",
    [
        ({"a": "late", "b": "ready"}, {"preferred": "a"}, "a"),
        ({"a": "down", "b": "ready"}, {"preferred": "a"}, "b"),
        ({"a": "unready", "b": "late"}, {"preferred": "a"}, "b"),
        ({"a": "unready", "b": "unready"}, {"preferred": "a"}, "a"),
        ({"a": "down", "b": "late", "c": "ready"}, {"avoided": "c"}, "b"),
        ({"a": "unready", "b": "ready"}, {"avoided": "b"}, "b"),
        ({"a": "down", "b": "unready"}, {}, "b"),
        ({"a": "down", "b": "down"}, {}, None),
    ],
)
def test_the_best_replica_is_chosen(behaviours, preferences, expected):
    assert choose(behaviours, **preferences)[0] == expected


def test_a_node_of_a_partitioned_service_needs_only_its_group():
    nodes = ["shop0-0", "shop1-0", "shop1-1", "web-0"]
    assert group_of_node(nodes, "shop1-2") == ["shop1-0", "shop1-1"]
    assert group_of_node(nodes, "web-0") == group_of_node(nodes, "") == nodes
