"""When a node ticks and commits, and when it does neither.  The clock jumps."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from bloomish import (
    Address,
    Key,
    Program,
    _,
    channel,
    input,
    output,
    protocol,
    scratch,
    table,
    use,
    variables,
)
from bloomish.runtime.network.framing import MessageKind, pack, unpack_message
from bloomish.runtime.node.step import core, tick_loop
from bloomish.runtime.node.step.commit_schedule import COMMIT_DELAY
from bloomish.runtime.trace.trace import TickRecord, read
from tests.runtime.node.clients.test_requests import Caller, made, started, ticks
from tests.runtime.node.step.test_disk_first import arrive, let_hear
from tests.runtime.node.step.test_ticks import Busy, Echoed, Kept, Queue, frame, insert
from tests.runtime.node.support import first_acknowledgement, in_virtual_time, now

pytestmark = pytest.mark.usefixtures("quiet_log", "unhurried")
name, number, total = variables("name number total")


def order(number: int) -> bytes:
    """Return a durable message for `Kept`."""
    return pack([MessageKind.KEPT, "stream", 1, number, pack({"Kept.tell": [("x-0", number)]})])


# ------------------------------------------------------------------- ticks


@pytest.mark.parametrize(
    ("disk", "few", "woken", "ticks_taken"),
    [(False, 2, False, 2), (True, 2, False, 1), (False, 1, False, 1), (False, 2, True, 1)],
)
@in_virtual_time
async def test_two_reads_share_a_tick_unless_the_node_has_few_peers_and_no_disk(
    disk: bool,
    few: int,
    woken: bool,
    ticks_taken: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They also share a tick that is wanted already."""
    monkeypatch.setattr(tick_loop, "FEW_NODES", few)
    node = started(Busy, tmp_path if disk else None)
    if woken:
        node.loop.schedule_tick()
    for _read in range(2):
        arrive(node, frame("Busy.do", (1,)))
    await ticks()
    assert node.core.tick_number == 1 + ticks_taken
    await node.close()


@in_virtual_time
async def test_rows_that_come_before_the_tables_are_loaded_wait_for_the_first_tick(
    tmp_path: Path,
) -> None:
    node = made(Busy, tmp_path)
    arrive(node, frame("Busy.do", (1,)))
    await ticks()
    assert node.core.tick_number == 0
    node.begin()
    await ticks()
    assert (node.core.tick_number, node.counters.rows_in) == (1, 1)
    await node.close()
    node = made(Busy, tmp_path)
    arrive(node, frame("Busy.do", (1,)))
    node.begin()
    await ticks()
    assert node.counters.ticks == 1
    await node.close()


