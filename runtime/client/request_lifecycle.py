"""One request of a client: its limits, its message, and its failure."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from math import inf
from typing import Any

from bloomish.ir.errors import Message
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.evaluate.evaluator import FRAME_MAXIMUM, MIB
from bloomish.runtime.network.framing import EFFECTS, MessageKind, pack

USUAL = 10.0
"""The default time-out of a question, in seconds."""
BATCH = 512
"""A batch is sent when it has this many questions."""
BATCH_OF_READS = 32
"""A batch is also sent when it has this many read-only questions.

Reads are sent earlier, so that client and node work at the same time.
"""
QUESTION_MAXIMUM = MIB
"""How many bytes a question may have.  A much longer question would delay the log for all other
clients.
"""
_REQUEST = int(MessageKind.REQUEST)


@dataclass(slots=True)
class Request:
    """A request of a client that has no answer yet."""

    verb: str
    arguments: Sequence[object]
    answer: asyncio.Future[Any]
    repeatable: bool
    """Whether the request may take effect twice without harm."""
    read_only: bool = False
    """Whether the request changes nothing."""
    sent: bool = False
    number: int = 0
    deadline: float = inf
    """When the caller stops waiting."""

    @property
    def outcome_unknown(self) -> bool:
        """Whether the request may have taken effect."""
        return self.sent and self.verb in EFFECTS


def pack_request(number: int, request: Request) -> bytes:
    """Return the message of a request.  Raise RequestFailed if no node would take it."""
    try:
        body = pack((_REQUEST, number, request.verb, request.arguments))
    except (TypeError, ValueError, OverflowError, RecursionError) as fault:
        raise unsendable_error(fault) from None
    limit = QUESTION_MAXIMUM if request.verb == "ask" else FRAME_MAXIMUM
    if len(body) > limit:
        raise RequestFailed(
            f"{request.arguments[0]}: a row of {len(body):,} bytes; {limit:,} are accepted",
            fix="keep long data in a file or a database, and share its name",
        )
    return body


def pack_batch(first: int, questions: Sequence[Sequence[object]]) -> bytes:
    """Return the message of a batch, or b"" if the batch is too big or cannot be packed.

    The caller then packs the questions one by one.
    """
    try:
        body = pack((_REQUEST, first, "ask_all", questions))
    except TypeError, ValueError, OverflowError, RecursionError:
        return b""
    return body if len(body) <= QUESTION_MAXIMUM else b""


def unsendable_error(fault: Exception) -> RequestFailed:
    """Return the error for a value that cannot be packed."""
    return RequestFailed(
        str(fault),
        fix="send text, bytes, numbers of up to 64 bits, bools, None, or tuples of these; "
        "send anything else as JSON text",
    )


def fail_request(request: Request, reason: str) -> None:
    """Fail a request, unless it has an answer."""
    if not request.answer.done():
        request.answer.set_exception(unavailable_error(request, reason))
        request.answer.exception()  # otherwise asyncio complains if nobody awaits the answer


def unavailable_error(request: Request, reason: str) -> NodeUnavailable:
    """Return an error that says whether the outcome of a request is known."""
    if request.outcome_unknown and not request.read_only:
        why = Message.of(reason)
        return OutcomeUnknown(
            f"{why.what}; nobody knows whether the request took effect", fix=why.fix
        )
    return NodeUnavailable(reason)
