"""Drives `checksums.py` on a real machine: it sums rows, and asks the other members for theirs."""

from __future__ import annotations

import asyncio
import time
import traceback
from typing import Any

from bloomish.runtime.network.context import Context
from bloomish.runtime.node.checksums import PERIOD, differences_text
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.peers import REACH, Unreachable, dialled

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
        if core.checksums.look(time.monotonic()):
            node.wake()
        began = time.monotonic()
        while core.checksums.step():
            await asyncio.sleep(YIELDS * (time.monotonic() - began))
            began = time.monotonic()
        if began - asked >= PERIOD and (wanted := core.checksums.wanted(core.members)):
            asked = began
            await _compare(node, wanted)


async def _compare(node: Node, wanted: list[str]) -> None:
    core, context = node.core, node.transport.context
    silent = {one for log in core.logs.states() for one in log.silent}
    others = [one for one in wanted if one not in silent and context.directory.knows(one)]
    answers = await asyncio.gather(*(_checksums_of(context, other) for other in others))
    before = dict(core.checksums.differences)
    if core.compare(dict(zip(others, answers, strict=True))):
        node.wake()
    if core.checksums.differences and core.checksums.differences != before:
        node.log.error("%s; see `bloomish status`", differences_text(core.checksums.differences))


async def _checksums_of(context: Context, other: str) -> Any:
    try:
        async with asyncio.timeout(REACH), dialled(context, other) as node:
            return await node.checksums()
    except (Unreachable, TimeoutError):
        return {}
