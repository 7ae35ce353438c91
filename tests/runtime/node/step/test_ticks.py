"""What a node sends after its ticks, when it repeats it, and what it reports.  The clock jumps."""

import asyncio
from operator import attrgetter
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
    function,
    input,
    invariant,
    output,
    periodic,
    table,
    variables,
)
from bloomish.runtime.network.framing import MessageKind, pack, rows_in_frame
from bloomish.runtime.network.network_counters import Counters, ThrottledLog
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.step import core, frame_sender, tick_loop
from bloomish.runtime.store.errors import StoreError
from bloomish.version import __version__
from tests.runtime.network.test_peers import Standing
from tests.runtime.node.clients.test_requests import Caller, started, ticks
from tests.runtime.node.step.test_disk_first import arrive, on_disk
from tests.runtime.node.support import first_acknowledgement, in_virtual_time, now

pytestmark = pytest.mark.usefixtures("unhurried")
item, number, to, total = variables("item number to total")


class Queue:
    """Takes the place of the connection to a peer, and notes when each number was sent."""

    def __init__(self, node: Node, peer: str, round_trip: float = 0.0) -> None:
        self.sent: list[tuple[float, int]] = []
        self.queue: list[bytes] = []
        self.round_trip = round_trip
        self.bytes = self.last_number = self.queued_bytes = self.outstanding = 0
        self.congested = self.unreachable = False
        node.transport.context.directory.nodes[peer] = ("", 1)
        node.transport.outbound[peer] = self  # type: ignore[index]

    def send(self, body: bytes) -> None:
        self.bytes += len(body)
        self.sent += [(now(), row[-1]) for rows in rows_in_frame(body).values() for row in rows]

    def is_responsive(self) -> bool:
        return not self.unreachable

    async def close(self, timeout: float) -> None:
        pass


async def insert(node: Node, collection: str, *rows: tuple[Any, ...]) -> None:
    caller = Caller(node)
    caller.ask(1, "insert", collection, rows)
    await ticks()
    caller.cut()


def frame(channel: str, *rows: tuple[Any, ...]) -> bytes:
    return pack([MessageKind.ROWS, "y-0", {channel: [("x-0", *row) for row in rows]}])


@in_virtual_time
async def test_no_receiver_keeps_rows_from_the_others_and_all_is_counted() -> None:
    """The first receiver is unknown, the second is slow, and the third is the node itself."""
    node = started(Standing)
    slow, last = Queue(node, "b-0"), Queue(node, "z-0")
    slow.queue, slow.queued_bytes, slow.outstanding, slow.unreachable = [b"."], 5, 9, True
    await insert(node, "know", ("a-0", 1), ("b-0", 2), ("x-0", 3), ("z-0", 4), ("z-0", 5))
    arrived = [frame("Standing.tell", (6,), (7,)), frame("Standing.tell", ("no",), ("nor",))]
    arrive(node, *arrived, b"\x93\x01", b"\x93\x01")
    await asyncio.sleep(0.35)
    assert slow.sent == [(0, 2)]
    assert last.sent == [(time, number) for time in (0, 0.1, 0.3) for number in (4, 5)]
    assert node.evaluator.contents("heard") == [(3,), (6,), (7,)]
    counted = Counters(
        ticks=node.core.tick_number, rows_in=10, rows_out=5, rows_resent=10, rows_lost=1,
        frames_in=4, frames_out=4, bytes_in=sum(map(len, arrived)) + 4,
        bytes_out=slow.bytes + last.bytes, rows_refused=2, frames_refused=2, resends_held_back=2,
    )  # fmt: skip
    status = node.administration.status()
    assert status.pop("memory_bytes") > 0 and status.pop("idle_seconds") >= 0
    assert status.pop("clock")["agreed"] is None and status.pop("settled") > 0
    assert status.pop("uptime_seconds") >= 0
    assert status == {
        "dropped_rows": [{"collection": "tell", "kind": "refused", "rows": 2}],
        "address": "x-0", "program": "Standing", "evaluator": node.evaluator.name,
        "incarnation": 1, "tick": 6, "counters": counted.as_dict(),
        "queues": {"b-0": [1, 5], "z-0": [0, 0]}, "unreachable": ["b-0"],
        "outstanding": {"b-0": 9, "z-0": 0}, "received": {}, "unacknowledged": [],
        "pending": False, "rejected_rows": 0, "clients": 0, "why_not_ready": "", "logs": [],
        "store_bytes": 0, "disk_free_bytes": None, "identity": None, "suspended": [],
        "frontiers": [], "late_rows": {}, "snapshot": None,
        "erasure_bytes": 0, "memory_refusal": "", "memory_usage": None,
        "undecided_seconds": 0.0, "certificate_days": None, "service": None,
        "checksums": {}, "checksum_seconds": 0.0, "differences": {}, "outvoted": False,
        "repairs": [], "backup": None, "guards": None, "unanswered_inserts": 0,
        "release": __version__,
    }  # fmt: skip
    node.loop.schedule_tick()
    assert node.administration.status()["pending"]
    await node.close()


