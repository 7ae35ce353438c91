"""The native loop on real sockets: what it hands back to Python, and what it needs of Python."""

import asyncio
import ctypes
import select
import socket
import sys
import time
from contextlib import AsyncExitStack, asynccontextmanager
from random import Random

import pytest

from bloomish import (
    Key,
    NodeUnavailable,
    Program,
    RowsRejected,
    connect,
    input,
    join,
    now,
    output,
    table,
    variables,
)
from bloomish.runtime.network.framing import (
    LENGTH,
    MessageKind,
    add_length_prefix,
    hello_message,
    pack,
    unpack_message,
)
from bloomish.runtime.network.outbound_connection import Outbound
from bloomish.runtime.node.clients.admin_requests import AdminRequests
from bloomish.runtime.node.clients.request_handlers import ClientRequests
from bloomish.runtime.node.step.connection_handoff import ConnectionHandoff
from bloomish.runtime.node.step.tick_loop import TickLoop
from bloomish.runtime.store.store import Store
from tests.runtime.node.authorities import write_certificates
from tests.runtime.node.replicas import free_port
from tests.runtime.node.support import HERE, async_test
from tests.waiting import until

by, key, request, text = variables("by key request text")


class Echo(Program):
    say = input(request=str, text=str)
    said = output(request=str, text=str)

    said(request, text + text) <= say(request, text)


@asynccontextmanager
async def joined(folder, program, **options):
    """Run one node.  Yield it with its port."""
    port, cluster = free_port(), folder / "cluster.toml"
    cluster.write_text(
        f'program = "{program}"\ncoordinate = false\n[nodes]\nnode-0 = "127.0.0.1:{port}"\n'
    )
    async with join(cluster, name="node-0", data=folder, **options) as node:
        yield node, port


@asynccontextmanager
async def scoring(folder, **options):
    """Run three nodes that send each other scores over a durable channel."""
    places = [f'node-{number} = "127.0.0.1:{free_port()}"\n' for number in range(3)]
    cluster = folder / "cluster.toml"
    cluster.write_text(
        f'program = "{HERE}/scores.py:durable"\ncoordinate = false\n[nodes]\n{"".join(places)}'
    )
    async with AsyncExitStack() as stack:
        yield [
            await stack.enter_async_context(join(cluster, name=f"node-{number}", **options))
            for number in range(3)
        ]


def cluster_of(folder, source):
    (folder / "app.py").write_text(f"from bloomish import Cluster\n{source}\n")
    return "app.py:cluster"


def echo(folder):
    return cluster_of(folder, f"from {__name__} import Echo\ncluster = Cluster(node=Echo)")


def desk(folder):
    source = "from tests.runtime.node.desk import Desk\ncluster = Cluster(node=Desk)"
    return cluster_of(folder, source)


async def native_ticks(node):
    return (await node.status())["counters"]["native_ticks"]


