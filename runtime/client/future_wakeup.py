"""Completes many futures with one callback of the event loop.

`set_result` asks the loop for a callback per future.  That takes a fifth of a client's time.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from contextvars import Context
from typing import Any

Waiter = tuple[Context, Callable[[Any], object], asyncio.Future[Any]]


def set_results(results: Iterable[tuple[asyncio.Future[Any], object]]) -> None:
    """Give each future its result, unless the future is done.

    The waiting tasks resume soon, in order.
    """
    waiters: list[Waiter] = []
    for future, result in results:
        if future.done():
            continue
        for callback, context in getattr(future, "_callbacks", None) or ():  # a private attribute
            future.remove_done_callback(callback)
            waiters.append((context, callback, future))
        future.set_result(result)
    wake_waiters_soon(waiters)


def wake_waiters_soon(waiters: list[Waiter]) -> None:
    """Let the waiters go on in the next iteration of the event loop."""
    if waiters:
        waiters[0][2].get_loop().call_soon(wake_waiters, iter(waiters))


def wake_waiters(waiters: Iterator[Waiter]) -> None:
    """Resume at once the waiters whose futures have their results.

    This must not be called from a task.
    """
    for context, callback, future in waiters:
        try:
            context.run(callback, future)
        except BaseException:  # the loop handles the error; the other waiters must go on
            future.get_loop().call_soon(wake_waiters, waiters)
            raise
