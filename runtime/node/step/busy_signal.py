"""Tells the peers of a node that it is busy with a long step, and so is not dead.

The event loop answers no ping during a step.  So another thread writes `BUSY` to each peer whose
bytes wait unread.  The engine lets that thread run during a long tick.  A process that is paused or
cut off sends nothing, so its peers still give up on it.

A step never writes to the connections that peers have opened, and it cannot end while the thread
writes to one.  So the bytes of the two threads never mix.
"""

import os
import select
import threading
from collections.abc import Mapping
from contextlib import suppress

from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.network.inbound_connections import InboundConnection

BUSY = pack([MessageKind.ACK, 0, True])
"""It acknowledges no frame, so to a peer of the previous release it is just a sign of life."""
LOOK = 0.2
"""Seconds between two checks.  A step is long if two checks find it."""


class BusySignal:
    """A context manager for each step of a node."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        """The thread holds it while it uses a connection."""
        self._steps = 0
        self._is_in_step = False
        self._has_stopped = threading.Event()

    def __enter__(self) -> None:
        self._steps += 1
        self._is_in_step = True

    def __exit__(self, *exception: object) -> None:
        with self.lock:
            self._is_in_step = False

    def start(self, connections: Mapping[int, InboundConnection]) -> None:
        """Begin to watch the steps.  The node keeps `connections` up to date."""
        with suppress(RuntimeError):  # without a thread, a long step looks like a pause
            threading.Thread(None, self._watch, "busy signal", [connections], daemon=True).start()

    def stop(self) -> None:
        """End the thread."""
        self._has_stopped.set()

    def _watch(self, connections: Mapping[int, InboundConnection]) -> None:
        seen = 0
        while not self._has_stopped.wait(LOOK):
            with self.lock:
                if self._is_in_step and self._steps == seen:
                    for connection in tuple(connections.values()):
                        if connection.peer and _waits_unread(connection.socket):
                            with suppress(OSError):
                                os.write(connection.socket, connection.wire_bytes(BUSY))
                seen = self._steps


def _waits_unread(socket: int) -> bool:
    """Return whether a socket has unread bytes, and room for a short frame."""
    poll = select.poll()
    poll.register(socket, select.POLLIN | select.POLLOUT)
    return poll.poll(0) == [(socket, select.POLLIN | select.POLLOUT)]
