"""Without TLS, a network that flips bits harms no replica, and does not mislead `status`."""

import asyncio
import random
from collections import Counter
from contextlib import ExitStack, suppress
from functools import partial

import pytest

from benchmarks.embedded import free_ports
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.framing import LENGTH, add_length_prefix
from bloomish.runtime.node.status.health import assess_health, is_silent_but_maybe_running
from bloomish.runtime.operate.cluster.status_polling import fetch_statuses
from tests.operations import guests
from tests.runtime.node.replicas import REPLICAS
from tests.runtime.node.status.test_missing_answers import HARM
from tests.runtime.node.support import async_test
from tests.waiting import until


class Noise:
    """Proxies that flip one bit in some frames, in both directions, once for each connection."""

    def __init__(self) -> None:
        self.share, self.flipped = 0.0, Counter()
        self._chance, self._pumps = random.Random(1), set()

    async def before(self, stack: ExitStack, port: int, kind: str) -> int:
        server = await asyncio.start_server(partial(self._serve, port, kind), "127.0.0.1", 0)
        stack.callback(server.close)
        return server.sockets[0].getsockname()[1]

    def _serve(self, port, kind, reader, writer) -> None:
        async def both() -> None:
            with suppress(OSError):
                answers, onward = await asyncio.open_connection("127.0.0.1", port)
                flips = [kind]
                await asyncio.gather(
                    self._pump(reader, onward, flips), self._pump(answers, writer, flips)
                )

        self._pumps.add(task := asyncio.create_task(both()))
        task.add_done_callback(lambda _: writer.close())

    async def _pump(self, reader, writer, flips) -> None:
        try:
            with suppress(OSError, asyncio.IncompleteReadError):
                while True:
                    (size,) = LENGTH.unpack(await reader.readexactly(LENGTH.size))
                    body = bytearray(await reader.readexactly(size))
                    if flips and self._chance.random() < self.share:
                        body[self._chance.randrange(size)] ^= 1 << self._chance.randrange(8)
                        self.flipped[flips.pop()] += 1
                    writer.write(add_length_prefix(body))
        finally:
            writer.close()


@pytest.mark.slow
@partial(async_test, patience=240)
async def test_no_flipped_bit_gets_into_a_replica_or_into_a_status(tmp_path):
    ports, noise = dict(zip(REPLICAS, free_ports(3), strict=True)), Noise()
    with ExitStack() as stack:
        for name in REPLICAS:
            ways = {one: await noise.before(stack, ports[one], "peers") for one in REPLICAS}
            file = guests.cluster_file(tmp_path / f"{name}.toml", ways | {name: ports[name]})
            guests.start(stack, name, file)
        ways = {one: await noise.before(stack, ports[one], "status") for one in REPLICAS}
        file = ClusterFile.read(guests.cluster_file(tmp_path / "operator.toml", ways))
        statuses = {}

        async def is_healthy() -> bool:
            await asyncio.sleep(0.1)
            statuses.update(await fetch_statuses(file))
            return not assess_health(statuses).problems

        await until(is_healthy)
        identity, noise.share = statuses[REPLICAS[0]]["identity"], 0.1
        while min(noise.flipped["peers"], noise.flipped["status"]) < 40:
            await is_healthy()
            assert not any(HARM.search(one.fix) for one in assess_health(statuses).findings)
            assert all(
                is_silent_but_maybe_running(one) or one["identity"] == identity
                for one in statuses.values()
            )
        noise.share = 0.0
        await until(is_healthy)
    counted = sum((Counter(one["counters"]) for one in statuses.values()), Counter())
    assert counted["frames_refused"] and not counted["rows_refused"] + counted["rows_rejected"]
