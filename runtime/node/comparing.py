"""Drives `checksums.py` on a real machine: it sums rows, and asks the other members for theirs."""

from __future__ import annotations

import asyncio
import time
import traceback
from collections.abc import Callable
from functools import partial

from bloomish.runtime.node.checksums import PERIOD, differences_text
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.peers import ask_all

POLL = PERIOD / 4
"""Seconds between two looks whether there are rows to sum."""
YIELDS = 4
"""Other work gets this multiple of the time spent on a checksum."""


async def compare_for_ever(node: Node) -> None:
    """Compare the tables of a replica with those of the other members, again and again."""
    try:
        if node.core.logs.prefixes:
            await _sum_and_compare(node)
    except Exception:
        node.stop(f"a checksum ended in a bug of bloomish:\n{traceback.format_exc()}")


async def _sum_and_compare(node: Node) -> None:
    core, asked = node.core, 0.0
    while True:
        await asyncio.sleep(POLL)
        if _timed(node, partial(core.checksums.look, time.monotonic())):
            node.wake()
        began = time.monotonic()
        while _timed(node, core.checksums.step):
            await asyncio.sleep(YIELDS * (time.monotonic() - began))
            began = time.monotonic()
        if began - asked >= PERIOD and (wanted := core.checksums.wanted(core.members)):
            asked = began
            await _compare(node, wanted)


def _timed(node: Node, work: Callable[[], bool]) -> bool:
    began = time.thread_time()
    result = work()
    node.checksum_seconds += time.thread_time() - began
    return result


async def _compare(node: Node, wanted: list[str]) -> None:
    core, context = node.core, node.transport.context
    silent = {one for log in core.logs.states() for one in log.silent}
    others = [one for one in wanted if one not in silent]
    answers = await ask_all(context, others, lambda other: other.checksums())
    before = dict(core.checksums.differences)
    if core.compare({other: answers.get(other, {}) for other in others}):
        node.wake()
    if core.checksums.differences and core.checksums.differences != before:
        node.log.error("%s; see `bloomish status`", differences_text(core.checksums.differences))
