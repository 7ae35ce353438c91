"""A simulated cluster with services: their clients act in it, and one machine judges the run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from bloomish.ir.errors import BloomishError
from bloomish.runtime.evaluate.evaluator import RejectedRow, Tick
from bloomish.runtime.simulation.services.call_history import ServiceViolation
from bloomish.runtime.simulation.services.history_checker import HistoryVerdict, check_history
from bloomish.runtime.simulation.services.operator_edit_generator import SimulatedOperator
from bloomish.runtime.simulation.services.reference_machine import Machine
from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.simulated_node import SimulatedNode
from bloomish.runtime.simulation.world.world import Violation, World

if TYPE_CHECKING:
    from bloomish.runtime.simulation.services.clients import SimulatedClients
    from bloomish.runtime.simulation.services.replica_observer import ReplicaObserver

STEP = SECOND // 4
"""How often the operator looks at the replicas."""
FEWEST = 8
"""A service with fewer operations than this gets as many calls as if it had this many."""
RECOVERY = 40 * SECOND
"""How long a service may take to become quiescent after the last fault."""


def cluster_services(cluster: SimulatedCluster) -> list[list[list[str]]]:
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
        self.services: list[SimulatedClients] = []
        self._healed_at = 0
        self._clients: dict[str, SimulatedClients] = {}
        for groups in cluster_services(self.cluster):
            # Imported late: other simulations do not need these modules.
            from bloomish.runtime.simulation.services.clients import SimulatedClients
            from bloomish.runtime.simulation.services.replica_observer import ReplicaObserver

            member = self.cluster.member(groups[0][0])
            machine = Machine(member.program, member.externals)
            if machine.partition:  # this import runs the classes of a protocol, which takes long
                from bloomish.runtime.simulation.services import partition_log_merging

                clients = SimulatedClients(
                    partition_log_merging.PartitionGroups(self, groups, machine)
                )
            else:
                clients = SimulatedClients(ReplicaObserver(self, groups, machine))
            self.services.append(clients)
            self._clients |= dict.fromkeys(clients.replicas.nodes, clients)
            self.at(STEP, self._repair_periodically, clients.replicas)

    def invent(self, each: int, seconds: float, edits: int = 0) -> None:
        """Let clients call for about this long: on average `each` times for each operation.

        Meanwhile, an operator makes `edits` edits.
        """
        for clients in self.services:
            clients.generate_calls(each * max(len(clients.names), FEWEST), seconds)
            SimulatedOperator(clients).generate_edits(edits, seconds)

    def clients_of(self, node: str) -> SimulatedClients:
        """Return the clients of the service that a node runs."""
        if self.cluster.member(node).node not in self._clients:
            raise BloomishError(f"{node} runs no service", fix="give it rows with `insert`")
        return self._clients[node]

    def _on_tick(self, node: SimulatedNode, tick: Tick, rejected: Sequence[RejectedRow]) -> None:
        if node.name in self._clients:
            self._clients[node.name].on_tick(node.name)

    def _repair_periodically(self, replicas: ReplicaObserver) -> None:
        replicas.repair_membership()
        self.at(self.now + STEP, self._repair_periodically, replicas)

    def _routine_events(self) -> list[Callable[..., None]]:
        return [*super()._routine_events(), self._repair_periodically]

    def _majorities_kept_disks(self, replicas: ReplicaObserver) -> bool:
        """Return whether a majority of each group has kept its disks."""
        faults = (fault for fault in self.planned if isinstance(fault, NodeFault))
        gone = {fault.node for fault in faults if fault.kind in ("crash", "losedisk", "join")}
        return all(2 * len(gone.intersection(group)) < len(group) for group in replicas.groups)

    def heal(self) -> None:
        if not self.network.healed:
            self._healed_at = self.now
        super().heal()

    def settle(self, clients: SimulatedClients) -> str:
        """Run a healed world until all calls have ended and are in the log.

        Return a description of unfinished work, or "" if there is none.
        """
        replicas = clients.replicas
        may_recover = self._majorities_kept_disks(replicas)
        position = 0
        while True:
            left = clients.unfinished_call() or replicas.unsettled_reason(position)
            if not left and not position and replicas.history.log:
                position = max(replicas.history.log)  # timers may keep the log growing
                continue
            end = max(self._healed_at, clients.last_call) + RECOVERY if may_recover else 0
            if not left or self.now >= end or self.violations:
                return left
            self.run(self.now + STEP)

    def verdicts(self) -> list[HistoryVerdict]:
        """End all faults, let the services become quiescent, and judge each of them."""
        self.heal()
        return [self._check_service(clients) for clients in self.services]

    def _check_service(self, clients: SimulatedClients) -> HistoryVerdict:
        replicas = clients.replicas
        left = self.settle(clients)
        if not left and clients.timed_out and self._majorities_kept_disks(replicas):
            clients.retry_timed_out()
            left = self.settle(clients)
            replicas.findings += [
                ServiceViolation("a call hangs", str(exchange)) for exchange in clients.timed_out
            ]
        replicas.finish_history(is_quiescent=not left)
        verdict = check_history(replicas.machine, replicas.history)
        findings = [*replicas.findings, *verdict.findings]
        if self._majorities_kept_disks(replicas) and not self.violations:
            findings += [ServiceViolation("never became quiescent", left)] if left else []
        found = [
            Violation(f"{finding.promise}:", "", "", None, self.now, finding.text)
            for finding in findings
        ]
        self.violations += found
        self.record_violations(found)
        return verdict
