"""What a node says about its clock and the agreed time, and what is wrong with those of a cluster.

The agreed time is the greatest clock that a log has seen.  So it stays ahead after a wrong clock is
corrected.  Services have one, and so have rules behind an inserted log that read `now()`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import timedelta
from statistics import median_low
from typing import Any

from bloomish import ir
from bloomish.ir.service import SERVING
from bloomish.runtime.evaluator import Evaluator
from bloomish.runtime.network.directory import role_name

NOTICED = 5.0
"""Clocks that are this many seconds apart are worth a warning.  No status takes so long."""
HARMFUL = 60.0
"""An agreed time that is this many seconds ahead is a problem."""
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
        if (ahead := median_low(some)) > NOTICED:
            text = (
                f"the agreed time of {role} is {duration(ahead)} ahead of its clocks, so `now()` "
                f"is wrong, and deadlines come late\n  help: {_CURES[is_service]}"
            )
            yield ahead > HARMFUL, text
