"""Writes the trace of a running node: a record for each tick, with what came in and went out."""

import time
from collections.abc import Sequence

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Tick
from bloomish.runtime.network.connection_context import ConnectionContext
from bloomish.runtime.network.framing import MalformedMessage, rows_in_frame
from bloomish.runtime.trace import trace as tracing
from bloomish.runtime.trace.table_changes import TableChanges


class NodeTraceRecorder:
    """Collects what happens between two ticks of one node."""

    def __init__(
        self,
        file: tracing.TraceFile,
        program: ir.Program,
        evaluator: Evaluator,
        context: ConnectionContext,
    ) -> None:
        self.file = file
        self.tick_number = 0
        """The last tick that is committed."""
        self._evaluator = evaluator
        self._context = context
        self._table_changes = TableChanges(program)
        self._frames_to_self = 0
        self._inserts: dict[str, list[Row]] = {}
        self._receives: list[tracing.Receive] = []
        self._sends: list[tracing.Send] = []

    def record_insert(self, collection: str, rows: Sequence[Row]) -> None:
        """Note rows of a client or of a timer."""
        self._inserts.setdefault(collection, []).extend(rows)

    def received(self, sender: str, incarnation: int, number: int, body: bytes) -> None:
        """Note a frame of a peer."""
        try:
            rows = rows_in_frame(body)
        except MalformedMessage:
            rows = {}  # the frame was refused and counted; the diagram still shows its arrow
        frame = frame_id(sender, incarnation, self._context.address, number)
        self._receives.append(tracing.Receive(frame, sender, rows))

    def record_sent_frame(self, peer: str, number: int, body: bytes, resend: bool) -> None:
        """Note a frame to a peer."""
        frame = self._frame_id(peer, number)
        self._sends.append(tracing.Send(frame, peer, rows_in_frame(body), resend))

    def record_self_send(self, body: bytes) -> None:
        """Note a frame that leaves and arrives at once."""
        self._frames_to_self += 1
        address = self._context.address
        rows = rows_in_frame(body)
        frame = self._frame_id(address, self._frames_to_self)
        self._sends.append(tracing.Send(frame, address, rows))
        self._receives.append(tracing.Receive(frame, address, rows))

    def record_drop(self, peer: str, first: int, count: int) -> None:
        """Record in the trace that frames to a peer were dropped."""
        frames = [self._frame_id(peer, first + place) for place in range(count)]
        self.record_event("lost", f"to {peer}", frames)

    def record_resends(self) -> None:
        """Write the repetitions of standing sends, which belong to no new tick."""
        self.record_tick(Tick(self.tick_number), time.time())

    def record_tick(self, tick: Tick, now: float) -> None:
        """Write the record of a tick, with the rows and frames noted since the previous tick."""
        added, removed = self._table_changes.since_last_tick(self._evaluator)
        for name in self._table_changes.too_large:
            self.record_event("unrecorded", name)
        self.file.write(
            tracing.TickRecord(
                self._context.address,
                tick.number,
                now,
                self._inserts,
                self._receives,
                self._sends,
                tick.events,
                {**added, **tick.added},
                {**removed, **tick.removed},
                self._table_changes.durable_rows_taken(self._evaluator),
            )
        )
        self._inserts = {}
        self._receives = []
        self._sends = []

    def record_event(self, what: str, text: str = "", ids: Sequence[str] = ()) -> None:
        """Write the record of an event other than a tick."""
        address = self._context.address
        self.file.write(
            tracing.EventRecord(what, address, time.time(), text, ids, self.tick_number)
        )

    def _frame_id(self, peer: str, number: int) -> str:
        return frame_id(self._context.address, self._context.incarnation, peer, number)


def frame_id(sender: str, incarnation: int, receiver: str, number: int) -> str:
    """Return the id of a frame in a trace."""
    return f"{sender}.{incarnation}>{receiver}#{number}"
