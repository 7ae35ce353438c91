"""What a test has found: is it right, who has answered, how fast, and with how many messages?"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from statistics import median
from typing import Any

from bloomish.runtime.simulation.linearizability.history import ClientOperation
from bloomish.runtime.simulation.maelstrom.workload_checks import check_each_kind_succeeds
from bloomish.runtime.simulation.maelstrom.workload_run import RunRecording
from bloomish.runtime.simulation.maelstrom.workloads import Workload


@dataclass(frozen=True)
class PhaseReport:
    """What clients have seen in one phase."""

    name: str
    requests: int
    answering: int
    """Nodes that have answered a request of the second half of the phase."""
    seconds: float | None
    """Median time until an answer."""
    messages: float
    """Messages between nodes per request."""


def find_problems(done: RunRecording, workload: Workload) -> list[str]:
    """Return a text for each problem of the run."""
    return [*done.problems, *check_each_kind_succeeds(done), *workload.check(done)]


def phase_reports(done: RunRecording) -> Iterator[PhaseReport]:
    """Yield a report on each phase."""
    operations = done.operations
    ends = [0, *(phase.end for phase in done.phases)]
    for phase, (begin, end) in zip(done.phases, pairwise(ends), strict=True):
        here = [operation for operation in operations if begin <= operation.began < end]
        ended = [
            operation for operation in here if operation.ended is not None and operation.ended < end
        ]
        times = [
            operation.ended - operation.began for operation in ended if operation.ended is not None
        ]
        yield PhaseReport(
            phase.name,
            len(here),
            len({operation.node for operation in ended if operation.began > (begin + end) / 2}),
            median(times) / 1e9 if times else None,
            phase.messages / max(1, len(here)),
        )


def broadcast_latencies(done: RunRecording) -> Sequence[float]:
    """Return how long each broadcast before the first network cut took to reach all nodes.

    This is the time from the broadcast's answer to the last read that lacks its message.
    """
    healthy_end = done.phases[0].end

    def within(operations: Sequence[ClientOperation]) -> list[ClientOperation]:
        return [
            operation
            for operation in operations
            if operation.ended is not None and operation.ended < healthy_end
        ]

    reads = [
        (operation.began, set(operation.answer["messages"]))
        for operation in within(done.successful_operations("read"))
    ]
    latencies = []
    for sent in within(done.successful_operations("broadcast")):
        missing = [began for began, known in reads if sent.value["message"] not in known]
        latencies.append(max(0, max(missing, default=0) - (sent.ended or 0)) / 1e9)
    return latencies


def as_data(done: RunRecording, workload: Workload) -> dict[str, Any]:
    """Return the whole report as data."""
    data: dict[str, Any] = {
        "problems": find_problems(done, workload),
        "phases": [vars(phase) for phase in phase_reports(done)],
    }
    if done.successful_operations("broadcast"):
        latencies = broadcast_latencies(done)
        data["known_after"] = {"median": median(latencies), "longest": max(latencies)}
    return data
