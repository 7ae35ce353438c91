"""What the parts of a running node know about its life cycle, which is in `node.py`."""

from typing import Protocol


class Lifecycle(Protocol):
    """Says whether a node runs, and stops it."""

    begun: bool
    """Whether the node has begun to load its tables and to tick."""
    stopped: str | None
    """Why the node has stopped: "" if it was told to, None while it runs."""

    def stop(self, reason: str = "") -> None:
        """Take no more ticks.  A reason means that the node has failed."""
