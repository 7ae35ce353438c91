"""Drives `divergence_checksums.py` on a real machine: sums rows, and gets the others' sums."""

from __future__ import annotations

import asyncio
import time
import traceback
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from bloomish.runtime.node.node import Node
from bloomish.runtime.node.replica.divergence_checksums import (
    LONGEST_PAUSE,
    PERIOD,
    differences_text,
)
from bloomish.runtime.node.replica.peer_requests import ask_all_nodes, connect_to_peers

if TYPE_CHECKING:
    from bloomish.runtime.client.client import RemoteNode

POLL = PERIOD / 4
"""Seconds between two checks for rows to sum."""
YIELDS = 4
"""If a step of a checksum took 1 ms, the next step waits 4 ms, to leave time for other work."""


async def compare_periodically(node: Node) -> None:
    """Compare the tables of a replica with the tables of the other members, again and again."""
    try:
        if node.core.replica.logs.prefixes:
            await _sum_and_compare(node)
    except Exception:
        node.stop(f"a checksum ended in a bug of bloomish:\n{traceback.format_exc()}")


async def _sum_and_compare(node: Node) -> None:
    replica = node.core.replica
    asked = 0.0
    while True:
        await asyncio.sleep(POLL)
        if _run_timed(node, partial(replica.checksums.start_if_due, time.monotonic())):
            node.loop.schedule_tick()
        if replica.checksums.unmet and node.address in replica.members:
            await _align_log_positions(node)
        began = time.monotonic()
        while _run_timed(node, replica.checksums.step):
            await asyncio.sleep(YIELDS * (time.monotonic() - began))
            began = time.monotonic()
        if began - asked >= PERIOD and (wanted := replica.checksums.wanted(replica.members)):
            asked = began
            await _compare_with_members(node, wanted)


def _run_timed(node: Node, work: Callable[[], bool]) -> bool:
    began = time.thread_time()
    result = work()
    node.administration.checksum_seconds += time.thread_time() - began
    return result


def _reachable_members(node: Node, members: Iterable[str]) -> list[str]:
    silent = {member for log in node.core.replica.logs.log_states() for member in log.silent}
    return sorted({*members} - {node.address, *silent})


async def _align_log_positions(node: Node) -> None:
    """Bring the logs of all members to one position, at which each takes a checksum.

    A member first waits one period for each member with a lower name, so that usually only one
    member calls the meeting.
    """
    from bloomish.runtime.client.errors import RequestFailed  # the client takes long to import

    async def pause(other: RemoteNode, goal: list[int] | None) -> list[int]:
        # A member that lacks the request fails, too.
        with suppress(RequestFailed, TimeoutError):
            return await asyncio.wait_for(other._pause_logs(goal), LONGEST_PAUSE / 2)
        return []

    async def pause_all(goal: list[int] | None) -> list[int]:
        own = node.core.replica.checksums.pause_logs(goal)
        node.loop.schedule_tick()
        theirs = await asyncio.gather(*(pause(other, goal) for other in others))
        stops = [own, *(digests for digests in theirs if len(digests) == len(own))]
        return [*map(max, zip(*stops, strict=True))]

    heard = _reachable_members(node, node.core.replica.members)
    if node.core.replica.checksums.unmet <= sum(member < node.address for member in heard):
        return
    async with connect_to_peers(node.transport.context, heard) as others:
        if others:
            await pause_all(await pause_all(None))


async def _compare_with_members(node: Node, wanted: list[str]) -> None:
    replica = node.core.replica
    others = _reachable_members(node, wanted)
    answers = await ask_all_nodes(node.transport.context, others, lambda other: other.checksums())
    before = dict(replica.checksums.differences)
    if replica.compare_checksums({other: answers.get(other, {}) for other in others}):
        node.loop.schedule_tick()
    if replica.checksums.differences and replica.checksums.differences != before:
        node.log.error("%s; see `bloomish status`", differences_text(replica.checksums.differences))
