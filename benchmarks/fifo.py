"""What the order of a FIFO channel costs, beside a durable channel.

Both clusters run all the time and take turns, so that they see the same machine.
"""

from __future__ import annotations

from contextlib import AsyncExitStack
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.durable import DELIVERY, LOADS, Told
from benchmarks.row import Row, beside
from bloomish import launch


async def beside_durable(turns: int, seconds: float) -> list[Row]:
    """Return the rows per second that reach the other node's disk, for each kind of load."""
    async with AsyncExitStack() as stack:
        pairs = []
        for channel in ("fifo", "durable"):
            folder = stack.enter_context(TemporaryDirectory())
            cluster = await stack.enter_async_context(launch(f"{DELIVERY}:{channel}", data=folder))
            sender, receiver = [await cluster.connect(n) for n in ("sender-0", "receiver-0")]
            pairs.append(Told(sender, receiver.watch("rows")))
        rows = []
        for load, writers, batch in LOADS[:3]:
            rates = [
                [await one.rate(writers, batch, seconds) for one in pairs] for _ in range(turns)
            ]
            fifo, durable = map(median, zip(*rates, strict=True))
            name, note = f"FIFO channel, {load}", f"medians of {turns} turns"
            rows.append(
                beside(name, "rows/s", fifo, "a durable channel", durable, at_least=0.9, note=note)
            )
        return rows
