"""Limits how many of one client's questions a node takes in.

Nobody knows how large an answer is before the tick that derives it.  So a tick takes only a *quota*
of a client's questions, and the others stay in its connection.  The quota grows while the answers
are small, and shrinks when they are large.

A question may also wait for its answer, for example while a log has no majority.  If a client has
too many unanswered questions, the node stops reading from it.  If none of them ends for a while,
the node reads on and refuses the client's further questions.  It must read on, because the client's
next requests may be the ones that end the open questions.
"""

import asyncio
import time
from collections.abc import Callable

from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.incremental_reads import RequestError

FIRST_QUOTA = 128
LARGEST_QUOTA = 2_048
ANSWER_BYTES = 1 << 20
"""The quota aims at this many bytes of answers for each tick.  Deriving small rows takes 50 times
as much memory as sending them."""
OPEN = 100_000
"""The limit on the number of unanswered questions of one client."""
OPEN_BYTES = 128 << 20
"""The rough limit on the bytes of the unanswered questions of one client."""
LOOK = 0.05
"""Seconds between two counts of the unanswered questions."""
TIMEOUT = 2.0
"""Seconds for which the node stops reading from a client if none of its questions ends."""


class Quota:
    """How many questions of one client a tick takes."""

    def __init__(self) -> None:
        self.size = FIRST_QUOTA
        self._tick = self._used = 0
        self._answers = self._bytes = 0
        """How many answers and bytes the client has received since the quota was last used up."""

    def try_charge(self, questions: int, tick: int) -> bool:
        """Charge `questions` to the quota of this `tick`.  Return whether it is used up."""
        if tick != self._tick:
            self._tick = tick
            self._used = 0
        self._used += questions
        return self._used >= self.size

    def record_answers(self, answers: int, size: int) -> None:
        """Note the size of some answers."""
        self._answers = self._answers + answers
        self._bytes = self._bytes + size

    def renew_quota(self) -> None:
        """Reset a used-up quota, and adapt its size to the answers since then, if any."""
        if self._answers:
            fitting = self._answers * ANSWER_BYTES // self._bytes
            self.size = max(1, min(fitting, 4 * self.size, LARGEST_QUOTA))
        self._tick = -1
        self._answers = 0
        self._bytes = 0


class OpenQuestions:
    """Tracks the unanswered questions of one client.  `count` counts them, which is slow."""

    def __init__(self, count: Callable[[], int]) -> None:
        self._count = count
        self._open = self._bytes = 0
        """The number and the bytes of the unanswered questions at the last count."""
        self._new = self._new_bytes = 0
        """The number and the bytes of the questions that have arrived since the last count."""
        self._counted = 0.0
        self.refuses = False

    def add(self, client: ClientConnection, questions: int, size: int) -> None:
        """Count questions that the node has taken.  Pause the client if too many are open."""
        self._new = self._new + questions
        self._new_bytes = self._new_bytes + size
        if (
            self._new > OPEN // 8 or self._new_bytes > OPEN_BYTES // 8
        ) and self._is_question_limit_reached():
            client.hold("open questions")
            self._check_progress(client, time.monotonic())

    def require_capacity(self) -> None:
        """Raise RequestError if the node takes no more questions of this client."""
        if self.refuses and time.monotonic() - self._counted > LOOK:
            self.refuses = self._is_question_limit_reached()
        if self.refuses:
            raise RequestError(
                f"this connection has {self._open:,} questions without an answer, of about "
                f"{self._bytes:,} bytes",
                fix="wait for their answers before you ask more",
            )

    def _is_question_limit_reached(self) -> bool:
        """Count the unanswered questions, and return whether they have reached a limit.

        Their bytes are estimated, on the assumption that the newest questions are the open ones.
        """
        found = self._count()
        new = min(found, self._new)
        older = self._bytes * (found - new) // max(self._open, 1)
        self._open = found
        self._bytes = older + self._new_bytes * new // max(self._new, 1)
        self._new = 0
        self._new_bytes = 0
        self._counted = time.monotonic()
        return found >= OPEN or self._bytes >= OPEN_BYTES

    def _check_progress(self, client: ClientConnection, progress: float) -> None:
        before = self._open
        now = time.monotonic()
        is_full = self._is_question_limit_reached()
        progress = now if self._open < before else progress
        if is_full and client.open and now - progress < TIMEOUT:
            asyncio.get_running_loop().call_later(LOOK, self._check_progress, client, progress)
        else:
            self.refuses = is_full
            client.release("open questions")
