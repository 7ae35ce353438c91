"""Finds out whether the replicas of a log hold the same rows.

Replicas that have applied the same rounds must be equal.  A function that is not deterministic
breaks that, and so does damaged memory.  So each replica keeps *checksums* of its tables, each with
its position in the log, and compares them with those of the other members.
`table_digests.py` computes them from the writes, and checks them with a slow scan.

At quiescence, all replicas stand at one position.  Under load, each replica pauses its log at the
next round whose number is a multiple of a power of two.  That power follows from the rate of
rounds, so the replicas need no message to agree on it.

If a node has several logs, each advances at its own pace.  So the replicas hold a *meeting*.  One
member asks all members to pause their logs where they are.  Then it asks them to advance each log
to the furthest round that any member has reached, and to take a checksum there.
"""

import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial, reduce
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES, is_volatile
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.ir.walk import atoms_of, mentions
from bloomish.programs.log.interface import APPLIED, BUSY, INSTALLED, ROUND, RUNNING, STEP
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.snapshot_sender import copied_tables
from bloomish.runtime.node.replica.table_digests import TableDigests

PERIOD = 1.5
"""The least number of seconds between two checksums.  Under load, three periods may pass."""
SHARE = 0.02
"""Scans take at most this share of the time.  This matters without a disk, where each checksum
needs a scan.
"""
AGAIN = 600.0
"""After this many seconds, a replica scans its tables again."""
REMEMBERED_CHECKSUMS = 4
"""For how many positions a replica keeps its checksums, for replicas that are behind."""
TRIES = 3
"""How many times a replica asks a member for its checksum at one position.  The member may have
skipped that position.
"""
LONGEST_PAUSE = 0.5
"""After this many seconds, logs that have paused for a checksum go on without it."""

AIM = "-aim"
"""The input with the round before which the log should pause."""
STOP = "-stop"
"""The table that holds that round."""
PAUSED = "-paused"
"""The view that has that round once the log has reached it."""
NOWHERE = -1

Sums = Mapping[str, str]
"""The checksum of each table."""


def add_pause_rules(program: ir.Program) -> ir.Program:
    """Add rules with which each log can pause before a round."""
    logs = log_prefixes(program)
    names = {collection.name for collection in program.collections}
    if not all(names >= {log + ROUND, log + STEP} for log in logs):
        return program
    return reduce(_add_pause_to_log, logs, program)


def _add_pause_to_log(program: ir.Program, log: str) -> ir.Program:
    def unless_stopped(rule: ir.Rule) -> ir.Rule:
        absent = (ir.Atom(log + name, rule.args[:1], negated=True) for name in (AIM, STOP))  # type: ignore[arg-type]
        return replace(rule, body=(*rule.body, *absent))

    number = ir.Var("number")
    column = ir.Column("number", ir.Plain("int"))
    aim, stop, applied = (ir.Atom(log + name, (number,)) for name in (AIM, STOP, APPLIED))
    any_aim = replace(aim, args=(ir.Wild(),))
    kinds: dict[str, ir.Kind] = {AIM: "input", STOP: "table", PAUSED: "scratch"}
    added = (ir.Collection(log + name, kind, (column,)) for name, kind in kinds.items())
    rules = (
        *(unless_stopped(rule) if rule.head == log + ROUND else rule for rule in program.rules),
        ir.Rule(f"{log}-pausing_1", log + STOP, (number,), "<+", (aim,)),
        ir.Rule(f"{log}-pausing_2", log + STOP, (number,), "<-", (stop, any_aim)),
        ir.Rule(f"{log}-pausing_3", log + STEP, (ir.Const(True),), "<+", (any_aim,)),
        ir.Rule(f"{log}-pausing_4", log + PAUSED, (number,), "<=", (stop, applied)),
    )
    return replace(program, collections=(*program.collections, *added), rules=rules)


def log_written_tables(program: ir.Program, tables: Collection[str]) -> list[str]:
    """Return the given tables that only logs write.

    A program's snapshots may include a table that also gets local rows; such a table is left out.
    The tables of a protocol are left out too, because each replica deletes their rows at its own
    pace.  The rows that a protocol delivers are the same at all replicas.
    """
    scopes = tuple(guard.scope and f"{guard.scope}." for guard in program.guards)
    readers = defaultdict(set)
    local = [
        collection.name
        for collection in program.collections
        if collection.kind == "periodic"
        or (collection.kind in SOURCES and not collection.name.startswith(scopes))
    ]
    for rule in program.rules:
        if not rule.head.startswith(scopes):
            if is_volatile(rule) or mentions(rule, ir.Here):
                local.append(rule.head)
            for atom in atoms_of(rule):
                readers[atom.collection].add(rule.head)
    for name in local:  # the loop also visits the readers that it appends
        local += readers.pop(name, ())
    return sorted(table for table in set(tables).difference(local) if not table.startswith(scopes))


