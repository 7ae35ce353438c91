"""Stops z3 if it keeps working without counting steps, which is rare.

Stopping it only loses a proof.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Event, Thread
from time import process_time

LOOK = 0.25
"""Seconds between two checks of the clock."""


def time_limit_for(steps: int) -> float:
    """Return about 50 times the processor time that `steps` steps usually take."""
    return 5 + steps / 30_000


@contextmanager
def interrupt_on_timeout(interrupt: Callable[[], object], steps: int) -> Iterator[Event]:
    """Interrupt a block that takes too much processor time, and then set the yielded event.

    Time in which the process waits does not count, so a busy machine changes no answer.
    """
    done = Event()
    stuck = Event()
    start = process_time()

    def watch() -> None:
        while not done.wait(LOOK):
            if process_time() - start > time_limit_for(steps):
                stuck.set()
                interrupt()

    (watcher := Thread(target=watch, daemon=True)).start()
    try:
        yield stuck
    finally:
        done.set()
        watcher.join()