class Kept(Program):
    """Sends on a durable channel, and counts what it gets."""

    tell = channel(to=Address, number=int, durable=True)
    know = input(to=Address, number=int)
    heard = table(one=Key(int), total=int, durable=True)

    heard <= [(0, 0)]
    tell(to, number) < ~know(to, number)
    heard(0, total + 1) < +-heard(0, total) & tell(_, _)


@pytest.mark.parametrize("program", [Standing, Kept])
@pytest.mark.parametrize(("round_trip", "wait"), [(0, 0.1), (0.1, 0.4), (9, 1)])
@in_virtual_time
async def test_rows_are_repeated_after_some_round_trips_and_then_less_often(
    program: type[Program], round_trip: float, wait: float
) -> None:
    node = started(program)
    peer = Queue(node, "y-0", round_trip)
    await insert(node, "know", ("y-0", 7))
    await asyncio.sleep(8 * wait)
    assert [time for time, _ in peer.sent] == pytest.approx([0, wait, 3 * wait, 7 * wait])
    await node.close()
    await asyncio.sleep(10)
    assert len(peer.sent) == 4


@in_virtual_time
async def test_an_acknowledgement_starts_the_waits_anew() -> None:
    """The receiver counts as busy for a second after it."""
    node = started(Kept)
    peer = Queue(node, "y-0")
    for sent in (1, 2):
        await insert(node, "know", ("y-0", sent))
    await asyncio.sleep(1)
    arrive(node, first_acknowledgement(node))
    await asyncio.sleep(2.3)
    assert [one for one in peer.sent if one[0] > 1] == [(2.55, 2), (2.75, 2), (3.15, 2)]
    await node.close()


@in_virtual_time
async def test_a_further_standing_row_starts_the_waits_anew() -> None:
    node = started(Standing)
    peer = Queue(node, "y-0")
    for sent in (1, 2):
        await insert(node, "know", ("y-0", sent))
        await asyncio.sleep(20)
    times = [time for time, sent in peer.sent if sent == 2]
    assert times[0] == 20 and times[2] - times[1] == pytest.approx(0.2)
    await node.close()


@in_virtual_time
async def test_a_durable_row_is_not_repeated_while_frames_wait_for_its_peer() -> None:
    node = started(Kept)
    peer = Queue(node, "y-0")
    peer.queue = [b"."]
    await insert(node, "know", ("y-0", 7))
    await asyncio.sleep(1)
    assert peer.sent == [(0, 7)]
    await node.close()


@in_virtual_time
async def test_a_durable_row_to_oneself_counts_once(tmp_path: Path) -> None:
    node = started(Kept, tmp_path)
    for _time in range(2):
        await insert(node, "know", ("x-0", 7))
    assert node.administration.status()["unacknowledged"] == ["x-0"]
    await asyncio.sleep(1)
    status = node.administration.status()
    assert status["unacknowledged"] == [] and min(status["store_bytes"], status["disk_free_bytes"])
    await node.close()
    tables = on_disk(Kept, tmp_path)
    assert (tables["heard"], tables["-outbox"]) == ([(0, 2)], [])


