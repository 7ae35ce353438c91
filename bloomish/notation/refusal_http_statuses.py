"""The part `refuse` of an operation, whose rules may name an HTTP status."""

from __future__ import annotations

from typing import Any

from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.notation.body_literals import Atom
from bloomish.notation.collections import Collection
from bloomish.notation.source_locations import fail

RETRIED_STATUSES = (407, 408, 421, 425, 429)
"""The statuses from 400 to 499 after which browsers, proxies or clients send a request again."""


class Refusals(Collection):
    """`pay.refuse`: the reasons for which the current call is refused."""

    __slots__ = ()

    def __call__(self, *args: Any, status: int = REFUSED_STATUS, **kwargs: Any) -> Atom:
        _check_status(status)
        head = super().__call__(*args, **kwargs)
        if status != REFUSED_STATUS:
            head._status = int(status)  # it may be a member of `http.HTTPStatus`
        return head


def _check_status(status: object) -> None:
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
