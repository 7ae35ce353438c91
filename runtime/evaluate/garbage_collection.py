"""Decides when Python's garbage collector runs."""

import asyncio
import gc
import time
from collections.abc import Iterator
from contextlib import contextmanager

PERIOD = 2.0
"""Seconds between two runs of the collector."""
REST = 200
"""After a run, the collector rests for this many times as long as the run took."""


def collect_regularly() -> None:
    """Collect garbage from now on, for as long as the event loop runs.

    Python collects after some number of new objects, and the command line raises that number.  But
    a closed TLS connection is a few objects in a cycle, with buffers of half a megabyte.  A process
    that allocates few other objects would keep hundreds of these buffers.
    """

    def collect() -> None:
        began = time.thread_time()
        if gc.isenabled():
            gc.collect()
        loop.call_later(max(PERIOD, REST * (time.thread_time() - began)), collect)

    loop = asyncio.get_running_loop()
    loop.call_later(PERIOD, collect)


@contextmanager
def collector_paused() -> Iterator[None]:
    """Pause the collector during work that makes many objects and no garbage."""
    collects = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if collects:
            gc.enable()
