"""One connection cannot fill a node, and a client that reads its answers does not notice."""

import asyncio
import json
import re
import socket
import subprocess
import sys
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlsplit

import pytest

from benchmarks.embedded import free_ports
from bloomish import Program, compile, connect, input, output, table, variables
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.network.framing import MessageKind, add_length_prefix, hello_message, pack
from bloomish.runtime.node.clients import reply_packing, request_handlers, watched_queries
from bloomish.runtime.node.clients.backpressure import LOOK, Quota
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.support import in_virtual_time
from tests.runtime.web.api.served import served
from tests.services.programs.bakery import Bakery

pytestmark = pytest.mark.usefixtures("quiet_log")

SHELF = """
from bloomish import *

k, n, numbers, v = variables("k n numbers v")

class Shelf(Service):
    rows = table(k=str, n=int, v=str)
    put = operation(k=str, rows=list[int], v=str, ordered=True)
    get = query(k=str).returns(n=int, v=str)
    rows(k, n, v) <+ put(k, numbers, v) & each(n, numbers)
    get.answer(n, v) <= get(k) & rows(k, n, v)

cluster = Cluster(shelf=Shelf * 1)
"""
LONG = 200_000


def peak_of(process):
    """Return the most megabytes that a process has had."""
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) // 1024


@pytest.fixture
def shelf(tmp_path):
    """Yield a node with a short row, two long ones, and a key with many rows."""
    (port,), file = free_ports(1), tmp_path / "cluster.toml"
    (tmp_path / "shelf.py").write_text(SHELF)
    file.write_text(
        f'program = "shelf.py"\ncoordinate = false\n[nodes]\nshelf-0 = "127.0.0.1:{port}"\n'
    )
    command = [sys.executable, "-m", "bloomish", "node", "shelf-0", "--cluster", file]
    with subprocess.Popen([*command, "--data", tmp_path / "data"]) as process:
        peak = partial(peak_of, process)
        try:
            with connect(file, timeout=60) as node:
                for row in (("a", [0], "a" * LONG), ("b", [0], "b" * LONG), ("c", [0], "c")):
                    node.ask("put", *row, timeout=60)
                node.ask("put", "d", [*range(1_000)], "d", timeout=60)
                yield SimpleNamespace(node=node, port=port, file=file, peak=peak)
        finally:
            process.kill()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "in_one", "is_warm"),
    [("ab", False, True), ("ab", True, False), ("d", False, False), ("a", True, True)],
)
def test_answers_that_nobody_reads_take_little_memory(shelf, keys, in_one, is_warm):
    def asking(keys, first):
        asked = [["get", ["", ["", 0, []], False, key], False] for key in keys]
        if in_one:
            return add_length_prefix(pack([MessageKind.REQUEST, first, "ask_all", asked]))
        return b"".join(
            add_length_prefix(pack([7, n, "ask", one])) for n, one in enumerate(asked, first)
        )

    with socket.create_connection(("127.0.0.1", shelf.port), 60) as silent:
        silent.sendall(
            add_length_prefix(hello_message("", "", "", 1))
            + add_length_prefix(pack([7, 1, "resume", ["me", 0]]))
        )
        if is_warm:  # small answers let its quota grow
            silent.sendall(asking("c" * 6_000, 2))
            answers = b""
            while answers.count(b"serving.reply") < 6_000:
                answers += silent.recv(1 << 20)
        before = shelf.peak()
        silent.sendall(asking(keys * (3_000 // len(keys)), 10_000))
        time.sleep(1)
        assert shelf.node.ask("get", "c", timeout=60).rows == [(0, "c")]
        assert shelf.peak() - before < 120


@pytest.mark.slow
def test_a_client_that_reads_gets_all_its_answers_on_one_connection(shelf):
    async def main():
        async with connect(shelf.file) as node:

            async def size(key):
                return len((await node.ask("get", key, timeout=60)).rows[0].v)

            assert await asyncio.gather(*map(size, "abc" * 1_000)) == [LONG, LONG, 1] * 1_000
            return node._session.welcomes

    before = shelf.peak()
    assert asyncio.run(main()) == 1 and shelf.peak() - before < 200


@pytest.mark.slow
def test_answers_that_nobody_reads_take_little_memory_in_the_api(tmp_path):
    (tmp_path / "shelf.py").write_text(SHELF)
    with served(tmp_path / "shelf.py") as api:
        assert api.post("/put", json={"k": "a", "rows": [0], "v": "a" * LONG}).ok
        body = json.dumps({"watches": [{"query": "get", "arguments": {"k": "a"}}] * 1_000})
        head = f"Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        sent = (
            "GET /get?k=a HTTP/1.1\r\nHost: localhost\r\n\r\n" * 1_500,
            f"POST /watch.events HTTP/1.1\r\n{head}\r\n\r\n{body}",
        )
        before = peak_of(api.process)
        for text in sent:
            with socket.create_connection(("127.0.0.1", urlsplit(api.url).port), 60) as silent:
                silent.sendall(text.encode())
                assert silent.recv(15) == b"HTTP/1.1 200 OK"
                time.sleep(2)
                assert api.get("/get?k=b").json() == {"rows": []}
        assert peak_of(api.process) - before < 60


name, x = variables("name x")


class Gate(Program):
    """Answers `wait` only after `open`."""

    wait, open = input(request=str, text=str), input(x=int)
    waiting = table(request=str)
    passed = output(request=str)
    opened = output(x=int)

    waiting(name) <= wait(name, x)
    passed(name) <= waiting(name) & open(x)
    opened <= open


def errors(caller):
    return [one[2] for one in caller.got if one[0] == MessageKind.REPLY and one[2]]


@pytest.mark.parametrize(("limit", "text"), [("OPEN", ""), ("OPEN_BYTES", "x" * 100)])
def test_questions_without_an_answer_are_bounded(monkeypatch, limit, text):
    monkeypatch.setattr(f"{Quota.__module__}.{limit}", 8 * (len(text) or 1))
    monkeypatch.setattr(f"{Quota.__module__}.TIMEOUT", 0.1)

    async def main():
        node = started(Gate)
        caller = Caller(node)
        for number in range(8):
            assert not caller.holds
            caller.ask(number, "ask", "wait", ("", text), False)
        assert caller.holds
        while caller.holds:
            await asyncio.sleep(0.01)
        caller.ask(8, "ask", "wait", ("", text), False)
        caller.ask(9, "insert", "open", ((1,),))
        await asyncio.sleep(2 * LOOK)
        caller.ask(10, "ask", "wait", ("", text), False)
        (error,) = errors(caller)
        assert "8 questions without an answer" in error and len(node.clients.questions.asked) == 1
        await node.close()

    asyncio.run(main())


@in_virtual_time
async def test_a_tick_takes_a_quota_that_grows_with_small_answers():
    node = started(Gate)
    caller, taken = Caller(node), []
    for first in range(0, 50_000, 10_000):
        number = first
        while not caller.holds:
            caller.ask(number := number + 1, "ask", "wait", ("", ""), False)
        taken.append(number - first)
        if first:  # without answers, it stays
            caller.ask(0, "insert", "open", ((1,),))
        await ticks()
    assert taken == [128, 128, 512, 2_048, 2_048]
    await node.close()


def test_large_answers_shrink_the_quota():
    quota = Quota()
    assert quota.try_charge(128, 1)
    quota.record_answers(3, 3 * LONG)
    quota.renew_quota()
    assert quota.size == 5 and not quota.try_charge(4, 1)


@in_virtual_time
async def test_watches_are_bounded(monkeypatch):
    monkeypatch.setattr(request_handlers, "STANDING", 3)
    node = started(Gate)
    caller, other = Caller(node), Caller(node)
    for number in range(4):
        caller.ask(number, "watch", "opened")
    caller.ask(4, "unwatch", 0)
    caller.ask(5, "watch", "opened")
    other.ask(1, "watch", "opened")
    assert len(errors(caller)) == 1 and "3 watches" in errors(caller)[0] and not errors(other)
    await node.close()


@in_virtual_time
async def test_no_long_answer_begins_while_its_client_has_much_to_read(monkeypatch):
    monkeypatch.setattr(reply_packing, "WORKING", 5)
    node = started(Gate)
    caller = Caller(node)
    for number in range(5):
        assert not caller.holds
        caller.ask(number, "select", ("waiting", (), None))
    caller.hold("answers")
    await asyncio.sleep(1)
    assert (caller.got, caller.holds) == ([], {"answers", "working"})
    caller.release("answers")
    await asyncio.sleep(1)
    assert [one[1] for one in caller.got if one[0] == MessageKind.REPLY] == [*range(5)]
    assert not caller.holds
    await node.close()


def test_a_client_with_too_many_watched_queries_must_poll(monkeypatch):
    monkeypatch.setattr(watched_queries, "HELD", 3 * watched_queries.ENTRY)
    watched = watched_queries.WatchedQueries(compile_service(compile(Bakery), frozenset()).program)
    assert [watched.add(("ada", n), "shelf", ("rye",)) for n in range(3)] == [True, True, False]
    assert watched.add(("bo", 0), "shelf", ("rye",))
    assert not watched.add(("bo", 1), "shelf", ("rye" * watched_queries.ENTRY,))
    watched.remove(("ada", 0))
    assert watched.add(("ada", 3), "shelf", ("rye",))


def test_a_large_change_is_not_unpacked_and_concerns_all_who_watch_its_table(monkeypatch):
    watched = watched_queries.WatchedQueries(compile_service(compile(Bakery), frozenset()).program)
    assert watched.add(("ada", 0), "shelf", ("rye",))
    changes = pack_changes({"stock": ([("wheat", 1)], [])})
    assert not watched.pop_affected_waiters(changes)
    monkeypatch.setattr(watched_queries, "LARGE", 5)
    monkeypatch.delattr(watched_queries, "unpack_changes")
    assert watched.pop_affected_waiters(changes) == {("ada", 0)}
