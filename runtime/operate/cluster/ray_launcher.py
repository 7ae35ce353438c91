"""Runs nodes on the machines of a Ray cluster.

Each node has an actor. Ray chooses a machine for the actor, which starts the node's process there
as `LocalProcesses` does. A durable node needs the machine that has its data. So that machine must
offer a Ray resource with the node's name. Other nodes may be anywhere, and move if their machine
fails. Ray is told to keep the nodes of one role on different machines, if it has enough.
"""

import asyncio
import logging
import signal
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from signal import Signals
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import HostPort, role_name
from bloomish.runtime.operate.cluster.errors import StartFailed
from bloomish.runtime.operate.cluster.launcher import LocalNodeSlot, LocalProcess, LocalProcesses
from bloomish.runtime.operate.export.deployment_files import certificate_files, program_files

try:
    import ray
    from ray.exceptions import ActorUnavailableError, RayActorError, RayError
except ImportError as fault:
    raise BloomishError("Ray is not installed", fix="pip install 'ray>=2.49'") from fault

PLACEMENT_TIMEOUT = 60.0
"""Seconds that Ray may take to find a machine."""
RETRY = 0.5
"""Seconds between two calls of an actor that is unavailable."""


class _ActorHandle:
    """The handle of an actor.  Calls are retried until Ray reports that the actor is dead.

    An actor is unavailable while the network to it fails.  Its node may still run, so a second node
    must not start.  A failed call may or may not have arrived, so every method of the actor must be
    safe to repeat.  Calls may also overtake each other, so no method may rely on their order.
    """

    def __init__(self, handle: Any) -> None:
        self.handle = handle
        self._told: dict[str, tuple[object, ...]] = {}

    def tell(self, method: str, *arguments: object) -> None:
        """Call a method without waiting.  `ask` repeats the last `tell` of each method."""
        self._told[method] = arguments
        getattr(self.handle, method).remote(*arguments)

    async def ask(self, method: str, *arguments: object) -> Any:
        """Return the result of a method, or raise RayActorError if the actor is dead."""
        while True:
            try:
                return await getattr(self.handle, method).remote(*arguments)
            except ActorUnavailableError:
                await asyncio.sleep(RETRY)
            for told, given in [*self._told.items()]:
                self.tell(told, *given)


@dataclass(frozen=True)
class _Files:
    """The files that a node needs on its machine."""

    number: int
    """Later files have a higher number."""
    cluster: ClusterFile
    others: Mapping[str, bytes]


@dataclass
class _RolePlacement:
    """The machines that the nodes of one role are on."""

    machines: dict[str, str] = field(default_factory=dict)
    choosing: asyncio.Lock = field(default_factory=asyncio.Lock)

    def anti_affinity_selector(self, node: str) -> dict[str, str]:
        """Return a label selector for the machines without another node of this role, if any."""
        taken = {machine for other, machine in self.machines.items() if other != node}
        usable = {
            ray_node["NodeID"]
            for ray_node in ray.nodes()
            if ray_node["Alive"] and "CPU" in ray_node["Resources"]
        }
        if not taken or usable <= taken:
            return {}
        return {"ray.io/node-id": f"!in({','.join(sorted(taken))})"}


class RayMachines:
    """Starts nodes on the machines of the Ray cluster that RAY_ADDRESS or this machine names."""

    def __init__(self) -> None:
        try:
            ray.init("auto", ignore_reinit_error=True, logging_level=logging.WARNING)
        except ConnectionError as fault:
            raise BloomishError(
                "there is no Ray cluster",
                fix="start one with `ray start --head`, or set RAY_ADDRESS",
            ) from fault
        self._roles: dict[str, _RolePlacement] = defaultdict(_RolePlacement)

    async def place(self, node: str, durable: bool) -> RayNodeSlot:
        """Let Ray choose a machine for a node."""
        if durable and node not in ray.cluster_resources():
            raise StartFailed(
                f"no machine of the Ray cluster keeps the data of {node}\n"
                f"""  help: choose one, and start Ray there with --resources='{{"{node}": 1}}'"""
            )
        place = RayNodeSlot(node, durable, self._roles[role_name(node)])
        await place.choose()
        return place


