"""Makes the watermarks of `--feed` from the times in its rows, and an allowed lateness.

`runtime/input/late_row_detection.py` says which rows are late.  The nodes' watermark lags behind
the mark of a file, by a batch or by a slower file.  So a late row waits here until the watermark
has passed it.  Its node then refuses the row, whatever the batches and the timing.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count
from typing import Any, NamedTuple

from bloomish.ir.text import row_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import EndInput, end_inputs
from bloomish.runtime.input.late_row_detection import LatenessTracker
from bloomish.runtime.operate.file_input import BadOption, Feed, Inserts
from bloomish.targets.roles_and_nodes import Roles

MOST_HELD = 100_000
"""At most this many late rows wait for a watermark.  Further ones are only counted."""


class WatermarkAdvance(NamedTuple):
    """A watermark that has risen, and the late rows to insert once the nodes have it."""

    watermark: Inserts
    late: Inserts


@dataclass
class _FileWatermark:
    """A watermark of a role, and the file inputs whose rows it covers."""

    end: EndInput
    nodes: Sequence[str]
    places: dict[int, int]
    """Maps the number of each unfinished file input to the position of its time column."""
    trackers: dict[int, LatenessTracker]
    """Each follows the rows that have been read from one file input."""
    marks: dict[int, Any] = field(default_factory=dict)
    """The mark of each file input, as of the rows that the nodes have got."""
    sent: Any = None
    held: list[tuple[Any, int, Sequence[str], str, Row]] = field(default_factory=list)
    """A heap of the late rows: time, serial number, nodes, input and row."""


class InputWatermarks:
    """Computes watermarks: the latest time of the slowest file input, minus the `lateness`."""

    def __init__(
        self, declared: Roles, feeds: Sequence[Feed], lateness: float | None, closes: bool = True
    ) -> None:
        """Raise BadOption if `lateness` is given, but there is no watermark to apply it to.

        Unless the end of a file input `closes` it, the file input holds the watermark back after
        its end, too.
        """
        self.closes = closes
        self._feeds = feeds
        self._serial = count()
        self.late = Counter[int]()
        """How many rows of each file input were late."""
        self._marks = [] if lateness is None else [*_role_watermarks(declared, feeds, lateness)]
        if lateness is not None and not self._marks:
            raise BadOption(
                "--lateness needs a --feed into an input with a watermark, and none into the "
                "watermark itself",
                fix='declare `assume("ends", watermark, below="time")`',
            )

    def hold_if_late(
        self, feed: int, say: Callable[[str], None], row: Row, nodes: Sequence[str]
    ) -> bool:
        """Note the next row of a file input.  If the row is late, keep it, and return True.

        `say` is told of each file input's first late row.
        """
        times: list[tuple[_FileWatermark, Any]]
        times = [
            (watermark, row[watermark.places[feed]])
            for watermark in self._marks
            if feed in watermark.places
        ]
        for watermark, time in times:
            if why := watermark.trackers[feed].why_late(time):
                given = self._feeds[feed]
                input = given.selection.collection
                self.late[feed] += 1
                if self.late[feed] == 1:
                    say(f"{given.name}: {row_text(input, row)} is the first late row: {why}")
                if len(watermark.held) < MOST_HELD:
                    heappush(watermark.held, (time, next(self._serial), nodes, input, row))
                return True
        for watermark, time in times:
            watermark.trackers[feed].advance(time)
        return False

    def advance(self, feed: int, has_ended: bool = False) -> list[WatermarkAdvance]:
        """Note that the nodes have a file's rows so far.  Return the watermarks that rise."""
        risen = []
        for watermark in self._marks:
            if feed not in watermark.places:
                continue
            watermark.marks[feed] = watermark.trackers[feed].mark
            if has_ended and self.closes:
                del watermark.places[feed]
            marks: list[Any] = [watermark.marks.get(place) for place in watermark.places]
            if not marks or None in marks:
                continue
            time = min(marks)
            if (watermark.sent is None or time > watermark.sent) and (
                row := watermark.end.end_row((time,))
            ):
                watermark.sent = time
                rows = {(node, watermark.end.collection.name): [row] for node in watermark.nodes}
                risen.append(WatermarkAdvance(rows, _take_late_rows(watermark, time)))
        return risen

    def remaining_late_rows(self) -> Inserts:
        """Return the late rows that still wait.  Insert them after the last watermark."""
        rows: Inserts = {}
        for watermark in self._marks:
            for place, taken_rows in _take_late_rows(watermark, None).items():
                rows.setdefault(place, []).extend(taken_rows)
        return rows

    def late_by_input(self) -> Counter[str]:
        """Return how many late rows each input has had."""
        found = Counter[str]()
        for feed, rows in self.late.items():
            found[self._feeds[feed].selection.collection] += rows
        return found


def _take_late_rows(mark: _FileWatermark, below: Any) -> Inserts:
    """Remove and return the late rows with a time `below` a bound, or all if that is None."""
    rows: Inserts = {}
    while mark.held and (below is None or mark.held[0][0] < below):
        _, _, nodes, input, row = heappop(mark.held)
        for node in nodes:
            rows.setdefault((node, input), []).append(row)
    return rows


def _role_watermarks(
    declared: Roles, feeds: Sequence[Feed], lateness: float
) -> Iterator[_FileWatermark]:
    for role in declared.roles:
        fed = {
            index: input_file.selection.collection
            for index, input_file in enumerate(feeds)
            if input_file.selection.nodes[0] in role.nodes
        }
        for end in end_inputs(role.program):
            if end.watermark is not None and end.collection.name not in fed.values():
                covered = end.watermark.covered
                if places := {
                    index: covered[name] for index, name in fed.items() if name in covered
                }:
                    trackers = {index: LatenessTracker(lateness) for index in places}
                    yield _FileWatermark(end, role.nodes, places, trackers)
