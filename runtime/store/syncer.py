"""Syncs a file in another thread, so that the node can go on meanwhile.

The thread reads the number of a file from a socket, syncs it, and answers with 0 or the error's
number.  The engine's thread is the better one: a Python thread must wait until a tick is over.
"""

from __future__ import annotations

import errno
import os
import socket
import threading
from struct import Struct

from bloomish.runtime.store.tables import ENGINE

if ENGINE:
    from bloomish import _engine

_NUMBER = Struct("=i")


class Syncer:
    """Syncs one file at a time.  `socket` is readable when that is done."""

    def __init__(self) -> None:
        self.socket, theirs = socket.socketpair()
        theirs.setblocking(True)  # whatever the default timeout is
        if ENGINE:
            _engine.start_syncing(theirs.detach())
        else:
            threading.Thread(target=_sync, args=(theirs,), name="sync", daemon=True).start()

    def start(self, file: int) -> None:
        """Begin to sync a file.  It must stay open until `wait` has returned."""
        self.socket.sendall(_NUMBER.pack(file))

    def wait(self) -> None:
        """Return when the file is synced, or raise OSError."""
        self.socket.setblocking(True)  # uvloop changes that when it watches a socket
        answer = self.socket.recv(_NUMBER.size, socket.MSG_WAITALL)
        if fault := _NUMBER.unpack(answer)[0] if answer else errno.EIO:
            raise OSError(fault, os.strerror(fault))

    def close(self) -> None:
        """End the thread."""
        self.socket.shutdown(socket.SHUT_RDWR)  # a fork may have the socket, too
        self.socket.close()


def _sync(line: socket.socket) -> None:
    with line:
        while file := line.recv(_NUMBER.size, socket.MSG_WAITALL):
            try:
                os.fdatasync(*_NUMBER.unpack(file))
            except OSError as fault:
                line.sendall(_NUMBER.pack(fault.errno or errno.EIO))
            else:
                line.sendall(_NUMBER.pack(0))