def differences_text(differences: Mapping[str, Sequence[str]]) -> str:
    """Return a text that names the members from which a replica differs, and the tables."""
    tables = sorted({table for tables in differences.values() for table in tables})
    return f"holds other rows than {', '.join(sorted(differences))} in {', '.join(tables)}"


class Checksums:
    """The checksums of one replica, and how they compare with the other replicas' checksums."""

    def __init__(self, program: ir.Program, evaluator: Evaluator, has_disk: bool = False) -> None:
        self._program = program
        self._evaluator = evaluator
        self._has_disk = has_disk
        self._logs = log_prefixes(program)
        self._pauses = any(
            collection.name.endswith(AIM) for collection in evaluator.program.collections
        )
        self.signals = [log + PAUSED for log in self._logs if self._pauses]
        """The node need only call `checksum_if_paused` while one of these collections has rows, and
        once more after they are empty again.
        """
        self.sums: dict[str, Sums] = {}
        """The checksums of this replica, by position in the log, the oldest first."""
        self.differences: dict[str, list[str]] = {}
        """For each member whose rows differ from this replica's: the tables that differ."""
        self.is_outvoted = False
        """Whether a majority agrees on other rows, which this replica may then adopt."""
        self._may_repair = all(
            behind_log.snapshot_loses_nothing for behind_log in log_dependents(program).values()
        )
        self._is_summing = False
        self._is_corrected = False
        """Whether a scan has ended since the last checksum."""
        self._cost = 0.0
        """How many seconds of processor time the last checksum has taken, if it needed a scan."""
        self._looked = self._scanned = 0.0
        self._rounds: list[int] = []
        """The positions of the logs at the last check."""
        self._asked = Counter[str]()
        """How often each member was asked for the newest checksum."""
        self.unmet = 0
        """How often a checksum was due since the members last met.  Only a node with several logs
        holds meetings.
        """
        self._awaits_goal = False
        """Whether the logs have paused for a meeting, and wait to be told the rounds for the
        checksum.
        """
        self._paused_at: float | None = None

    @cached_property
    def tables(self) -> list[str]:
        """The tables that must be equal at all replicas."""
        return log_written_tables(self._program, copied_tables(self._evaluator.program))

    @cached_property
    def _digests(self) -> TableDigests:
        return TableDigests(self._evaluator, self.tables, self._has_disk)

    # -- summing

    def record_commit(self, packed: Mapping[str, bytes]) -> None:
        """Record the changes of a commit, to keep the checksums up to date.

        Changes from before the first scan are covered by that scan.
        """
        if self._rounds:
            self._digests.record_commit(packed)

    def start_if_due(self, now: float) -> bool:
        """Begin or plan a checksum, if one is due.

        Return whether this has inserted a row, so that the node must tick.
        """
        if self._rounds:
            self._digests.enqueue_changes()
            self._is_corrected |= self._digests.advance_background_scan()
        if self._is_summing or abs(now - self._looked) < max(PERIOD, self._cost / SHARE):
            return False
        before = self._rounds
        self._looked = now
        self._rounds = [self._max_value(log + APPLIED) for log in self._logs]
        if not (before and any(self._rounds) and self.tables):
            return False
        if self._rounds == before:
            is_new = self._log_position() not in self.sums or self._is_corrected
            if (is_new or self._is_scan_due()) and self._is_between_rounds():
                self._start_checksum()
            return False
        if not self._pauses:
            return False
        if len(self._logs) > 1:
            self.unmet += 1
            return False
        distance = 1 << (self._rounds[0] - before[0] - 1).bit_length()
        self._request_pause_at([(self._rounds[0] // distance + 1) * distance])
        return True

    def pause_logs(self, goal: Sequence[int] | None) -> list[int]:
        """Pause the logs for a meeting, and return the round before which each log pauses.

        This inserts rows, so the node must tick afterwards.

        With a `goal`, the logs first advance to these rounds, and the replica takes its checksum
        there.  Raise ValueError if the goal does not fit the logs, or if the node has no logs that
        pause together.
        """
        if not self._pauses or len(self._logs) < 2:
            raise ValueError("this node has no logs that pause together")
        count = self._evaluator.count
        stops = [self._max_value(log + APPLIED) + count(log + ROUND) for log in self._logs]
        if goal is not None:
            is_round = (type(number) is int and 0 <= number < 1 << 63 for number in goal)
            if len(goal) != len(stops) or not all(is_round):
                raise ValueError(f"a goal has the number of a round for each of {len(stops)} logs")
            stops = [*map(max, stops, goal)]
        self.unmet = 0
        self._awaits_goal = goal is None
        self._request_pause_at(stops)
        return stops

    def checksum_if_paused(self, now: float) -> bool:
        """If the logs have paused, take a checksum and let them go on.

        Return whether the logs were resumed.
        """
        logs = self._logs
        if not any(map(self._evaluator.count, self.signals)):
            self._paused_at = None
            return False
        if self._paused_at is None:
            self._paused_at = now
        if not self._awaits_goal and all(map(self._is_log_paused, logs)):
            is_wanted = (
                self._rounds and not self._is_summing and self._log_position() not in self.sums
            )
            if is_wanted and self._is_between_rounds():
                self._start_checksum()
        elif abs(now - self._paused_at) < LONGEST_PAUSE:
            return False
        self._request_pause_at([NOWHERE] * len(logs))
        return True

    def step(self, timer: Callable[[], float] | None = None) -> bool:
        """Add some rows to the checksum.

        Return whether more rows are left.  `timer` measures the cost of this step.
        """
        if not self._rounds:
            return False
        timer = timer or time.thread_time  # Pyodide lacks this clock, and passes another
        began = timer()
        has_more = self._digests.step()
        if not self._digests.follows_writes:
            self._cost += timer() - began
        return has_more

    def _request_pause_at(self, stops: Sequence[int]) -> None:
        for log, number in zip(self._logs, stops, strict=True):
            self._evaluator.insert(log + AIM, [(number,)])

    def _is_log_paused(self, log: str) -> bool:
        """Return whether a log has paused at the round that was last requested, and is idle."""
        count = self._evaluator.count
        return bool(count(log + PAUSED)) and not (count(log + AIM) or count(log + BUSY))

    def _max_value(self, table: str) -> Any:
        return max((row[-1] for row in self._evaluator.contents(table)), default=0)  # type: ignore[type-var]

    def _log_position(self) -> str:
        """Return a text with each log's applied round and its version of the program.

        The version is included because an upgrade may change the rows.
        """
        cells = (self._max_value(log + name) for log in self._logs for name in (APPLIED, RUNNING))
        return " ".join(map(str, cells))

    def _is_between_rounds(self) -> bool:
        count = self._evaluator.count
        return not any(
            count(log + suffix) for log in self._logs for suffix in (ROUND, BUSY, INSTALLED)
        )

    def _is_scan_due(self) -> bool:
        """Return whether to scan the tables again: periodically, or while replicas differ.

        A checksum may stay wrong after a damaged row has been deleted, and only a scan corrects it.
        """
        return bool(self.differences) or abs(self._looked - self._scanned) > AGAIN

    def _start_checksum(self) -> None:
        scan = self._is_scan_due()
        if scan:
            self._scanned = self._looked
        self._is_summing = True
        self._is_corrected = False
        self._cost = 0.0
        self._digests.read(partial(self._store_checksums, self._log_position()), scan)

    def _store_checksums(self, position: str, sums: Sums) -> None:
        self.sums = dict([*self.sums.items(), (position, sums)][-REMEMBERED_CHECKSUMS:])
        self._is_summing = False
        self._asked.clear()

    # -- comparing

    def wanted(self, members: Collection[str]) -> list[str]:
        """Return the members whose checksums this replica should get now."""
        others = [
            member for member in sorted(members) if member != self._evaluator.node and self.sums
        ]
        return (
            others
            if self.differences
            else [member for member in others if self._asked[member] < TRIES]
        )

    def compare(self, others: Mapping[str, Mapping[str, Sums]], members: Collection[str]) -> None:
        """Compare this replica's checksums with those of some members, given by position."""
        votes = Counter[tuple[str, frozenset[tuple[str, str]]]]()
        for other, theirs in others.items():
            self._asked[other] += 1
            common = [position for position in self.sums if position in theirs]
            for position in common:
                mine = self.sums[position]
                sums = theirs[position]
                tables = [name for name in mine if sums.get(name, mine[name]) != mine[name]]
                self.differences[other] = tables
                votes[position, frozenset(sums.items())] += bool(tables)
            if common[-1:] == [*self.sums][-1:]:
                self._asked[other] = TRIES
        self.differences = {
            other: tables
            for other, tables in self.differences.items()
            if tables and other in members
        }
        has_majority = 2 * max(votes.values(), default=0) > len(members)
        still_differs = 2 * len(self.differences) > len(members)
        self.is_outvoted = self._may_repair and still_differs and (self.is_outvoted or has_majority)
