"""Which node can send which other node a message?  Measured while exploring, not inferred.

The explorer wants to leave out schedules that make no difference (partial-order reduction).  Ticks
of two nodes do not interfere, except by messages.  So suppose that nothing which may happen
elsewhere can bring node A another message, and that A takes no message away from the others.  Then
it does not matter whether A acts before or after the others, and the explorer may let A go first.
In the literature, A's steps are a persistent set (Godefroid, "Partial-Order Methods for the
Verification of Concurrent Systems", 1996).

This file knows the *footprint* of each message: the messages that were sent by ticks which took it.
Footprints grow while the explorer runs.  When one has grown, the explorer checks its earlier
decisions again, as in dynamic partial-order reduction (Flanagan and Godefroid, 2005).
"""

from collections.abc import Callable, Iterable, Sequence

Cause = int
"""Either the number of a message, or `idle_tick_cause(node)` for a tick of that node without
messages."""


def idle_tick_cause(node: int) -> Cause:
    """Return the cause that stands for ticks of a node without messages."""
    return -1 - node


class MessageFootprints:
    """The footprints seen so far.  `receiver_of` maps a message to the node that it is for."""

    def __init__(self, receiver_of: Callable[[int], int]) -> None:
        self.version = 0
        """Changes whenever a footprint grows."""
        self._receiver_of = receiver_of
        self._sent_by: dict[Cause, set[int]] = {}
        self._reachable: dict[tuple[frozenset[Cause], int], frozenset[int]] = {}

    def record_tick(self, node: int, taken: Sequence[int], sent: Iterable[int]) -> None:
        """Record that a tick of `node` took some messages and sent others.

        If one of the taken messages is known to cause a sent one, the others are not blamed for it.
        """
        causes = taken or (idle_tick_cause(node),)
        new = set(sent).difference(*(self._sent_by.get(cause, ()) for cause in causes))
        if new:
            for cause in causes:
                self._sent_by.setdefault(cause, set()).update(new)
            self.version += 1
            self._reachable.clear()

    def possible_effects(self, causes: Iterable[Cause], without: int) -> frozenset[int]:
        """Return the messages that may be sent because of these causes, directly or not.

        The node `without` does nothing meanwhile.  Any other node that takes a message may also
        tick again afterwards, without a message.
        """
        key = (frozenset(causes), without)
        effects = self._reachable.get(key)
        if effects is None:
            seen: set[Cause] = set()
            sent: set[int] = set()
            pending = list(key[0])
            while pending:
                cause = pending.pop()
                node = self._receiver_of(cause) if cause >= 0 else -1 - cause
                if cause not in seen and node != without:
                    seen.add(cause)
                    follow = self._sent_by.get(cause, set()) | self._sent_by.get(
                        idle_tick_cause(node), set()
                    )
                    sent |= follow
                    pending += follow
            effects = self._reachable[key] = frozenset(sent)
        return effects
