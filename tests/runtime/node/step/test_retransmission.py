"""A sender repeats durable messages to a silent receiver, and not to one that is only slow."""

import asyncio
from unittest.mock import Mock

from bloomish.runtime.node.step.retransmission import BUSY, STANDING_BYTES_PER_SECOND, Retransmitter
from tests.runtime.node.support import in_virtual_time


@in_virtual_time
async def test_a_receiver_that_goes_on_gets_no_repetition_until_it_falls_silent():
    oldest, repeated, core = {"slow": 1, "silent": 1}, set(), Mock()
    core.delivery.unacknowledged, core.delivery.repeat = oldest.copy, repeated.update
    transport = Mock(round_trip=0.0, context=Mock(limits=Mock(resend_first=0.1, resend_last=0.2)))
    repeats = Retransmitter(core, transport, Mock(), None, False, Mock())
    repeats.on_send()
    for pause in (0.04, 0.04, 0.04, 0.04, 0.6, 0.6):
        oldest["slow"] += 1
        await asyncio.sleep(pause)
    assert repeated == {"silent"}
    await asyncio.sleep(2 * BUSY)
    assert repeated == {"silent", "slow"}
    repeats.stop()


@in_virtual_time
async def test_a_large_outbox_is_repeated_seldom_and_delays_no_other_peer():
    core, sender, repeated = Mock(), Mock(), []
    core.delivery.sends, core.delivery.due, core.delivery.settings.lossy = False, list, set()
    core.evaluator.resend_stood.return_value = 2, 2
    sender.send = lambda frames, resend=False: repeated.extend(peer for peer, _ in frames)
    context = Mock(limits=Mock(resend_first=0.1, resend_last=5), counters=Mock(rows_resent=0))
    repeats = Retransmitter(core, Mock(round_trip=0.0, context=context), sender, None, True, Mock())
    for more in range(25):
        outbox = bytes(STANDING_BYTES_PER_SECOND + more)
        core.evaluator.frames.return_value = [("client", outbox), ("replica", b"vote")]
        repeats.on_send()
        await asyncio.sleep(0.1)
    assert (repeated.count("client"), repeated.count("replica")) == (3, 25)
    repeats.resend_to("client")
    await asyncio.sleep(0.01)
    assert repeated.count("client") == 4
    repeats.stop()
