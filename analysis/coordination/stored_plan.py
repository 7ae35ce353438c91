"""The coordination that a node has in its store.  A new plan takes it as the author's word."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class StoredPlan:
    """The logs, queues and commits that one node takes part in."""

    logs: Mapping[str, str] = field(default_factory=dict)
    """The path of the log of each role that has one."""
    queues: Mapping[str, str] = field(default_factory=dict)
    """The path of the queue of each role that has one."""
    commands: frozenset[str] = frozenset()
    """The labels of the collections whose rows go through these logs and queues."""
    parts: frozenset[str] = frozenset()
    """The labels of the collections whose rows are parts of transactions."""
    unvoted: frozenset[str] = frozenset()
    """The labels of the channels that carry parts in the new plan, but not in the stored one.  A
    sender may still have such a row on its disk, so the node goes on taking them."""
    own_timers: frozenset[str] = frozenset()
    """The roles whose nodes go on deciding by their own timers, unless the author states copies."""
    has_seal: bool = False
    """Whether the node takes part in a seal.  Release 0.8 sealed writes with a lattice value."""
    has_two_queues: bool = False
    """Whether the node has several queues, as release 0.8 planned.  `queues` then has none of them,
    and `commands` lacks their labels, because the planner finds them again as that release did."""

    def __str__(self) -> str:
        parts = (self.logs.items(), self.queues.items(), self.commands, self.parts, self.unvoted)
        flags = (self.has_seal, self.has_two_queues)
        return repr([*(sorted(part) for part in (*parts, self.own_timers)), *flags])
