"""Syncs a file in another thread, so that the node can go on meanwhile.

The thread reads the number of a file from a socket, and syncs it.  It answers with 0 or the error's
number, and with the seconds that the sync has taken.  The engine's native thread is preferred,
because a Python thread must wait until a tick is over.
"""

import errno
import os
import socket
import threading
import time
from struct import Struct

from bloomish.operating_system import sync_data
from bloomish.runtime.store.sql_tables import ENGINE

if ENGINE:
    from bloomish import _engine

_NUMBER = Struct("=i")
_ANSWER = Struct("=if")


class Syncer:
    """Syncs one file at a time.  `socket` is readable when that is done."""

    def __init__(self) -> None:
        self.socket, theirs = socket.socketpair()
        theirs.setblocking(True)  # whatever the default timeout is
        if ENGINE:
            _engine.start_syncing(theirs.detach())
        else:
            threading.Thread(target=_sync_loop, args=(theirs,), name="sync", daemon=True).start()

    def start(self, file: int) -> None:
        """Begin to sync a file, which must stay open until `wait_for_sync` has returned."""
        self.socket.sendall(_NUMBER.pack(file))

    def wait_for_sync(self) -> float:
        """Return how many seconds the sync has taken, or raise OSError."""
        self.socket.setblocking(True)  # uvloop changes that when it watches a socket
        answer = self.socket.recv(_ANSWER.size, socket.MSG_WAITALL)
        fault, seconds = _ANSWER.unpack(answer) if answer else (errno.EIO, 0.0)
        if fault:
            raise OSError(fault, os.strerror(fault))
        return float(seconds)

    def close(self) -> None:
        """End the thread."""
        self.socket.shutdown(socket.SHUT_RDWR)  # a forked process may also hold the socket
        self.socket.close()


def timed_sync(file: int) -> float:
    """Sync a file.  Return how many seconds that has taken."""
    began = time.monotonic()
    sync_data(file)
    return time.monotonic() - began


def _sync_loop(line: socket.socket) -> None:
    with line:
        while file := line.recv(_NUMBER.size, socket.MSG_WAITALL):
            try:
                answer = 0, timed_sync(*_NUMBER.unpack(file))
            except OSError as fault:
                answer = fault.errno or errno.EIO, 0.0
            line.sendall(_ANSWER.pack(*answer))
