"""Kills and pauses real processes, and cuts the network between them, by a fault schedule.

The schedule is written as in the simulator (`world/fault_schedule.py`):

restart a 1.2-2.0      kill a with SIGKILL, and start it again from its durable tables
crash a 1.2            kill a with SIGKILL for good
pause a 1.0-2.0        stop a with SIGSTOP, and let it go on with SIGCONT
partition a,b|c 1-2    let nothing pass between the two groups
oneway a>b 1.0-2.5     let nothing pass from a to b
oneway a>b 1.0         close the port of b to a, beyond all other faults: see `lasting_cuts.py`

A node has one fault at a time.  The next one waits until it is over.
"""

import asyncio
import random
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.operate.cluster.launch_entry import launch
from bloomish.runtime.operate.cluster.launcher import LocalProcesses
from bloomish.runtime.simulation.torture.proxy_network import ProxyNetwork
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    FaultSchedule,
    LinkFault,
    NodeFault,
    ScheduledFault,
)
from bloomish.targets.roles_and_nodes import Roles

KINDS = ("restart", "pause", "partition", "oneway")
SHORTEST, LONGEST = 0.2, 2.5
"""The shortest and the longest duration of a fault, in seconds."""
SEVERAL = 0.4
"""The share of kills that hit several nodes at the same moment."""
PAUSE = 1.2
"""The average time between the beginnings of two faults, in seconds."""


