"""The plan of a service: which of its operations are free."""

from __future__ import annotations

from bloomish.notation.elaborate import Compiled


def free_operations(service: Compiled) -> frozenset[str]:
    """Return the operations that a replica may answer at once.  Without a proof, there is none."""
    return frozenset()
