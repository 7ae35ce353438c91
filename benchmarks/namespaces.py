"""Machines in miniature: network namespaces with addresses of their own, joined by a bridge."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

MINE = os.getpid()
"""Other processes may have machines at the same time."""
NETWORK = f"10.201.{MINE % 256}"
BRIDGE = f"bloom-{MINE}"


def _ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True)


def possible() -> bool:
    """Return whether this user may create network namespaces."""
    if os.geteuid() != 0:
        return False
    try:
        _ip("link", "add", BRIDGE, "type", "bridge")
        _ip("link", "del", BRIDGE)
    except OSError, subprocess.CalledProcessError:
        return False
    return True


def address(machine: int) -> str:
    """Return the address of a machine; 254 is this process."""
    return f"{NETWORK}.{machine}"


def inside(machine: int) -> list[str]:
    """Return the words that run a command on a machine."""
    return ["ip", "netns", "exec", _name(machine)]


def cut_off(machine: int, off: bool) -> None:
    """Pull the cable of a machine, or plug it in again."""
    _ip("link", "set", _name(machine), "down" if off else "up")


def _name(machine: int) -> str:
    return f"bloom-{MINE}-{machine}"


@contextmanager
def machines(count: int) -> Iterator[None]:
    """Create machines 1, 2, ... that can reach each other and this process."""
    try:
        _ip("link", "add", BRIDGE, "type", "bridge")
        _ip("address", "add", f"{address(254)}/24", "dev", BRIDGE)
        _ip("link", "set", BRIDGE, "up")
        for number in range(1, count + 1):
            name = cable = _name(number)
            _ip("netns", "add", name)
            _ip("link", "add", cable, "type", "veth", "peer", "name", "eth0", "netns", name)
            _ip("link", "set", cable, "master", BRIDGE, "up")
            _ip("-n", name, "address", "add", f"{address(number)}/24", "dev", "eth0")
            _ip("-n", name, "link", "set", "eth0", "up")
            _ip("-n", name, "link", "set", "lo", "up")
        yield
    finally:
        for number in range(1, count + 1):
            # Linux would remove the cable of a namespace only later, and its name would be taken.
            subprocess.run(["ip", "link", "del", _name(number)], capture_output=True)
            subprocess.run(["ip", "netns", "del", _name(number)], capture_output=True)
        subprocess.run(["ip", "link", "del", BRIDGE], capture_output=True)