@pytest.mark.parametrize("disk", [False, True])
@in_virtual_time
async def test_a_node_without_work_sleeps(
    disk: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has sent durable rows to a peer and to itself.  Then come frames that bring no rows."""
    node = started(Kept, tmp_path if disk else None)
    Queue(node, "y-0")
    await insert(node, "know", ("x-0", 1), ("y-0", 1))
    committed = first_acknowledgement(node)
    arrive(node, committed)
    await ticks()
    before = node.core.tick_number
    await asyncio.sleep(1)
    assert (node.core.tick_number, node.administration.status()["unacknowledged"]) == (before, [])
    loop, timers = asyncio.get_running_loop(), list[float]()
    call_at = loop.call_at

    def noted(when: float, *arguments: Any, **options: Any) -> asyncio.TimerHandle:
        timers.append(when)
        return call_at(when, *arguments, **options)

    monkeypatch.setattr(loop, "call_at", noted)
    arrive(node, committed, frame("Kept.tell", ("no number",)))
    await ticks()
    assert node.core.tick_number == before
    await insert(node, "know")  # a tick that changes nothing
    await asyncio.sleep(9)
    assert timers == [pytest.approx(10)]
    await node.close()


class Counter(Program):
    """Counts up to a goal, by one in each tick."""

    goal = input(number=int)
    goals = table(number=int)
    counted = table(one=Key(int), total=int, durable=True)

    counted <= [(0, 0)]
    goals(number) <= goal(number)
    counted(0, total + 1) < +-counted(0, total) & goals(number) & (total < number)


class Trading(Counter):
    """Commits several ticks together, because of its durable channel."""

    order = channel(to=Address, number=int, durable=True)


class Endless(Program):
    """A log whose command never comes to an end."""

    protocol(by="a test")
    deliver = scratch(number=int)
    changing = table(number=int)

    changing <= [(1,)]


class Stuck(Trading):
    log = use(Endless)


@pytest.mark.parametrize(
    ("program", "disk", "seconds", "first_series"),
    [
        (Counter, False, 1e6, 4),
        (Counter, True, 1e6, 4),
        (Trading, True, 1e6, 4),
        (Trading, True, 0, 1),
        (Stuck, True, 1e6, 8),
    ],
)
@in_virtual_time
async def test_a_long_series_gives_others_their_turn_and_goes_on_until_nothing_changes(
    program: type[Program],
    disk: bool,
    seconds: float,
    first_series: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A command of a log may make it twice as long.  The last tick finds nothing to change."""
    monkeypatch.setattr(core, "SERIES_TICKS", 4)
    monkeypatch.setattr(core, "WHOLE_SERIES_SECONDS", seconds)
    node = started(program, tmp_path if disk else None)
    await asyncio.sleep(1)
    before = node.core.tick_number
    Caller(node).ask(1, "insert", "goal", ((12,),))
    node.loop.schedule_tick()  # a second reason to tick adds no second series to this turn
    await asyncio.sleep(0)
    assert node.core.tick_number - before == first_series
    await asyncio.sleep(1)
    assert (node.evaluator.contents("counted"), node.core.tick_number - before) == ([(0, 12)], 13)
    await node.close()


@in_virtual_time
async def test_a_trace_has_every_tick_and_each_is_committed(tmp_path: Path) -> None:
    file = tmp_path / "trace.jsonl"
    node = made(Counter, tmp_path, file)
    node.begin()
    await ticks()
    before = node.counters.commits
    node.evaluator.insert("goal", [(3,)])
    node.loop.schedule_tick()
    await ticks()
    assert node.counters.commits == before + 3
    await node.close()
    records = [one for one in read(file.read_text().splitlines()) if isinstance(one, TickRecord)]
    assert [one.tick for one in records] == list(range(1, node.core.tick_number + 1))


@in_virtual_time
async def test_a_trace_shows_outputs_that_nobody_watches(tmp_path: Path) -> None:
    file = tmp_path / "trace.jsonl"
    node = made(Echoed, trace=file)
    node.begin()
    await insert(node, "say", (1,))
    await node.close()
    records = [one for one in read(file.read_text().splitlines()) if isinstance(one, TickRecord)]
    assert records[-1].events == {"echo": [[1]]}


# ------------------------------------------------------------------- commits


class Log(Program):
    """Others can tell it again what was decided, but not how it has voted."""

    hear = channel(to=Address, number=int)
    vote = table(number=int, durable=True)
    decided = table(number=int, durable=True)
    protocol(by="a majority has each decision on disk", regained=(decided,))

    vote(number) <= hear(_, number) & (number == 1)
    decided(number) <= hear(_, number) & (number > 1)


class Protocol(Program):
    """Is no log."""

    hear = channel(to=Address, number=int)
    kept = table(number=int, durable=True)
    protocol(by="a test")

    kept(number) <= hear(_, number)


class Member(Program):
    log = use(Log)
    other = use(Protocol)
    hear = channel(to=Address, number=int)
    noted = table(number=int, durable=True)
    nothing = input(number=int)
    divide = input(request=str, number=int)
    shown = output(request=str, number=int)

    noted(number) <= hear(_, number)
    shown(name, 1 // number) <= divide(name, number)


VOTE, DECISION = frame("log.Log.hear", (1,)), frame("log.Log.hear", (2,))
NOTE, OTHER = frame("Member.hear", (1,)), frame("other.Protocol.hear", (1,))


@pytest.mark.parametrize(
    ("frames", "request_", "at_once"),
    [
        pytest.param([VOTE], None, True, id="a vote"),
        pytest.param([DECISION, NOTE], None, False, id="a decision and a note"),
        pytest.param([OTHER], None, False, id="a table of another protocol"),
        pytest.param([NOTE], ("insert", "nothing", ()), True, id="a note and an answer"),
        pytest.param([DECISION], ("insert", "nothing", ()), False, id="a decision and an answer"),
        pytest.param([NOTE], ("ask", "divide", ("", 0), False), True, id="a note and a rejection"),
    ],
)
@in_virtual_time
async def test_a_commit_comes_at_once_for_a_vote_or_for_an_answer_that_a_crash_could_belie(
    frames: list[bytes], request_: tuple[Any, ...] | None, at_once: bool, tmp_path: Path
) -> None:
    """A client watches, but these ticks show it nothing."""
    node = started(Member, tmp_path)
    caller = Caller(node)
    caller.ask(1, "watch", "shown")
    await asyncio.sleep(1)
    before = node.counters.commits
    arrive(node, *frames)
    if request_ is not None:
        caller.ask(2, *request_)
    await ticks()
    assert (node.counters.rows_refused, node.counters.commits) == (0, before + at_once)
    await asyncio.sleep(1)
    caller.ask(3, "contents", "noted")
    assert node.counters.commits == before + 1
    await node.close()


@pytest.mark.parametrize("disk", [False, True])
@in_virtual_time
async def test_durable_rows_that_keep_coming_share_commits_and_acknowledgements(
    disk: bool, tmp_path: Path
) -> None:
    node = started(Kept, tmp_path if disk else None)
    await asyncio.sleep(1)
    told: list[tuple[float, int]] = []
    let_hear(
        lambda body: told.append((round((now() - 1) / COMMIT_DELAY, 1), unpack_message(body)[2])),
        node,
    )
    for sent in (1, 2, 3, 4):
        arrive(node, order(sent))
        await asyncio.sleep(0.6 * COMMIT_DELAY)
    await asyncio.sleep(1)
    assert told == [(1, 2), (2.2, 4)]
    await node.close()
