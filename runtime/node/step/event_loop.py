"""The event loop of a node's own process or thread.  While it waits, the native loop runs."""

import asyncio
import selectors
from collections.abc import Callable, Coroutine
from typing import Any

Events = list[tuple[selectors.SelectorKey, int]]
Select = Callable[[float | None], Events]
Waiter = Callable[[int, float | None, Select], Events]
"""Takes an epoll instance, a time-out and Python's own `select`.  Returns Python's events."""


class Selector(selectors.DefaultSelector):
    """A selector that lets a `Waiter` run first.  Python gets the events that it leaves."""

    waiter: Waiter | None = None

    def select(self, timeout: float | None = None) -> Events:
        """Wait for events."""
        if self.waiter is None:
            return super().select(timeout)
        return self.waiter(self.fileno(), timeout, super().select)


class EventLoop(asyncio.SelectorEventLoop):
    """The loop of asyncio, with a `Selector`."""

    def __init__(self) -> None:
        self.selector = Selector()
        super().__init__(self.selector)


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run `main` as `asyncio.run` does, but in this module's event loop."""
    with asyncio.Runner(loop_factory=EventLoop) as runner:
        return runner.run(main)
