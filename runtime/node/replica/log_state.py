"""Reads the state of a node's replicated logs, and of the modules that send commands to them.

`programs/log/interface.py` declares the collections that this module reads.  It reads their rows as
of the last tick.  Any other log declares the same collections with `LogStatus` in
`programs/log/status.py`.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from math import inf, isfinite
from typing import Any

from bloomish import ir
from bloomish.checks.snapshot_coverage import LogDependents, log_dependents
from bloomish.ir.service_structure import SERVING
from bloomish.programs.log.interface import (
    ABLE,
    BASE,
    CONFIGURATION,
    COUNTED,
    CURRENT,
    DEAF,
    DEMANDED,
    FREE,
    HEARD,
    HEARTBEATS,
    LEADER,
    LOWEST,
    MEMBERS,
    MISSING_PROMISE,
    NEWEST,
    OLDEST,
    READY,
    REPAIR,
    RUNNING,
    STALE,
    STALLED,
    STALLED_COMMAND,
    SUSPECT,
    SWITCH,
    UNCONFIRMED,
    VOTED_STALE,
    VOTING,
)
from bloomish.runtime.evaluate.evaluator import Evaluator, Row, Tick
from bloomish.runtime.node.replica.command_retention import KEPT
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes
from bloomish.runtime.node.replica.version_jumps import is_outdated

LAGS = 1000
"""A replica that is this many slots behind is not ready."""
STUCK = 5.0
"""A node is not ready if one of its commands has waited for this many seconds."""
IDLE_TRAFFIC = (
    *HEARTBEATS,
    "Clocks.clock_reading",
    "Clocks.slower_reading",
    "Clocks.clock_question",
    "Clocks.clock_answer",
)
"""The name suffixes of the channels on which nodes send all the time, even at quiescence."""
MAJORITY_CONTACT = f"{SERVING}.majority_contact"
"""A replica of a service sends calls to its log only while this collection has a row."""
DECLARED = ("position", "member", "leader", "voting", "next_command", "undecided", "heartbeats")
"""The collections of `LogStatus`."""
SAME_VERSION = "just after an upgrade, this ends by itself. If it lasts, install their version here"
"""The advice for a replica whose log demands another version."""
SHOWN = 400
"""How many characters of a command a status shows."""


@dataclass(frozen=True)
class Stall:
    """A command that a replica cannot finish."""

    position: int
    command: str
    reason: str
    missing: tuple[str, ...]
    """The members that have not yet promised to give the command up; empty if this replica will try
    the command again."""


@dataclass(frozen=True)
class LogState:
    """A log, as one of its replicas sees it."""

    path: str
    """The module path at which the program embeds the log; "" if the program inherits the log."""
    slot: int
    """The slot that this replica applies next."""
    behind: int
    """How many slots the furthest replica is ahead."""
    leader: str
    """The replica that seems to lead, or ""."""
    leads: bool
    """A majority has accepted this replica as the leader."""
    members: tuple[str, ...]
    quorum: bool
    """A majority of the members seems to be alive, and to hear this replica."""
    silent: tuple[str, ...]
    """The members that seem to be down.  A member without a vote also counts as silent."""
    version: str
    """The version of the program that this replica runs."""
    newest: str
    """The newest version that this replica has.  The log waits until all members have that
    version."""
    demanded: str
    """The version that the log demands, if this replica runs another one and so applies nothing."""
    votes: bool = True
    """Whether this node is a member with this disk, and the disk is not an older copy."""
    epoch: int = 0
    """The first slot of the current epoch, in which members and version stay the same; 0 if the
    replica knows no epoch.
    """
    proposed: int = 0
    """At the leader: the slot after the last one that it has proposed."""
    unconfirmed: bool = False
    """No majority has confirmed this disk since the start, so the replica does not vote yet."""
    stale: tuple[str, ...] = ()
    """The members that know a later state of this replica's disk, which shows that the disk is an
    older copy.
    """
    voted_stale: tuple[tuple[str, str], ...] = ()
    """Each replica that has voted with an older copy of its disk, and the member that knew a later
    state."""
    stalls: tuple[Stall, ...] = ()
    repair_from: str = ""
    """The member whose state is about to replace this replica's state."""
    kept_for: tuple[str, ...] = ()
    """The collections for which the log keeps its commands until every member has applied them."""
    kept_commands: int = 0
    """How many commands the log keeps because of `kept_for`."""
    own_tables: tuple[str, ...] = ()
    """The user's tables that depend on the log, but that no snapshot can restore."""
    copied_tables: tuple[str, ...] = ()
    """The tables of `own_tables` that stored rules may have replaced by another replica's."""
    unheard_by: tuple[str, ...] = ()
    """The members that this replica hears, and that do not hear it."""


