"""Calls that the engine makes behave like all others, whatever happens to them."""

import asyncio
import gc
import os
import random
import shutil
import weakref

import pytest

from bloomish import NodeUnavailable, OutcomeUnknown, Refused, connect
from tests.runtime.client.service.test_calls import opened
from tests.runtime.client.test_questions import cut
from tests.runtime.node.support import async_test
from tests.runtime.operate.edits.sites import site_of
from tests.services.test_upgraded_calls import PAYMENTS
from tests.waiting import until

pytest.importorskip("bloomish._engine")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("desk")
    with opened(folder):
        yield folder / "cluster.toml"


async def visits(node):
    return sum(row.visits for row in (await node.ask("visited")).rows)


async def each_call_counts_once(cluster, seed):
    """Plain calls meet refusals, options, cancellations and lost connections."""
    chance, ids = random.Random(seed), []

    async def work(key):
        for number in range(25):
            options = chance.choice([{}] * 20 + [{"timeout": 20}, {"session": None}])
            ids.append((await node.ask("visit", 1, **options)).id)
            await node.ask("replace", key, number)
            doomed = asyncio.ensure_future(node.ask("replace", "doomed", number))
            asyncio.get_running_loop().call_later(chance.random() / 1000, doomed.cancel)
            assert (await node.ask("value_of", key)).rows == [(number,)]
            if chance.random() < 0.2:
                with pytest.raises(Refused, match="zero"):
                    await node.ask("divide", 0)
            if chance.random() < 0.01:
                cut(node)
            await asyncio.wait([doomed])

    async with connect(cluster) as node:
        before, keys = await visits(node), ["long" * 1000, *map(str, range(39))]
        await asyncio.gather(*map(work, keys))
        assert await visits(node) - before == len(set(ids)) == 25 * len(keys)
        await node.status()
        session = node._session
        assert session.welcomes > 1
        assert not (session._requests or session.plain.released or session.plain.unanswered)


test_each_call_counts_once = pytest.mark.parametrize("seed", [0, 1])(
    async_test(each_call_counts_once)
)


@pytest.mark.slow
def test_each_call_counts_once_on_another_event_loop(cluster):
    import uvloop  # the runs with other versions of Python lack it

    async_test(each_call_counts_once, uvloop.run)(cluster, 2)


@async_test
async def test_a_plain_call_has_a_time_out(cluster):
    async with connect(cluster) as node:
        await node.ask("visit", 1)
        session = node._session
        session._connection.transport.pause_reading()
        asking = asyncio.ensure_future(node.ask("visit", 1))
        while not session.plain.unanswered:
            await asyncio.sleep(0)
        loop = asyncio.get_running_loop()
        loop.time = lambda time=loop.time: time() + 10.1
        with pytest.raises(OutcomeUnknown, match="visit: no answer within 10 s"):
            await asking


@async_test
async def test_a_closed_connection_is_freed(cluster):
    async with connect(cluster) as node:
        for _ in range(2):
            await node.ask("visit", 1)
    session = weakref.ref(node._session)
    del node

    async def is_freed():
        gc.collect()
        return session() is None

    await until(is_freed, seconds=20)


def test_a_full_page_has_its_cursor(cluster):
    with connect(cluster) as node:
        node.ask("note", "ada", set(range(6)))
        first, plain = node.ask("oldest"), node.ask("oldest")
        assert plain.cursor is not None and (plain.rows, plain.cursor) == (first.rows, first.cursor)


def test_a_fork_makes_its_plain_calls_in_a_session_of_its_own(cluster):
    with connect(cluster) as node:
        for value in (1, 2):
            node.ask("replace", "fork", value)
        if (child := os.fork()) == 0:
            try:
                for value in (3, 4):
                    node.ask("replace", "fork", value)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        assert node.ask("value_of", "fork").rows == [(4,)]


@pytest.mark.slow
def test_plain_calls_follow_an_upgrade_and_end_at_a_restore(tmp_path):
    before, after, backup = (tmp_path / name for name in ("before.py", "after.py", "old.backup"))
    before.write_text(PAYMENTS)
    changed = PAYMENTS.replace("Any).returns(id=str", "Any, tip=Default(int, 7)).returns(id=str, "
        "tip=Default(int, 0)").replace("answer(i) <=", "answer(i, n) <= pay(tip=n) &")  # fmt: skip
    after.write_text(changed)

    def pay(*more):
        return [client.ask("pay", "ada", 5, (), *more).rows[0][1:] for _ in range(3)]

    with site_of(tmp_path, before, "till-0") as site, connect(site.file) as client:
        assert pay() == [()] * 3
        site.stop("till-0")
        site.install(after)
        site.start("till-0")
        until(lambda: "tip" in client.collections["pay"].names)
        assert pay(1) + pay() == [(1,)] * 3 + [(7,)] * 3
        client.decided()
        assert site.run("backup", backup)[0] == 0
        site.stop("till-0")
        shutil.rmtree(tmp_path / "till-0")
        assert site.run("restore", backup, "--data", tmp_path / "{node}")[0] == 0
        site.start("till-0")
        with pytest.raises(NodeUnavailable, match="restored from a backup"):
            pay(1)
        assert len(site.rows("paid")) == 9
