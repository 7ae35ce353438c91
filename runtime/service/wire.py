"""The rows that a client sends to a service, and what the replies mean.  There is no I/O here."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache, partial
from hashlib import blake2b
from operator import itemgetter
from typing import Any

from bloomish import ir
from bloomish.ir.order import bare, order_key
from bloomish.ir.service import SERVING, page_input
from bloomish.lattices.values import Misfit, Values, shortened
from bloomish.programs.serving import records
from bloomish.runtime.client.collection import CollectionInfo
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.network.framing import Malformed, pack, unpack
from bloomish.runtime.service.answers import Failed, Ok, Page, Refused, SessionLost
from bloomish.runtime.service.tokens import NEW, Token

DECIDE = f"{SERVING}.decide"
_SIMPLE = frozenset({str, int, float, bool, bytes})
_ROW = itemgetter(1)
OWN_COLUMNS = 3
"""An input begins with the request, the token, and `latest` or the attempt.  Arguments follow."""
CALLER = "caller()"
"""The option of a call that names its caller.  No parameter can have this name."""


@lru_cache(16)  # the replies of one tick have the same token
def token_of(parts: tuple[str, int, tuple[tuple[str, int], ...]]) -> Token:
    """Return the token in a reply."""
    return Token.of(*parts)


class Signature:
    """An operation or a query, as a client knows it from the collections of a node."""

    def __init__(self, name: str, collections: Mapping[str, CollectionInfo]) -> None:
        self.name = name
        self._input = collections[name]
        self.is_query = self._input.names[OWN_COLUMNS - 1] == "latest"
        self.parameters: tuple[ir.Column, ...] = self._input.columns[OWN_COLUMNS:]
        self._names = self._input.names[OWN_COLUMNS:]
        self.has_caller = "caller" in getattr(
            self._input.columns[OWN_COLUMNS - 1].type, "fields", ()
        )
        """Whether its rules read `caller()`.  The caller then follows the arguments."""
        self._pages = collections.get(page_input(name))
        self.page_size = self._pages.columns[-2].type.choices[0] if self._pages else 0  # type: ignore[union-attr]
        self.cursor_option = _unused("cursor", self._names) if self._pages else ""
        """The name of the option that takes a cursor, if the query has pages."""
        self._forms = [Values().conform(one.type) for one in self.parameters]
        self._returns = collections.get(f"{SERVING}.returns.{name}")
        forms = self._returns.forms if self._returns else ()
        self._row: Callable[[Any], Any] = forms[0] if forms else tuple

    @property
    def returns(self) -> dict[str, ir.Type]:
        """The columns of the answer."""
        row = self._returns.columns[0].type if self._returns else None
        return dict(zip(row.fields, row.items, strict=True)) if isinstance(row, ir.TupleOf) else {}

    def arguments(
        self, values: Sequence[object], named: Mapping[str, object], caller: str = ""
    ) -> tuple[Any, ...]:
        """Return the arguments of a call in their one form, or raise RequestFailed."""
        if named or len(values) != len(self._names):
            rest = self._names[len(values) :]
            if len(values) > len(self._names) or set(rest) != set(named):
                raise RequestFailed(f"{self.name} takes {', '.join(self._names) or 'no arguments'}")
            values = (*values, *(named[name] for name in rest))
        found: list[Any] = []
        try:
            for form, value in zip(self._forms, values):  # noqa: B905, because that takes time
                found.append(form(value) if type(value) in _SIMPLE else _plain(form(_plain(value))))
        except Misfit as misfit:
            name = self._names[len(found)]
            raise RequestFailed(f"{self.name}: the argument `{name}`: {misfit}") from None
        except RecursionError:
            name = self._names[len(found)]
            raise RequestFailed(f"{self.name}: `{name}` is nested too deeply") from None
        return (*found, caller) if self.has_caller else tuple(found)

    def whole(self, row: Sequence[Any]) -> tuple[Any, ...]:
        """Return the arguments of a call, given the row that its rules see."""
        return self.arguments(row[:-1], {}, row[-1]) if self.has_caller else self.arguments(row, {})

    def id_of(self, key: str, arguments: Sequence[Any], caller: str = "") -> str:
        """Return the id of a call: a hash of its key, operation, named arguments and caller."""
        named = sorted(zip(self._names, arguments, strict=not self.has_caller))
        caller = arguments[-1] if self.has_caller else caller
        try:
            hashed = pack([key, self.name, named, *[caller] * bool(caller)])
            return blake2b(hashed, digest_size=16).hexdigest()
        except (TypeError, ValueError) as fault:
            raise RequestFailed(f"{self.name}: {fault}") from None

    def rows(self, ranked: Sequence[tuple[int, Any]]) -> list[Any]:
        """Return the rows of an answer as named tuples."""
        rows = [*map(self._row, map(_ROW, ranked))] if self._returns else []
        if self.page_size and len(rows) == self.page_size:
            return Page(rows, partial(_cursor, self.name, _ROW(ranked[-1])))
        return rows

    def row_before(self, cursor: object) -> Any:
        """Return the last row of the page that has given a cursor, or raise RequestFailed."""
        assert self._pages is not None
        with suppress(Malformed, ValueError, TypeError, RecursionError):
            _, name, row = unpack(urlsafe_b64decode(f"{cursor}=="))
            if name == self.name:
                return _plain(Values().conform(self._pages.columns[-1].type)(row))
        raise RequestFailed(
            f"{self.name}: {shortened(cursor)} is no cursor of this query\n"
            "  help: pass the `cursor` of an earlier answer, or none for the first page"
        )


def _cursor(query: str, row: object) -> str:
    return urlsafe_b64encode(pack([0, query, row])).decode().rstrip("=")


def _unused(name: str, taken: Sequence[str]) -> str:
    return _unused(f"{name}_", taken) if name in taken else name


def callable_inputs(collections: Mapping[str, CollectionInfo]) -> list[str]:
    """Return the names of the operations and queries of a service."""
    return [
        name
        for name, one in collections.items()
        if one.kind == "input" and not name.startswith(f"{SERVING}.")
    ]


def _plain(value: Any) -> Any:
    """Return a value with tuples for its lists, sets and maps, and these in their order."""
    value = bare(value)
    if isinstance(value, tuple):
        return tuple(map(_plain, value))
    if isinstance(value, (set, frozenset, dict)):
        items = value.items() if isinstance(value, dict) else value
        return tuple(sorted(map(_plain, items), key=order_key))
    return value


class Attempts:
    """The attempts of one call.  Each attempt is a row for an input, and may get a reply.

    `id` is "" for a query.  `given` says that the caller has chosen the idempotency key.  A query
    with pages may begin `after` a row.
    """

    def __init__(
        self,
        signature: Signature,
        arguments: Sequence[object],
        token: Token,
        id: str = "",
        given: bool = False,
        latest: bool = False,
        after: Sequence[object] | None = None,
    ) -> None:
        self.input = signature.name if after is None else page_input(signature.name)
        self._page = () if after is None else (signature.page_size, after)
        self.signature, self.arguments, self.token = signature, arguments, token
        self.id, self._given, self._latest = id, given, latest
        self.unanswered = False
        """Whether an earlier attempt may have taken effect, or may still do so."""
        self.problem = ""
        """Why the last reply was no answer."""

    def row(self, request: str = "") -> list[object]:
        """Return the row of the next attempt."""
        attempt = (self.id, self._given, self.unanswered)
        option: object = self._latest if self.signature.is_query else attempt
        arguments = self.arguments
        if self.signature.has_caller:
            *arguments, caller = arguments
            option = (self._latest, caller) if self.signature.is_query else (*attempt, caller)
        return [request, self.token.parts, option, *arguments, *self._page]

    def no_reply(self) -> None:
        """Note that an attempt was sent, and has no reply."""
        self.unanswered = not self.signature.is_query

    def answer(self, reply: Sequence[Any]) -> Ok[Any] | None:
        """Return the answer in a row of `serving.reply`, or None if another attempt is needed.

        Raise what the caller of the service is to see.
        """
        _, (outcome, reason, rows), parts = reply
        name = self.signature.name
        if outcome in (records.RETRY, records.UNKNOWN):
            self.problem = reason
            if outcome == records.UNKNOWN:
                self.no_reply()
            return None
        token = token_of(parts) | self.token
        if outcome == records.OK:
            return Ok(self.id, self.signature.rows(rows), token)
        if outcome == records.REFUSED:
            raise Refused(reason, rows, token)
        if outcome == records.FULL:
            reason = (
                "the service remembers as many idempotency keys as it may\n"
                "  help: try again later, or change `remember(hours=..., ids=...)`"
            )
        if self.unanswered:
            raise OutcomeUnknown(
                f"{name}: an earlier attempt has no answer, and may still take effect; "
                f"the last one got: {reason}"
            )
        if outcome == records.DECLINED:
            raise Refused(reason, rows, token)
        if outcome == records.FAILED:
            raise Failed(reason, token)
        if outcome == records.LOST:
            left = self.token.without(sender for sender, _ in rows) if rows else NEW
            raise SessionLost(
                f"{name}: {reason}\n  help: go on with the `token` of this error, or a new session",
                left,
            )
        raise NodeUnavailable(f"{name}: {reason}")
