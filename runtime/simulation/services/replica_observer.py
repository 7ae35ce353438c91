"""Watches the replicas of a service in a simulation, and writes what they do into a history.

It also plays the operator, who replaces lost disks and removes dead replicas.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import ADD, REMOVE
from bloomish.programs.serving import records
from bloomish.runtime.simulation.services.call_history import (
    FEED,
    LoggedCall,
    ReplicaView,
    ServiceHistory,
    ServiceViolation,
)
from bloomish.runtime.simulation.services.reference_machine import (
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World

LOG = "order.log"


def pending_call(asked: Mapping[str, MachineCall], row: Sequence[Any]) -> MachineCall:
    """Return the call in a pending `row`, with the time at which its replica answered it early."""
    pending = records.Pending(*row)
    return replace(asked[pending.id], time=pending.time)


def round_entries(
    machine: Machine,
    asked: Mapping[str, MachineCall],
    agreed: float,
    bundled: Sequence[Any],
    ran: Sequence[Any],
    skipped: Sequence[Any],
    results: Sequence[Any] = (),
) -> tuple[LoggedCall, ...]:
    """Return the log entries of one round, given its bundled, executed and skipped calls.

    `results` has (id, result) pairs. A call whose result says to retry it is left out.
    """
    postponed = {id for id, result in results if result[0] == records.RETRY}
    entries = [LoggedCall(pending_call(asked, row), agreed, bundled=True) for row in bundled]
    for row in (*ran, *skipped):
        id, name, arguments, *_ = records.Call(*row)
        if name in machine.declared and id not in postponed:
            call = machine.decode_call(name, arguments, id, agreed)
            entries.append(LoggedCall(call, agreed, failed=row in skipped))
    return tuple(entries)


class ReplicaObserver:
    """The nodes of one service.  Without partitions, they are one group."""

    def __init__(self, world: World, groups: Sequence[Sequence[str]], machine: Machine) -> None:
        self.world = world
        self.groups = groups
        self.machine = machine
        self.nodes = [node for group in groups for node in group]
        service = world.cluster.member(self.nodes[0]).program.service
        free, escrow = (service.free, service.escrow) if service else ((), ())
        self.history = ServiceHistory(free=frozenset(free), escrow=frozenset(escrow))
        self.findings: list[ServiceViolation] = []
        self.asked: dict[str, MachineCall] = {}
        """The calls of clients, by id."""
        self.agreed = 0.0
        """The latest agreed time at any replica."""
        self._events = 0
        self._early: dict[tuple[str, str], dict[str, MachineCall]] = {}
        """The calls that were answered early, by node and disk."""
        self._last_clocks: dict[str, tuple[int, int]] = {}
        """For each node: its incarnation and its clock's offset at its last tick."""
        self._setbacks = dict.fromkeys(self.nodes, 0.0)
        """For each node: by how many seconds its clock has gone back while it was down."""

    def next_event_number(self) -> int:
        """Return the number of an event that happens now."""
        self._events += 1
        return self._events

    def rows(self, node: str, name: str) -> list[Any]:
        """Return the rows of a collection of the protocol."""
        return self.world.rows(node, f"{SERVING}.{name}")

    def _free_call_rows(self, node: str, name: str) -> list[Any]:
        """Return the rows of a collection that only a service with free calls has."""
        return self.rows(node, name) if self.history.free else []

    def _protocol_value(self, node: str, name: str, otherwise: Any) -> Any:
        return next((row[0] for row in self.rows(node, name)), otherwise)

    def _log_position(self, node: str) -> int:
        return int(self._protocol_value(node, f"{LOG}.applied", 0))

    def _tables(self, node: str) -> dict[str, list[Any]]:
        tables = {name: self.world.rows(node, name) for name in self.machine.first.tables}
        if self.machine.feed and not self._protocol_value(
            node, "current_span", 0
        ):  # the feed is complete
            tables[FEED] = self.rows(node, "changes")
        return tables

    def _running_nodes(self, nodes: Sequence[str]) -> list[str]:
        return [node for node in nodes if self.world.nodes[node].up]

    def _members(self, nodes: Sequence[str]) -> list[str]:
        return [node for node in self._running_nodes(nodes) if self.rows(node, f"{LOG}.voting")]

    def _pending_calls(self, node: str) -> tuple[MachineCall, ...]:
        rows = self._free_call_rows(node, "pending_call")
        return tuple(pending_call(self.asked, row[-1]) for row in rows)

    def replica_view(self, node: str) -> ReplicaView | None:
        """Return the log position, pending calls and time that a node saw in its last tick."""
        time = self._protocol_value(node, "local.now", 0.0)
        position = self._log_position(node)
        pending = self._pending_calls(node)
        return ReplicaView(position, pending, time, self._true_time(node), self._setbacks[node])

    def _true_time(self, node: str) -> float:
        return (self.world.now + self.world.nodes[node].skipped) / SECOND

    def has_refused_alone(self, node: str, request: str) -> bool:
        """Return whether the last tick of a node has refused a request that waited for the log."""
        return any(row[0] == request for row in self._free_call_rows(node, "lone_result"))

    def query_state(self, node: str) -> MachineState:
        """Return the state in which a node would run a query."""
        state = self.machine.state(self._tables(node))
        for call in self._pending_calls(node):
            state = self.machine.run(state, call).state
        return state

    # ---------------------------------------------------------------- after each tick

    def record_early_answers(self, node: str) -> set[str]:
        """Note the calls that the last tick of a node has made pending, and return their ids."""
        ids = {row[0] for row in self._free_call_rows(node, "accepted_call")}
        for id in sorted(ids):
            disk = self._early.setdefault((node, self._protocol_value(node, f"{LOG}.disk", "")), {})
            disk[id] = replace(self.asked[id], time=self._protocol_value(node, "local.now", 0.0))
        return ids

    def on_tick(self, node: str) -> None:
        """Note the round of the log that the last tick of a node has run, if any."""
        self._note_setback(node)
        for (position,) in self.rows(node, "round_end"):
            agreed = self._protocol_value(node, "logged.now", 0.0)
            self.agreed = max(self.agreed, agreed)
            entries = round_entries(
                self.machine,
                self.asked,
                agreed,
                [row[0] for row in self._free_call_rows(node, "admitted_call")],
                [row[0] for row in self.rows(node, "running_call")],
                [row[2] for row in self.rows(node, "delivered_call") if not row[-1]],
                self.rows(node, "logged.result") if self.history.free else (),
            )
            if self.history.log.setdefault(position, entries) != entries:
                both = (self.history.log[position], entries)
                text = " and ".join(
                    str([str(entry.call) for entry in log_entries]) for log_entries in both
                )
                self.findings.append(
                    ServiceViolation("logs differ", f"position {position} has {text}")
                )
            self.history.reached.setdefault(position, self.next_event_number())
            self.history.moments.setdefault(position, self._true_time(node))
            tables = self._tables(node)
            self.history.bases.append((node, position - 1, tables))
            if self.history.escrow:
                self._check_escrow_rights(node, tables)

    def _note_setback(self, node: str) -> None:
        state = self.world.nodes[node]
        incarnation, offset = self._last_clocks.get(node, (state.incarnation, 0))
        if incarnation != state.incarnation:
            self._setbacks[node] += max(0, offset - state.clock_offset) / SECOND
        self._last_clocks[node] = (state.incarnation, state.clock_offset)

    def _check_escrow_rights(self, node: str, tables: Mapping[str, list[Any]]) -> None:
        """Report escrow rights that exceed their counter, even if no client uses them all."""
        spare = {(name, *row[:-1]): row[-1] for name in self.machine.escrow for row in tables[name]}
        for key, (holder, _), _, amount in self.rows(node, "valid_right"):
            spare[key] = spare.get(key, 0) - amount
            if min(amount, spare[key]) < 0 and not self.findings:
                text = f"at {node}, {holder} holds {amount} of {key}, and {spare[key]} are spare"
                self.findings.append(ServiceViolation("rights exceed a counter", text))

    # ---------------------------------------------------------------- the operator, and the end

    def repair_membership(self) -> None:
        """Ask a member to add each replica with a new disk, and to remove the dead ones."""
        for group in self.groups:
            self._repair_group(group)

    def _repair_group(self, group: Sequence[str]) -> None:
        members = self._members(group)
        if not members:
            return
        for node in group:
            state = self.world.nodes[node]
            if state.never_returns and (node,) in self.rows(members[0], f"{LOG}.members"):
                self.world.insert(members[0], f"{SERVING}.{LOG}.{REMOVE}", [(node,)])
            elif (
                state.up
                and node not in members
                and (disk := self._protocol_value(node, f"{LOG}.disk", ""))
            ):
                self.world.insert(members[0], f"{SERVING}.{LOG}.{ADD}", [(node, disk)])

    def unsettled_reason(self, position: int) -> str:
        """Return why some running replica is not quiescent, or "" if all are.

        Each replica must have applied the log up to `position`.
        """
        for node in self._running_nodes(self.nodes):
            if not self.rows(node, f"{LOG}.voting"):
                return f"{node} is no member"
            if self.rows(node, "ahead"):
                return f"the log lacks free calls of {node}"
            if self._log_position(node) < position:
                return f"{node} has not reached position {position}"
        return ""

    def finish_history(self, is_quiescent: bool) -> None:
        """Complete the history.  Unless the run is quiescent, any pending call may be missing."""
        disks = {
            (node, self._protocol_value(node, f"{LOG}.disk", ""))
            for node in self._running_nodes(self.nodes)
        }
        for disk, calls in self._early.items():
            if disk not in disks or not is_quiescent:
                self.history.lost |= calls
        for node in self._members(self.nodes):
            if not self.rows(node, "order.installed"):
                self.history.bases.append((node, self._log_position(node), self._tables(node)))
