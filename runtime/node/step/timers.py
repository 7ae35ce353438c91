"""Timers that make a node tick or send although nothing has arrived.

`PeriodicTimer` drives the `periodic` collections of a program.  `StandingTimer` repeats *standing
sends*: rows that persistent rules keep deriving for other nodes, and that may have been lost.
`ResendTimer` repeats the messages of durable channels.  All use the event loop's monotonic clock.
A process that was suspended fires a periodic once when it wakes, not once for every period it has
missed.
"""

import asyncio
from collections.abc import Callable

LOOK_SHARE = 0.05
"""The share of its time that a node may spend on finding the rows to repeat."""


class PeriodicTimer:
    """Calls `fire` with 1, 2, 3, ... every `period` seconds, except while it is held."""

    def __init__(
        self, period: float, fire: Callable[[int], None], is_held: Callable[[], bool] = bool
    ) -> None:
        self._period = period
        self._is_held = is_held
        self._fire = fire
        self._number = 0
        self._due = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start the timer.  It fires for the first time after one period."""
        loop = asyncio.get_running_loop()
        self._due = loop.time() + self._period
        self._timer = loop.call_at(self._due, self._on_timer)

    def _on_timer(self) -> None:
        loop = asyncio.get_running_loop()
        self._due += self._period
        if self._due <= loop.time():
            self._due = loop.time() + self._period
        self._timer = loop.call_at(self._due, self._on_timer)
        if not self._is_held():
            self._number += 1
            self._fire(self._number)

    def stop(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()


class StandingTimer:
    """Calls `repeat` when some standing send is due, and soon after a tick has sent rows.

    `repeat` gets the time, and whether all rows are due.  It returns when the next row is due, or
    None if no row needs repetitions.  The timer then rests.  Looks are `first() / 2` seconds apart
    or more, so that rows of different ages share them.
    """

    def __init__(
        self, repeat: Callable[[float, bool], float | None], first: Callable[[], float], last: float
    ) -> None:
        self._repeat = repeat
        self._first = first
        self._last = last
        self._timer: asyncio.TimerHandle | None = None
        self._looks_soon = False
        self._earliest_look = 0.0

    def on_send(self) -> None:
        """Look soon, because a tick has sent rows that may be new standing sends."""
        if self._looks_soon:
            return
        soon = max(asyncio.get_running_loop().time() + self._first() / 2, self._earliest_look)
        if self._timer is None or soon < self._timer.when():
            self._schedule_at(soon)
        self._looks_soon = True

    def resend_now(self) -> None:
        """Repeat all standing sends now, because a peer is back.  Start with the first wait."""
        if self._timer is not None:
            self._looks_soon = True
            self._schedule_at(asyncio.get_running_loop().time(), at_once=True)

    def _schedule_at(self, time: float, at_once: bool = False) -> None:
        self.stop()
        self._timer = asyncio.get_running_loop().call_at(time, self._on_timer, at_once)

    def _on_timer(self, at_once: bool) -> None:
        loop = asyncio.get_running_loop()
        self._timer = None
        self._looks_soon = False
        began = loop.time()
        due = self._repeat(began, at_once)
        self._earliest_look = began + min((loop.time() - began) / LOOK_SHARE, self._last)
        if due is not None:
            self._schedule_at(max(due, began + self._first() / 2, self._earliest_look))

    def stop(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()


class ResendTimer:
    """Repeats unacknowledged messages, less and less often while they stay the same.

    The timer runs only while there are such messages.  The waits double from `first()` to `last`,
    and begin anew when other messages are due.  A new message is repeated after at least half of
    the first wait.

    `look` returns a fingerprint of the messages that have waited since its last call.  Equal
    messages give an equal number.  It returns 0 if all messages are new, or None if there are
    none.  `send` sends the messages that `look` has found.
    """

    def __init__(
        self,
        look: Callable[[], int | None],
        send: Callable[[], None],
        first: Callable[[], float],
        last: float,
    ) -> None:
        self._look = look
        self._send = send
        self._first = first
        self._last = last
        self._wait = 0.0
        self._due = 0.0
        self._seen: int | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._looks_soon = False
        self._earliest_look = 0.0

    def on_send(self) -> None:
        """Check soon, because a tick has sent messages."""
        if self._looks_soon:
            return
        first = self._first()
        soon = asyncio.get_running_loop().time() + first / 2
        if self._timer is None:
            self._wait = first
            self._due = soon
        else:
            self._timer.cancel()
        self._looks_soon = True
        self._schedule_at(soon)

    def _schedule_at(self, time: float) -> None:
        time = max(time, self._earliest_look)
        self._timer = asyncio.get_running_loop().call_at(time, self._on_timer)

    def _on_timer(self) -> None:
        loop = asyncio.get_running_loop()
        self._looks_soon = False
        began = loop.time()
        waiting = self._look()
        if waiting is None:
            self._timer = None
            self._seen = None
            return
        now = loop.time()
        self._earliest_look = began + min((now - began) / LOOK_SHARE, self._last)
        if waiting == 0:
            self._seen = None
            self._wait = self._first()
            self._due = now + self._wait / 2
            self._looks_soon = True
            self._schedule_at(self._due)
            return
        if waiting != self._seen:
            self._wait = self._first()
            self._seen = waiting
        elif now < self._due - 0.001:
            # `on_send` caused this early check, and nothing new was found: keep waiting.
            self._schedule_at(self._due)
            return
        self._send()
        self._wait = min(self._wait * 2, max(self._last, self._first()))
        self._due = loop.time() + self._wait
        self._schedule_at(self._due)

    def stop(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()
