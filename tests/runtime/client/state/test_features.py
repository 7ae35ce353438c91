"""Ranges, watches, expiry, timeouts and limits, at one real node that all tests share."""

import asyncio
import pickle
import random
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloomish import ChangesMissed, LeaseLost, RequestFailed, TimedOut, connect, join
from bloomish.runtime.client.state import object_row_reader
from bloomish.runtime.node.clients import range_requests, sorted_row_list
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import async_test
from tests.waiting import until


class Site:
    """A node that can be restarted, without an event loop of the test."""

    def __init__(self, folder: Path) -> None:
        self.file = folder / "cluster.toml"
        self.file.write_text(f'[nodes]\nreplica-0 = "127.0.0.1:{free_port()}"\n')
        self.start()

    def start(self) -> None:
        self.joined = join(self.file, name="replica-0", data=self.file.parent)
        self.state = self.joined.__enter__()

    def stop(self) -> None:
        self.joined.__exit__(None, None, None)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    site = Site(tmp_path_factory.mktemp("state"))
    yield site
    site.stop()


@pytest.fixture
def state(site: Site) -> Any:
    return site.state


KEYS = [
    *(-5, 0, 7, (1 << 63) - 1),
    *("", "a", "a\0", "ab", "a\ud7ff", "a\ue000", "a\U0010ffff", "b", "some long key"),
    *(b"", b"a", b"a\xff", b"b", b"\xff"),
    *((), (1,), (1, "x"), (2,), ("a",), ("a", 1), ("a", "b", 2), ("ab",), (("a",), 1)),
]
"""In their order."""


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["map", "latest"])
@pytest.mark.parametrize("slow", [1e9, -1], ids=["searched", "sorted"])
def test_prefixes_ranges_and_pages(
    state: Any, kind: str, slow: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(range_requests, "SLOW", slow)
    monkeypatch.setattr(sorted_row_list, "LONGEST", 4)
    monkeypatch.setattr(object_row_reader, "RUN", 5)
    entries, chance = getattr(state, kind)(f"keys {slow}"), random.Random(0)
    getattr(state, kind)("other").put("a", 1)
    assert (entries.items(), len(entries), [*entries.pages()]) == ({}, 0, [])
    for key in chance.sample([*KEYS, "gone"], len(KEYS) + 1):
        entries.put(key, repr(key))
    entries.delete("gone")
    assert [*entries.items().items()] == [(key, repr(key)) for key in KEYS]
    assert len(entries) == entries.len() == len(KEYS)
    for prefix in KEYS[4:]:
        wanted = [key for key in KEYS if type(key) is type(prefix) and key[: len(prefix)] == prefix]
        assert [*entries.items(prefix=prefix)] == wanted
    for place, key in enumerate(KEYS):
        end = chance.randrange(len(KEYS))
        assert [*entries.items(start=key, end=KEYS[end])] == KEYS[place:end]
        assert [*entries.items(after=key, limit=2)] == KEYS[place + 1 : place + 3]
    assert [[*page] for page in entries.pages(9)] == [KEYS[:9], KEYS[9:18], KEYS[18:]]
    assert entries.len(prefix="a") == 6 and entries.items(limit=0) == {}
    followed = state._thing._node.clients._ranges.followed.get(f"{kind}.item", {})
    assert (entries.name in followed and followed[entries.name].rows is not None) == (slow < 0)


def test_dicts_and_lists_are_values(state: Any) -> None:
    users, ada = state.map("users"), {"name": "Ada", "tags": ["a", 1, None], "at": {"x": 0.5}}
    users.change({"ada": ada, "pair": (1, []), "empty": {}})
    assert users.items() == {"ada": ada, "empty": {}, "pair": (1, [])}
    assert users.compare_and_set("ada", dict(reversed(ada.items())), [ada])
    assert not users.compare_and_set("ada", ada, 1)
    assert users.get("ada") == [ada] and next(iter(users.changes())) == ("ada", [ada])
    for value in ({1: "a"}, [(1, 2)], [b"a"], [float("nan")], {"a": {1}}):
        with pytest.raises(RequestFailed, match="cannot be shared as JSON"):
            users.put("ada", value)


def test_keys_expire_unless_they_are_changed(state: Any) -> None:
    sessions = state.map("sessions")
    sessions.change({"kept": 1, "renewed": 1}, ttl=0.3)
    sessions.put("kept", 2)
    sessions.put("renewed", 2, ttl=3600)
    assert not sessions.compare_and_set("kept", 0, 3, ttl=0.01)
    changes = iter(sessions.changes(current=False))
    assert sessions.compare_and_set("short", None, 1, ttl=0.3)
    assert [next(changes), next(changes)] == [("short", 1), ("short", None)]
    assert sessions.items() == {"kept": 2, "renewed": 2}
    assert [key for _, key, _ in state.select("map.expiring")] == ["renewed"]


@pytest.mark.slow
@async_test
async def test_watches_are_filtered_at_the_node_and_resume(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(object_row_reader, "COPIED", 3)
    site.state.map("w").change({"a1": 1, "a2": 1, "a3": 1, "b": 1})
    async with connect("replica-0", cluster=site.file) as node:
        received, updated = list[Any](), node._session.on_update

        def spy(number: int, tick: int, added: Any, *rest: Any) -> None:
            received.extend(added)
            updated(number, tick, added, *rest)

        monkeypatch.setattr(node._session, "on_update", spy)
        flags = node.map("w")
        some, one = flags.changes(prefix="a"), flags.changes(key="a1", current=False)
        assert [await anext(some) for _ in range(3)] == [("a1", 1), ("a2", 1), ("a3", 1)]
        await node.map("elsewhere").put("a1", "unseen")
        await flags.change({"a1": 2, "b": "unseen"})
        assert await anext(some) == await anext(one) == ("a1", 2)
        assert "('a1', 2)" in repr(received) and "unseen" not in repr(received)

        every = flags.changes(current=False)
        await flags.put("b", 2)
        assert await anext(every) == ("b", 2)
        node._session._connection.transport.abort()  # the node knows each change meanwhile
        for value in (3, 1):
            site.state.map("w").put("a1", value)
        for watch in (some, one, every):
            assert [await anext(watch), await anext(watch)] == [("a1", 3), ("a1", 1)]

        site.stop()  # now it does not
        site.start()
        site.state.map("w").change({"a1": True, "a2": None, "b": 3})
        assert [await anext(some), await anext(some)] == [("a2", None), ("a1", True)]
        assert (await anext(one)).value is True
        with pytest.raises(ChangesMissed, match="help: read the items"):
            await anext(every)

        monkeypatch.setattr(range_requests, "HISTORY", 0)  # nor if the reader is too slow
        await flags.put("a3", None)
        await flags.put("a4", 4)
        assert [await anext(some), await anext(some)] == [("a3", None), ("a4", 4)]
        await some.aclose()
        await one.aclose()


@pytest.mark.slow
def test_a_lock_can_be_tried_and_lost(state: Any) -> None:
    with state.lock("nightly", timeout=0) as held:
        for timeout in (0, 0.05):
            with pytest.raises(TimedOut, match="the lock nightly"):
                state.lock("nightly", timeout=timeout).__enter__()
        assert not held.lost and held == (held.token,)
    with state.lock("nightly", timeout=0) as again:  # nobody is left in line
        assert again.token > held.token
    assert not held.lost
    with pytest.raises(LeaseLost), state.lock("nightly", ttl=2) as held:
        state._background.loop.call_soon_threadsafe(time.sleep, 2.1)  # nobody renews it
        until(lambda: held.lost)
    assert held.lost


@pytest.mark.slow
def test_jobs_are_counted_delayed_and_given_up(state: Any) -> None:
    mails = state.queue("mails")
    for timeout in (0, 0.05):
        with pytest.raises(TimedOut, match="a job of mails"):
            mails.take(timeout=timeout).__enter__()
    mails.put("tomorrow", delay=86400)
    mails.put({"to": "ada"})
    assert len(mails) == 1
    for attempt in (1, 2):
        with pytest.raises(ZeroDivisionError), mails.take(ttl=3, max_attempts=2) as job:
            raise ZeroDivisionError
        assert (job.value, job.attempts) == ({"to": "ada"}, attempt)
    with mails.dead_letters().take() as job:
        assert (job.value, job.attempts, job.lost) == ({"to": "ada"}, 1, False)
        assert pickle.loads(pickle.dumps(job)) == job
        assert mails.dead_letters().counts() == (0, 1, 0)
    for number in range(3):
        mails.put(number, delay=0.1)
    until(lambda: len(mails) == 3)
    for number in range(3):
        with mails.take(timeout=0) as job:
            assert job.value == number
    assert mails.counts() == (0, 0, 1)


@async_test
async def test_a_limit_holds_for_parallel_requests(site: Site) -> None:
    async with connect("replica-0", cluster=site.file) as node:
        scores = node.limiter("scores", 20, per=3600)
        permits = await asyncio.gather(*(scores.allow("eve") for _ in range(100)))
        assert sum(map(bool, permits)) == 20 and await scores.allow("ada")
        assert all(one.allowed or 0 < one.retry_after < 3601 for one in permits)
        with pytest.raises(TimedOut):
            await scores.wait("eve", timeout=60)
        for _ in range(5):
            await node.limiter("brief", 2, per=0.05).wait()
    until(lambda: len(site.state.select("limiter.permits")) == 21)
    assert len(site.state.select("limiter.last")) == 2


def test_bad_arguments_are_refused(state: Any) -> None:
    flags, mails = state.map("bad"), state.queue("bad")
    for call in (
        *(lambda ttl=ttl: flags.put(1, 1, ttl=ttl) for ttl in (0, -1, "1", float("nan"), 1e300)),
        lambda: flags.items(limit=-1),
        lambda: flags.items(prefix=1),
        lambda: flags.items(start=0.5),
        lambda: [*flags.pages(0)],
        lambda: mails.put(1, delay=-1),
        lambda: mails.take(max_attempts=0).__enter__(),
        lambda: state.lock("bad", timeout=-1).__enter__(),
        *(lambda ttl=ttl: state.lock("bad", ttl=ttl).__enter__() for ttl in (0, None, "3")),
        lambda: state.lock(1),
        lambda: state.queue(None),
        lambda: flags.change([("a", 1)]),
        lambda: state.leaderboard("bad").top(-1),
        lambda: state.leaderboard("bad").report("ada", -(1 << 63)),
        lambda: state.limiter("bad", 0),
        lambda: state.limiter("bad", 1, per=0),
        lambda: state._rows("range", "map.change", "bad", None, None, None, False),
    ):
        with pytest.raises(RequestFailed, match="help: |has no ranges"):
            call()
    assert not flags.items() and mails.counts() == (0, 0, 0)
