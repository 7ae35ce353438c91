"""Three machines under load for three minutes, while everything that can happen to them does.

BLOOMISH_MINUTES changes how long it takes.
"""

import asyncio
import itertools
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import psutil
import pytest

from benchmarks import namespaces
from bloomish import connect
from tests.runtime.node.replicas import (
    NODE,
    REPLICAS,
    Session,
    counted_cluster,
    install,
    until_ready,
)

MINUTES = float(os.environ.get("BLOOMISH_MINUTES", "3"))
SESSIONS = 8
LONGEST_PAUSE = 5.0
"""Seconds without an answer while a majority is up."""


class Machine:
    """One machine with a replica and a small disk."""

    def __init__(self, number: int, folder: Path, cluster: Path) -> None:
        self.number = number
        self.name = REPLICAS[number - 1]
        self._cluster = cluster
        self._disk = folder / f"disk-{number}"
        self._disk.mkdir()
        options = ["-t", "tmpfs", "-o", "size=64m", "none", str(self._disk)]
        subprocess.run(["mount", *options], check=True)
        self._log = open(folder / f"{self.name}.log", "wb")  # noqa: SIM115

    def start(self) -> None:
        """Start the replica."""
        words = ["--cluster", str(self._cluster), "--data", str(self._disk / "data"), "--insecure"]
        self.process = subprocess.Popen(
            [*namespaces.inside(self.number), *NODE, self.name, *words], stderr=self._log
        )

    async def ended(self) -> None:
        """Wait until the replica's process has ended."""
        await asyncio.to_thread(self.process.wait)

    async def is_killed(self) -> None:
        """Kill the replica, and start it again."""
        self.process.kill()
        await self.ended()
        self.start()

    async def is_paused(self) -> None:
        """Stop the replica for a moment without ending it."""
        self.process.send_signal(signal.SIGSTOP)
        await asyncio.sleep(random.uniform(1, 3))
        self.process.send_signal(signal.SIGCONT)

    async def is_cut_off(self) -> None:
        """Pull the machine's cable for a moment."""
        namespaces.cut_off(self.number, True)
        await asyncio.sleep(random.uniform(1, 5))
        namespaces.cut_off(self.number, False)

    async def is_full(self) -> None:
        """Fill the disk for a moment. The replica ends if it needs more room."""
        filler = self._disk / "filler"
        with pytest.raises(OSError, match="No space left"), filler.open("wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 16))
        await asyncio.sleep(5)
        filler.unlink()
        # A replica that has noticed the full disk needs a moment to end.
        done, _ = await asyncio.wait([asyncio.create_task(self.ended())], timeout=3)
        if done:
            self.start()

    async def is_replaced(self) -> None:
        """Lose the disk, and let the others take in the new one."""
        self.process.kill()
        await self.ended()
        shutil.rmtree(self._disk / "data")
        self.start()
        words = ["replace", self.name, "--cluster", str(self._cluster)]
        members = [sys.executable, "-m", "bloomish", "members", *words]
        process = await asyncio.create_subprocess_exec(*members, stdout=asyncio.subprocess.DEVNULL)
        assert await process.wait() == 0

    def close(self) -> None:
        """End the replica, and take the disk away."""
        self.process.kill()
        self.process.wait()
        subprocess.run(["umount", "--lazy", str(self._disk)], check=True)

    @property
    def sizes(self) -> tuple[int, int]:
        """The memory of the process and the size of its data, in bytes."""
        files = (self._disk / "data").glob("*")
        used = sum(file.stat().st_size for file in files)
        return psutil.Process(self.process.pid).memory_info().rss, used


@pytest.mark.campaign
@pytest.mark.timeout(MINUTES * 60 + 600)
@pytest.mark.skipif(not namespaces.possible(), reason="no right to create network namespaces")
def test_nothing_acknowledged_is_lost(tmp_path: Path) -> None:
    asyncio.run(_endure(tmp_path))


async def _endure(folder: Path) -> None:
    written = [0] * SESSIONS
    last = time.monotonic()
    pauses = [0.0]

    async def write(number: int) -> None:
        nonlocal last
        async with connect("client-0", cluster=cluster) as node:
            session = Session(node, number)
            while time.monotonic() < end:
                await session.call("put", f"key-{number}", str(written[number] + 1))
                written[number] += 1
                now = time.monotonic()
                pauses.append(now - last)
                last = now
            value = await session.call("get", f"key-{number}")
            assert value == str(written[number])

    with namespaces.machines(3):
        hosts = [namespaces.address(number) for number in (1, 2, 3, 254)]
        cluster = counted_cluster(folder, hosts)
        versions = itertools.count()

        async def upgrade() -> None:
            """Install new rules on one machine after the other."""
            install(cluster, f"version {next(versions)}", kept=100)
            for one in machines:
                one.process.terminate()
                await one.ended()
                one.start()
                await until_ready(one.name, cluster)

        install(cluster, f"version {next(versions)}", kept=100)
        machines = [Machine(number, folder, cluster) for number in (1, 2, 3)]
        client = subprocess.Popen([*NODE, "client-0", "--cluster", str(cluster), "--insecure"])
        try:
            for machine in machines:
                machine.start()
            for name in (*REPLICAS, "client-0"):
                await until_ready(name, cluster)
            end = time.monotonic() + MINUTES * 60
            last = time.monotonic()
            writing = [asyncio.ensure_future(write(number)) for number in range(SESSIONS)]
            sizes = []
            while time.monotonic() < end - 20:
                machine = random.choice(machines)
                fault = random.choice(
                    [
                        machine.is_killed,
                        machine.is_paused,
                        machine.is_cut_off,
                        machine.is_full,
                        machine.is_replaced,
                        upgrade,
                    ]
                )
                print(f"{time.monotonic() - end + MINUTES * 60:.0f} s: {fault.__doc__} "
                      f"({machine.name}); {sum(written):,} writes, longest pause "
                      f"{max(pauses):.1f} s", flush=True)  # fmt: skip
                await fault()
                await until_ready(machine.name, cluster)
                await asyncio.sleep(5)
                sizes.append(max(one.sizes for one in machines))
                for task in writing:
                    if task.done():
                        task.result()
            await asyncio.gather(*writing)
            early, late = max(sizes[: len(sizes) // 2]), max(sizes[len(sizes) // 2 :])
            assert late[0] < 1.2 * early[0] and late[1] < 1.5 * early[1] + (8 << 20)
            assert max(pauses) < LONGEST_PAUSE
        finally:
            client.kill()
            client.wait()
            for machine in machines:
                machine.close()
