"""The resources that a process has used so far."""

import resource
from pathlib import Path


def mark() -> dict[str, float]:
    """Return the CPU seconds since the process began, and its maximum memory in MiB.

    `ru_maxrss` would be wrong, because a child process begins with the memory of its parent.
    """
    used = resource.getrusage(resource.RUSAGE_SELF)
    status = Path("/proc/self/status").read_text()
    peak = next(line for line in status.splitlines() if line.startswith("VmHWM"))
    return {"cpu": used.ru_utime + used.ru_stime, "memory": int(peak.split()[1]) / 1024}