@pytest.mark.slow
@pytest.mark.parametrize("tls", [None, "engine", "ssl"])
@async_test
async def test_questions_of_any_size_get_their_answers_among_other_requests(
    tmp_path, tls, monkeypatch
):
    write_certificates(tmp_path, {"node-0": "usual", "client": "odd" if tls == "ssl" else "usual"})
    if tls == "engine":
        for method in ("decrypt", "encrypt"):
            monkeypatch.delattr(
                f"bloomish.runtime.node.step.connection_handoff.ConnectionHandoff.{method}"
            )
    folder, chance = tmp_path if tls else None, Random(1)

    async def call(client):
        for _ in range(40):
            size = chance.choice([0, 9, 9, 9, 9, 20_000, 200_000, 700_000])
            text = chance.randbytes(size // 2).hex()
            assert (await client.ask("say", text)).text == text + text
            if chance.random() < 0.1:
                assert await client.contents("say") is not None

    async with (
        joined(tmp_path, echo(tmp_path), tls=folder) as (node, port),
        connect(f"127.0.0.1:{port}", tls=folder) as one,
        connect(f"127.0.0.1:{port}", tls=folder) as other,
    ):
        await call(one)
        await asyncio.gather(*map(call, (one, one, one, other, other)))
        assert await native_ticks(node) > 20


class Clock(Program):
    read = input(request=str)
    shown = output(request=str, time=float)

    shown(request, now()) <= read(request)


@pytest.mark.slow
@async_test
async def test_the_clock_runs_while_python_hands_over_to_the_engine(tmp_path, monkeypatch):
    begin = ConnectionHandoff.begin
    monkeypatch.setattr(ConnectionHandoff, "begin", lambda self: (time.sleep(0.02), begin(self)))
    program = cluster_of(tmp_path, f"from {__name__} import Clock\ncluster = Cluster(node=Clock)")

    def ask(port):
        with connect(f"127.0.0.1:{port}") as client:
            return [(time.time(), client.ask("read").time, time.time()) for _ in range(20)]

    async with joined(tmp_path, program) as (node, port):
        for asked, shown, answered in await asyncio.to_thread(ask, port):
            assert asked - 0.001 < shown < answered + 0.001
        assert await native_ticks(node) > 5


COUNTED = """
from bloomish import Service, operation, query, table, variables
(n,) = variables("n")
class Sums(Service):
    numbers = table(n=int)
    add = operation(n=int, ordered=True)
    part = query(n=int).returns(n=int)
    add.refuse("odd") <= add(n) & (n % 2 == 1)
    numbers <+ add
    part.refuse("negative") <= part(n) & (n < 0)
    part.answer(12 // n) <= part(n)
cluster = Cluster(node=Sums)
"""


@pytest.mark.slow
@async_test
async def test_it_counts_calls_for_a_console(tmp_path, monkeypatch):
    monkeypatch.setattr(Store, "is_slow", False)
    async with (
        joined(tmp_path, cluster_of(tmp_path, COUNTED)) as (node, port),
        connect(f"127.0.0.1:{port}") as client,
    ):
        await client.ask("add", 0, timeout=60)
        await client.traffic()
        before = await native_ticks(node)
        for number in range(1, 61):
            calls = [client.ask("add", number), *(client.ask("part", n) for n in (1, 2, -1))]
            await asyncio.gather(*calls, return_exceptions=True)
        assert await native_ticks(node) - before > 30
        await asyncio.gather(client.ask("part", 0), return_exceptions=True)
        calls = (await client.traffic())["calls"]
    assert calls["add"]["outcomes"] == {"ok": 30, "refused": 30}
    assert calls["part"]["outcomes"] == {"ok": 120, "refused": 60, "failed": 1}
    assert sum(calls["part"]["durations"]) == 181 and "zero" in calls["part"]["last_failure"]


RELAY = """
from bloomish import Address, Program, channel, input, output, roster, variables
peer, request = variables("peer request")
class Relay(Program):
    peers = roster("node")
    ping = input(request=str)
    quick = channel(to=Address, request=str)
    safe = channel(to=Address, request=str, durable=True)
    pong = output(request=str)
    quick(peer, request) <~ ping(request) & peers(peer)
    safe(peer, request) <~ quick(peer, request)
    pong(request) <= safe(peer, request)
cluster = Cluster(node=Relay)
"""


@async_test
async def test_it_counts_rows_for_a_console(tmp_path, monkeypatch):
    monkeypatch.setattr(Store, "is_slow", False)
    async with (
        joined(tmp_path, cluster_of(tmp_path, RELAY)) as (node, port),
        connect(f"127.0.0.1:{port}") as client,
    ):
        await client.traffic()
        for _ in range(30):
            await asyncio.gather(client.ask("ping"), client.ask("ping"))
        assert await native_ticks(node) > 20
        assert (await client.traffic())["channels"] == {"quick": 60, "safe": 60}


@async_test
async def test_a_forged_record_ends_its_connection_and_no_call(tmp_path):
    write_certificates(tmp_path, {"node-0": "usual", "client": "usual"})
    async with (
        joined(tmp_path, echo(tmp_path), tls=tmp_path) as (_, port),
        connect(f"127.0.0.1:{port}", tls=tmp_path) as client,
    ):
        for connections in (1, 2, 3):
            for text in "abcde":
                assert (await client.ask("say", text)).text == text + text
            assert client._session.welcomes == connections
            client._session._connection.write_unsent_bytes(b"\x17\x03\x03\x00\x20" + bytes(32))


@pytest.mark.slow
@async_test
async def test_with_a_slow_disk_python_takes_only_the_steps_that_commit(tmp_path, monkeypatch):
    monkeypatch.setattr(Store, "is_slow", True)
    monkeypatch.setattr(Store, "record_native_commits", None)  # the native loop must not commit
    source = "from benchmarks.programs.words import Served\ncluster = Cluster(node=Served)"
    async with (
        joined(tmp_path, cluster_of(tmp_path, source)) as (node, port),
        connect(f"127.0.0.1:{port}") as client,
    ):
        for word in ("one", "two"):
            await client.ask("put", "key", word)
            before = await native_ticks(node)
            for _ in range(400):
                assert (await client.ask("get", "key")).rows == [(word,)]
            assert await native_ticks(node) > before + 100


@pytest.mark.slow
@pytest.mark.parametrize("has_disk", [True, False])
@async_test
async def test_python_takes_few_steps_of_durable_channels(tmp_path, monkeypatch, has_disk):
    steps, step = [], TickLoop.step
    monkeypatch.setattr(TickLoop, "step", lambda *given: steps.append(step(*given)))
    options = {"data": tmp_path} if has_disk else {"in_memory": True}
    async with scoring(tmp_path, **options) as nodes:

        async def play(players):
            for player in range(players):
                await nodes[player % 3].insert("result", [(str(player), 1)])

            async def is_delivered():
                return not any([(await one.status())["unacknowledged"] for one in nodes])

            await until(is_delivered)

        await play(3)  # now all are connected
        steps.clear()
        await play(300)
        assert len(steps) < 450, "without the native loop, each row would need three steps"
        assert [len(await one.contents("best")) for one in nodes] == [300] * 3


@pytest.mark.slow
@pytest.mark.parametrize("is_measuring", [False, True])
@async_test
async def test_acknowledgements_end_a_run_only_while_a_round_trip_is_measured(
    tmp_path, monkeypatch, is_measuring
):
    deferred, pass_on, ack = (
        [],
        ConnectionHandoff.deliver_unhandled_bytes,
        pack([MessageKind.ACK, 0])[:-1],
    )

    def spy(lender, used):
        deferred.extend(use.unread for use in used if use.unread.startswith(ack, 4))
        pass_on(lender, used)

    monkeypatch.setattr(ConnectionHandoff, "deliver_unhandled_bytes", spy)
    monkeypatch.setattr(Outbound, "measures_round_trip", is_measuring)
    monkeypatch.setattr("bloomish.runtime.network.inbound_connections.ACK_FRAMES", 1)
    async with scoring(tmp_path, in_memory=True) as nodes:

        async def is_acknowledged():
            return not any((await nodes[0].status())["outstanding"].values())

        # At first, the peers may not be connected.  And on a busy machine, each acknowledgement of
        # a turn may come while Python runs.
        for turn in range(2 if is_measuring else 20):
            for player in range(150):
                await nodes[0].insert("result", [(f"{turn}.{player}", 1)])
            await until(is_acknowledged)
            if deferred:
                break
    assert bool(deferred) != is_measuring


@async_test
async def test_confirmed_answers_are_forgotten_without_python(tmp_path, monkeypatch):
    asked, confirm = [], ClientRequests._handle_confirm
    monkeypatch.setattr(
        ClientRequests, "_handle_confirm", lambda *given: asked.append(confirm(*given))
    )
    monkeypatch.setattr("bloomish.runtime.client.session.CONFIRM", 4)
    monkeypatch.setattr("bloomish.runtime.node.clients.client_session.UNCONFIRMED", 2_000)
    async with (
        joined(tmp_path, echo(tmp_path)) as (_, port),
        connect(f"127.0.0.1:{port}") as client,
    ):
        for _ in range(400):
            assert (await client.ask("say", "a" * 50)).text == "a" * 100
        assert await client._session.request("confirm", 0) is None
        assert len(asked) < 50 and client._session.welcomes == 1


class Plain:
    """A client without an event loop."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.socket.sendall(add_length_prefix(hello_message("", "", "", 1)))
        assert self.receive()[0] == MessageKind.WELCOME

    def receive(self):
        return unpack_message(self.file.read(*LENGTH.unpack(self.file.read(4))))

    def close(self):
        self.file.close()
        self.socket.close()


def question(number, name, *values):
    return add_length_prefix(
        pack([MessageKind.REQUEST, number, "ask", [name, ["", *values], False]])
    )


@async_test
async def test_a_client_that_sends_in_pieces_and_reads_late_gets_all_answers_in_order(tmp_path):
    texts, chance = [str(number) * 3000 for number in range(400)], Random(2)
    data = b"".join(question(number, "say", text) for number, text in enumerate(texts))

    def write(client):
        place = 0
        while place < len(data):
            place += client.socket.send(data[place : place + chance.choice([1, 3, 900, 90_000])])
            time.sleep(0.001)

    async with joined(tmp_path, echo(tmp_path)) as (node, port):
        client = Plain(port)
        writing = asyncio.ensure_future(asyncio.to_thread(write, client))
        await asyncio.wait({writing}, timeout=0.3)  # the node may stop reading before the end
        answers = await asyncio.to_thread(lambda: [client.receive() for _ in texts])
        await writing
        client.close()
        assert {number: row[1] for _, number, _, (_, row) in answers} == {
            number: text + text for number, text in enumerate(texts)
        }
        assert await native_ticks(node) > 0


@async_test
async def test_a_node_commits_and_answers_while_another_thread_holds_the_interpreter(tmp_path):
    locked = ctypes.PyDLL(None)  # its functions keep the lock
    interval = sys.getswitchinterval()

    def is_answered(client, number):
        data, file = question(number, "draw"), client.socket.fileno()
        awaited = (ctypes.c_int * 2)(file, select.POLLIN)
        sys.setswitchinterval(60)
        try:
            locked.write(file, data, len(data))
            return locked.poll(awaited, 1, 200) == 1
        finally:
            sys.setswitchinterval(interval)

    async with joined(tmp_path, desk(tmp_path)) as (_, port):
        client = Plain(port)
        for number in range(1, 100):  # Python has a turn from time to time
            await asyncio.sleep(0.002)
            without_python = is_answered(client, number)
            assert client.receive()[3][1][1] == number
            if without_python:
                break
        client.close()
    assert without_python


@async_test
async def test_a_commit_that_fails_stops_the_node_before_anybody_hears_of_it(tmp_path, monkeypatch):
    lend, drawn = Store.lend, []
    with open(HERE / "desk.py", "rb") as read_only:

        def broken(store):
            lent, long = lend(store)
            return lent._replace(file=read_only.fileno()), long

        async with joined(tmp_path, desk(tmp_path)) as (node, _):
            monkeypatch.setattr(Store, "lend", broken)
            with pytest.raises(NodeUnavailable, match="cannot commit a tick.*Bad file"):
                for _ in range(1000):
                    drawn.append((await node.ask("draw", timeout=1)).number)
    monkeypatch.undo()
    async with joined(tmp_path, desk(tmp_path)) as (node, _):
        assert (await node.ask("draw")).number == len(drawn) + 1


@async_test
async def test_a_request_that_ends_in_a_bug_closes_only_its_connection(
    tmp_path, monkeypatch, caplog
):
    monkeypatch.setattr(AdminRequests, "_handle_origin", lambda *_: 1 / 0)
    async with joined(tmp_path, echo(tmp_path)) as (node, port):
        for _ in range(5):  # Python reads some of them itself
            client = Plain(port)
            client.socket.sendall(question(1, "say", "a"))
            client.receive()
            client.socket.sendall(add_length_prefix(pack([MessageKind.REQUEST, 2, "origin", []])))
            assert client.file.read() == b""
            client.close()
        assert (await node.ask("say", "a")).text == "aa"
    assert "ZeroDivisionError" in caplog.text


class Shelf(Program):
    put = input(key=int, by=int)
    drop = input(key=int)
    shelf = table(key=Key(int), share=int, durable=True)
    shown = output(key=int, share=int)
    dropped = output(key=int)

    shelf(key, 60 // by) <+- put(key, by)  # fmt: skip
    shelf(key, by) <- drop(key) & shelf(key, by)  # fmt: skip
    shown(key, by) <= shelf(key, by)
    dropped(key) <= drop(key)


@async_test
async def test_watchers_follow_inserts_of_which_some_are_rejected(tmp_path):
    program = cluster_of(tmp_path, f"from {__name__} import Shelf\ncluster = Cluster(node=Shelf)")
    chance, wanted, seen, drops = Random(3), {}, set(), []
    async with joined(tmp_path, program) as (node, port), connect(f"127.0.0.1:{port}") as other:
        changes, dropped = await other.changes("shown"), await node.watch("dropped")
        for _ in range(200):
            key, by = chance.randrange(8), chance.randrange(-3, 30)
            if by < 0:
                await node.insert("drop", [(key,)])
                drops.append((key,))
                wanted.pop(key, None)
            elif by == 0:
                with pytest.raises(RowsRejected, match="division"):
                    await node.insert("put", [(key, by)])
            else:
                await node.insert("put", [(key, by)])
                wanted[key] = 60 // by
        assert await dropped.take(len(drops)) == drops
        await node.insert("put", [(8, 1)])
        while (8, 60) not in seen:
            change = await anext(changes)
            assert (change.row in seen) != change.added
            seen ^= {change.row}
        assert seen == {*wanted.items(), (8, 60)}
        assert await native_ticks(node) > 100
