"""Keeps the sockets of a node out of forked children, such as the workers of `multiprocessing`.

A child would hold the node's port after the node has ended. It would also hold the node's
connections open, so that peers and clients would not see the end. Nor may a child free what it
has inherited of a node, because that would close the parent's store.
"""

import ctypes
import os
from socket import socket
from weakref import WeakSet

_own: WeakSet[socket] = WeakSet()
_kept: WeakSet[object] = WeakSet()


def close_on_fork(own: socket) -> socket:
    """Mark a socket so that forked children do not keep it open, and return it."""
    _own.add(own)
    return own


def keep_alive_on_fork(own: object) -> None:
    """Mark an object so that forked children never free it, not even when they exit."""
    _kept.add(own)


def _keep_objects() -> None:
    for own in _kept:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(own))


def _release_sockets() -> None:
    """Replace each socket by the null device. Its descriptor stays taken, so a close is safe."""
    with open(os.devnull, "rb") as null:
        for own in _own:
            if own.fileno() >= 0:
                os.dup2(null.fileno(), own.fileno(), inheritable=False)
    _own.clear()


os.register_at_fork(after_in_child=_release_sockets)
os.register_at_fork(after_in_child=_keep_objects)