class RayNodeSlot:
    """The place of one node; it moves if the machine fails."""

    def __init__(self, node: str, durable: bool, role: _RolePlacement) -> None:
        self._node = node
        self._durable = durable
        self._role = role
        self._actor = _ActorHandle(None)
        self._starts = 0
        self._waiting = False
        """Ray has not found a machine yet."""
        self._files: _Files | None = None
        self.address: HostPort = ("", 0)

    async def choose(self) -> None:
        """Create the actor, wherever Ray wants it."""
        if self._durable:
            await self._create(resources={self._node: 1})
            return
        async with self._role.choosing:
            apart = self._role.anti_affinity_selector(self._node)
            await self._create(scheduling_strategy="SPREAD", label_selector=apart)

    async def _create(self, **where: object) -> None:
        self._actor = _ActorHandle(ray.remote(**where)(_NodeActor).remote(self._node))
        self._waiting = True
        try:
            machine, self.address = await asyncio.wait_for(
                self._actor.ask("where"), PLACEMENT_TIMEOUT
            )
        except (TimeoutError, RayError) as fault:
            ray.kill(self._actor.handle)
            raise StartFailed(f"Ray finds no machine for {self._node}") from fault
        finally:
            self._waiting = False
        self._role.machines[self._node] = machine

    def write(self, file: ClusterFile) -> None:
        """Send the cluster file, the program and the certificates to the machine."""
        program, files = program_files(file.spec.text)
        if file.tls:
            certificates = certificate_files(file.tls, self._node)
            files |= {name: text.encode() for name, text in certificates.items()}
        there = replace(
            file,
            spec=replace(file.spec, text=program),
            tls="certificates" if file.tls else None,
        )
        self._files = _Files(self._files.number + 1 if self._files else 1, there, files)
        self._actor.tell("write", self._files)

    async def start(self, arguments: Sequence[str]) -> RayProcess:
        """Start the node's process, on another machine if the last one is gone."""
        self._starts += 1
        try:
            return await self._start_process(arguments)
        except RayActorError:
            await self.choose()
        try:
            return await self._start_process(arguments)
        except RayActorError as fault:
            raise StartFailed(f"the new machine of {self._node} has failed, too") from fault

    async def _start_process(self, arguments: Sequence[str]) -> RayProcess:
        pid = await self._actor.ask("start", self._starts, arguments, self._files)
        return RayProcess(self._actor, pid)

    def close(self) -> None:
        """Release the actor."""
        if self._waiting:
            ray.kill(self._actor.handle)
        else:
            self._actor.tell("close")


class RayProcess:
    """The process of a node on another machine."""

    def __init__(self, actor: _ActorHandle, pid: int) -> None:
        self._actor = actor
        self.pid = pid
        self.output = ""

    def signal(self, number: Signals) -> None:
        """Send a signal, unless the process has ended."""
        self._actor.tell("signal", self.pid, number)

    def ready(self) -> None:
        """From now on, forward the output of the process."""
        self._actor.tell("ready", self.pid)

    async def exit_status(self) -> int:
        """Wait until the process has ended; a signal counts as a negative status."""
        try:
            status, self.output = await self._actor.ask("exit")
        except RayActorError:  # the machine is gone, and the process with it
            return -signal.SIGKILL
        return int(status)


class _NodeActor:
    """The actor of a node."""

    def __init__(self, node: str) -> None:
        self._place = LocalNodeSlot(LocalProcesses(host=ray.util.get_node_ip_address()), node)
        self._process: LocalProcess | None = None
        self._written = 0
        self._started = 0
        self._starting = asyncio.Lock()

    async def where(self) -> tuple[str, HostPort]:
        return ray.get_runtime_context().get_node_id(), self._place.address

    async def write(self, files: _Files | None) -> None:
        if files is None or files.number <= self._written:
            return
        for name, content in files.others.items():
            path = Path(self._place.folder) / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        self._place.write(files.cluster)
        self._written = files.number

    async def start(self, number: int, arguments: Sequence[str], files: _Files | None) -> int:
        await self.write(files)
        async with self._starting:
            if self._process is None or number != self._started:
                self._process = await self._place.start(arguments)
                self._started = number
            return self._process.pid

    async def signal(self, pid: int, number: Signals) -> None:
        if self._process is not None and self._process.pid == pid:
            self._process.signal(number)

    async def ready(self, pid: int) -> None:
        if self._process is not None and self._process.pid == pid:
            self._process.ready()

    async def exit(self) -> tuple[int, str]:
        assert self._process is not None
        return await self._process.exit_status(), self._process.output

    async def close(self) -> None:
        self._place.close()
