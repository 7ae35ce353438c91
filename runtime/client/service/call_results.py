"""What a call of a service returns or raises."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from bloomish.ir.json_documents import decode_all
from bloomish.ir.service_structure import REFUSED_STATUS
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.session_tokens import NEW, Token


class Page[Row](list[Row]):
    """The rows of a full page, and a function that returns the cursor of the next page."""

    def __init__(self, rows: Iterable[Row], cursor: Callable[[], str]) -> None:
        super().__init__(rows)
        self.cursor = cursor


class Ok[Row](NamedTuple):
    """A successful call.  Its `rows` are sorted, and there may be none.  A query has no `id`."""

    id: str
    rows: list[Row]
    token: Token

    @property
    def cursor(self) -> str | None:
        """Pass it as `cursor=` to get the next page of a query with `first`.

        It is None if this page is not full.
        """
        return self.rows.cursor() if isinstance(self.rows, Page) else None

    def with_rows[Other](self, rows: list[Other]) -> Ok[Other]:
        """Return a copy of this answer with other `rows`, and with the same cursor."""
        if isinstance(self.rows, Page):
            rows = Page(rows, self.rows.cursor)
        return Ok(self.id, rows, self.token)


class BadCall(RequestFailed):
    """The client has found a mistake in a call.  The message quotes only the call."""


class Refused(RequestFailed):
    """The service has refused a call, so the call has no effect.

    `reason` is the text of a `refuse` rule, or the name of a violated invariant or of a table with
    a key conflict.  `rows` has the violating rows or the conflicting keys.  `status` is the HTTP
    status that the rule names, or else 409.
    """

    def __init__(
        self,
        reason: str,
        rows: Sequence[Any] = (),
        token: Token = NEW,
        status: int = REFUSED_STATUS,
    ) -> None:
        super().__init__(reason, rows, token)
        self.reason = reason
        self.rows = [*map(decode_all, rows)]
        self.token = token
        self.status = status

    def __str__(self) -> str:
        more = f", and {len(self.rows) - 3:,} more" if len(self.rows) > 3 else ""
        shown = ", ".join(map(repr, self.rows[:3])) + more
        return f"{self.reason}: {shown}" if self.rows else self.reason


class Failed(RequestFailed):
    """A function or some arithmetic has failed in a call, so the call has no effect."""

    def __init__(self, message: str, token: Token = NEW) -> None:
        super().__init__(message)
        self.message = message
        self.token = token


class SessionLost(RequestFailed):
    """The token of a call names calls that no reachable replica has, so the call has no effect.

    Pass its `token` as the session to go on without those calls.
    """

    def __init__(self, message: str, token: Token = NEW) -> None:
        super().__init__(message)
        self.token = token


class RowChange(NamedTuple):
    """A change of one key of a table, from the row `old` to `new`.  None stands for no row.

    `cursor` names the place after this change.  `ends_round` marks the last change of a batch of
    whole calls, so it is the moment to commit a copy.
    """

    table: str
    old: Any
    new: Any
    cursor: str
    ends_round: bool


class FeedSnapshot(NamedTuple):
    """The `rows` of each table of a feed, and the `cursor` of the changes that follow them."""

    rows: dict[str, list[Any]]
    cursor: str


class CursorExpired(RequestFailed):
    """A feed lacks some changes after a cursor.  `snapshot()` gives all rows, and a new cursor."""
