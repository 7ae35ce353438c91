"""Counts what the nodes of a cluster send, without their constant background traffic."""

import asyncio
import time

from bloomish.runtime.operate.cluster.cluster import RunningCluster

Sent = tuple[float, int, int, int]
"""The time, and the totals by then: rows, frames, and rows sent again."""


async def sent(cluster: RunningCluster) -> Sent:
    """Return what all nodes have sent so far."""
    status = await cluster.status()
    counters = [one["counters"] for one in status.values()]
    sums = [sum(one[name] for one in counters) for name in ("rows_out", "frames_out")]
    return time.perf_counter(), sums[0], sums[1], sum(one["rows_resent"] for one in counters)


async def quiet(cluster: RunningCluster, before: Sent) -> tuple[float, float, int]:
    """Return the rows and frames sent since a moment, and how many rows were sent again.

    The traffic of an idle cluster over the same time is subtracted.
    """
    await asyncio.sleep(0.5)
    loaded = await sent(cluster)
    await asyncio.sleep(2.0)
    idle = await sent(cluster)
    share = (loaded[0] - before[0]) / (idle[0] - loaded[0])
    rows, frames = (loaded[n] - before[n] - share * (idle[n] - loaded[n]) for n in (1, 2))
    return rows, frames, loaded[3] - before[3]
