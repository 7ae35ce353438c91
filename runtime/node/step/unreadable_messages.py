"""Holds back the messages of durable channels whose rows do not fit the receiver's program.

Such a message comes from a node that runs another version.  It is neither taken nor acknowledged,
so its sender keeps it, and repeats it.  It is taken once the receiver restarts with a version that
can read it, or once an operator *discards it*.  Then its unreadable rows count as dropped.

This module does no I/O, and a restart forgets its state.
"""

from collections import Counter
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass

from bloomish.runtime.evaluate.evaluator import Evaluator, Refusal
from bloomish.runtime.network.framing import MessageKind, frame_of_rows, unpack_message
from bloomish.runtime.network.node_status import UnreadableStatus
from bloomish.runtime.node.recovery.dropped_rows import printable
from bloomish.runtime.node.step.durable_delivery import WINDOW, Frames


@dataclass
class HeldMessage:
    """A message of kind KEPT, and what is wrong with its rows."""

    frame: bytes
    refusals: Sequence[Refusal]
    is_repeated: bool = False
    """Whether it has come again.  Only that shows that it is of no unknown lossy channel."""
    is_discarded: bool = False


class UnreadableMessages:
    """The messages that one node holds back.

    `is_regular` is a quick test, which may miss a frame that fits.  Rows of the `lossy` channels
    hold no message back.
    """

    def __init__(
        self, evaluator: Evaluator, lossy: Container[str], is_regular: Callable[[bytes], bool]
    ) -> None:
        self.on_new: Callable[[str, Sequence[Refusal]], None] = lambda sender, refusals: None
        self._evaluator = evaluator
        self._lossy = lossy
        self._is_regular = is_regular
        self._held: dict[str, dict[tuple[str, int], HeldMessage]] = {}
        """The messages of each sender, by stream and number."""

    def holds_back(self, sender: str, frame: bytes) -> bool:
        """Return whether a message of kind KEPT or COMMITTED must not be taken."""
        match unpack_message(frame):
            case MessageKind.KEPT, str(stream), int(first), int(number), bytes(packed):
                pass
            case _:
                return False
        if known := self._held.get(sender, {}).get((stream, number)):
            known.is_repeated = True
            return not known.is_discarded
        if not (refusals := self._refusals(frame_of_rows(sender, packed))):
            return False
        held = self._held[sender] = {
            key: message
            for key, message in self._held.get(sender, {}).items()
            if key[0] == stream and key[1] >= first  # the sender no longer has the others
        }
        if len(held) < WINDOW:
            held[stream, number] = HeldMessage(frame, refusals)
            self.on_new(sender, refusals)
        return True

    def _refusals(self, rows: bytes) -> list[Refusal]:
        if self._is_regular(rows):
            return []
        arrivals = self._evaluator.arrivals()
        refusals = self._evaluator.receive(rows).refused
        self._evaluator.set_arrivals(arrivals)
        # A refusal without a channel means a malformed message, which ends the connection.
        return [one for one in refusals if one.channel and one.channel not in self._lossy]

    def _waiting(self) -> list[tuple[str, HeldMessage]]:
        return [
            (sender, message)
            for sender, held in self._held.items()
            for _, message in sorted(held.items())
            if message.is_repeated and not message.is_discarded
        ]

    def status(self) -> list[UnreadableStatus]:
        """Return how many rows of each sender and channel wait, with the first of them."""
        counts = Counter[tuple[str, str]]()
        first: dict[tuple[str, str], Refusal] = {}
        for sender, message in self._waiting():
            for refusal in message.refusals:
                counts[sender, refusal.channel] += refusal.rows
                first.setdefault((sender, refusal.channel), refusal)
        return [
            {
                "sender": sender,
                "channel": printable(channel),
                "rows": counts[sender, channel],
                "first_row": printable(_first_row_text(refusal)),
                "reason": printable(refusal.reason),
            }
            for (sender, channel), refusal in first.items()
        ]

    def discard(self) -> Frames:
        """Let the messages that `status` reports pass from now on.  Return them."""
        waiting = self._waiting()
        for _, message in waiting:
            message.is_discarded = True
        return [(sender, message.frame) for sender, message in waiting]


def _first_row_text(refusal: Refusal) -> str:
    return f"{refusal.channel}{next(iter(refusal.known_rows), ())!r}"
