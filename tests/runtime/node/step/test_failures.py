"""What a node tells its clients and its log when a request, a row or a tick fails."""

from pathlib import Path

import pytest

from bloomish import Max, Program, _, connect, input, join, min_, notin, scratch, table, variables
from bloomish.runtime.client.client import NodeUnavailable, RequestFailed, RowsRejected
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import MalformedMessage, MessageKind
from bloomish.runtime.network.node_directory import host_port_text
from bloomish.runtime.node.clients import reply_packing
from bloomish.runtime.node.step import frame_sender
from bloomish.runtime.store.errors import StoreError
from tests.runtime.network.test_bounds import running
from tests.runtime.network.test_links import rows_of
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.desk import Desk
from tests.runtime.node.failing import Hopeless
from tests.runtime.node.step.test_disk_first import on_disk
from tests.runtime.node.support import HERE, Peer, async_test
from tests.runtime.node.test_join import cluster_file
from tests.runtime.node.weather import Sender
from tests.waiting import until

number = variables("number")


@async_test
async def test_an_insert_that_the_tick_cannot_take(tmp_path: Path) -> None:
    cluster = cluster_file(tmp_path, f"{HERE}/failing.py:Failing", "failing-0")
    cluster.write_text(cluster.read_text().replace("coordinate = true", "coordinate = false"))
    async with join(cluster, name="failing-0", in_memory=True) as node:
        with pytest.raises(RowsRejected) as caught:
            await node.insert("give", [(1, 0), (2, 1), (3, 0)])
        assert [row for row, _ in caught.value.rows] == [(1, 0), (3, 0)]
        assert await node.contents("shares") == [(2, 10)]
        with pytest.raises(RequestFailed, match="give"):
            await node.insert("give", [(4, 1), ("five", 1)])
        with pytest.raises(RequestFailed, match="1 is not a row: .* takes a list of tuples"):
            await node.insert("give", (1, 1))
        assert await node.contents("shares") == [(2, 10)]
        # Also after 64 failing rows, a good one is taken.
        with pytest.raises(RowsRejected) as caught:
            await node.insert("give", [(n, 0) for n in range(100, 200)] + [(500, 1)])
        assert (caught.value.count, len(caught.value.rows)) == (100, 100)
        with pytest.raises(NodeUnavailable, match="arguments of watch"):
            await node._session.request("watch", 1, 2, 3)


