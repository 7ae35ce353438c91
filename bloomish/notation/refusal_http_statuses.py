"""The HTTP statuses that a refusal may name."""

from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.notation.source_locations import fail

RETRIED_STATUSES = (407, 408, 421, 425, 429)
"""The statuses from 400 to 499 after which browsers, proxies or clients send a request again."""


def checked_status(status: object) -> int:
    """Return a status as a rule keeps it, with 0 for the default.  Refuse a wrong one."""
    if not isinstance(status, int) or not 400 <= status <= 499:
        fail(
            "SRV24",
            f"the status of a refusal is `{status!r}`, not a constant from 400 to 499",
            'write `refuse("forbidden", status=403)`, with one rule for each status',
        )
    if status in RETRIED_STATUSES:
        fail(
            "SRV24",
            f"clients repeat a call that gets the status {int(status)}, but a refusal is final",
            f"name a status such as 403 or 404, or leave it out for {REFUSED_STATUS}",
        )
    return 0 if status == REFUSED_STATUS else int(status)  # it may be an `http.HTTPStatus`
