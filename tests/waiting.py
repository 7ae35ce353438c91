"""The one way in which tests wait: for a condition, and never for a time."""

import asyncio
import inspect
import time

PATIENCE = 120
"""The seconds after which a condition counts as false for good, even on a busy machine."""
LONGEST_PAUSE = 1.0


def until(condition, seconds=PATIENCE, pause=0.02):
    """Call a condition until its result is true, and return that result.

    If the condition is asynchronous, so is this function: write `await until(condition)`.
    """
    began = time.monotonic()
    end = began + seconds
    found = condition()
    if inspect.isawaitable(found):
        return _until_awaited(found, condition, seconds, pause)
    while not found:
        assert time.monotonic() < end, _never(condition, seconds)
        # A dear condition, such as a command, must leave time for the nodes that it waits for.
        time.sleep(max(pause, min(time.monotonic() - began, LONGEST_PAUSE)))
        began = time.monotonic()
        found = condition()
    return found


async def _until_awaited(first, condition, seconds, pause):
    clock = asyncio.get_running_loop().time  # it may be virtual
    end = clock() + seconds
    found = await first
    while not found:
        assert clock() < end, _never(condition, seconds)
        await asyncio.sleep(pause)
        found = await condition()
    return found


def _never(condition, seconds):
    return f"{getattr(condition, '__qualname__', condition)} has not come true in {seconds} s"