class LogStateReader:
    """The logs and the senders of one node."""

    def __init__(self, program: ir.Program, evaluator: Evaluator) -> None:
        self._evaluator = evaluator
        self._names = {collection.name for collection in evaluator.program.collections}
        self._behind = log_dependents(program)
        self._inserted = {
            collection.name for collection in program.collections if collection.inserted_by
        }
        self.prefixes = log_prefixes(program)
        self._senders = sender_prefixes(program)
        last = (
            name.removesuffix(DECLARED[-1]) for name in self._names if name.endswith(DECLARED[-1])
        )
        self._declared = sorted(
            prefix for prefix in last if self._names >= {prefix + name for name in DECLARED}
        )
        self.sends_commands = bool(self._senders or self._declared)
        scopes = tuple(guard.scope for guard in program.guards if guard.regained)
        own = [
            collection for collection in program.collections if collection.name.startswith(scopes)
        ]
        self.tables = frozenset(collection.name for collection in own if collection.durable)
        """The durable tables of the logs."""
        self.configurations = [log + CONFIGURATION for log in self.prefixes]
        self.channels = frozenset(
            collection.wire
            for collection in own
            if collection.kind == "channel" and not collection.durable
        )
        """The non-durable channels of the logs.  A program that inherits a log may have durable
        channels of its own, which do not count.
        """
        embedded = tuple(filter(None, self.prefixes))
        self.repeated = {
            collection.name
            for collection in own
            if collection.wire in self.channels and collection.name.startswith(embedded)
        }
        """The channels of embedded logs.  A row that is lost there does no harm."""
        listing = {prefix + DECLARED[-1] for prefix in self._declared}
        listed = {
            row[0] for facts in program.facts if facts.collection in listing for row in facts.rows
        }
        self.heartbeats = {
            collection.wire
            for collection in program.collections
            if collection.wire.endswith(IDLE_TRAFFIC) or collection.name in listed
        }
        self._oldest: dict[str, tuple[float, float]] = {}
        """For each sender: its oldest undecided command, and since when that command has been the
        oldest."""

    def _rows(self, prefix: str, name: str) -> Sequence[tuple[Any, ...]]:
        return self._evaluator.contents(prefix + name) if prefix + name in self._names else ()

    def _column(self, prefix: str, name: str, place: int = 0) -> list[Any]:
        return [row[place] for row in self._rows(prefix, name)]

    # -- logs

    def members(self) -> frozenset[str]:
        """Return the members of all logs."""
        return frozenset(node for log in self.prefixes for node in self._column(log, MEMBERS))

    def is_follower_only(self) -> bool:
        """Return whether the node has logs, and leads none of them."""
        return bool(self.prefixes) and not any(self._rows(log, READY) for log in self.prefixes)

    def log_states(self) -> Iterator[LogState]:
        """Yield the state of each log."""
        yield from map(self._declared_state, self._declared)
        for log in self.prefixes:
            slot = max(self._column(log, CURRENT), default=0)
            furthest = max(self._column(log, HEARD, 1), default=slot)
            leading = self._rows(log, READY)
            members = set(self._column(log, MEMBERS))
            silent = members.intersection(self._column(log, SUSPECT))
            deaf = members.intersection(self._column(log, DEAF)) - silent
            behind = self._behind.get(log.removesuffix(".log."), LogDependents())
            yield LogState(
                log.rstrip("."),
                slot,
                max(0, furthest - slot),
                min(self._column(log, LEADER), default=""),
                bool(leading),
                tuple(sorted(members)),
                2 * len(members - silent - deaf) > len(members),
                tuple(sorted(silent)),
                max(self._column(log, RUNNING, 1), default=""),
                max(self._column(log, NEWEST, 1), default=""),
                max(self._column(log, DEMANDED), default=""),
                bool(self._rows(log, VOTING)) and not self._rows(log, STALE),
                max((epoch for epoch, _, _ in self._column(log, CONFIGURATION)), default=0),
                max(self._column(log, FREE, 1), default=0) if leading else 0,
                bool(self._rows(log, UNCONFIRMED)),
                tuple(self._column(log, STALE)),
                tuple(self._rows(log, VOTED_STALE)),
                tuple(self._stalls(log)),
                min(self._column(log, REPAIR, 1), default=""),
                behind.needs_every_command,
                sum(self._column(log, KEPT)),
                tuple(name for name in behind.own if name not in self._inserted),
                behind.copied,
                tuple(sorted(deaf)),
            )

    def _stalls(self, log: str) -> Iterator[Stall]:
        for position, rank, reason in self._rows(log, STALLED):
            command = repr(dict(self._rows(log, STALLED_COMMAND)).get(rank))
            missing = (promise for of, promise in self._rows(log, MISSING_PROMISE) if of == rank)
            shown = command if len(command) <= SHOWN else f"{command[:SHOWN]}..."
            yield Stall(position, shown, reason, tuple(missing))

    def _declared_state(self, log: str) -> LogState:
        slot, furthest = max(self._rows(log, "position"), default=(0, 0))
        leader, established = min(self._rows(log, "leader"), default=("", False))
        members = set(self._column(log, "member"))
        silent = {replica for replica, is_silent in self._rows(log, "member") if is_silent}
        return LogState(
            log.rstrip("."),
            slot,
            max(0, furthest - slot),
            leader,
            established and leader == self._evaluator.node,
            tuple(sorted(members)),
            2 * len(members - silent) > len(members),
            tuple(sorted(silent)),
            version="",
            newest="",
            demanded="",
            votes=bool(self._rows(log, "voting")),
        )

    # -- senders

    def _first_undecided_numbers(self) -> Iterator[tuple[str, float]]:
        """Yield each sender with the number of its first undecided command, or else inf."""
        for sender in self._senders:
            # If `oldest` has a row and `lowest` has none, the number is unknown until the next
            # tick.
            unknown = -inf if self._rows(sender, OLDEST) else inf
            yield sender, min(self._column(sender, LOWEST), default=unknown)
        for log in self._declared:
            yield log, min(self._column(log, "undecided"), default=inf)

    def next_numbers(self) -> list[int]:
        """Return the number that the next command of each sender will get."""
        return [
            *(
                sum(self._column(sender, BASE) + self._column(sender, COUNTED))
                for sender in self._senders
            ),
            *(max(self._column(log, "next_command"), default=0) for log in self._declared),
        ]

    def has_undecided_commands(self, ends: Sequence[int]) -> bool:
        """Return whether a command below `ends`, a result of `next_numbers`, is still undecided."""
        return any(
            lowest < end
            for (_, lowest), end in zip(self._first_undecided_numbers(), ends, strict=True)
        )

    def undecided_seconds(self, now: float) -> float:
        """Return for how many seconds a sender's oldest undecided command has stayed the same.

        The time counts from the first call of this method that saw the command.
        """
        before, self._oldest = self._oldest, {}
        for sender, number in self._first_undecided_numbers():
            if isfinite(number):
                same = sender in before and before[sender][0] == number
                self._oldest[sender] = before[sender] if same else (number, now)
        return max((now - since for _, since in self._oldest.values()), default=0.0)

    def why_not_ready(self, now: float) -> str:
        """Return why the node should get no requests now, or ""."""
        why = why_not_ready(self.log_states())
        if not why and (waited := self.undecided_seconds(now)) > STUCK:
            return f"no command of this node has got through the log for {waited:.0f} s"
        if not why and MAJORITY_CONTACT in self._names and not self._rows("", MAJORITY_CONTACT):
            return "this replica has not heard from a majority quickly enough to compare its clock"
        return why


