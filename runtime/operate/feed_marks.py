"""Makes the watermarks of `--feed` from the times in its rows, and an allowed lateness."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from decimal import Decimal
from typing import Any

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import EndInput, end_inputs
from bloomish.runtime.operate.feeds import BadOption, Feed
from bloomish.targets.roles import Roles


@dataclass
class _Watermark:
    """A watermark of a role, and the feeds whose rows it covers."""

    end: EndInput
    nodes: Sequence[str]
    places: dict[int, int]
    """Maps the number of each unfinished feed to the position of its time column."""
    latest: dict[int, Any] = field(default_factory=dict)
    """The greatest time that each feed has had."""
    sent: Any = None


class FeedMarks:
    """Computes watermarks: the latest time of the slowest feed, minus the `lateness`."""

    def __init__(self, declared: Roles, feeds: Sequence[Feed], lateness: float | None) -> None:
        """Raise BadOption if `lateness` is given, but there is no watermark to apply it to."""
        self._lateness = lateness or 0.0
        self._marks = [] if lateness is None else [*_watermarks(declared, feeds)]
        if lateness is not None and not self._marks:
            raise BadOption(
                "--lateness needs a --feed into an input with a watermark, and none into the "
                'watermark itself\n  help: declare `assume("ends", watermark, below="time")`'
            )

    def after(self, feed: int, rows: Sequence[Row]) -> list[tuple[str, str, Row]]:
        """Note new rows of a feed, and return (node, input, row) for each watermark that rises.

        Empty `rows` mean that the feed has ended.
        """
        risen = []
        for one in (one for one in self._marks if feed in one.places):
            times: list[Any] = [row[one.places[feed]] for row in rows]
            if times:
                one.latest[feed] = max([*times, one.latest.get(feed, times[0])])
            else:
                del one.places[feed]
            if one.places and one.latest.keys() >= one.places.keys():
                with suppress(OverflowError):  # a date before the year 1
                    time = _earlier(min(one.latest[each] for each in one.places), self._lateness)
                    if (one.sent is None or time > one.sent) and (row := one.end.row((time,))):
                        one.sent = time
                        risen += [(node, one.end.collection.name, row) for node in one.nodes]
        return risen


def _watermarks(declared: Roles, feeds: Sequence[Feed]) -> Iterator[_Watermark]:
    for role in declared.roles:
        fed = {
            n: one.selection.collection
            for n, one in enumerate(feeds)
            if one.selection.nodes[0] in role.nodes
        }
        for end in end_inputs(role.program):
            if end.watermark is not None and end.collection.name not in fed.values():
                covered = end.watermark.covered
                if places := {n: covered[name] for n, name in fed.items() if name in covered}:
                    yield _Watermark(end, role.nodes, places)


def _earlier(time: Any, lateness: float) -> Any:
    """Return `time` minus `lateness`.  For dates and durations, `lateness` is in seconds."""
    if isinstance(time, date | timedelta):
        whole_days = type(time) is date
        return time - timedelta(
            seconds=math.ceil(lateness / 86_400) * 86_400 if whole_days else lateness
        )
    if isinstance(time, Decimal):
        return time - Decimal(str(lateness))
    return time - (math.ceil(lateness) if isinstance(time, int) else lateness)
