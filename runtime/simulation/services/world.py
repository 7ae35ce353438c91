"""A simulated cluster with services: their clients act in it, and one machine judges the run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.runtime.evaluate.evaluator import RejectedRow, Tick
from bloomish.runtime.simulation.services.edits import Operator
from bloomish.runtime.simulation.services.history import Finding
from bloomish.runtime.simulation.services.judge import Verdict, judge
from bloomish.runtime.simulation.services.machine import Machine
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.world import Violation, World

if TYPE_CHECKING:
    from bloomish.runtime.simulation.services.clients import Clients
    from bloomish.runtime.simulation.services.replicas import Replicas

STEP = SECOND // 4
"""How often the operator looks at the replicas."""
FEWEST = 8
"""A service with fewer operations than this gets as many calls as if it had this many."""
RECOVERY = 40 * SECOND
"""How long a service may take to come to rest after the last fault."""


def services_of(cluster: SimulatedCluster) -> list[list[list[str]]]:
    """Return each service in a cluster as its groups, and each group as its nodes."""
    found: dict[object, dict[int, list[str]]] = {}
    for member in cluster.members:
        if (service := member.program.service) is not None:
            groups = found.setdefault(
                service.partition.roles if service.partition else id(member.program), {}
            )
            groups.setdefault(id(member.program), []).append(member.node)
    return [list(groups.values()) for groups in found.values()]


@dataclass
class ServiceWorld(World):
    """A world whose services have clients, and an operator."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.services: list[Clients] = []
        self._healed_at = 0
        self._clients: dict[str, Clients] = {}
        for groups in services_of(self.cluster):
            # Imported late: these modules load the protocol of services, which other simulations do
            # not need.
            from bloomish.runtime.simulation.services.clients import Clients
            from bloomish.runtime.simulation.services.groups import Groups
            from bloomish.runtime.simulation.services.replicas import Replicas

            member = self.cluster.member(groups[0][0])
            machine = Machine(member.program, member.externals)
            watcher = Groups if machine.partition else Replicas
            clients = Clients(watcher(self, groups, machine))
            self.services.append(clients)
            self._clients |= dict.fromkeys(clients.replicas.nodes, clients)
            self.at(STEP, self._operate, clients.replicas)

    def invent(self, each: int, seconds: float, edits: int = 0) -> None:
        """Let clients call for about this long: on average `each` times for each operation.

        Meanwhile, an operator makes `edits` edits.
        """
        for clients in self.services:
            clients.invent(each * max(len(clients.names), FEWEST), seconds)
            Operator(clients).invent(edits, seconds)

    def clients_of(self, node: str) -> Clients:
        """Return the clients of the service that a node runs."""
        if self.cluster.member(node).node not in self._clients:
            raise BloomishError(f"{node} runs no service", cure="give it rows with `insert`")
        return self._clients[node]

    def _ticked(self, node: SimulatedNode, tick: Tick, rejected: Sequence[RejectedRow]) -> None:
        if node.name in self._clients:
            self._clients[node.name].ticked(node.name)

    def _operate(self, replicas: Replicas) -> None:
        replicas.operate()
        self.at(self.now + STEP, self._operate, replicas)

    def _must_recover(self, replicas: Replicas) -> bool:
        """Return whether a majority of each group has kept its disks."""
        faults = (fault for fault in self.planned if isinstance(fault, NodeFault))
        gone = {fault.node for fault in faults if fault.kind in ("crash", "losedisk")}
        return all(2 * len(gone.intersection(group)) < len(group) for group in replicas.groups)

    def heal(self) -> None:
        if not self.network.healed:
            self._healed_at = self.now
        super().heal()

    def settle(self, clients: Clients) -> str:
        """Run a healed world until all calls have ended and are in the log.

        Return a description of unfinished work, or "" if there is none.
        """
        replicas = clients.replicas
        may_recover = self._must_recover(replicas)
        position = 0
        while True:
            left = clients.unsettled() or replicas.unsettled(position)
            if not left and not position and replicas.history.log:
                position = max(replicas.history.log)  # timers may keep the log growing
                continue
            end = max(self._healed_at, clients.last_call) + RECOVERY if may_recover else 0
            if not left or self.now >= end or self.violations:
                return left
            self.run(self.now + STEP)

    def verdicts(self) -> list[Verdict]:
        """End all faults, let the services come to rest, and judge each of them."""
        self.heal()
        return [self._verdict(clients) for clients in self.services]

    def _verdict(self, clients: Clients) -> Verdict:
        replicas = clients.replicas
        left = self.settle(clients)
        if not left and clients.timed_out and self._must_recover(replicas):
            clients.try_again()
            left = self.settle(clients)
            replicas.findings += [
                Finding("a call hangs", str(exchange)) for exchange in clients.timed_out
            ]
        replicas.finish(at_rest=not left)
        verdict = judge(replicas.machine, replicas.history)
        findings = [*replicas.findings, *verdict.findings]
        if self._must_recover(replicas) and not self.violations:
            findings += [Finding("never came to rest", left)] if left else []
        found = [
            Violation(f"{finding.promise}:", "", "", None, self.now, finding.text)
            for finding in findings
        ]
        self.violations += found
        self.record_violations(found)
        return verdict
