"""How long a fault lasts for a client, when cables are pulled.

Three replicas of a bank run in network namespaces, so this group needs root.  A machine that is cut
off sends nothing, not even the end of its connections.  Each figure is the worst of its turns.
"""

import asyncio
import logging
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Iterable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import namespaces
from benchmarks.row import Row, at_most
from bloomish import NodeUnavailable, RemoteNode, connect

log = logging.getLogger(__name__)
MACHINES = {f"bank-{number}": number + 1 for number in range(3)}
NOTICED, WORKS_AGAIN = 10, 2
"""The seconds that a silent death, and the end of a partition, may take."""


def run(quick: bool) -> Iterable[Row]:
    """Yield all figures."""
    if not namespaces.possible():
        yield Row("faults", "s", 0, note="skipped: only root can create network namespaces")
        return
    yield from asyncio.run(_measure((3.5,) if quick else (0.7, 1.6, 3.2, 4.0, 6.5, 13.0)))


@asynccontextmanager
async def _cluster() -> AsyncIterator[tuple[RemoteNode, dict[str, RemoteNode]]]:
    """Yield a client of the whole cluster, and one for each replica."""
    async with AsyncExitStack() as stack:
        folder = stack.enter_context(TemporaryDirectory())
        stack.enter_context(namespaces.machines(len(MACHINES)))
        file = Path(folder, "cluster.toml")
        nodes = [f'{name} = "{namespaces.address(n)}:7000"' for name, n in MACHINES.items()]
        file.write_text("\n".join(['program = "bloomish.programs.services.bank"\n[nodes]', *nodes]))
        for name, machine in MACHINES.items():
            words = [sys.executable, "-m", "bloomish", "node", name, f"--cluster={file}"]
            words += [
                f"--data={folder}",
                "--insecure",
                "--log-level=error",
                "--no-wait-for-founding",
            ]
            node = stack.enter_context(subprocess.Popen([*namespaces.inside(machine), *words]))
            stack.callback(node.kill)
        clients = {
            name: await stack.enter_async_context(connect(name, cluster=file, timeout=60))
            for name in (*MACHINES, "bank")
        }
        await clients["bank"].ask("open_account", "ada", timeout=60)
        await clients["bank"].ask("deposit", "ada", 10**9, timeout=60)
        await clients["bank"].decided()
        yield clients.pop("bank"), clients


async def _through_the_log(client: RemoteNode) -> None:
    await client.ask("withdraw", "ada", 1, timeout=60)


async def _seconds(*work: Awaitable[object]) -> float:
    started = time.perf_counter()
    await asyncio.gather(*work)
    return time.perf_counter() - started


async def _partition(names: Sequence[str], seconds: float, clients: Iterable[RemoteNode]) -> float:
    """Cut machines off.  Return how long afterwards old and new calls take, at all replicas."""
    for name in names:
        namespaces.cut_off(MACHINES[name], True)
    waiting = [asyncio.ensure_future(_through_the_log(client)) for client in clients]
    await asyncio.sleep(seconds)
    for name in names:
        namespaces.cut_off(MACHINES[name], False)
    return await _seconds(*waiting, *map(_through_the_log, clients))


async def _measure(lengths: Sequence[float]) -> list[Row]:
    async def leader() -> str:
        while True:
            for name, client in each.items():
                with suppress(NodeUnavailable):
                    if (await client.status())["logs"][0]["leads"]:
                        return name
            await asyncio.sleep(0.1)

    noticed, moved, minority, majority = [], [], [], []
    async with _cluster() as (anywhere, each):
        for _ in lengths[:3]:
            log.info("a machine dies silently")
            await _seconds(*map(_through_the_log, (anywhere, *each.values())))
            dead = anywhere.address
            namespaces.cut_off(MACHINES[dead], True)
            idle, busy = await asyncio.gather(
                _seconds(each[dead].gone()), _seconds(_through_the_log(anywhere))
            )
            namespaces.cut_off(MACHINES[dead], False)
            noticed.append(idle)
            moved.append(busy)
        for seconds in lengths:
            await _seconds(*map(_through_the_log, each.values()))
            minority.append(await _partition([await leader()], seconds, each.values()))
            majority.append(await _partition(list(MACHINES), seconds, each.values()))
            log.info("cut off for %g s: %.2f s, %.2f s", seconds, minority[-1], majority[-1])
    after, note = "calls work at all replicas after", f"partitions of up to {max(lengths):g} s"
    return [
        at_most("an idle client notices a silent death", "s", max(noticed), NOTICED),
        at_most("a call goes on at another replica", "s", max(moved), NOTICED),
        at_most(f"{after} the leader is back", "s", max(minority), WORKS_AGAIN, note=note),
        at_most(f"{after} all are back", "s", max(majority), WORKS_AGAIN, note=note),
    ]
