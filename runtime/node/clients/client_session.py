"""The state that a node keeps for a client, so that a lost connection does no harm.

`runtime/client/session.py` explains how both sides use it.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from math import inf

from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, MIB, Row
from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.network.framing import MessageKind, pack
from bloomish.runtime.node.clients.backpressure import OpenQuestions, Quota

UNCONFIRMED = 32 << 20
"""How many bytes of answers a node keeps for a client.  Beyond that, it forgets the oldest."""
LONGEST = 60.0
"""The longest time-out of a call of a service, in seconds."""
TIMEOUTS = 1_000
"""How many changes of a client's time-out a node keeps."""
_KEEPING = 48
"""The memory overhead of each kept answer, in bytes."""
_NUMBER = 9
"""The size in bytes of a request's number in a message."""
# A member of an Enum takes long to look up.
_REPLY = int(MessageKind.REPLY)
_ANSWERS = int(MessageKind.ANSWERS)


class ClientSession:
    """One client's state-changing requests and their answers, across all its connections."""

    def __init__(
        self, client: ClientConnection, count_open: Callable[[ClientSession], int] = lambda _: 0
    ) -> None:
        self.client: ClientConnection | None = client
        """The current connection, if there is one."""
        self.name = ""
        """The name that the client has given its session.  A session without a name ends with the
        connection."""
        self.prefix = str(id(self))
        """The prefix of the request ids of this client's questions."""
        self.taken = 0
        """Number of the last request that was taken."""
        self.forgetting: asyncio.TimerHandle | None = None
        """The timer that ends the session if its client does not reconnect."""
        self._timeouts: deque[tuple[int, float]] = deque(maxlen=TIMEOUTS)
        """The client's time-outs, as pairs: the number of the first request to which a time-out
        applies, and its seconds.
        """
        self._confirmed = 0
        """How many answers the client has confirmed, or the node has forgotten."""
        self._unconfirmed: deque[bytes] = deque()
        self._size = 0
        self.unsent: deque[tuple[str, int, Row]] = deque()
        """Answers that wait until the client has read earlier ones: output, request and row.

        They are not packed, so a large value is in memory once, however many answers have it.
        """
        self.quota = Quota()
        self.waiting_lines = 0
        """How many of its lines of calls wait in `call_queue.py`.  No call may overtake them."""
        self.refused_at = -inf
        """When that queue has last turned away a call because too many wait."""
        self.open_questions = OpenQuestions(lambda: count_open(self))

    @property
    def current_question_quota(self) -> int:
        """How many questions the engine may take at once."""
        return 0 if self.open_questions.refuses or self.waiting_lines else self.quota.size

    def waits(self, request: int, seconds: float) -> None:
        """Note the client's time-out in `seconds`, for its questions from `request` on."""
        self._timeouts.append((request, min(seconds, LONGEST)))

    def question_timeout(self, request: int) -> float:
        """Return for how many seconds the client waits for the answer to a question."""
        return next((time for first, time in reversed(self._timeouts) if first < request), LONGEST)

    def send(self, body: bytes) -> None:
        """Queue an answer.  All answers of one iteration of the event loop are sent together."""
        self.send_all((body,), at_once=False)

    def send_all(self, bodies: Sequence[bytes], at_once: bool = True) -> None:
        """Send answers, and keep them until the client confirms them."""
        if self.client is not None and at_once:
            self.client.send_all(bodies)
        elif self.client is not None:
            for body in bodies:
                self.client.send(body)
        self.keep(bodies)

    def send_queued_answers(self) -> None:
        """Send answers to questions, for as long as the client reads them."""
        while self.unsent and (client := self.client) is not None and client.open:
            if "answers" in client.holds:
                return
            output, numbers, rows = self._next_answers()
            if len(rows) > 1 and client.reads_batches:
                self.send_all((_answers_message(output, numbers, rows),))
            else:
                self.send_all(
                    [
                        _reply_message(output, *numbered_row)
                        for numbered_row in zip(numbers, rows, strict=True)
                    ]
                )

    def _next_answers(self) -> tuple[str, list[int], list[bytes]]:
        """Take from `unsent` as many answers of one output as fit into a message.

        Return the output, the numbers of the requests, and the packed rows.
        """
        unsent = self.unsent
        numbers = []
        rows = list[bytes]()
        size = 0
        output = unsent[0][0]
        while unsent and unsent[0][0] == output:
            size += len(row := pack(unsent[0][2])) + _NUMBER
            if rows and size > MIB // 2:
                break
            numbers.append(unsent.popleft()[1])
            rows.append(row)
        self.quota.record_answers(len(rows), sum(map(len, rows)))
        return output, numbers, rows

    def keep(self, bodies: Sequence[bytes], confirmed: int = 0) -> None:
        """Keep answers until the client confirms them.

        `confirmed` is how many answers the client has confirmed so far, or 0 if that is not known.

        A confirmation may be queued behind many questions.  So beyond `UNCONFIRMED` bytes, the
        oldest answers are forgotten without a confirmation.
        """
        if self.name:
            self._unconfirmed += bodies
            self._size += sum(map(len, bodies))
        if confirmed:
            self.confirm(confirmed)
        while self._size + _KEEPING * len(self._unconfirmed) > UNCONFIRMED:
            self.confirm(self._confirmed + 1)

    def has_answers_after(self, answers: int) -> bool:
        """Return whether the node still has every answer after the first `answers` ones."""
        return answers >= self._confirmed

    def begin_session(self, name: str, answers: int) -> None:
        """Name the session.  `answers` is how many answers the client got before a restart."""
        self.name = name
        self._confirmed = answers
        self.prefix = str(name or id(self))

    def confirm(self, answers: int) -> None:
        """Forget the first `answers` answers, because the client has received them."""
        for _ in range(min(answers - self._confirmed, len(self._unconfirmed))):
            self._size -= len(self._unconfirmed.popleft())
            self._confirmed += 1

    def resend_answers(self) -> None:
        """Send the answers that the client lacks."""
        if self.client is not None:
            for body in self._unconfirmed:
                self.client.send(body)
            self.send_queued_answers()


def _array_header(size: int) -> bytes:
    return pack((None,) * size)[:-size]


def _answers_message(output: str, numbers: list[int], rows: list[bytes]) -> bytes:
    """Return an ANSWERS message whose rows have been packed already."""
    start = pack((_ANSWERS, output, numbers, None))[:-1]
    return b"".join((start, _array_header(len(rows)), *rows))


def _reply_message(output: str, number: int, row: bytes) -> bytes:
    """Return a reply with a packed row, or an error if the reply is too large for a client."""
    body = pack((_REPLY, number, None, (output, None)))[:-1] + row
    if len(body) <= FRAME_MAXIMUM:
        return body
    reason = (
        f"{output}: an answer of {len(body):,} bytes; {FRAME_MAXIMUM:,} are "
        "accepted\n  help: ask for less at once"
    )
    return pack([MessageKind.REPLY, number, reason, None])
