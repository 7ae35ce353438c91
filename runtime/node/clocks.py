"""What a node says about its clock and the agreed time, and what is wrong with those of a cluster.

The agreed time is the greatest clock that a log has seen.  So it stays ahead after a wrong clock is
corrected.  Services have one, and so have rules behind an inserted log that read `now()`.
"""

from __future__ import annotations

import re
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import timedelta
from math import inf
from typing import Any

from bloomish import ir
from bloomish.ir.service import SERVING
from bloomish.runtime.evaluator import Evaluator
from bloomish.runtime.network.directory import role_name

NOTICED = 5.0
"""Clocks that are this many seconds apart are worth a warning.  No status takes so long."""
HARMFUL = 60.0
"""An agreed time that is this many seconds ahead is a problem."""
OVERLOOKED = 0.04
"""A smaller step of the clock does not count.  `stale_reads.py` leaves a margin for it."""
CLOCK_STEP = f"{SERVING}.backward_step"
_CURES = {
    True: "correct the clocks, then run `bloomish reset-time`",
    False: "correct the clocks, also of senders. Then wait, or back up and restore the cluster",
}
"""By whether the nodes run a service."""

Statuses = Mapping[str, Mapping[str, Any]]
"""The nodes that answer.  Those of older releases have no `clock`."""


def inserted_clocks(program: ir.Program) -> list[str]:
    """Return the tables in which inserted logs keep their agreed time."""
    names = {one.name: one for one in program.collections}
    stamps = (re.fullmatch(r"(agreed\d*_)stamp", name) for name in names)
    clocks = (names.get(f"{stamp[1]}clock") for stamp in stamps if stamp)
    columns = (ir.Column("time", ir.Lattice("Max", (ir.Plain("float"),))),)
    return [one.name for one in clocks if one and one.columns == columns]


def clock_status(program: ir.Program, evaluator: Evaluator, now: float) -> dict[str, Any]:
    """Return the node's clock, its agreed time if it has one, and how far that was set back."""

    def greatest(*tables: str) -> float:
        rows: list[Any] = []
        for table in tables:
            with suppress(KeyError):  # during an update, the rules of an older release still run
                rows += evaluator.contents(table)
        return float(max((row[0] for row in rows), default=0.0))

    if program.service is None:
        agreed, set_back = greatest(*inserted_clocks(program)), 0.0
    else:
        agreed, set_back = greatest(f"{SERVING}.agreed"), greatest(f"{SERVING}.setbacks")
    return {"time": now, "agreed": agreed - set_back if agreed else None, "set_back": set_back}


def uptime() -> float:
    """Return the seconds of a clock that never steps, and that counts while the machine sleeps."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class ClockSteps:
    """Tells the rules that bound the age of stale tables when `now()` has gone back."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._is_needed = any(one.name == CLOCK_STEP for one in evaluator.program.collections)
        self._offset = -inf
        """The greatest difference between the two clocks since the last step."""

    def watch(self, now: float, steady: float) -> None:
        """Compare `now()` of the next tick with a clock that never steps."""
        if self._is_needed:
            offset = now - steady
            if offset < self._offset - OVERLOOKED:
                self._evaluator.insert(CLOCK_STEP, [(True,)])
                self._offset = offset
            self._offset = max(self._offset, offset)


def duration(seconds: float) -> str:
    """Return a time for people: `40 s`, or `8:00:00`."""
    if seconds < HARMFUL:
        return f"{seconds:.0f} s"
    return str(timedelta(seconds=round(min(seconds, timedelta.max.days * 86400))))


def wrong_clocks(statuses: Statuses) -> Iterator[str]:
    """Yield each node whose clock is far from that of the machine that has asked for its status."""
    for name, status in statuses.items():
        if abs(ahead := status.get("clock", {}).get("ahead_of_client", 0.0)) > NOTICED:
            side = "ahead of" if ahead > 0 else "behind"
            yield f"{name}: its clock is {duration(abs(ahead))} {side} the clock of this machine"


def times_ahead(statuses: Statuses) -> Iterator[tuple[bool, str]]:
    """For each agreed time that is ahead of the clocks, yield whether it is harmful, and a text."""
    leads: dict[tuple[str, bool], list[float]] = defaultdict(list)
    for name, status in statuses.items():
        if (clock := status.get("clock")) and clock["agreed"] is not None:
            is_service = bool(status.get("service"))
            leads[role_name(name), is_service].append(clock["agreed"] - clock["time"])
    for (role, is_service), some in leads.items():
        if (ahead := sorted(some)[(len(some) - 1) // 2]) > NOTICED:
            text = (
                f"the agreed time of {role} is {duration(ahead)} ahead of its clocks, so `now()` "
                f"is wrong, and deadlines come late\n  help: {_CURES[is_service]}"
            )
            yield ahead > HARMFUL, text
