"""What others hear of a node has reached its disk.  So no crash can make it untrue."""

import asyncio
import shutil
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    channel,
    input,
    notin,
    output,
    protocol,
    scratch,
    table,
    use,
    variables,
)
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step.commit_schedule import COMMIT_DELAY
from bloomish.runtime.store import journal
from bloomish.runtime.store.journal_checkpoint import JournalCheckpoint
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import Caller, made, started, stored, ticks
from tests.runtime.node.desk import Desk
from tests.runtime.node.support import in_virtual_time
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
ballot, by, item, name, number, slot, to, voter = variables(
    "ballot by item name number slot to voter"
)


def after_a_crash(program: type[Program], folder: Path) -> dict[str, Any]:
    """Return the durable tables that a node would have if it were killed now."""
    copy = folder.with_name("copy")
    shutil.rmtree(copy, ignore_errors=True)
    shutil.copytree(folder, copy)
    return on_disk(program, copy)


def on_disk(program: type[Program], folder: Path) -> dict[str, Any]:
    """Return the durable tables of a node that does not run."""
    store = stored(program, folder)
    tables = dict(store.tables() or {})
    store.close()
    return tables


def let_hear(hear: Callable[[bytes], None], node: Node) -> None:
    """Put a function in the place of the connection to y-0."""

    async def close(timeout: float) -> None:
        pass

    node.transport.outbound["y-0"] = SimpleNamespace(  # type: ignore[index]
        send=hear, close=close, queue=(), last_number=0, congested=False, round_trip=0.0
    )


def arrive(node: Node, *frames: bytes) -> None:
    """Let frames of y-0 arrive together."""
    for frame in frames:
        node.loop.on_rows_arrived("y-0", 1, 1, frame)
    node.loop.on_read_finished()


class Voter(Program):
    """Votes once in each ballot."""

    ask = channel(to=Address, voter=Address, ballot=int)
    vote = channel(to=Address, ballot=int)
    voted = table(ballot=Key(int), voter=Address, durable=True)

    voted(ballot, voter) < +ask(_, voter, ballot) & notin(voted(ballot, _))
    vote(voter, ballot) < ~ask(_, voter, ballot) & notin(voted(ballot, _))


@in_virtual_time
async def test_what_others_hear_has_reached_the_disk(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Voter, folder)
    heard: list[int] = []

    def send(body: bytes) -> None:
        ((_to, number),) = unpack_message(body)[2]["Voter.vote"]
        assert (number, "y-0") in after_a_crash(Voter, folder)["voted"]
        heard.append(number)

    let_hear(send, node)
    for number in (1, 2, 1, 3):
        arrive(node, pack([MessageKind.ROWS, "y-0", {"Voter.ask": [["x-0", "y-0", number]]}]))
        await ticks()
    assert heard == [1, 2, 3]
    await node.close()


class Steps(Program):
    """Handles an order in two ticks.  What the first leaves for the second is only in memory."""

    order = input(to=Address, item=int)
    tell = channel(to=Address, item=int)
    step = scratch(item=int)
    handled = table(item=int, durable=True)

    tell(to, item) < ~order(to, item)
    step(item) < +order(_, item)
    handled(item) <= step(item)


@in_virtual_time
async def test_others_hear_of_an_order_when_all_its_effects_are_on_disk(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Steps, folder)
    seen: list[dict[str, Any]] = []
    let_hear(lambda body: seen.append(after_a_crash(Steps, folder)), node)
    caller = Caller(node)
    for number in (1, 2):
        caller.ask(number, "insert", "order", (("y-0", number),))
        await ticks()
    assert [tables["handled"] for tables in seen] == [[(1,)], [(1,), (2,)]]
    await node.close()


