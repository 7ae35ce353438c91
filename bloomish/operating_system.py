"""All that differs between Linux and macOS: syncs, a clock, memory, processes and TCP.

Each function asks whether the system has a call, and not which system it is.  So a test can take
the calls of Linux away.  The engine's native loop needs `epoll`, and is built only on Linux.  Its
syncs are those of Rust, which uses `F_FULLFSYNC` on macOS.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sqlite3 import Connection

IS_LINUX = sys.platform == "linux"

# ---------------------------------------------------------------------- disks


def sync(descriptor: int) -> None:
    """Make the content of a file, or the names in a folder, survive a loss of power.

    On macOS, `fsync` leaves the data in the cache of the drive.  Only `F_FULLFSYNC` empties that.
    """
    import fcntl  # a browser lacks it

    if (full_sync := getattr(fcntl, "F_FULLFSYNC", None)) is not None:
        try:
            fcntl.fcntl(descriptor, full_sync)
            return
        except OSError as fault:  # some file systems lack it, as on network drives
            if fault.errno not in (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL):
                raise
    os.fsync(descriptor)


def sync_data(descriptor: int) -> None:
    """Sync a file, but not its time stamps, if the system can leave these out."""
    getattr(os, "fdatasync", sync)(descriptor)


def use_full_syncs(database: Connection) -> None:
    """Let SQLite sync as `sync` does.  Only macOS has a use for this setting."""
    database.execute("PRAGMA fullfsync = ON")


# ---------------------------------------------------------------------- clocks

_UPTIME = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", 0))
"""On macOS, `CLOCK_MONOTONIC` counts during sleep, as `CLOCK_BOOTTIME` does on Linux."""


def uptime() -> float:
    """Return the seconds of a clock that never steps, and that counts while the machine sleeps."""
    return time.clock_gettime(_UPTIME)


# ---------------------------------------------------------------------- memory

CGROUPS = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")
STATM = Path("/proc/self/statm")


def process_memory_sizes() -> tuple[int, int, int]:
    """Return the bytes that are resident, that are mapped, and that are mapped for data.

    Only Linux limits the last two.  Elsewhere they are 0.
    """
    try:
        sizes = [int(pages) * os.sysconf("SC_PAGE_SIZE") for pages in STATM.read_text().split()]
    except OSError:
        import psutil  # takes long to import, and Linux does not need it

        return psutil.Process().memory_info().rss, 0, 0
    return sizes[1], sizes[0], sizes[5]


def memory_limit() -> int:
    """Return the most bytes that the machine, the cgroups and `ulimit` allow this process."""
    import resource  # a browser lacks it

    machine = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    own = (resource.getrlimit(kind)[0] for kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA))
    return min(limit for limit in (machine, *cgroup_limits(), *own) if limit > 0)


def cgroup_limits() -> Iterator[int]:
    """Yield the memory limits of the process's cgroup and its ancestors, in cgroup v1 and v2."""
    lines: list[str] = []
    with suppress(OSError):
        lines = OWN_CGROUPS.read_text().splitlines()
    for line in lines:
        _, controllers, path = line.split(":", 2)
        if not controllers or "memory" in controllers.split(","):
            # Above `memory.high`, the kernel slows the process down until it is of no use.
            names = ["memory.limit_in_bytes"] if controllers else ["memory.max", "memory.high"]
            own = Path(path.lstrip("/"))
            for folder, name in product((own, *own.parents), names):
                with suppress(OSError, ValueError):  # "max" is no limit
                    yield max(int((CGROUPS / controllers / folder / name).read_text()), 1)


# ---------------------------------------------------------------------- processes

_SET_CHILD_SUBREAPER, _GET_CHILD_SUBREAPER = 36, 37
_adopting = threading.Lock()


@contextmanager
def adopting_orphans() -> Iterator[None]:
    """Become the parent of each descendant whose own parent ends meanwhile, or raise OSError."""
    try:
        from ctypes import CDLL, byref, c_int, c_ulong

        control, before = CDLL(None).prctl, c_int()
    except ImportError, AttributeError:
        raise OSError("only Linux lets a process adopt others") from None
    with _adopting:
        control(_GET_CHILD_SUBREAPER, byref(before))
        if control(_SET_CHILD_SUBREAPER, c_ulong(1)):
            raise OSError("this process may not adopt others")
        try:
            yield
        finally:
            control(_SET_CHILD_SUBREAPER, c_ulong(before.value))


def show_command(command: Sequence[str]) -> None:
    """Write over the command line that `ps` shows for this process.  It cannot get longer."""
    with suppress(OSError), open("/proc/self/mem", "r+b", buffering=0) as memory:
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        start, end = map(int, fields[45:47])
        text = b"\0".join(map(os.fsencode, command))[: end - start - 1]
        os.pwrite(memory.fileno(), text.ljust(end - start, b"\0"), start)


# ---------------------------------------------------------------------- TCP

_NAMES_ON_MACOS = {"TCP_KEEPIDLE": "TCP_KEEPALIVE"}
_TCP_INFO = struct.Struct("2xB5xI")
"""Two fields of Linux's `tcp_info`: the number of retransmissions, and the pause before the next
one in microseconds.
"""


def set_tcp_option(connection: Any, name: str, value: int) -> None:
    """Set the option that has this name on Linux, if the system has such an option."""
    option = getattr(socket, name, None) or getattr(socket, _NAMES_ON_MACOS.get(name, name), None)
    if connection is not None and option:
        with suppress(OSError):
            connection.setsockopt(socket.IPPROTO_TCP, option, value)


def retransmission_pause(connection: Any) -> float:
    """Return the seconds between TCP's retransmissions, or 0 if it makes none or does not tell."""
    if connection is None or not (option := getattr(socket, "TCP_INFO", None)):
        return 0.0
    try:
        info = connection.getsockopt(socket.IPPROTO_TCP, option, _TCP_INFO.size)
    except OSError:  # it is closed, or no TCP socket
        return 0.0
    repetitions, pause = _TCP_INFO.unpack(info)
    return pause / 1e6 if repetitions else 0.0
