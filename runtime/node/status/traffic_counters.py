"""Counts the calls of each operation of a service, or the rows on each channel of a program.

Counting looks into each message.  So a node counts only while some client keeps asking for the
counts.  The native loop counts by itself: see `engine/src/node/traffic_counters.rs`.
"""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict
from secrets import token_hex
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import boundary_input, page_input, result_input
from bloomish.programs.serving import records
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.framing import LENGTH, MalformedMessage, rows_in_frame, unpack_message
from bloomish.runtime.network.node_status import TrafficStatus
from bloomish.runtime.node.status.latency_histograms import Histogram, Latencies
from bloomish.version import __version__

LEASE = 30.0
"""For how many seconds a node keeps counting after it was asked for counts."""
LONGEST_REASON = 300
"""How many characters of the reason of a failure are kept."""
_OTHER_INPUTS = (page_input, boundary_input, result_input)
_OUTCOMES = {records.OK: "ok", records.REFUSED: "refused", records.DECLINED: "refused"}
"""Every other outcome counts as `failed`."""
Counted = tuple[
    Sequence[tuple[str, str]],
    Sequence[tuple[str | None, str, str, str, float, int]],
    Sequence[tuple[str, int]],
]
"""What the native loop reports: its open questions with their inputs, `Replies`, and rows."""


class TrafficCounters:
    """The traffic counters of one node, which only grow."""

    def __init__(self, program: ir.Program, latencies: Latencies) -> None:
        self._service = program.service
        self.latencies = latencies
        self.counts_calls = self.counts_rows = False
        operations = self._service.operations if self._service else ()
        self._operations = {
            input_: operation.name
            for operation in operations
            for input_ in (operation.name, *(of(operation.name) for of in _OTHER_INPUTS))
        }
        self._names = {
            collection.wire: collection.name
            for collection in program.collections
            if collection.wire
        }
        self._id = token_hex(8)
        self._end: asyncio.TimerHandle | None = None
        self._open: dict[str, str] = {}
        """The operation of each question that has no answer yet."""
        self._outcomes: dict[str, Counter[str]] = defaultdict(Counter)
        self._durations: dict[str, Histogram] = defaultdict(Histogram)
        self._failures: dict[str, str] = {}
        """Why the last failed call of each operation has failed."""
        self._rows = Counter[str]()

    def report_counts(self) -> TrafficStatus:
        """Return the counts so far, and keep counting for `LEASE` more seconds.

        If `id` differs from that of an earlier report, the counts have restarted from zero.
        """
        service = self._service
        self.counts_calls = service is not None
        self.counts_rows = service is None
        if self._end is not None:
            self._end.cancel()
        self._end = asyncio.get_running_loop().call_later(LEASE, self._stop_counting)
        return {
            "id": self._id,
            "release": __version__,
            "calls": {
                name: {
                    "outcomes": dict(outcomes),
                    "durations": self._durations[name].counts,
                    "last_failure": self._failures.get(name, ""),
                }
                for name, outcomes in self._outcomes.items()
            },
            "channels": {self._names.get(wire, wire): rows for wire, rows in self._rows.items()},
            "latencies": asdict(self.latencies),
            "free": service.free if service else (),
            "escrow": service.escrow if service else (),
        }

    def _stop_counting(self) -> None:
        self.counts_calls = self.counts_rows = False
        self._open.clear()

    def record_question(self, question: str, input_: str) -> None:
        """Note a question that may be a call."""
        if operation := self._operations.get(input_):
            self._open[question] = operation

    def record_questions_in(self, frames: bytes, prefix: str) -> None:
        """Note the questions in frames that the engine has already taken and validated."""
        start = 0
        while start < len(frames):
            end = start + LENGTH.size + LENGTH.unpack_from(frames, start)[0]
            with suppress(MalformedMessage):  # a call must not fail because it cannot be counted
                _, first, verb, given = unpack_message(
                    frames[start + LENGTH.size : end], strict=False
                )
                for number, (input_, _, _) in enumerate([given] if verb == "ask" else given, first):
                    self.record_question(f"{prefix}.{number}", input_)
            start = end

    def record_answers(self, replies: Sequence[Row], seconds: float) -> None:
        """Count the replies to questions that have each waited for `seconds`."""
        reply: Any
        for reply in replies:
            if operation := self._open.pop(reply[0], None):
                outcome, reason, _ = reply[1]
                self._record_reply(operation, outcome, reason, seconds, 1)

    def _record_reply(
        self, operation: str, outcome: str, reason: str, seconds: float, n: int
    ) -> None:
        # The reply `NOT_REMEMBERED` answers only the look-up of an id, which is no call.
        if outcome != records.RETRY or reason != records.NOT_REMEMBERED:
            self._count(operation, _OUTCOMES.get(outcome, "failed"), seconds, n)
            if outcome not in _OUTCOMES:
                self._failures[operation] = reason[:LONGEST_REASON]

    def add(self, counted: Counted) -> None:
        """Add the counts of one run of the native loop."""
        questions, replies, rows = counted
        for question, input_ in questions:
            self.record_question(question, input_)
        for input_or_none, question, outcome, reason, seconds, times in replies:
            operation = self._operations.get(input_or_none or "") or self._open.pop(question, None)
            if operation:
                self._record_reply(operation, outcome, reason, seconds, times)
        for wire, number in rows:
            self._rows[wire] += number

    def count_unanswered(self, question: str, seconds: float) -> None:
        """Count a question that will get no answer."""
        if operation := self._open.pop(question, None):
            self._count(operation, "failed", seconds)
            self._failures[operation] = f"no answer after {seconds:.0f} s"

    def _count(self, operation: str, outcome: str, seconds: float, times: int = 1) -> None:
        self._outcomes[operation][outcome] += times
        self._durations[operation].add(seconds, times)

    def count_sent_rows(self, frames: Sequence[tuple[str, bytes]]) -> None:
        """Count the rows in frames that leave."""
        for _, body in frames:
            with suppress(MalformedMessage):
                for wire, rows in rows_in_frame(body).items():
                    self._rows[wire] += len(rows)
