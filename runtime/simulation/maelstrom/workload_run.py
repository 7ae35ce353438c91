"""Clients make requests while the network is whole, while it is cut, and when it has healed."""

import asyncio
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.linearizability.history import (
    ClientOperation,
    HistoryEvent,
    pair_events,
)
from bloomish.runtime.simulation.maelstrom.simulated_network import (
    ErrorReply,
    MaelstromClient,
    MaelstromNetwork,
    Message,
)
from bloomish.runtime.simulation.maelstrom.virtual_time import run_in_virtual_time

CutKind = Literal["one", "minority", "ring"]
"""One node hears nobody, less than half of the nodes hear only each other, or each node hears only
its two neighbours in a ring.  Maelstrom has the same cuts."""
SETTLED = 6.0
"""Seconds between the last phase and the final requests.  Nodes repeat their messages within 5."""

NextRequest = Callable[[random.Random, int, Sequence[Message]], Message]
"""Returns a client's next request.  It gets the request's number and the client's last answers."""


@dataclass(frozen=True)
class ClientBehavior:
    """What the clients of a workload do."""

    request: NextRequest
    final: Message | None = None
    """What every node is asked in the end."""
    timeout: float = 5.0
    """Seconds until a client leaves."""
    topology: bool = False
    """Whether each node is first told its neighbours.  Maelstrom ends if one does not answer."""


@dataclass(frozen=True)
class RunSettings:
    """The size of a test, and the speed of its clients and its network."""

    nodes: int = 5
    latency: float = 0.005
    """Seconds that a message between nodes takes."""
    varying: bool = False
    """Whether the latency is only a mean, so that messages overtake each other."""
    rate: float = 50.0
    """Requests per second, of all clients together."""
    seconds: float = 3.0
    """Length of each phase."""
    cuts: Sequence[CutKind] = ("minority",)
    """The network is whole at first, and again after each cut."""
    seed: int = 0
    evaluator: str = "auto"


@dataclass
class Phase:
    """The record of one phase of a test."""

    name: str
    end: int = 0
    """When the phase ended, in nanoseconds, like the times of operations."""
    messages: int = 0
    """Number of messages between nodes."""


@dataclass
class RunRecording:
    """The record of a whole test."""

    events: list[HistoryEvent] = field(default_factory=list)
    final: list[Message] = field(default_factory=list)
    """The answers to the final requests."""
    phases: list[Phase] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    """What nodes have done wrong, apart from their answers."""

    @property
    def operations(self) -> list[ClientOperation]:
        """All operations but the final ones, with whole bodies as values and answers."""
        return list(pair_events(enumerate(self.events, start=1)))

    def operations_of_kind(self, kind: str) -> list[ClientOperation]:
        """Return all operations of one kind."""
        return [operation for operation in self.operations if operation.f == kind]

    def successful_operations(self, kind: str) -> list[ClientOperation]:
        """Return the operations of one kind that have succeeded."""
        return [
            operation for operation in self.operations_of_kind(kind) if operation.outcome == "ok"
        ]


def run_workload(
    compiled: Compiled, clients: ClientBehavior, settings: RunSettings
) -> RunRecording:
    """Let clients use the nodes of a program, in virtual time."""

    async def main() -> RunRecording:
        return await _WorkloadRunner(compiled, clients, settings).run()

    return run_in_virtual_time(main())


