"""Records a simulated run in the trace format that `bloomish trace` draws."""

from collections.abc import Sequence

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Tick
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.virtual_network import VirtualMessage
from bloomish.runtime.trace.table_changes import (
    TableChanges,
    column_names,
    generated_collections,
    replicated_tables,
    user_inputs,
)
from bloomish.runtime.trace.trace import EventRecord, Receive, Record, RunRecord, Send, TickRecord


class TraceRecorder:
    """Collects what happens between two ticks, and writes one record per tick.

    The record of a tick holds what arrived before it and what the tick sent.  The world therefore
    calls `record_tick`, then `record_sent_message` for each message, then `end_tick`.
    """

    def __init__(self) -> None:
        self.records: list[Record] = []
        self._inserts: dict[str, dict[str, list[Row]]] = {}
        self._receives: dict[str, list[Receive]] = {}
        self._sends: dict[str, list[Send]] = {}
        self._ticks: dict[str, tuple[Tick, int]] = {}
        self._numbers: dict[str, int] = {}
        self._lost: list[tuple[VirtualMessage, int]] = []
        self._tables: dict[str, TableChanges] = {}

    def write_run_record(self, cluster: SimulatedCluster, seed: int) -> None:
        """Write the first record: the target, its nodes and the seed."""
        programs = {member.node: member.program for member in cluster.members}
        kind: ir.Kind = "scratch" if cluster.is_synchronous else "table"
        self._tables = {node: TableChanges(program, kind) for node, program in programs.items()}
        members = [*programs.items()]
        self.records.append(
            RunRecord(
                cluster.target,
                cluster.nodes,
                "simulator",
                seed=seed,
                replicas=tuple(replicated_tables(members)),
                columns=column_names(members),
                inputs=user_inputs(members),
                inner=generated_collections(members),
            )
        )

    def record_insert(self, node: str, collection: str, rows: Sequence[Row]) -> None:
        """Note rows that a client or a timer inserted, for the node's next tick."""
        self._inserts.setdefault(node, {}).setdefault(collection, []).extend(rows)

    def record_receive(self, message: VirtualMessage) -> None:
        """Note an arrival, for the receiver's next tick."""
        receive = Receive(message.id, message.sender, message.rows)
        self._receives.setdefault(message.receiver, []).append(receive)

    def record_sent_message(self, message: VirtualMessage, resend: bool, now: int) -> None:
        """Note a message of the sender's current tick, or of its resend timer between ticks."""
        send = Send(message.id, message.receiver, message.rows, resend)
        if message.sender in self._ticks:
            self._sends.setdefault(message.sender, []).append(send)
        else:
            sender = message.sender
            number = self._numbers[message.sender]
            self.records.append(TickRecord(sender, number, now / SECOND, sends=(send,)))

    def record_loss(self, message: VirtualMessage, now: int) -> None:
        """Note that a message never arrives."""
        self._lost.append((message, now))
        if message.sender not in self._ticks:
            self._write_losses()

    def record_tick(self, node: str, tick: Tick, now: int) -> None:
        """Note a tick; `end_tick` writes its record."""
        self._numbers[node] = tick.number
        self._ticks[node] = (tick, now)

    def end_tick(self, node: str, evaluator: Evaluator, clock: float) -> None:
        """Write the record of the node's tick, in which its clock showed `clock`."""
        tick, now = self._ticks.pop(node)
        tables = self._tables[node]
        added, removed = tables.since_last_tick(evaluator)
        for name in tables.too_large:
            self.record_event("unrecorded", node, now, name)
        self.records.append(
            TickRecord(
                node,
                tick.number,
                now / SECOND,
                self._inserts.pop(node, {}),
                self._receives.pop(node, ()),
                self._sends.pop(node, ()),
                tick.events,
                {**added, **tick.added},
                {**removed, **tick.removed},
                tables.durable_rows_taken(evaluator),
                clock,
            )
        )
        self._write_losses()

    def _write_losses(self) -> None:
        """Write the lost messages, which must follow the tick that sent them."""
        for message, now in self._lost:
            self.records.append(
                EventRecord("lost", message.sender, now / SECOND, ids=(message.id,))
            )
        self._lost.clear()

    def record_event(self, what: str, node: str, now: int, text: str = "") -> None:
        """Write a fault of a node (a crash, a pause, a partition), or what it violates."""
        if what == "restarted":
            self._tables[node].reset()  # the first tick will add what is on the node's disk
        self.records.append(EventRecord(what, node, now / SECOND, text))