class Busy(Program):
    """Each number has another effect."""

    do = channel(to=Address, number=int)
    nothing = input(number=int)
    shown = output(number=int)
    stored = table(number=int, durable=True)
    said = channel(to=Address, number=int)
    shares = table(number=int)
    wrong = invariant(number=int)

    shown(1) <= do(_, 1)
    stored(2) <= do(_, 2)
    said("y-0", 3) < ~do(_, 3)
    shares(1 // (number - 4)) <= do(_, number)
    wrong(number) <= do(_, number) & (number > 100)


class FailureDetector(Program):
    """Has a channel on which nodes send all the time."""

    heartbeat = channel(to=Address, number=int)
    beat = periodic(0.3)

    heartbeat("y-0", number) < ~beat(number)


class Beating(Busy, FailureDetector):
    pass


@pytest.mark.parametrize("program", [Busy, Beating])
@in_virtual_time
async def test_a_node_is_idle_while_nothing_comes_of_its_ticks(
    program: type[Program], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`bloomish run --until-quiet` relies on this."""
    monkeypatch.setattr(tick_loop, "time", SimpleNamespace(monotonic=now, time=now))
    node = started(program, tmp_path)
    peer = Queue(node, "y-0")
    idle = []
    for effect in (0, 1, 2, 3, 4, 0):
        await asyncio.sleep(1)
        arrive(node, frame("Busy.do", (effect,)))
        await ticks()
        idle.append(node.administration.status()["idle_seconds"])
    assert idle == [1, 0, 0, 0, 0, 1]
    await insert(node, "nothing", (1,))
    assert node.administration.status()["idle_seconds"] == 0
    assert len(peer.sent) == 1 or peer.sent[:2] == [(0.3, 1), (0.6, 2)]
    await node.close()


class Tireless(Program):
    """Counts for ever, and tells nobody."""

    counted = table(one=Key(int), total=int)

    counted <= [(0, 0)]
    counted(0, total + 1) < +-counted(0, total)


class Chatty(Program):
    said = channel(to=Address, number=int)
    beat = periodic(0.02)

    said("y-0", number) < ~beat(number)


class KeptAndBeating(Kept, FailureDetector):
    pass


@in_virtual_time
async def test_a_node_that_counts_or_sends_is_not_idle(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = SimpleNamespace(monotonic=now, time=now)
    monkeypatch.setattr(tick_loop, "time", clock)
    node = started(Chatty)
    Queue(node, "y-0")
    await asyncio.sleep(0.05)
    assert node.administration.status()["idle_seconds"] == pytest.approx(0.01)
    await node.close()
    node = started(KeptAndBeating)
    Queue(node, "y-0")
    await asyncio.sleep(0.2)
    node.evaluator.insert("know", [("y-0", 1)])
    node.loop.schedule_tick()
    await ticks()
    assert (node.stopped, node.administration.status()["idle_seconds"]) == (None, 0)
    await node.close()
    node = started(Tireless)
    await ticks()
    status = node.administration.status()
    assert status["pending"] and not status["settled"]
    await node.close()


@in_virtual_time
async def test_a_row_that_is_too_big_is_not_sent_on_an_open_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The peer would close the connection, and get the same frame again on the next one."""
    monkeypatch.setattr(frame_sender, "FRAME_MAXIMUM", 10)
    node = started(Standing)
    peer = Queue(node, "y-0")
    await insert(node, "know", ("y-0", 1))
    assert (peer.sent, node.counters.rows_lost) == ([], 1)
    await node.close()


@in_virtual_time
async def test_a_flood_of_one_warning_hides_no_other(caplog: pytest.LogCaptureFixture) -> None:
    """Anybody can make up channels, so all unknown ones count as one kind."""
    node = started(Busy)
    node.transport.context.log_rows = True
    Queue(node, "y-0")
    for count in range(ThrottledLog.FIRST + 1):
        arrive(node, frame(f"Unknown.{count}", (1,)))
    assert len(caplog.messages) == ThrottledLog.FIRST
    caplog.clear()
    arrive(node, pack([MessageKind.KEPT, "stream", 1, 1, pack({"Busy.do": [("x-0", "no")]})]))
    arrive(node, frame("Busy.do", (4,), (101,)))
    await ticks()
    refused, rejected, violated = caplog.messages
    assert refused.startswith("refused 1 row from y-0 for Busy.do: ") and "'no'" in refused
    assert rejected.startswith("rejected row no. 1, do('x-0', 4): ") and "division" in rejected
    assert violated == f"invariant violated at tick {node.core.tick_number}: wrong(101,)"
    await node.close()


@function
def checked(text: str) -> str:
    raise ValueError(f"{text} is no name")


class Names(Program):
    enrol = channel(to=Address, name=str)
    names = table(name=str)
    names(checked(item)) <= enrol(_, item)


@in_virtual_time
async def test_a_text_in_an_error_begins_no_line_of_the_log(
    caplog: pytest.LogCaptureFixture,
) -> None:
    node = started(Names)
    node.transport.context.log_rows = True
    arrive(node, frame("Names.enrol", ("a\nERROR b\rERROR c\u2028ERROR d",)))
    await ticks()
    await node.close()
    (rejected,) = caplog.messages
    assert "a\\nERROR b\\u000dERROR c\\u2028ERROR d is no name" in rejected
    assert not any(line.startswith("ERROR") for line in rejected.splitlines())


@in_virtual_time
async def test_the_log_explains_a_broken_frame_and_blames_no_output(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The reason shows no value, so there is nothing to hide."""
    node = started(Busy)
    Caller(node).ask(1, "watch", "shown")
    arrive(node, b"\x93\x01", frame("Busy.do", (1,)))
    await ticks()
    await node.close()
    (refused,) = caplog.messages
    assert "from y-0: " in refused and "--log-rows" not in refused
    assert node.counters.violations == 0


class Chain(Program):
    """An order takes two ticks.  The first one may send or store."""

    order = channel(to=Address, number=int)
    said = channel(to=Address, number=int)
    second = table(number=int)
    stored = table(number=int, durable=True)

    said("y-0", number) < ~order(_, number) & (number != 2)
    stored(number) <= order(_, number) & (number > 2)
    second(number) < +order(_, number)
    stored(10 // number) < +second(number)


@pytest.mark.parametrize(("order", "commits_before_it_leaves"), [(1, 0), (3, 1)])
@in_virtual_time
async def test_rows_leave_before_a_commit_that_only_later_ticks_need(
    order: int, commits_before_it_leaves: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(core, "has_multi_tick_state", lambda program: False)
    node = started(Chain, tmp_path)
    await asyncio.sleep(1)
    before, left = node.counters.commits, []
    Queue(node, "y-0").send = lambda body: left.append(node.counters.commits - before)  # type: ignore[method-assign]
    arrive(node, frame("Chain.order", (order,)))
    await asyncio.sleep(1)
    assert (left, node.counters.commits) == ([commits_before_it_leaves], 2)
    assert node.counters.rows_out == 1
    await node.close()
    assert (10 // order,) in on_disk(Chain, tmp_path)["stored"]


class Echoed(Program):
    say = input(number=int)
    echo = output(number=int)

    echo(number) <= say(number)


@in_virtual_time
async def test_an_output_has_rows_only_while_somebody_watches_it() -> None:
    node = started(Echoed)
    series, shown = node.evaluator.series, []

    def noted(*arguments: Any) -> Any:
        done = series(*arguments)
        shown.extend(tick.events["echo"] for tick in done.shown)
        return done

    node.evaluator.series = noted  # type: ignore[method-assign, assignment]
    await insert(node, "say", (1,))
    watcher = Caller(node)
    watcher.ask(1, "watch", "echo")
    await insert(node, "say", (2,))
    watcher.cut()
    await insert(node, "say", (3,))
    assert shown == [[], [(2,)], []]
    await node.close()


@in_virtual_time
async def test_a_node_that_fails_writes_nothing_more(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """First the disk fails in a commit that nobody waits for.  Then we fail in a tick."""

    def fail(fault: Exception) -> None:
        raise fault

    for part, method, fault, reason in (
        ("upkeep.store", "commit", StoreError("full"), "cannot commit: full"),
        ("clients", "is_affected_by", KeyError(7), "a tick ended in a bug of bloomish:"),
    ):
        node = started(Busy, tmp_path)
        await asyncio.sleep(1)
        with monkeypatch.context() as patch:
            patch.setattr(attrgetter(part)(node), method, lambda *_, fault=fault: fail(fault))
            arrive(node, frame("Busy.do", (2,)))
            await asyncio.sleep(1)
        assert (node.stopped or "").startswith(reason)
        await node.close()
        assert on_disk(Busy, tmp_path)["stored"] == []