class _WorkloadRunner:
    def __init__(self, compiled: Compiled, clients: ClientBehavior, settings: RunSettings) -> None:
        self._clients = clients
        self._settings = settings
        self._chance = random.Random(settings.seed)
        self._network = MaelstromNetwork(
            compiled, settings.nodes, self._draw_latency, settings.seed, settings.evaluator
        )
        self._done = RunRecording()
        self._requests = 0
        self._processes = settings.nodes
        """Number of process names that are in use."""
        self._over = False

    def _draw_latency(self) -> float:
        mean = self._settings.latency
        return self._chance.expovariate(1 / mean) if self._settings.varying else mean

    async def run(self) -> RunRecording:
        settings = self._settings
        network = self._network
        done = self._done
        await network.start()
        if self._clients.topology:
            await self._send_topology()
        using = [asyncio.create_task(self._run_client(node)) for node in range(settings.nodes)]
        await self._run_phase("whole")
        for kind in settings.cuts:
            network.cut = _cut_links(kind, self._chance.sample(network.nodes, settings.nodes))
            await self._run_phase("cut")
            network.cut = frozenset()
            await self._run_phase("healed")
        self._over = True
        await asyncio.gather(*using)
        await asyncio.sleep(SETTLED)
        if self._clients.final is not None:
            await self._ask_all(self._clients.final)
        done.problems += [f"a node has failed: {reason}" for reason in network.stopped]
        done.problems += [f"{node} has answered a client that had left" for node in network.deaf]
        return done

    async def _send_topology(self) -> None:
        nodes = self._network.nodes
        others = {node: [other for other in nodes if other != node] for node in nodes}
        request = {"type": "topology", "topology": others}
        asked = (self._ask(self._network.new_client(), node, request) for node in nodes)
        if any(outcome != "ok" for outcome, _ in await asyncio.gather(*asked)):
            self._done.problems.append("a node does not answer `topology` with `topology_ok`")

    async def _run_phase(self, name: str) -> None:
        """Sleep for the length of one phase, and then record that phase."""
        before = self._network.messages
        await asyncio.sleep(self._settings.seconds)
        self._done.phases.append(Phase(name, _now(), self._network.messages - before))

    async def _ask_all(self, request: Message) -> None:
        for node in self._network.nodes:
            outcome, answer = await self._ask(self._network.new_client(), node, request)
            if outcome == "ok":
                self._done.final.append(answer)
            else:
                self._done.problems.append(f"{node} does not answer the last request")

    async def _run_client(self, number: int) -> None:
        """Send requests to one node until all phases are over.

        After an unknown outcome, a new client takes over.
        """
        settings = self._settings
        chance = self._chance
        client = self._network.new_client()
        process = number
        answers: list[Message] = []
        while True:
            await asyncio.sleep(chance.expovariate(settings.rate / settings.nodes))
            if self._over:
                return
            request = self._clients.request(chance, self._requests, answers)
            self._requests += 1
            node = self._network.nodes[number]
            self._record_operation(process, "invoke", request, request, node)
            outcome, answer = await self._ask(client, node, request)
            self._record_operation(process, outcome, request, answer, node)
            if outcome == "ok":
                answers.append(answer)
            elif outcome == "info":
                client = self._network.new_client()
                process = self._processes
                answers = []
                self._processes += 1

    async def _ask(self, client: MaelstromClient, node: str, request: Message) -> tuple[Any, Any]:
        try:
            return "ok", await client.ask(node, request, self._clients.timeout)
        except TimeoutError:
            return "info", None
        except ErrorReply as failure:
            return ("fail" if failure.is_definite else "info"), failure.body

    def _record_operation(
        self, process: int, kind: Any, request: Message, value: Any, node: str
    ) -> None:
        f = request["type"]
        key = request.get("key")
        self._done.events.append(HistoryEvent(_now(), process, kind, f, key, value, node=node))


def _cut_links(kind: CutKind, nodes: Sequence[str]) -> frozenset[tuple[str, str]]:
    """Return the pairs of nodes between which messages get lost.  `nodes` are in random order."""
    places = range(len(nodes))
    if kind == "ring":
        near = (0, 1, len(nodes) - 1)
        return frozenset(
            (nodes[a], nodes[b]) for a in places for b in places if (a - b) % len(nodes) not in near
        )
    away = 1 if kind == "one" else (len(nodes) - 1) // 2
    return frozenset(
        (nodes[a], nodes[b]) for a in places for b in places if (a < away) != (b < away)
    )


def _now() -> int:
    return int(asyncio.get_running_loop().time() * 1e9)
