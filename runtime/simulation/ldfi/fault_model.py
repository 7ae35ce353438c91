"""The faults of lineage-driven fault injection: crashes, and messages that are lost."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Literal

CrashMode = Literal["zombie", "frozen"]
NEVER = 1 << 60
"""A tick after all others."""
Progress = Callable[[str], None]
"""Receives the progress of a search."""


def ignore_progress(text: str) -> None:
    """Tell nobody how far a search is."""


@dataclass(frozen=True, slots=True, order=True)
class Crash:
    """From tick `time` on, `node` sends nothing (mode "zombie") or does nothing ("frozen")."""

    node: str
    time: int

    def __str__(self) -> str:
        return f"crash of {self.node} at {self.time}"


@dataclass(frozen=True, slots=True, order=True)
class Omission:
    """Everything that `sender` sends to `receiver` at tick `time` is lost."""

    sender: str
    receiver: str
    time: int

    def __str__(self) -> str:
        return f"loss from {self.sender} to {self.receiver} at {self.time}"


InjectedFault = Crash | Omission
FaultSet = frozenset[InjectedFault]
NO_FAULTS: FaultSet = frozenset()


@dataclass(frozen=True, slots=True)
class FaultBounds:
    """The faults that are considered.

    A run has the ticks 1 to `eot`.  Messages can be lost before tick `eff`, and not in that tick.
    At most `crashes` nodes crash.
    """

    nodes: tuple[str, ...]
    eot: int
    eff: int
    crashes: int
    mode: CrashMode = "zombie"


def sort_faults(faults: Iterable[InjectedFault]) -> list[InjectedFault]:
    """Return the crashes, then the losses, each sorted by time."""
    return sorted(faults, key=_sort_key)


def _sort_key(fault: InjectedFault) -> tuple[int, int, str, str]:
    if isinstance(fault, Crash):
        return (0, fault.time, fault.node, "")
    return (1, fault.time, fault.sender, fault.receiver)


def crash_times(faults: FaultSet) -> dict[str, int]:
    """Return the tick at which each crashed node crashes."""
    return {fault.node: fault.time for fault in faults if isinstance(fault, Crash)}


def loss_triples(faults: FaultSet) -> set[tuple[str, str, int]]:
    """Return the losses as (sender, receiver, tick)."""
    return {
        (fault.sender, fault.receiver, fault.time)
        for fault in faults
        if isinstance(fault, Omission)
    }


def faults_as_json(faults: FaultSet) -> list[dict[str, object]]:
    """Return the faults for JSON."""
    return [
        {"fault": "crash", "node": fault.node, "time": fault.time}
        if isinstance(fault, Crash)
        else {"fault": "loss", "from": fault.sender, "to": fault.receiver, "time": fault.time}
        for fault in sort_faults(faults)
    ]
