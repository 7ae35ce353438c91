"""Finds out how close a process is to its memory limit.

An index that the engine has not built yet already counts: 32 bytes for each row, or 80 bytes if it
is sorted.
"""

import os
from typing import NamedTuple

from bloomish.ir.errors import byte_size_text
from bloomish.operating_system import cgroup_limits, process_memory_sizes

WARNING = 0.7
"""At this share of the memory limit, a node warns."""
SHORT = 0.85
"""At this share, a node accepts no more rows, unless many were deleted (see `FREED`)."""
FULL = 0.95
"""At this share, a node accepts no more rows in any case."""
CRITICAL_USAGE = 0.89
"""From this share on, a service also refuses the operations that both add and delete rows.  Below
it they pass, because they may be the only ones that delete.
"""
FREED = 0.9
"""Below `FULL`, a node accepts rows again once their number falls to this share of its peak.

A process keeps most of the memory of deleted rows, and uses it for the next ones.
"""
SPARE = 2 / 3
"""The ordered calls of a tick may take this share of the free memory.  The memory that they need is
only estimated.
"""
SHRUNK = 0.97
"""From `WARNING` on, a service frees the values of deleted rows at once if the number of its rows
falls to this share of its peak.
"""
FIX = "delete rows, or start the node with more memory"


class MemoryUsage(NamedTuple):
    """A process's memory use in bytes, its limit, and who sets that limit."""

    used: int
    limit: int
    source: str

    @property
    def share(self) -> float:
        return self.used / self.limit

    def __str__(self) -> str:
        return (
            f"{byte_size_text(self.used)} of memory, {self.share:.0%} of the "
            f"{byte_size_text(self.limit)} that {self.source} allows"
        )


def memory_usage(reserved: int = 0) -> MemoryUsage:
    """Return the memory usage for the limit that this process is closest to."""
    return max(_usage_per_limit(reserved), key=lambda memory_usage: memory_usage.share)


def available_memory_bytes(reserved: int = 0) -> int:
    """Return how many bytes this process may still take."""
    return max(
        min(memory_usage.limit - memory_usage.used for memory_usage in _usage_per_limit(reserved)),
        0,
    )


def spare_bytes_for_calls(reserved: int = 0) -> int:
    """Return how many bytes the ordered calls of a tick may take."""
    return int(SPARE * available_memory_bytes(reserved))


def _usage_per_limit(reserved: int) -> list[MemoryUsage]:
    """Return the usage of each limit.  `reserved` bytes count as used already."""
    import resource  # a browser lacks it

    resident, virtual, data = (size + reserved for size in process_memory_sizes())
    machine = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    found = [MemoryUsage(resident, machine, "the machine")]
    found += (MemoryUsage(resident, limit, "its cgroup") for limit in cgroup_limits())
    for used, kind, name in (
        (virtual, resource.RLIMIT_AS, "`ulimit -v`"),
        (data, resource.RLIMIT_DATA, "`ulimit -d`"),
    ):
        if (limit := resource.getrlimit(kind)[0]) != resource.RLIM_INFINITY:
            found.append(MemoryUsage(used, limit, name))
    return found


def memory_pressure_level(share: float) -> int:
    """Return how often to halve the allowance for unused values, given the used memory `share`.

    With 0 halvings, unused values may take as much memory as the values in use.
    """
    return 5 if share >= WARNING else 3 if share >= WARNING / 2 else 0


class MemoryShortage:
    """Decides whether a node may take more rows."""

    def __init__(self, begins_at: float = SHORT) -> None:
        self._begins_at = begins_at
        self._most_rows = 0
        """The peak number of rows while the node was short of memory."""

    def should_refuse_rows(self, share: float, rows: int) -> bool:
        """Return whether to refuse new rows, given the used `share` of memory and the row count."""
        is_short = share >= self._begins_at
        self._most_rows = max(self._most_rows, rows) if is_short else 0
        return share >= FULL or (is_short and rows >= FREED * self._most_rows)
