"""The event loop of a node's own process or thread.  While it waits, the native loop runs."""

from __future__ import annotations

import asyncio
import selectors
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")
Waiter = Callable[[int, float | None], bool]
"""Takes an epoll instance and a time-out.  Returns whether it has waited in the loop's place."""


class Selector(selectors.DefaultSelector):
    """Lets a waiter go first.  The events that the waiter leaves are still there afterwards."""

    waiter: Waiter | None = None

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Wait for events."""
        if timeout != 0 and self.waiter is not None and self.waiter(self.fileno(), timeout):
            timeout = 0
        return super().select(timeout)


class EventLoop(asyncio.SelectorEventLoop):
    """The loop of asyncio, with a `Selector`."""

    def __init__(self) -> None:
        self.selector = Selector()
        super().__init__(self.selector)


def run(main: Coroutine[Any, Any, T]) -> T:
    """Do what `asyncio.run` does, in such a loop."""
    with asyncio.Runner(loop_factory=EventLoop) as runner:
        return runner.run(main)
