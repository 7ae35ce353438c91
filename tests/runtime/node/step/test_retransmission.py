"""A sender repeats durable messages to a silent receiver, and not to one that is only slow."""

import asyncio
from unittest.mock import Mock

from bloomish.runtime.node.step.retransmission import BUSY, Retransmitter
from tests.runtime.node.support import in_virtual_time


@in_virtual_time
async def test_a_receiver_that_goes_on_gets_no_repetition_until_it_falls_silent():
    oldest, repeated, core = {"slow": 1, "silent": 1}, set(), Mock()
    core.delivery.unacknowledged, core.delivery.repeat = oldest.copy, repeated.update
    transport = Mock(round_trip=0.0, context=Mock(limits=Mock(resend_first=0.1, resend_last=0.2)))
    repeats = Retransmitter(core, transport, Mock(), None, has_standing_sends=False)
    repeats.on_send()
    for pause in (0.04, 0.04, 0.04, 0.04, 0.6, 0.6):
        oldest["slow"] += 1
        await asyncio.sleep(pause)
    assert repeated == {"silent"}
    await asyncio.sleep(2 * BUSY)
    assert repeated == {"silent", "slow"}
    repeats.stop()
