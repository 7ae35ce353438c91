"""Keeps the sockets of a node out of forked children, such as the workers of `multiprocessing`.

A child would hold the node's port after the node has ended. It would also hold the node's
connections open, so that peers and clients would not see the end.
"""

from __future__ import annotations

import os
from socket import socket
from weakref import WeakSet

_own: WeakSet[socket] = WeakSet()


def close_on_fork(own: socket) -> socket:
    """Mark a socket so that forked children do not keep it open, and return it."""
    _own.add(own)
    return own


def _release_sockets() -> None:
    """Replace each socket by the null device. Its descriptor stays taken, so a close is safe."""
    with open(os.devnull, "rb") as null:
        for own in _own:
            if own.fileno() >= 0:
                os.dup2(null.fileno(), own.fileno(), inheritable=False)
    _own.clear()


os.register_at_fork(after_in_child=_release_sockets)
