"""Reports a node's clock and the agreed time, and finds what is wrong with them in a cluster.

The agreed time is the greatest clock that a log has seen.  So it stays ahead after a wrong clock is
corrected.  Services have one, and so have rules behind an inserted log that read `now()`.

A service uses rules to keep a single wrong clock out of its log.  For other programs,
`TrustedClock` does this.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta
from math import inf
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import SERVING
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.network.node_status import ClockStatus, Status
from bloomish.runtime.node.status.service_status import serving_rows

NOTICED = 5.0
"""Clocks that are this many seconds apart are worth a warning."""
HARMFUL = 60.0
"""An agreed time that is this many seconds ahead is a problem."""
OVERLOOKED = 0.04
"""A clock jump of fewer seconds than this is ignored.  `stale_reads.py` leaves a margin for it."""
CLOCK_STEP = f"{SERVING}.backward_step"
_FLOAT = ir.Plain("float")
_STAMP = (ir.Column("time", _FLOAT), ir.Column("seed", _FLOAT))
_AGREED = (ir.Column("time", ir.Lattice("Max", (_FLOAT,))),)
CORRECT_CLOCK = "correct the wrong one of the two clocks, for example with NTP"


def agreed_time_tables(program: ir.Program) -> list[str]:
    """Return the tables in which inserted logs keep their agreed time.

    Such a table is recognised by its columns, and by the log's timestamps that it reads.  That also
    works in a printed program, and in stored rules.
    """
    columns = {collection.name: collection.columns for collection in program.collections}

    def readers(sources: set[str], shape: tuple[ir.Column, ...]) -> set[str]:
        shaped = {name for name in columns if columns[name] == shape}
        rules = (rule for rule in program.rules if rule.head in shaped)
        return {
            rule.head
            for rule in rules
            if any(atom.collection in sources for atom in atoms_of(rule))
        }

    delivered = {name for guard in program.guards for name in guard.ordered}
    return sorted(readers(readers(delivered, _STAMP), _AGREED))


def clock_status(program: ir.Program, evaluator: Evaluator, now: float) -> ClockStatus:
    """Return the node's clock, its agreed time if it has one, and how far that was set back."""

    def greatest(rows: Sequence[Any]) -> float:
        return float(max((row[0] for row in rows), default=0.0))

    if program.service is None:
        clocks = [row for table in agreed_time_tables(program) for row in evaluator.contents(table)]
        agreed = greatest(clocks)
        set_back = 0.0
    else:
        agreed, set_back = (
            greatest(serving_rows(evaluator, table)) for table in ("agreed", "setbacks")
        )
    return {"time": now, "agreed": agreed - set_back if agreed else None, "set_back": set_back}


class TrustedClock:
    """The time that a node's rules read: its own clock, unless most replicas agree on another time.

    An *offset* is the time of a clock minus the `uptime` of this node.  So a jump of this node's
    clock shows at once, even if the node is cut off.
    """

    def __init__(self) -> None:
        self._offset: float | None = None
        """The offset on which a majority of the replicas last agreed."""

    def record_offsets(self, offsets: Sequence[float], replicas: int) -> bool:
        """Take the clock offsets that some replicas have reported, out of `replicas` in all.

        Return whether a majority agrees.
        """
        if replicas < 2:  # one clock is no better than another
            self._offset = None
            return True
        ranked = sorted(offsets)
        least = replicas // 2 + 1
        runs = [ranked[first : first + least] for first in range(len(ranked) - least + 1)]
        closest = min(runs, key=lambda run: run[-1] - run[0], default=None)
        if closest is None or closest[-1] - closest[0] > NOTICED:
            return False
        self._offset = (closest[0] + closest[-1]) / 2
        return True

    def agrees_with_majority(self, now: float, steady: float) -> bool:
        """Return whether this node's clock is near that of a majority of the replicas."""
        return self._offset is not None and abs(now - steady - self._offset) <= NOTICED

    def read(self, now: float, steady: float) -> float:
        """Return the trusted time.  `now` is this node's clock, and `steady` is its uptime."""
        return (
            now
            if self._offset is None or self.agrees_with_majority(now, steady)
            else steady + self._offset
        )


class ClockJumpDetector:
    """Notices when `now()` goes back, and tells the rules that bound the age of stale tables."""

    def __init__(self, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._is_needed = any(
            collection.name == CLOCK_STEP for collection in evaluator.program.collections
        )
        self._offset = -inf
        """The greatest difference between `now()` and the steady clock since the clock last went
        back.
        """

    def watch(self, now: float, steady: float) -> None:
        """Compare `now()` of the next tick with a clock that never steps."""
        if self._is_needed:
            offset = now - steady
            if offset < self._offset - OVERLOOKED:
                self._evaluator.insert(CLOCK_STEP, [(True,)])
                self._offset = offset
            self._offset = max(self._offset, offset)


def format_duration(seconds: float) -> str:
    """Return a duration in readable form: `40 s`, or `8:00:00`."""
    if seconds < HARMFUL:
        return f"{seconds:.0f} s"
    return str(timedelta(seconds=round(min(seconds, timedelta.max.days * 86400))))


def clock_skew_warnings(statuses: Mapping[str, Status]) -> Iterator[tuple[str, str]]:
    """Yield (node, warning) for each node whose clock is far from the asking client's clock."""
    for name, status in statuses.items():
        clock = status.get("clock")
        if clock and abs(ahead := clock.get("ahead_of_client", 0.0)) > NOTICED:
            side = "ahead of" if ahead > 0 else "behind"
            yield (
                name,
                f"its clock is {format_duration(abs(ahead))} {side} the clock of this machine",
            )


def agreed_time_warnings(
    statuses: Mapping[str, Status], option_for: Callable[[str], str] = lambda role: ""
) -> Iterator[tuple[bool, str, str]]:
    """For each agreed time that is ahead, yield whether that is harmful, a text, and the fix.

    `option_for` returns the option with which a command reaches a role.
    """
    leads: dict[tuple[str, bool], list[float]] = defaultdict(list)
    for name, status in statuses.items():
        if (clock := status.get("clock")) and clock["agreed"] is not None:
            is_service = bool(status.get("service"))
            leads[role_name(name), is_service].append(clock["agreed"] - clock["time"])
    for (role, is_service), role_leads in leads.items():
        if (ahead := sorted(role_leads)[(len(role_leads) - 1) // 2]) > NOTICED:
            text = (
                f"the agreed time of {role} is {format_duration(ahead)} ahead of its clocks, so "
                "`now()` is wrong, and deadlines come late"
            )
            fix = (
                f"correct the clocks, then run `bloomish admin reset-time{option_for(role)}`"
                if is_service
                else "correct the clocks, also of senders. Then wait, or back up and restore the "
                "cluster"
            )
            yield ahead > HARMFUL, text, fix
