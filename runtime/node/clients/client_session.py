"""What a node remembers of a client, so that a lost connection does no harm.

`runtime/client/session.py` explains how both sides use it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence

from bloomish.runtime.network.context import ClientConnection

UNCONFIRMED = 32 << 20
"""How many bytes of answers a node keeps for a client that confirms none."""
LONGEST = 60.0
"""No caller of a service waits for more seconds."""
TIMEOUTS = 1_000
"""How many changes of a client's time-out a node keeps."""


class ClientSession:
    """The requests of one client that have an effect, over all its connections."""

    def __init__(self, client: ClientConnection) -> None:
        self.client: ClientConnection | None = client
        """The current connection, if there is one."""
        self.name = ""
        """The name that the client has given.  Without it, the session ends with the connection."""
        self.prefix = str(id(self))
        """What the names of its questions begin with."""
        self.taken = 0
        """Number of the last request that was taken."""
        self.forgetting: asyncio.TimerHandle | None = None
        """Ends the session if its client does not come back."""
        self._timeouts: deque[tuple[int, float]] = deque(maxlen=TIMEOUTS)
        """From which request on the client waits for how many seconds."""
        self._confirmed = 0
        """How many answers the client has."""
        self._unconfirmed: list[bytes] = []
        self._size = 0

    def waits(self, request: int, seconds: float) -> None:
        """Note for how long the client waits for the answers to later questions."""
        self._timeouts.append((request, min(seconds, LONGEST)))

    def timeout_of(self, request: int) -> float:
        """Return for how many seconds the client waits for the answer to a question."""
        return next((time for first, time in reversed(self._timeouts) if first < request), LONGEST)

    def send(self, body: bytes) -> None:
        """Send an answer with the others of this turn of the event loop."""
        self.send_all((body,), at_once=False)

    def send_all(self, bodies: Sequence[bytes], at_once: bool = True) -> None:
        """Send answers, and keep them."""
        if self.client is not None and at_once:
            self.client.send_all(bodies)
        elif self.client is not None:
            for body in bodies:
                self.client.send(body)
        self.keep(bodies)

    def keep(self, bodies: Sequence[bytes], confirmed: int = 0) -> None:
        """Keep answers until the client confirms them.  It may have `confirmed` some already."""
        if self.name:
            self._unconfirmed += bodies
            self._size += sum(map(len, bodies))
        if confirmed:
            self.confirm(confirmed)
        if self._size > UNCONFIRMED and self.client is not None:
            self.client.protocol_error("it confirms no answers")

    def begin(self, name: str, answers: int) -> None:
        """Give the session a name.  The client has this many answers of an earlier process."""
        self.name, self._confirmed = name, answers
        self.prefix = str(name or id(self))

    def confirm(self, answers: int) -> None:
        """Forget answers that the client has."""
        known = self._unconfirmed[: max(0, answers - self._confirmed)]
        del self._unconfirmed[: len(known)]
        self._size -= sum(map(len, known))
        self._confirmed += len(known)

    def send_again(self) -> None:
        """Send the answers that the client lacks."""
        if self.client is not None:
            for body in self._unconfirmed:
                self.client.send(body)
