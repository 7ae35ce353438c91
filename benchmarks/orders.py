"""What an order costs without consensus: that of a FIFO channel, and that of a shard.

Each is measured beside the same program without the order.  Both clusters run all the time and take
turns, so that they see the same machine.

With an order, the sender syncs once for each batch, which it need not do without coordination.
"""

from collections.abc import Sequence
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.durable import DELIVERY, LOADS, Told
from benchmarks.row import Row, paired
from benchmarks.turns import take_turns
from bloomish import launch

NAMES = str(Path(DELIVERY).with_name("names.py"))
TARGETS = {load: 0.8 for load, _, batch in LOADS if batch == 100}
"""For a load: the least rate behind a queue, as a share of the rate without coordination."""


async def fifo_beside_durable(turns: int, seconds: float) -> list[Row]:
    """Return the rows per second that reach the other node's disk, for each kind of load."""
    targets = [(f"{DELIVERY}:{channel}", False) for channel in ("fifo", "durable")]
    rates = await _rates(targets, "receiver-0", turns, seconds)
    return [
        paired(f"FIFO channel, {load}", "rows/s", fifo, "a durable channel", durable, at_least=0.9)
        for load, (fifo, durable) in rates.items()
    ]


async def shards_beside_uncoordinated(turns: int, seconds: float) -> list[Row]:
    """Return the names per second that two shards grant, for each kind of load."""
    targets = [(NAMES, True), (NAMES, False)]
    rates = await _rates(targets, "sender-0", turns, seconds)
    peer = "without coordination"
    return [
        paired(f"local order, {load}", "rows/s", ordered, peer, plain, at_least=TARGETS.get(load))
        for load, (ordered, plain) in rates.items()
    ]


async def _rates(
    targets: Sequence[tuple[str, bool]], counting: str, turns: int, seconds: float
) -> dict[str, list[list[float]]]:
    """Return the rates of each target by load.  The node `counting` shows what has come."""
    async with AsyncExitStack() as stack:
        clusters = []
        for target, coordinate in targets:
            folder = stack.enter_context(TemporaryDirectory())
            launching = launch(target, coordinate=coordinate, data=folder, check=False)
            cluster = await stack.enter_async_context(launching)
            sender, counter = [await cluster.connect(name) for name in ("sender-0", counting)]
            clusters.append(Told(sender, counter.watch("rows")))
        rates = {}
        for load, writers, batch in LOADS[:3]:
            sides = [partial(told.rate, writers, batch, seconds) for told in clusters]
            rates[load] = await take_turns(turns, *sides)
        return rates
