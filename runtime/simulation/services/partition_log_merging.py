"""Watches the groups of a partitioned service in a simulation, and merges their logs into one.

A call is decided in one log, while it holds the locks of all its keys.  So the calls of all logs,
in the order in which they were first run anywhere, must be a run of one machine.
"""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from bloomish.programs.serving.partitions.commits import TOO_LARGE
from bloomish.programs.serving.partitions.copies import TOO_OLD
from bloomish.programs.serving.partitions.records import COMMIT
from bloomish.programs.serving.records import EDIT
from bloomish.runtime.simulation.services.call_history import (
    LoggedCall,
    ServiceViolation,
    Tables,
)
from bloomish.runtime.simulation.services.reference_machine import (
    Machine,
    MachineCall,
    MachineState,
)
from bloomish.runtime.simulation.services.replica_observer import LOG, ReplicaObserver
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World

UNFINISHED = ("locks", "lock_holder", "old_lock", "doubtful_commit", "queue", "debts")
"""The tables of the protocol that are empty at quiescence."""
CLOCK_ERROR = 2 * SECOND
"""While no clock is further from the true time, the time of a key must never go back."""


def call_from_row(machine: Machine, row: Sequence[Any], time: float) -> MachineCall | None:
    """Convert an (id, name, arguments) row to a `MachineCall`; None for a call of the protocol."""
    id, name, arguments = row
    name = name.removesuffix(COMMIT)
    if name not in machine.declared:
        return None
    return machine.decode_call(name, arguments, id, time)


def union_tables(parts: Iterable[Tables], copied: Container[str] = ()) -> Tables:
    """Return the tables that have the rows of all parts.  Of `copied` tables, the first counts."""
    merged_tables: dict[str, list[Any]] = {}
    parts = list(parts)
    for tables in parts:
        for name, rows in tables.items():
            if name not in merged_tables or name not in copied:
                merged_tables.setdefault(name, []).extend(rows)
    return {
        name: rows for name, rows in merged_tables.items() if all(name in part for part in parts)
    }


def merged_replica_tables(
    groups: Sequence[Mapping[str, Tables]], copied: Container[str] = ()
) -> Iterator[tuple[str, Tables]]:
    """Yield each replica's name with the tables of the whole service.

    These are its own tables, united with those of the first replica of every other group.
    """
    first = [next(iter(group.values())) for group in groups]
    for number, group in enumerate(groups):
        for node, tables in group.items():
            yield node, union_tables([*first[:number], tables, *first[number + 1 :]], copied)


