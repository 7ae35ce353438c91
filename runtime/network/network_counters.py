"""A node's counters and warnings.

Messages may get lost and rows may be invalid, so an operator has to notice.
Everything that a node refuses, rejects or loses is counted and logged.
"""

import logging
from collections import Counter
from dataclasses import asdict, dataclass


@dataclass(slots=True)
class Counters:
    """What a node has counted since its process started.

    *Refused* means that something never entered the node: it was malformed or
    came from the wrong sender.  *Rejected* rows entered it and made a tick fail.
    """

    ticks: int = 0
    native_ticks: int = 0
    """Ticks that the native loop has taken without Python."""
    ticks_failed: int = 0
    commits: int = 0
    """Transactions of durable tables, each with a sync to disk."""
    rows_in: int = 0
    rows_out: int = 0
    rows_resent: int = 0
    frames_in: int = 0
    frames_out: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    rows_refused: int = 0
    """Rows that do not fit their channel, or whose channel this node does not have."""
    frames_refused: int = 0
    """Frames that are garbled or unreadable, or name another sender than the connected peer."""
    connections_refused: int = 0
    """Connections that sent no valid HELLO, or came from another cluster or an unproven name."""
    rows_rejected: int = 0
    """Rows that made a tick fail.  The node keeps them for inspection and replay."""
    rows_lost: int = 0
    """Rows dropped because their receiver was unreachable, stalled or unknown, or too big."""
    frames_missed: int = 0
    """Frames that a peer sent and that never arrived, found by gaps in their numbers."""
    peers_disconnected: int = 0
    """Connections that this node closed because the peer stalled or fell silent."""
    connections_lost: int = 0
    connections_made: int = 0
    clients_disconnected: int = 0
    """Clients that were disconnected because they read too slowly."""
    resends_held_back: int = 0
    """Frames that were not sent again because earlier ones still wait in the queue."""
    violations: int = 0
    """Rows that invariants have derived.  Each of them is a violation."""
    commands_skipped_alone: int = 0
    """Commands that were skipped because they failed only on this machine.

    Only a log that cannot stall skips such a command.
    """
    trace_records_lost: int = 0

    def as_dict(self) -> dict[str, int]:
        """Return the counters by name."""
        return asdict(self)


class ThrottledLog:
    """Logs warnings without flooding the log.

    It logs the first few warnings of a kind, and then only the 8th, 16th, 32nd and so on.
    """

    FIRST = 4
    LONGEST = 2_000
    """Longer warnings are cut to this many characters, because rows can be big."""

    def __init__(self, log: logging.Logger | logging.LoggerAdapter[logging.Logger]) -> None:
        self._log = log
        self._times: Counter[str] = Counter()

    def __call__(self, kind: str, text: str) -> None:
        """Log `text`, unless there were many warnings of this kind.

        Every kind is remembered for ever, so callers must use only a few different kinds.
        """
        if len(text) > self.LONGEST:
            text = f"{text[: self.LONGEST]}... ({len(text):,} characters)"
        self._times[kind] += 1
        times = self._times[kind]
        if times <= self.FIRST:
            self._log.warning("%s", text)
        elif times & (times - 1) == 0:
            self._log.warning("%s (warning no. %s of this kind)", text, f"{times:,}")
