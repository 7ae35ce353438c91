"""How long a command waits for a node.  Each wait has a usual length, which an option changes.

The option holds for the whole command, so the functions between it and a wait need no argument.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_change: ContextVar[Callable[[float], float]] = ContextVar("node timeouts", default=float)


def node_timeout(usual: float) -> float:
    """Return the seconds of a wait that takes `usual` seconds without an option."""
    return _change.get()(usual)


@contextmanager
def changed_node_timeouts(change: Callable[[float], float]) -> Iterator[None]:
    """Let each wait take `change(usual)` seconds, in a block and in the tasks that it starts."""
    token = _change.set(change)
    try:
        yield
    finally:
        _change.reset(token)