class PartitionGroups(ReplicaObserver):
    """The nodes of one partitioned service."""

    def __init__(self, world: World, groups: Sequence[Sequence[str]], machine: Machine) -> None:
        super().__init__(world, groups, machine)
        self.history.is_partitioned = self.history.has_whole_log = True
        self._group_of = {node: number for number, nodes in enumerate(groups) for node in nodes}
        self._merged: dict[tuple[int, int, str], int] = {}
        """Maps (group, position in that group's log, id of a call) to the position in the merged
        log.
        """
        self._furthest = [0] * len(groups)
        self._seen_position = -1
        """The position in the log of group 0 at which its copied tables were last recorded."""
        self._reads_clock = any(map(machine.reads_clock, machine.operations))

    def replica_view(self, node: str) -> None:
        return None

    def query_state(self, node: str) -> MachineState:
        running = (self._running_nodes(group)[:1] for group in self.groups)
        parts = (self._tables(address) for nodes in running for address in nodes)
        return self.machine.state(union_tables(parts, self.machine.copied))

    def _copies(self, node: str) -> MachineState:
        state = self.machine.state(
            {name: self.world.rows(node, name) for name in self.machine.copied}
        )
        return MachineState({name: state.tables[name] for name in self.machine.copied})

    def _with_copies(self, node: str, call: MachineCall) -> MachineCall:
        """Return a call with the copies that it reads at a node."""
        machine = self.machine
        if not machine.copies_read(call.operation):
            return call
        if call.operation == EDIT:  # only group 0 can edit the copied tables
            return replace(call, copies=self._copies(node)) if self._group_of[node] else call
        if call.operation not in dict(self.rows(node, "copy_bound")):
            return call  # the plan says that it reads the tables of group 0
        return replace(call, copies=self._copies(node))

    def on_tick(self, node: str) -> None:
        history = self.history
        group = self._group_of[node]
        if group == 0 and self.machine.copied and self._log_position(node) > self._seen_position:
            self._seen_position = self._log_position(node)
            history.record_shared_state(
                self._copies(node), self.world.nodes[node].clock(self.world.now)
            )
        history.has_wrong_clock |= abs(self.world.nodes[node].clock_offset) > CLOCK_ERROR
        if self._reads_clock or self.machine.copied:
            for row in self.rows(node, "local.call"):
                if call := call_from_row(
                    self.machine, row, self._protocol_value(node, "local.now", 0.0)
                ):
                    self._record_local_run(self._with_copies(node, call))
        for (position,) in self.rows(node, "round_end"):
            agreed = self._protocol_value(node, "logged.now", 0.0)
            self.agreed = max(self.agreed, agreed)
            failed = [*self.rows(node, "oversized_commit")]
            failed += self.rows(node, "outdated_commit") if self.machine.copied else ()
            for row in self.rows(node, "logged.call"):
                call = call_from_row(self.machine, row, agreed)
                if call is not None and (call.id,) not in failed:
                    call = self._with_copies(node, call)
                    self._record_executed_call(node, (group, position, call.id), call)
            self._furthest[group] = max(self._furthest[group], position)

    def _record_local_run(self, call: MachineCall) -> None:
        self.history.record_query_time(call)
        if self.machine.declared[call.operation].kind == "query":
            self._record_copy_read(call)

    def _record_copy_read(self, call: MachineCall) -> None:
        if call.copies is not None and call.operation != EDIT:
            self.history.copy_reads.append(call)

    def _record_executed_call(
        self, node: str, place: tuple[int, int, str], call: MachineCall
    ) -> None:
        history = self.history
        group, position, _ = place
        if self.machine.declared[call.operation].kind == "query":
            if position > self._furthest[group]:
                self._record_copy_read(call)
            return history.record_query_time(call)
        entries = (LoggedCall(call, call.time, group=group),)
        if place not in self._merged and position >= self._furthest[group]:
            self._record_copy_read(call)
            merged = self._merged[place] = len(history.log) + 1
            history.log[merged] = entries
            history.begun[merged] = self.next_event_number()
            history.reached[merged] = self.next_event_number()
        elif history.log.get(self._merged.get(place, 0)) != entries:
            text = f"only {node} has run {call} at position {position}, at the time {call.time}"
            self.findings.append(ServiceViolation("logs differ", text))
        return None

    def unsettled_reason(self, position: int) -> str:
        for group in self.groups:
            running = self._running_nodes(group)
            if not running:
                return f"{group[0]} and its group are down"
            furthest = max(map(self._log_position, running))
            for node in running:
                if not self.rows(node, f"{LOG}.voting") or self.rows(node, "order.installed"):
                    return f"{node} is no member"
                if self._log_position(node) < furthest or self.rows(node, "round_end"):
                    return f"{node} has not reached position {furthest}"
                if self._copies(node) != self._copies(self._running_nodes(self.groups[0])[0]):
                    return f"{node} has other copies than group 0"
                for name in UNFINISHED:
                    if rows := self.rows(node, name):
                        return f"{node} has {name}{rows[0]}"
        return ""

    def finish_history(self, is_quiescent: bool) -> None:
        for exchange in self.history.exchanges:
            if exchange.answer and exchange.answer.reason in (TOO_LARGE, TOO_OLD):
                exchange.answer = None  # a single machine has no such limits
        if is_quiescent:
            groups = [
                {node: self._tables(node) for node in self._running_nodes(group)}
                for group in self.groups
            ]
            end = len(self.history.log)
            self.history.quiescent_at = self.next_event_number()
            self.history.bases += (
                (node, end, tables)
                for node, tables in merged_replica_tables(groups, self.machine.copied)
            )
