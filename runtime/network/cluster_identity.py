"""Tells the replicas of different clusters apart.

If the cluster was founded without an identity, `identity` is "" in HELLO and
WELCOME, and `adopted` holds its name.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple


class Origin(NamedTuple):
    """Which cluster a node belongs to.

    A cluster gets an identity when it is founded, and another one when it is restored.  A stored
    cluster may have been founded with the identity "", and so is a log that an edit adds.  Such a
    log later adopts a real identity.  HELLO and WELCOME carry the adopted identity in a separate
    field, because old nodes and clients must go on seeing "".
    """

    identity: str | None = None
    """None at a node without a log, and at a replica that has not begun."""
    adopted: str = ""

    @staticmethod
    def from_handshake(greeting: Mapping[str, Any]) -> Origin:
        """Return the origin in a HELLO or WELCOME message."""
        return Origin(greeting.get("identity"), greeting.get("adopted", ""))

    @property
    def name(self) -> str | None:
        """The identity that the cluster has now."""
        return self.adopted or self.identity

    def is_foreign_to(self, other: Origin) -> bool:
        """Return whether two nodes are known to belong to different clusters."""
        if self.identity is None or other.identity is None or self.name == other.name:
            return False
        have_adopted = bool(self.adopted and other.adopted)
        return self.identity != other.identity or (have_adopted and self.adopted != other.adopted)