def draw_process_faults(
    seed: int,
    attacked: Sequence[str],
    nodes: Sequence[str],
    seconds: float,
    kinds: Sequence[str] = KINDS,
    has_groups: bool = False,
) -> FaultSchedule:
    """Draw faults that all end within `seconds`.

    Only the nodes in `attacked` are killed and paused; partitions separate all `nodes`.  Each kind
    of fault comes once before any comes again.  If the cluster `has_groups`, even one node can be
    cut in two.
    """
    rng = random.Random(f"torture/{seed}")
    faults: list[ScheduledFault] = []
    kinds_left: list[str] = []
    start = rng.uniform(0, PAUSE)
    while kinds and start < seconds - SHORTEST:
        if not kinds_left:
            kinds_left = rng.sample(list(kinds), len(kinds))
        kind = kinds_left.pop()
        end = min(start + rng.uniform(SHORTEST, LONGEST), seconds)
        times = (round(start * SECOND), round(end * SECOND))
        if kind in ("restart", "pause"):
            # Several nodes fail at once if, for example, a rack loses its power.
            several = kind == "restart" and rng.random() < SEVERAL
            count = rng.randint(2, len(attacked)) if several and len(attacked) > 1 else 1
            for node in sorted(rng.sample(list(attacked), count)):
                faults.append(NodeFault(kind, node, *times))  # type: ignore[arg-type]
        elif kind == "partition":
            # Split the attacked nodes, where a cut matters most.  The other nodes go to either
            # side.
            cut = set(rng.sample(list(attacked), rng.randint(1, max(1, len(attacked) // 2))))
            cut |= {node for node in nodes if node not in attacked and rng.random() < 0.5}
            left = tuple(node for node in nodes if node in cut)
            right = tuple(node for node in nodes if node not in cut)
            if left and (right or len(nodes) == 1 and has_groups):
                faults.append(LinkFault("partition", left, right, *times))
        elif len(nodes) > 1:
            sender, receiver = rng.sample(list(nodes), 2)
            faults.append(LinkFault("oneway", (sender,), (receiver,), *times))
        start += rng.uniform(0, 2 * PAUSE)
    return tuple(faults)


def is_possible_on_processes(fault: ScheduledFault) -> bool:
    """Return whether a fault can happen to real processes, not only in the simulator."""
    return isinstance(fault, LinkFault) or (
        isinstance(fault, NodeFault) and fault.kind in ("restart", "crash", "pause")
    )


def check_schedule(schedule: FaultSchedule) -> None:
    """Raise BloomishError if a fault is possible only in the simulator."""
    for fault in schedule:
        if not is_possible_on_processes(fault):
            raise BloomishError(
                f"`{fault}` works only in the simulator; "
                f"real processes can have {', '.join(KINDS)}, crash"
            )


@dataclass(frozen=True)
class FaultableCluster:
    """Real processes, and the proxies between them."""

    processes: RunningCluster
    network: ProxyNetwork

    async def begin_fault(self, fault: LinkFault | NodeFault) -> None:
        """Cut the network, or pause or kill the process of a node."""
        if isinstance(fault, LinkFault):
            self.network.cut(fault)
        elif fault.kind == "pause":
            self.processes.kill(fault.node, signal.SIGSTOP)
        else:
            self.processes.kill(fault.node)
            await self.processes.wait_for("dead", fault.node)

    async def end_fault(self, fault: LinkFault | NodeFault) -> None:
        """Heal the network, let a paused node go on, or start a killed node again."""
        if isinstance(fault, LinkFault):
            self.network.heal(fault)
        elif fault.kind == "pause":
            self.processes.kill(fault.node, signal.SIGCONT)
        else:
            await self.processes.restart(fault.node)
            await self.processes.wait_for("running", fault.node)

    async def fault_target_process(self, node: str) -> str:
        """Return the process that a fault of a node hits.  In a group, that is the primary."""
        if node not in (groups := self.processes.roles.groups):
            return node
        with suppress(TimeoutError):
            async with asyncio.timeout(LONGEST):
                return await self.processes.primary_of(node)
        return groups[node][0]

    async def as_process_cut(self, fault: LinkFault) -> LinkFault:
        """Return a cut between nodes as one between processes.

        A group on the left has only its primary there, which so is cut off from its members, too.
        """
        groups = self.processes.roles.groups
        left = await asyncio.gather(*map(self.fault_target_process, fault.left))
        sides = (*fault.right, *(node for node in fault.left if node in groups))
        right = (
            process
            for node in sides
            for process in groups.get(node, (node,))
            if process not in left
        )
        return replace(fault, left=tuple(left), right=tuple(right))

    @property
    def unintended_deaths(self) -> list[str]:
        """The deaths of nodes that no fault has caused."""
        return [
            death for death in self.processes.deaths if not death.endswith("was killed by SIGKILL")
        ]


@asynccontextmanager
async def launch_behind_proxies(
    declared: Roles, log: Path, **options: Any
) -> AsyncIterator[FaultableCluster]:
    """Start a cluster behind proxies.  The nodes print to `log`; `options` go to `launch`."""
    with log.open("ab") as file:
        async with (
            ProxyNetwork(declared.process_names) as network,
            launch(
                declared,
                report=lambda text: None,  # the caller reports `unintended_deaths`
                check=False,
                launcher=LocalProcesses(file.fileno()),
                routes=network.directory_for,
                **options,
            ) as processes,
        ):
            yield FaultableCluster(processes, network)


async def inject_faults(
    schedule: FaultSchedule, cluster: FaultableCluster, note: Callable[[str], None]
) -> None:
    """Let the faults happen; their times count from now.

    Return when all faults but the lasting cuts are over, and every restarted node is running.
    """
    loop = asyncio.get_running_loop()
    begun = loop.time()
    locks = {name: asyncio.Lock() for name in cluster.processes.members}

    async def sleep_until(moment: int) -> None:
        await asyncio.sleep(begun + moment / SECOND - loop.time())

    async def on_links(fault: LinkFault) -> None:
        await sleep_until(fault.start)
        fault = await cluster.as_process_cut(fault)
        await cluster.begin_fault(fault)
        note(f"{fault.kind} {fault.groups} begins")
        if fault.is_lasting:
            return
        await sleep_until(fault.end)
        await cluster.end_fault(fault)
        note(f"{fault.kind} {fault.groups} ends")

    async def on_node(fault: NodeFault) -> None:
        await sleep_until(fault.start)
        fault = replace(fault, node=await cluster.fault_target_process(fault.node))
        async with locks[fault.node]:
            if fault.node not in cluster.processes.running:
                return  # the node has crashed for good
            note(f"{fault.node} is {'paused' if fault.kind == 'pause' else 'killed'}")
            await cluster.begin_fault(fault)
            if fault.kind == "crash":
                return
            try:
                await sleep_until(fault.end)
            except BaseException:
                if fault.kind == "pause":  # a paused process would not react to the request to stop
                    await cluster.end_fault(fault)
                raise
            await cluster.end_fault(fault)
            note(f"{fault.node} {'goes on' if fault.kind == 'pause' else 'is back'}")

    async with asyncio.TaskGroup() as group:
        for fault in schedule:
            if isinstance(fault, LinkFault):
                group.create_task(on_links(fault))
            elif isinstance(fault, NodeFault):
                group.create_task(on_node(fault))
