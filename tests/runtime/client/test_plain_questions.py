"""Questions that the engine asks behave like all others."""

import asyncio
import copy
import re
import shutil
import ssl
from random import Random

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, OutcomeUnknown, RequestFailed, connect, ir, join
from bloomish.runtime.client.session import Session
from tests.runtime.client.test_native_arguments import some_value
from tests.runtime.node.authorities import write_certificates
from tests.runtime.node.support import HERE, async_test
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

pytest.importorskip("bloomish._engine")
ANY, STR, BEST = ir.Plain("Any"), ir.Plain("str"), ir.Lattice("Max", (ir.Plain("int"),))
TYPES = {
    "loose": ANY,
    "tags": ir.Lattice("SetUnion", (ANY,)),
    "scores": ir.Lattice("MapUnion", (STR, BEST)),
}


def opened(folder):
    return join(folder / "cluster.toml", name="mirror-0", data=folder)


@pytest.fixture
def cluster(tmp_path):
    file, (port,) = tmp_path / "cluster.toml", free_ports(1)
    nodes = f'[nodes]\nmirror-0 = "127.0.0.1:{port}"\n'
    file.write_text(f'program = "{HERE}/mirror.py"\ncoordinate = false\n{nodes}')
    return file


async def outcome(asking):
    try:
        answer = await asking
    except RequestFailed as fault:
        return type(fault), re.sub(r"\w+:\d+", "REQUEST", str(fault))
    assert copy.copy(answer).columns == answer.columns
    return type(answer), answer.collection, answer.columns, repr(answer)


@async_test
async def test_the_engine_and_python_get_the_same_answers(cluster, monkeypatch, quiet_log):
    chance, in_python, question = Random(0), [], Session.send_question
    monkeypatch.setattr(
        Session, "send_question", lambda *all: in_python.append(1) or question(*all)
    )
    deep = ()
    for _ in range(12):
        deep = (deep, 1)
    names = chance.choices([*TYPES], [3, 1, 1], k=600)
    asked = [(name, some_value(chance, TYPES[name])) for name in names]
    asked += [("loose", deep), ("loose", ("long" * 1000,)), ("loose",), ("got_loose", 1), ("no",)]
    async with opened(cluster.parent), connect(cluster) as node:
        wanted = await asyncio.gather(*(outcome(node.ask(*one, timeout=30)) for one in asked))
        in_python.clear()
        assert await asyncio.gather(*(outcome(node.ask(*one)) for one in asked)) == wanted
    assert len(in_python) < len(asked) / 2
    assert {one[1] for one in wanted} > {f"got_{name}" for name in TYPES}


@async_test
async def test_questions_keep_their_order(cluster):
    chance = Random(0)
    async with opened(cluster.parent), connect(cluster) as node:
        await node.ask("name")
        asking = (node.ask("name", timeout=chance.choice([10, 30])) for _ in range(1500))
        numbers = [int(re.search(r"\d+$", one.value)[0]) for one in await asyncio.gather(*asking)]
    assert numbers == sorted(set(numbers))


@async_test
async def test_a_watcher_has_the_row_before_the_answer_returns(cluster):
    seen = []

    async def follow(watch):
        async for row in watch:
            seen.append(row[1])

    async with opened(cluster.parent), connect(cluster) as node:
        following = asyncio.ensure_future(follow(await node.watch("got_loose")))
        for number in range(20):
            assert (await node.ask("loose", number)).value == seen[-1]
        following.cancel()


@async_test
async def test_a_restart_ends_only_the_questions_that_cannot_be_repeated(cluster):
    options = {}, {"repeatable": True}, {"read_only": True}
    first = await opened(cluster.parent)
    async with connect(cluster) as node:
        await node.ask("name")
        session = node._session
        session._connection.transport.pause_reading()
        once, *again = (asyncio.ensure_future(node.ask("loose", 1, **one)) for one in options)
        while session.plain.unanswered < len(options):
            await asyncio.sleep(0)
        await first.close()
        session._connection.transport.abort()
        async with opened(cluster.parent):
            assert await asyncio.gather(*again) == [(1,), (1,)]
            with pytest.raises(OutcomeUnknown, match="restarted"):
                await once
        assert not session.plain.released


@async_test
async def test_a_plain_question_can_be_cancelled_and_has_a_time_out(cluster):
    async with opened(cluster.parent), connect(cluster) as node:
        await node.ask("name")
        session, loop = node._session, asyncio.get_running_loop()
        doomed, late = (asyncio.ensure_future(node.ask("ignored")) for _ in range(2))
        while session.plain.unanswered < 2:
            await asyncio.sleep(0)
        doomed.cancel()
        await node.status()
        loop.time = lambda time=loop.time: time() + 10.1
        with pytest.raises(OutcomeUnknown, match="ignored: no answer within 10 s"):
            await late
        await node.status()
        assert not (session._requests or session.plain.released)


@pytest.mark.slow
@async_test
async def test_questions_and_watches_over_tls_follow_an_upgrade_and_end_at_a_restore(tmp_path):
    before, after, backup = (tmp_path / name for name in ("before.py", "after.py", "old.backup"))
    before.write_text((HERE / "../../operations/numbered.py").read_text())
    changed = before.read_text().replace("str, number=int)", "str, number=int, word=str)")
    after.write_text(
        changed.replace("1) <= ask(_, here, request, _)", "1, word) <= ask(_, here, request, word)")
    )
    write_certificates(tmp_path, {"replica-0": "usual", "client": "usual"})
    settings = 'coordinate = true\n[tls]\nfolder = "."'

    async def run(*words):
        assert (await asyncio.to_thread(site.run, *words))[0] == 0

    async def has_switched():
        return "word" in node.collections["taken"].names

    with site_of(tmp_path, before, "replica-0", settings=settings) as site:
        async with connect(site.file) as node:
            watch = await node.watch("taken").tolerate_gaps()
            assert [await node.ask("take", word) for word in "ab"] == [(1,), (2,)]
            site.stop("replica-0")
            site.install(after)
            site.start("replica-0")
            await until(has_switched)
            assert [(await node.ask("take", word)).word for word in "cd"] == ["c", "d"]
            assert [row[1:] for row in await watch.take(4)] == [(1,), (2,), (3, "c"), (4, "d")]
            assert watch.gaps > 0
            accepted = [*site.nodes["replica-0"]._node.transport.inbound.connections]
            kinds = {type(one.transport.get_extra_info("ssl_object")) for one in accepted}
            assert kinds - {ssl.SSLObject, type(None)}, "no connection has the engine's TLS"

            await run("backup", backup)
            site.stop("replica-0")
            shutil.rmtree(tmp_path / "replica-0")
            await run("restore", backup, "--data", tmp_path / "{node}")
            site.start("replica-0")
            for stale in (node.ask("take", "stale"), watch.take(1)):
                with pytest.raises(NodeUnavailable, match="restored from a backup"):
                    await stale
        async with connect(site.file) as node:
            assert await node.ask("take", "e") == (5, "e")
