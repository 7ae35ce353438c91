"""The faults of a run as text: what happens, to which node or message, and when.

A command prints this text when a run fails, and takes it to repeat that run.  Times are in seconds.

drop a>b#3                 the third message from a to b is lost
duplicate a>b#3 +0.2       that message arrives again 0.2 s later
delay a>b#3 +1.5           that message takes 1.5 s longer
split a>b#3                the rows of that message arrive one by one
partition a,b|c 1.0-2.5    no message passes between the two groups
oneway a>b 1.0-2.5         no message passes from a to b
oneway a>b 1.0             the same, for as long as the run has faults
crash a 1.2                a stops for good
restart a 1.2-2.0          a is down in between, and keeps its durable tables
losedisk a 1.2-2.0         a is down in between, and comes back with an empty disk
join a 1.2                 a begins only then, and gets none of the earlier messages
pause a 1.0-2.0            a does nothing in between, and what arrives waits
slow a 1.0-2.0             each step of a takes 0.1 s in between
burst a 1.0-2.0            the inserts for a in between all arrive at the end, one tick each
skew a +0.3                the clock of a is ahead during the whole run
jump a 1.2 -5.0            the clock of a goes back by 5 s at that moment
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from bloomish.ir.errors import BloomishError

SECOND = 1_000_000
"""Virtual time is counted in microseconds."""
FOREVER = 1_000_000 * SECOND
"""The end of a lasting cut."""

MessageKind = Literal["drop", "duplicate", "delay", "split"]
NodeKind = Literal["crash", "restart", "losedisk", "join", "pause", "slow", "burst", "skew", "jump"]
OVERLOAD: tuple[NodeKind, ...] = ("slow", "burst")
LinkKind = Literal["partition", "oneway"]


@dataclass(frozen=True, slots=True, order=True)
class MessageFault:
    """A fault of one message: the one with this `number` among those from sender to receiver."""

    kind: MessageKind
    sender: str
    receiver: str
    number: int
    extra: int = 0
    """The additional time of `duplicate` and `delay`."""

    def __str__(self) -> str:
        extra = f" {_format_signed(self.extra)}" if self.kind in ("duplicate", "delay") else ""
        return f"{self.kind} {self.sender}>{self.receiver}#{self.number}{extra}"


@dataclass(frozen=True, slots=True, order=True)
class NodeFault:
    """A fault of one node, from `start` to `end`; `end` is 0 if the fault has no end."""

    kind: NodeKind
    node: str
    start: int = 0
    end: int = 0
    amount: int = 0
    """How far `skew` and `jump` move the clock."""

    def __str__(self) -> str:
        parts = [self.kind, self.node]
        if self.kind in ("restart", "losedisk", "pause", *OVERLOAD):
            parts.append(f"{_format_seconds(self.start)}-{_format_seconds(self.end)}")
        elif self.kind != "skew":
            parts.append(_format_seconds(self.start))
        if self.kind in ("skew", "jump"):
            parts.append(_format_signed(self.amount))
        return " ".join(parts)


@dataclass(frozen=True, slots=True, order=True)
class LinkFault:
    """Messages from `left` to `right` are lost.

    In a partition, so are messages from `right` to `left`.
    """

    kind: LinkKind
    left: tuple[str, ...]
    right: tuple[str, ...]
    start: int
    end: int

    def __str__(self) -> str:
        end = "" if self.is_lasting else f"-{_format_seconds(self.end)}"
        return f"{self.kind} {self.groups} {_format_seconds(self.start)}{end}"

    @property
    def is_lasting(self) -> bool:
        """Whether the cut has no end of its own."""
        return self.end == FOREVER

    @property
    def groups(self) -> str:
        """The two groups as text: `a,b|c` if both directions are cut, `a>b` if one is."""
        sign = "|" if self.kind == "partition" else ">"
        return f"{','.join(self.left)}{sign}{','.join(self.right)}"

    def blocks_direction(self, sender: str, receiver: str) -> bool:
        """Return whether the fault stops messages in this direction."""
        if sender in self.left and receiver in self.right:
            return True
        return self.kind == "partition" and sender in self.right and receiver in self.left


ScheduledFault = MessageFault | NodeFault | LinkFault
FaultSchedule = tuple[ScheduledFault, ...]


def format_schedule(schedule: Iterable[ScheduledFault]) -> str:
    """Return the schedule as one line, with `; ` between the faults."""
    return "; ".join(str(fault) for fault in schedule)


_NODE = r"[^\s|,>#;]+"
_GROUP = rf"{_NODE}(?:,{_NODE})*"
_TIME = r"\d{1,15}(?:\.\d+)?"
_FORMS = [
    (re.compile(rf"(drop|split) ({_NODE})>({_NODE})#(\d{{1,15}})"), "message"),
    (re.compile(rf"(duplicate|delay) ({_NODE})>({_NODE})#(\d{{1,15}}) \+({_TIME})"), "message"),
    (re.compile(rf"(partition) ({_GROUP})\|({_GROUP}) ({_TIME})(?:-({_TIME}))?"), "link"),
    (re.compile(rf"(oneway) ({_GROUP})>({_GROUP}) ({_TIME})(?:-({_TIME}))?"), "link"),
    (re.compile(rf"(crash|join) ({_NODE}) ({_TIME})"), "node"),
    (re.compile(rf"(restart|losedisk|pause|slow|burst) ({_NODE}) ({_TIME})-({_TIME})"), "node"),
    (re.compile(rf"(skew) ({_NODE}) ([+-]{_TIME})"), "skew"),
    (re.compile(rf"(jump) ({_NODE}) ({_TIME}) ([+-]{_TIME})"), "jump"),
]


def parse_schedule(text: str, nodes: Sequence[str]) -> FaultSchedule:
    """Read a schedule; raise BloomishError if a fault is malformed or names an unknown node."""
    return tuple(
        _parse_fault(" ".join(part.split()), nodes)
        for part in re.split(r"[;\n]", text)
        if part.strip()
    )


def _parse_fault(text: str, nodes: Sequence[str]) -> ScheduledFault:
    for form, target in _FORMS:
        match = form.fullmatch(text)
        if match is not None:
            fault, named = _build_fault(target, match.groups())
            break
    else:
        raise BloomishError(
            f"{text!r} is not a fault; write for example `drop a>b#3`, `delay a>b#3 +1.5`, "
            "`partition a,b|c 1.0-2.5`, `restart a 1.2-2.0`"
        )
    if not isinstance(fault, MessageFault) and 0 < fault.end < fault.start:
        raise BloomishError(f"{text!r}: the fault ends before it begins")
    for node in named:
        if node not in nodes:
            raise BloomishError(f"{text!r}: there is no node {node}; there are {', '.join(nodes)}")
    return fault


def _build_fault(target: str, parts: tuple[str, ...]) -> tuple[ScheduledFault, Sequence[str]]:
    """Return the fault and the nodes that it names; `parts` are the groups of its pattern."""
    kind: Any = parts[0]  # the pattern admits only the right kinds
    if target == "message":
        extra = _parse_micros(parts[4]) if len(parts) > 4 else 0
        return MessageFault(kind, parts[1], parts[2], int(parts[3]), extra), parts[1:3]
    if target == "link":
        left, right = tuple(parts[1].split(",")), tuple(parts[2].split(","))
        end = _parse_micros(parts[4]) if parts[4] else FOREVER
        return LinkFault(kind, left, right, _parse_micros(parts[3]), end), left + right
    node = parts[1]
    if target == "skew":
        return NodeFault(kind, node, amount=_parse_micros(parts[2])), (node,)
    if target == "jump":
        return NodeFault(kind, node, _parse_micros(parts[2]), 0, _parse_micros(parts[3])), (node,)
    start, end = _parse_micros(parts[2]), _parse_micros(parts[3]) if len(parts) > 3 else 0
    return NodeFault(kind, node, start, end), (node,)


def _parse_micros(text: str) -> int:
    return round(float(text) * SECOND)


def _format_seconds(micros: int) -> str:
    return f"{micros / SECOND:.6f}".rstrip("0").rstrip(".")


def _format_signed(micros: int) -> str:
    return ("-" if micros < 0 else "+") + _format_seconds(abs(micros))