@pytest.mark.slow
@async_test
async def test_a_log_goes_on_without_a_command_that_fails(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = cluster_file(tmp_path, f"{HERE}/failing.py:Failing", "failing-0")
    async with join(cluster, name="failing-0", in_memory=True) as node:
        await node.insert("give", [(1, 0), (2, 1)])
        while not await node.contents("shares"):
            continue
        assert await node.contents("shares") == [(2, 10)]
        assert (await node.status())["counters"]["ticks_failed"] == 1
        (skipped,) = await node.rejected_rows()
        assert (skipped.kind, skipped.row) == ("skipped", (("give", 1, 0),))
        assert "by zero" in skipped.reason
        counted = {"collection": skipped.collection, "kind": "skipped", "rows": 1}
        assert [*(await node.status())["dropped_rows"]] == [counted]
    assert "skipped a command of a log" in caplog.text


@async_test
async def test_a_rejected_row_can_be_replayed_when_the_cause_is_removed() -> None:
    async with (
        running(ConnectionLimits()) as (receiver, place),
        connect(host_port_text(place)) as client,
    ):
        heard = await client.watch("heard")
        peer = await Peer.as_node(receiver.transport.context, "sender-0", "receiver-0")
        peer.rows("sender-0", note=[["receiver-0", "sender-0", 1, "one"]])
        await until(rows_of(receiver, 1))
        rows = [(1, "another"), (2, "boom"), (3, "three")]
        peer.rows("sender-0", note=[["receiver-0", "sender-0", *row] for row in rows])
        assert await heard.take(2) == [("sender-0", 1, "one"), ("sender-0", 3, "three")]
        conflict, failure = await client.rejected_rows()
        assert conflict.row == ("receiver-0", "sender-0", 1, "another")
        assert "kept" in conflict.reason
        assert "checked" in failure.reason and "a word that it does not like" in failure.reason
        await client.insert("forget", [(1,)])
        assert await client.replay() == 2
        assert await heard.take(1) == [("sender-0", 1, "another")]
        assert await client.contents("kept") == [(1, "another"), (3, "three")]
        (again,) = await client.rejected_rows()
        assert (again.number, again.row) == (3, failure.row)
        peer.close()


@async_test
async def test_the_log_shows_values_only_if_it_should(caplog: pytest.LogCaptureFixture) -> None:
    secret = "secret-4711"
    for log_rows in (False, True):
        async with running(ConnectionLimits(), log_rows=log_rows) as (receiver, _place):
            peer = await Peer.as_node(receiver.transport.context, "sender-0", "receiver-0")
            peer.rows("sender-0", note=[["receiver-0", "sender-0", secret, "no number"]])
            peer.rows("sender-0", note=[["receiver-0", "sender-0", -4711, "violates"]])
            peer.rows("sender-0", note=[["receiver-0", "sender-0", 1, secret]])
            await until(rows_of(receiver, 2))
            peer.rows("sender-0", note=[["receiver-0", "sender-0", 1, "another text for 1"]])

            async def rejected() -> bool:
                return receiver.counters.rows_rejected > 0

            await until(rejected)
            assert (receiver.counters.violations, receiver.counters.ticks_failed) == (1, 1)
            peer.close()
        for text in ("refused 1 row from sender-0 for Post.note", "rejected row no. 1", "negative"):
            assert text in caplog.text
        assert ("4711" in caplog.text, secret in caplog.text) == (log_rows, log_rows)
        caplog.clear()


@pytest.mark.parametrize("stored", [False, True])
@async_test
async def test_a_tick_that_fails_without_arrivals_stops_the_node(
    stored: bool, tmp_path: Path
) -> None:
    node = started(Hopeless, tmp_path / "data" if stored else None)
    caller = Caller(node)
    caller.ask(1, "insert", "arm", ((0,),))
    await ticks()
    answered, (kind, reason, may_return) = caller.got
    caller.got.clear()
    assert answered == (MessageKind.REPLY, 1, None, (0, ()))
    assert (kind, reason, may_return) == (MessageKind.REFUSED, node.stopped, True)
    assert "a tick fails even without arrived rows: " in reason and "shares" in reason
    caller.ask(2, "insert", "arm", ((1,),))
    caller.ask(3, "contents", "armed")
    assert await caller.answers() == []
    await node.close()


@async_test
async def test_a_node_that_cannot_commit_acknowledges_nothing_and_stops(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full() -> None:
        raise StoreError("the disk is full")

    node = started(Desk, tmp_path / "data")
    caller = Caller(node)
    await ticks()
    with monkeypatch.context() as patched:
        patched.setattr(node.upkeep.store, "commit", full)
        caller.ask(1, "ask", "draw", ("",), False)
        await ticks()
    assert caller.got == [(MessageKind.REFUSED, "cannot commit a tick: the disk is full", True)]
    await node.close()
    assert on_disk(Desk, tmp_path / "data") == {}


@async_test
async def test_rows_that_cannot_be_delivered_are_lost_and_told(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(frame_sender, "FRAME_MAXIMUM", 1000)
    node = started(Sender)
    caller = Caller(node)
    rows = (("nobody-0", 1, "hello?"), ("nobody-0", 2, "hello?"), ("y-0", 3, "x" * 1000))
    caller.ask(1, "insert", "say", rows)
    assert await caller.answers() == [(1, None, (0, ()))]
    assert (node.counters.rows_lost, node.counters.frames_out) == (3, 0)
    assert "2 rows lost: this cluster has no node 'nobody-0'" in caplog.text
    assert "1 row lost: a row for y-0 is too big" in caplog.text
    await node.close()


@async_test
async def test_requests_that_make_no_sense_get_an_answer_or_a_closed_door() -> None:
    node = started(Desk)
    caller = Caller(node)
    nonsense = {
        ("dance",): "unknown request 'dance'; known requests: accept_loss, accept_stale_keys, ",
        ("insert", "lent", ()): "clients can insert only into inputs; lent is a table",
        ("insert", "nothing", ()): "Desk has no collection 'nothing'; it has: borrow, borrowed",
        ("ask", "bring", ("x",), False): "bring takes no questions: it has no column request",
        ("watch", "draw"): "clients can watch only outputs; draw is an input",
        ("introduce", "x-1", "disk"): "this node keeps no log",
        ("decided",): "this node sends nothing to a log",
    }
    for number, (request, why) in enumerate(nonsense.items()):
        caller.ask(number, *request)
        ((answers, error, result),) = await caller.answers()
        assert (answers, result) == (number, None) and why in error
    with pytest.raises(MalformedMessage, match="wrong arguments of watch"):
        caller.ask(8, "watch", 1, 2, 3)
    for message in ((7, 9, "status"), (7, "9", "status", ()), (7, 9, "status", "")):
        with pytest.raises(MalformedMessage, match="a request is"):
            node.clients.request(caller, message)
    await node.close()


class Undecided(Program):
    """Has the tables of an outbox.  Clients say which commands are in the log."""

    send = input(number=int)
    accept = input(number=int)
    reserved = table(number=Max(int))
    outstanding = table(number=int)
    base = scratch(number=int)
    counted = scratch(count=int)
    lowest = scratch(number=int)
    oldest = scratch(block=int)

    reserved(number + 1) <= send(number)
    outstanding(number) <= send(number)
    outstanding(number) < -accept(number)
    base(number - 1) <= reserved(number)
    counted(1) <= reserved(_)
    oldest(min_(number // 10)) <= outstanding(number)
    lowest(min_(number)) <= (outstanding(number) & oldest(number // 10) & notin(accept(number)))


@pytest.mark.parametrize("series", [1, 100])
@async_test
async def test_decided_is_answered_when_all_earlier_commands_are_in_the_log(
    series: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node may answer after each tick, or after a series of ticks."""
    monkeypatch.setattr("bloomish.runtime.node.step.core.SERIES_TICKS", series)
    node = started(Undecided)
    caller, other = Caller(node), Caller(node)
    caller.ask(1, "decided")
    assert await caller.answers() == [(1, None, None)]
    for one, number in ((caller, 2), (other, 3)):
        one.ask(number, "insert", "send", ((number,),))
        await ticks()
        one.ask(9, "decided")
    other.ask(4, "insert", "accept", ((3,),))
    assert [answer[0] for answer in (*await caller.answers(), *await other.answers())] == [2, 3, 4]
    other.ask(5, "insert", "send", ((4,),))  # nobody has asked for this one
    other.ask(6, "insert", "accept", ((2,),))
    assert await caller.answers() == [(9, None, None)]
    assert [answer[0] for answer in await other.answers()] == [5, 6, 9]
    other.ask(7, "insert", "send", ((18,),))
    await ticks()
    caller.ask(8, "decided")
    other.ask(8, "insert", "accept", ((4,),))  # no command is left in the block of the oldest
    assert await caller.answers() == []
    other.ask(9, "insert", "accept", ((18,),))
    assert await caller.answers() == [(8, None, None)]
    await node.close()


@async_test
async def test_long_contents_come_in_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reply_packing, "CHUNK", 5)
    monkeypatch.setattr(reply_packing, "UPDATE_MAXIMUM", 60)
    node = started(Desk)
    caller = Caller(node)
    books = [f"book {number:02}" for number in range(12)]
    for place, book in enumerate(books):
        caller.ask(place, "ask", "borrow", ("", book), False)
    await ticks()
    caller.ask(20, "contents", "lent")
    pieces = await caller.changes(20)
    assert [row[0] for rows, _removed, _first in pieces for row in rows] == books
    assert [len(rows) for rows, _removed, _first in pieces] == [2, 1, 2] * 2 + [2]
    await node.close()
