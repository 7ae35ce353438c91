"""Keeps stored values out of the errors that end users get.

A caller may read only what queries answer.  But an error may quote any row: that of an invariant,
the key of a conflict, or the argument of a function that has failed.  So each kind of error gets a
fixed text, unless its own text can come only from the request.
"""

import logging
import time
from contextlib import suppress
from functools import lru_cache

from bloomish.ir.control_characters import as_one_line
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.json import from_json
from bloomish.runtime.client.client import RemoteNode
from bloomish.runtime.client.errors import OutcomeUnknown, RequestFailed
from bloomish.runtime.client.service.call_results import BadCall, Failed, Refused, SessionLost
from bloomish.runtime.web.api.error_responses import ERRORS, Problem

log = logging.getLogger("bloomish.api")

_IN_THE_LOG = "the operator finds the details in the log of a node that runs with `--log-rows`"


class ErrorRedactor:
    """Rewrites the errors of one version of a service, which a `node` runs."""

    def __init__(self, node: RemoteNode) -> None:
        self._node = node
        self._public: tuple[str, ...] | None = None

    async def redact(self, fault: BloomishError, call: str, caller: str | None) -> Problem:
        """Return the part of an error that a caller may see.  The rest goes into a log."""
        problem = Problem.from_exception(fault)
        if isinstance(fault, (BadCall, SessionLost)):
            return problem
        if isinstance(fault, Refused):
            if not fault.rows or await self._is_public(fault.reason):
                return problem
            problem.body["rows"] = []
        elif problem.body["error"] == "unavailable":
            return unavailable_problem(fault)
        else:
            is_answered = isinstance(fault, (Failed, OutcomeUnknown))
            error = problem.body["error"]
            reason = ERRORS[error][1] if is_answered else "The node has not accepted the call."
            problem.body = {"error": error, "reason": reason, "help": _IN_THE_LOG}
        self._node.calls.note_withheld(call, caller or "", str(fault))
        return problem

    async def _is_public(self, invariant: str) -> bool:
        if self._public is None:
            with suppress(RequestFailed):
                service = from_json(await self._node.program_text()).service
                self._public = service.public if service else ()
        return invariant in (self._public or ())


def unavailable_problem(fault: BloomishError) -> Problem:
    """Return `unavailable_problem` without its cause, which would name addresses and files."""
    _warn_once(Message(as_one_line(fault.what), as_one_line(fault.fix)), int(time.monotonic()))
    return Problem("unavailable", ERRORS["unavailable"][1])


@lru_cache(maxsize=64)
def _warn_once(message: Message, second: int) -> None:
    """Log a message once in a second.  An overloaded service turns thousands of calls away."""
    log.warning("%s", message)