def log_states(program: ir.Program, evaluator: Evaluator) -> Iterator[LogState]:
    """Yield the state of each log."""
    return LogStateReader(program, evaluator).log_states()


def why_not_ready(logs: Iterable[LogState]) -> str:
    """Return why a replica should get no requests now, or ""."""
    for log in logs:
        if log.stale:
            return "this replica has no vote, because its disk is an older copy"
        if not log.votes:
            return "this replica has no vote, because its disk is no member of the log"
        if not log.quorum and log.unheard_by:
            return f"this replica cannot reach {', '.join(log.unheard_by)}, and so has no majority"
        if not log.quorum:
            return f"a majority of the replicas is missing: {', '.join(log.silent)}"
        if log.unconfirmed:
            return "this replica has started, and waits until the others confirm its disk"
        if log.demanded:
            return f"the log demands version {log.demanded} of the program"
        if log.stalls:
            return "this replica cannot finish a command of the log; see `bloomish status`"
        if log.repair_from:
            return f"this replica replaces its rows by those of {log.repair_from}"
        if log.behind > LAGS:
            return f"this replica is {log.behind:,} slots behind"
    return ""


def demanded_version(
    switches: Sequence[str], ticks: Iterable[Tick], evaluator: Evaluator
) -> tuple[str, bool]:
    """Return the version that a log demands, or "", and whether the node can switch now.

    `switches` are the outputs named `SWITCH`.  A node with several logs waits until none of them
    has commands for the version that it runs.  No node follows a demand that a later epoch has
    overtaken: see `version_jumps.py`.
    """
    for tick in ticks:
        for name in switches:
            for (version,) in tick.events.get(name, ()):
                logs = (other.removesuffix(SWITCH) for other in switches)
                if is_outdated(str(version), name.removesuffix(SWITCH), logs, evaluator):
                    continue
                able = (version,) in _rows_in_same_log(evaluator, name, ABLE)
                waits = bool(_rows_in_same_log(evaluator, name, DEMANDED)) and not all(
                    _rows_in_same_log(evaluator, other, DEMANDED) for other in switches
                )
                return str(version), able and not waits
    return "", False


def _rows_in_same_log(evaluator: Evaluator, switch: str, name: str) -> Sequence[Row]:
    """Return the rows of the collection `name` in the log that has the output `switch`."""
    return evaluator.contents(switch.removesuffix(SWITCH) + name)