class Backlog(Program):
    """A log with many commands, which waits for each one as inserted logs do."""

    protocol(by="one command at a time")

    applied = table(one=Key(int), slot=int, durable=True)
    deliver = scratch(slot=int)
    changing = scratch(yes=bool)
    busy = scratch(yes=bool)

    applied <= [(0, 0)]
    deliver(slot) <= applied(0, slot) & (slot < 300) & notin(busy(_))
    applied(0, slot + 1) < +-deliver(slot)
    busy(True) < +deliver(_)
    busy(True) < +changing(_)


class Applying(Program):
    log = use(Backlog)
    step = scratch(item=int)
    handled = table(item=int, durable=True)

    step(item) < +log.deliver(item)
    log.changing(True) <= step(_)
    handled(item) <= step(item)


@in_virtual_time
async def test_a_long_series_ends_between_two_commands(tmp_path: Path) -> None:
    await started(Applying, tmp_path).close()
    tables = on_disk(Applying, tmp_path)
    assert 0 < len(tables["handled"]) < 300
    assert tables["log.applied"] == [(0, len(tables["handled"]))]


class Leader(Program):
    """Asks another node for its vote, and votes itself in the next tick."""

    propose = input(slot=int)
    decide = input(slot=int)
    accept = channel(to=Address, slot=int)
    accepted = channel(to=Address, slot=int)
    own = scratch(slot=int)
    vote = table(slot=Key(int), durable=True)
    decided = table(slot=Key(int), durable=True)
    protocol(by=("a majority has each decision on disk",), regained=(decided,))

    accept("y-0", slot) < ~propose(slot)
    own(slot) < +propose(slot)
    vote(slot) <= own(slot)
    vote(slot) <= accept(_, slot)
    accepted("y-0", slot) < ~accept(_, slot)
    decided(slot) <= decide(slot)


class Trader(Leader):
    """Commits several ticks together, because of its durable channel."""

    order = channel(to=Address, item=int, durable=True)


@pytest.mark.parametrize("program", [Leader, Trader])
@in_virtual_time
async def test_a_leader_asks_for_votes_before_it_writes_its_own(
    program: type[Program], tmp_path: Path
) -> None:
    """What it answers to another leader is on disk before."""
    folder = tmp_path / "data"
    node = started(program, folder)
    caller = Caller(node)
    votes: list[object] = []

    def send(_body: bytes) -> None:
        votes.append(after_a_crash(program, folder).get("vote"))

    let_hear(send, node)
    caller.ask(1, "insert", "decide", ((0,),))  # waits for the next commit
    caller.ask(2, "insert", "propose", ((1,),))
    assert len(await caller.answers()) == 2
    assert votes == [None] and after_a_crash(program, folder)["vote"] == [(1,)]
    arrive(node, pack([MessageKind.ROWS, "y-0", {"Leader.accept": [["x-0", 2]]}]))
    await ticks()
    assert votes == [None, [(1,), (2,)]]
    caller.ask(3, "insert", "decide", ((1,),))
    assert len(await caller.answers()) == 1

    async def written() -> bool:
        return after_a_crash(program, folder)["decided"] == [(0,), (1,)]

    await until(written)
    await node.close()


