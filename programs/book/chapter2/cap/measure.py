"""Writes and reads at all nodes during a partition, with three sizes of the quorum."""

from collections.abc import Iterator, Sequence
from typing import Any, cast

from bloomish.runtime.simulation.linearizability.history import History, HistoryEvent, pair_events
from bloomish.runtime.simulation.linearizability.linearizable import linearizable
from bloomish.runtime.simulation.linearizability.models import find_model
from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import Played, play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.trace.trace import Record, TickRecord

FOLDER = "bloomish.programs.book.chapter2.cap"
QUORUMS = {"all 5": "everybody", "majority": "system", "1": "broken"}
FEW, MANY = ("node-0", "node-1"), ("node-2", "node-3", "node-4")
BEGIN, END = 0.9, 2.9
"""When the partition begins and ends."""
CUT = f"{BEGIN}-{END} partition {','.join(FEW)}|{','.join(MANY)}"
DEATH = f"{BEGIN} crash {MANY[-1]}"


def measure() -> Measured:
    """Return who gets answers during the partition, and whether the answers fit together."""
    rows = [(name, *_row(f"{FOLDER}.{part}")) for name, part in QUORUMS.items()]
    everybody, majority, single = (row[1:] for row in rows)
    return Measured(
        (
            "quorum",
            "answers of 2 nodes",
            "answers of 3 nodes",
            "with a dead node",
            "linearizable",
            "agree afterwards",
        ),
        rows,
        {
            "if all nodes must take part, a partition or a dead node stops everybody": (
                everybody[:3] == (0, 0, 0)
            ),
            "with majorities, only the smaller side stops": (
                majority[0] == 0 < min(majority[1:3])
            ),
            "both stay linearizable": everybody[3] == majority[3] == "yes",
            "if one node is enough, nobody stops, and answers are wrong": (
                min(single[:3]) > 0 and single[3] == "no"
            ),
        },
    )


def _row(target: str) -> tuple[int, int, int, str, str]:
    cut = _play(target, CUT)
    answers = (_answers(cut, FEW), _answers(cut, MANY), _answers(_play(target, DEATH), FEW + MANY))
    history = History(tuple(pair_events(enumerate(_events(cut.records), start=1))))
    judgement = linearizable(history, find_model("register"), "")
    differ = any(failure.collection == "store" for failure in cut.failures)
    return *answers, judgement.verdict, "no" if differ else "yes"


def _play(target: str, fault: str) -> Played:
    """Write and read at each node in turn, from before the fault until after it."""
    story = [fault]
    for number in range(16):
        what = f'write({number}, "{number}")' if number % 3 else f"read({number})"
        story.append(f"{0.4 + number / 5:.1f} {(*FEW, *MANY)[number % 5]} {what}")
    cluster = load_cluster(target)
    return play(parse_story("\n".join(story), "workload", cluster), cluster)


def _answers(run: Played, nodes: Sequence[str]) -> int:
    """Count the answers of these nodes during the fault."""
    return sum(
        event.type == "ok" and event.node in nodes and BEGIN * 1e9 < event.time < END * 1e9
        for event in _events(run.records)
    )


def _events(records: Sequence[Record]) -> Iterator[HistoryEvent]:
    """Yield the start and the end of each operation.  Each operation counts as its own process."""
    kinds: dict[Any, str] = {}
    for record in records:
        if not isinstance(record, TickRecord):
            continue
        at = round(record.time * 1e9)
        for kind in ("write", "read"):
            for row in record.inserts.get(kind, ()):
                number, value = cast(tuple[int, Any], (*row, None)[:2])
                kinds[number] = kind
                yield HistoryEvent(at, number, "invoke", kind, None, value, node=record.node)
        for row in record.added.get("done", ()):
            number, value = cast(tuple[int, Any], row)
            yield HistoryEvent(at, number, "ok", kinds[number], None, value, node=record.node)
