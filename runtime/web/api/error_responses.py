"""The responses of the API, and the status code of each thing that can go wrong."""

import json
from collections.abc import Mapping
from typing import Any

from starlette.responses import Response

from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.client.service.call_results import Failed, Refused, SessionLost
from bloomish.runtime.input.json_values import json_value
from bloomish.runtime.trace.secret_key_redaction import redact_keys_in_text

SESSION = "Bloomish-Session"
"""The header with the session token, in both directions."""
KEY = "Idempotency-Key"
HEADERS = {"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"}
"""The headers of every response."""

ERRORS = {
    "bad_request": (400, "The body is no JSON, or a header is malformed."),
    "forbidden": (403, "The caller may not use this API."),
    "not_found": (404, "There is no such route."),
    "wrong_method": (405, "The route does not take this method."),
    "too_slow": (408, "The body did not arrive in time."),
    "refused": (REFUSED_STATUS, "A rule, an invariant or a key has refused the call."),
    "session_lost": (409, "No reachable replica knows the token. Go on with the new one."),
    "too_large": (413, "The body is too large."),
    "not_json": (415, "The Content-Type is not application/json."),
    "bad_argument": (422, "An argument is missing, unknown or of the wrong type."),
    "failed": (422, "A function or some arithmetic has failed in the call."),
    "unavailable": (503, "The service cannot answer now. The call had no effect."),
    "outcome_unknown": (504, f"The call may take effect. Repeat it with the same {KEY}."),
}
"""Each value of `error`, with its status code and its meaning."""
_KINDS = {
    Refused: "refused",
    Failed: "failed",
    SessionLost: "session_lost",
    OutcomeUnknown: "outcome_unknown",
    NodeUnavailable: "unavailable",
    RequestFailed: "bad_argument",
    BloomishError: "unavailable",
}
"""The `error` for each class of exception.  The first class that matches decides."""


class Problem(Exception):
    """A request has no answer.  `text` says why, and may be a `Message` with a fix."""

    def __init__(self, error: str, text: str, headers: Mapping[str, str] | None = None) -> None:
        super().__init__(text)
        message = Message.of(text)
        self.status = ERRORS[error][0]
        self.headers = dict(headers or {})
        self.body: dict[str, Any] = {"error": error, "reason": message.what}
        if message.fix:
            self.body["help"] = message.fix
        if error == "unavailable":
            self.headers["Retry-After"] = "1"

    @staticmethod
    def from_exception(fault: Problem | BloomishError) -> Problem:
        """Return what the caller is told about an exception."""
        if isinstance(fault, Problem):
            return fault
        error = next(error for kind, error in _KINDS.items() if isinstance(fault, kind))
        problem = Problem(error, Message.of(fault))
        if error in ("unavailable", "outcome_unknown"):  # the cause may quote a command of the log
            problem.body["reason"] = redact_keys_in_text(problem.body["reason"])
        if isinstance(fault, (Refused, Failed, SessionLost)):
            problem.headers[SESSION] = fault.token
        if isinstance(fault, Refused):
            rows = [json_value(row) for row in fault.rows]
            problem.body = {"error": error, "reason": fault.reason, "rows": rows}
            problem.status = fault.status
        if isinstance(fault, SessionLost):
            problem.body["help"] = f"go on with the header {SESSION} of this response"
        return problem


def json_line(data: object) -> bytes:
    """Return data as one line of JSON, also for a reader that knows Unicode's line breaks."""
    text = json.dumps(data, ensure_ascii=False, allow_nan=False)
    text = text if text.isascii() else escape_control_characters(text)
    return f"{text}\n".encode(errors="backslashreplace")


def json_response(
    data: object, status: int = 200, headers: Mapping[str, str] | None = None
) -> Response:
    """Return a response with a JSON body."""
    return Response(json_line(data), status, {**HEADERS, **(headers or {})}, "application/json")