class Dividing(Program):
    """Cannot divide by nothing."""

    give = input(number=int, by=int)
    shares = table(number=int, share=int, durable=True)

    shares(number, 10 // by) <= give(number, by)


@in_virtual_time
async def test_a_row_that_is_taken_beside_one_that_fails_is_on_disk(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Dividing, folder)
    caller = Caller(node)
    caller.ask(1, "insert", "give", ((1, 0), (2, 5)))
    ((_number, _error, (rejected, _rows)),) = await caller.answers()
    assert (rejected, after_a_crash(Dividing, folder)["shares"]) == (1, [(2, 2)])
    await node.close()


class Quiet(Program):
    """Tells what it knows only if it is asked."""

    learn = channel(to=Address, item=int)
    ask = channel(to=Address, item=int)
    answer = channel(to=Address, item=int)
    known = table(item=int, durable=True)

    known(item) <= learn(_, item)
    answer("y-0", item) < ~ask(_, item) & known(item)


@in_virtual_time
async def test_what_a_node_has_learned_silently_is_on_disk_when_it_tells_it(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Quiet, folder)
    known: list[object] = []
    let_hear(lambda _body: known.append(after_a_crash(Quiet, folder)["known"]), node)
    for name in ("learn", "ask"):
        arrive(node, pack([MessageKind.ROWS, "y-0", {f"Quiet.{name}": [["x-0", 1]]}]))
        await ticks()
    assert known == [[(1,)]]
    await node.close()


class Agent(Program):
    """A peer has the answers to its clients' questions."""

    want = input(request=str)
    wanted = table(request=str)
    news = channel(to=Address, request=str)
    known = table(request=str, durable=True)
    shown = output(request=str)

    wanted(name) <= want(name)
    known(name) <= news(_, name)
    shown(name) <= known(name)


def tell_news(node: Node, request: str) -> None:
    arrive(node, pack([MessageKind.ROWS, "y-0", {"Agent.news": [["x-0", request]]}]))


@pytest.mark.parametrize(
    ("first", "request_"),
    [
        (True, ("watch", "shown")),
        (True, ("ask", "want", ("",), False)),
        (False, ("watch", "shown")),
        (False, ("contents", "known")),
        (False, ("ask", "want", ("",), True)),
    ],
)
@in_virtual_time
async def test_what_a_peer_has_told_is_on_disk_when_a_client_sees_it(
    first: bool, request_: tuple[Any, ...], tmp_path: Path
) -> None:
    """The request comes first, or just after the peer's row."""
    folder = tmp_path / "data"
    node = started(Agent, folder)
    caller = Caller(node)
    caller.ask(1, "resume", "ann", 0)
    known: list[object] = []

    def send(body: bytes) -> None:
        if b"ann.2" in body:
            known.append(after_a_crash(Agent, folder).get("known"))

    caller.send = send  # type: ignore[method-assign]
    steps = [lambda: caller.ask(2, *request_), lambda: tell_news(node, "ann.2")]
    for step in steps if first else reversed(steps):
        step()
        await ticks()
    assert known == [[("ann.2",)]]
    await node.close()


@in_virtual_time
async def test_changes_that_nobody_sees_share_a_commit_that_comes_soon(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Agent, folder)
    for count in (2, 4):
        await asyncio.sleep(1)
        before = node.counters.commits
        for number in (count - 1, count):
            tell_news(node, f"{number}")
            await asyncio.sleep(0.6 * COMMIT_DELAY)
        assert node.counters.commits == before + 1
        assert len(after_a_crash(Agent, folder)["known"]) == count
    tell_news(node, "seen")
    await ticks()
    Caller(node).ask(1, "contents", "known")  # this commit comes between
    tell_news(node, "unseen")
    await asyncio.sleep(2.1 * COMMIT_DELAY)
    assert len(after_a_crash(Agent, folder)["known"]) == 6
    await node.close()


class Stock(Program):
    """Passes orders on, and also announces them on a channel that may lose rows."""

    order = channel(to=Address, item=int, durable=True)
    supply = channel(to=Address, item=int, durable=True)
    hint = channel(to=Address, item=int)
    ordered = table(item=int, durable=True)
    protocol(by="a test", regained=(ordered,))

    ordered(item) <= order(_, item)
    supply("y-0", item) < ~order(_, item)
    hint("y-0", item) < ~order(_, item)


@in_virtual_time
async def test_an_order_counts_once_and_others_hear_of_it_when_it_is_on_disk(
    tmp_path: Path,
) -> None:
    """A peer sends the same order twice, and both count.

    The peer repeats them while the node restarts.  The repetitions do not count.
    """
    folder = tmp_path / "data"
    heard: list[MessageKind] = []

    def hear(body: bytes) -> None:
        tables = after_a_crash(Stock, folder)
        if tables["ordered"] and tables["-taken"] and tables["-outbox"]:
            heard.append(MessageKind(unpack_message(body)[0]))

    rows = pack({"Stock.order": [["x-0", 7]]})
    orders = [pack([MessageKind.KEPT, "stream", 1, number, rows]) for number in (1, 2)]
    node = started(Stock, folder)
    let_hear(hear, node)
    arrive(node, *orders)
    await ticks()
    assert heard == [MessageKind.COMMITTED, MessageKind.ROWS, MessageKind.KEPT] * 2
    await node.close()
    heard.clear()
    node = made(Stock, folder)
    let_hear(hear, node)
    arrive(node, *orders)
    node.begin()
    await ticks()
    assert heard == [MessageKind.KEPT] * 2
    node.loop.resend_to("y-0")
    assert heard == [MessageKind.KEPT] * 4
    node.transport.context.limits = ConnectionLimits(resend_first=0.001)
    node.loop.resend_to("y-0")

    async def repeated() -> bool:
        return len(heard) > 6

    await until(repeated)
    node.stop()
    heard.clear()
    await asyncio.sleep(0.05)
    assert heard == []
    await node.close()


class Shop(Program):
    """Sends durable orders, and answers pings without a change."""

    buy = input(item=int)
    order = channel(to=Address, item=int, durable=True)
    ping = channel(to=Address)

    order("y-0", item) < ~buy(item)
    ping("y-0") < ~ping(_)


@in_virtual_time
async def test_no_row_waits_for_the_removal_of_an_acknowledged_message(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Store, "is_slow", False)
    folder = tmp_path / "data"
    node = started(Shop, folder)
    heard: list[bytes] = []
    let_hear(heard.append, node)
    Caller(node).ask(1, "insert", "buy", ((7,),))
    await ticks()
    _kind, stream, _first, number, _rows = unpack_message(heard.pop())
    ping = pack([MessageKind.ROWS, "y-0", {"Shop.ping": [["x-0"]]}])
    arrive(node, pack([MessageKind.COMMITTED, stream, number, []]), ping)
    await ticks()
    assert len(heard) == 1 and after_a_crash(Shop, folder)["-outbox"]
    await asyncio.sleep(3 * COMMIT_DELAY)
    assert not after_a_crash(Shop, folder).get("-outbox")
    await node.close()


@in_virtual_time
async def test_what_a_client_is_told_has_reached_the_disk(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    node = started(Desk, folder)
    caller = Caller(node)
    send, seen = caller.send, []

    def checked(body: bytes) -> None:
        seen.append(after_a_crash(Desk, folder))
        send(body)

    caller.send = checked  # type: ignore[method-assign]
    caller.ask(1, "ask", "draw", ("",), False)
    caller.ask(2, "ask", "borrow", ("", "Dune"), False)
    await ticks()
    caller.ask(3, "insert", "bring", (("Dune",),))
    assert [answer[0] for answer in await caller.answers()] == [1, 2, 3]
    assert [tables["next"] for tables in seen] == [[(2,)]] * 3
    assert [len(tables["lent"]) for tables in seen][1:] == [1, 0]
    await node.close()


@in_virtual_time
async def test_a_vote_leaves_before_its_commit_moves_the_full_journal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(journal, "ROOM", 1_000)
    monkeypatch.setattr(Store, "is_slow", False)
    node, events, go_on = (
        started(Voter, tmp_path),
        list[str](),
        JournalCheckpoint.advance_checkpoint,
    )

    def noted(moving: JournalCheckpoint, written: int, room: int, in_thread: bool) -> None:
        events.append("move")
        go_on(moving, written, room, in_thread)

    monkeypatch.setattr(JournalCheckpoint, "advance_checkpoint", noted)
    let_hear(lambda body: events.append("vote"), node)
    seen = set()
    for number in range(60):
        arrive(node, pack([MessageKind.ROWS, "y-0", {"Voter.ask": [["x-0", "y-0", number]]}]))
        await ticks()
        seen.add(tuple(events))
        events.clear()
    assert seen == {("vote",), ("vote", "move")}
    await node.close()
    assert len(on_disk(Voter, tmp_path)["voted"]) == 60
