"""Which frames wait in the queue to a peer, and what a node hears of it."""

import asyncio
from typing import Any

import pytest

from bloomish.runtime.network.framing import MessageKind
from bloomish.runtime.network.transport import Transport
from tests.runtime.network.test_patience import Far, sleep_until
from tests.runtime.node.support import in_virtual_time


@pytest.mark.parametrize("then", ["is full", "fails"])
@in_virtual_time
async def test_frames_stay_in_the_queue_when_a_connection_takes_no_more(
    then: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    far = Far()
    await far.gets(1)
    wire, write = far.wire, far.wire.write
    wire.connection.pause_writing()
    await far.gets(2, 3, 4)

    def takes_one(data: Any) -> None:
        write(data)
        (wire.abort if then == "fails" else wire.connection.pause_writing)()

    monkeypatch.setattr(wire, "write", takes_one)
    wire.connection.resume_writing()
    assert (far.numbers(), len(far.sender.queue)) == ([1, 1, 2], 2)


@in_virtual_time
async def test_nothing_is_dropped_for_a_peer_that_is_slow_to_welcome_a_sender(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """Inserts wait for it at first.  Then they go on, and its queue has more room."""
    far = Far("hung", queue_limit=250, stall=2)
    await far.gets(1, 2, 3, 4)
    assert far.sender.congested and far.context.loop.times_of("congestion_changed") == [0]
    await sleep_until(3)
    assert not far.sender.congested and "b-0 does nothing for 2 s" in caplog.text
    far.wire.say(MessageKind.WELCOME, {"node": "b-0", "position": 0})
    await sleep_until(4)
    assert far.numbers() == [1, 1, 2, 3, 4]
    assert (far.context.counters.rows_lost, far.context.counters.peers_disconnected) == (0, 0)


@in_virtual_time
async def test_the_queue_to_a_peer_that_is_down_gets_no_more_room() -> None:
    far = Far("down", queue_limit=250, stall=2, backoff_first=20)
    await far.gets(1, 2, 3)
    await sleep_until(3)
    await far.gets(4, 5, 6)
    assert (len(far.sender.queue), far.context.counters.rows_lost) == (2, 4)


@in_virtual_time
async def test_many_who_wait_for_a_peer_share_one_ping() -> None:
    far = Far()
    await far.gets(1)
    await sleep_until(1)
    assert all(far.sender.is_responsive() for _ in range(3))
    assert far.wire.times_of(MessageKind.PING) == [0, 1]


@in_virtual_time
async def test_an_answer_to_earlier_frames_does_not_measure_the_round_trip() -> None:
    far = Far(keepalive=10)
    await far.gets(1, 2)
    for time, number, round_trip in ((11, 1, 0), (13, 2, 3), (14, 2, 3)):
        await sleep_until(time)
        far.wire.say(MessageKind.ACK, number)
        assert far.sender.round_trip == round_trip


@in_virtual_time
async def test_a_peer_that_hangs_up_right_after_its_welcome_is_called_again() -> None:
    far = Far("hung")
    await far.gets(1)
    far.wire.say(MessageKind.WELCOME, {"node": "b-0", "position": 0})
    far.wire.connection.connection_lost(None)
    far.state = "up"
    await sleep_until(1)
    assert len(far.wires) == 2 and far.numbers() == [1, 1]


@in_virtual_time
async def test_the_log_says_why_a_connection_broke_before_the_welcome(
    caplog: pytest.LogCaptureFixture,
) -> None:
    far = Far("hung")
    await far.gets(1)
    for second in (1, 2):
        far.wire.connection.connection_lost(OSError("no route to host"))
        await sleep_until(second)
    assert caplog.messages == ["cannot reach b-0, retrying: no route to host"]


@in_virtual_time
async def test_a_node_that_stops_waits_a_second_for_its_queues() -> None:
    far = Far()
    transport = Transport(far.context)
    transport.outbound_to("c-0")  # nothing is ever sent to it
    far.sender = transport.outbound_to("b-0")
    await far.gets(1)
    far.wire.unread = 1
    await transport.close()
    await asyncio.sleep(0)
    assert far.wire.closed_at == pytest.approx(1, abs=0.02)
