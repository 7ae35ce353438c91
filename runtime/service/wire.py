"""The rows that a client sends to a service, and what the replies mean.  There is no I/O here."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from hashlib import blake2b
from operator import itemgetter
from typing import Any

from bloomish import ir
from bloomish.ir.order import bare, order_key
from bloomish.ir.service import SERVING
from bloomish.lattices.values import Misfit, Values
from bloomish.programs.serving import records
from bloomish.runtime.client.collection import CollectionInfo
from bloomish.runtime.client.errors import NodeUnavailable, OutcomeUnknown, RequestFailed
from bloomish.runtime.network.framing import pack
from bloomish.runtime.service.answers import Failed, Ok, Refused, SessionLost
from bloomish.runtime.service.tokens import NEW, Token

DECIDE = f"{SERVING}.decide"
_SIMPLE = frozenset({str, int, float, bool, bytes})
_ROW = itemgetter(1)
OWN_COLUMNS = 3
"""An input begins with the request, the token, and `latest` or the attempt.  Arguments follow."""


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
        self._forms = [Values().conform(one.type) for one in self.parameters]
        self._returns = collections.get(f"{SERVING}.returns.{name}")
        forms = self._returns.forms if self._returns else ()
        self._row: Callable[[Any], Any] = forms[0] if forms else tuple

    @property
    def returns(self) -> dict[str, ir.Type]:
        """The columns of the answer."""
        row = self._returns.columns[0].type if self._returns else None
        return dict(zip(row.fields, row.items, strict=True)) if isinstance(row, ir.TupleOf) else {}

    def arguments(self, values: Sequence[object], named: Mapping[str, object]) -> tuple[Any, ...]:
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
        return tuple(found)

    def id_of(self, key: str, arguments: Sequence[object]) -> str:
        """Return the id of a call: a hash of its idempotency key, operation and named arguments."""
        named = sorted(zip(self._names, arguments, strict=True))
        try:
            return blake2b(pack([key, self.name, named]), digest_size=16).hexdigest()
        except (TypeError, ValueError) as fault:
            raise RequestFailed(f"{self.name}: {fault}") from None

    def rows(self, ranked: Sequence[tuple[int, Any]]) -> list[Any]:
        """Return the rows of an answer as named tuples."""
        return [*map(self._row, map(_ROW, ranked))] if self._returns else []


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

    `id` is "" for a query.  `given` says that the caller has chosen the idempotency key.
    """

    def __init__(
        self,
        signature: Signature,
        arguments: Sequence[object],
        token: Token,
        id: str = "",
        given: bool = False,
        latest: bool = False,
    ) -> None:
        self.signature, self.arguments, self.token = signature, arguments, token
        self.id, self._given, self._latest = id, given, latest
        self.unanswered = False
        """Whether an earlier attempt may have taken effect, or may still do so."""
        self.problem = ""
        """Why the last reply was no answer."""

    def row(self, request: str = "") -> list[object]:
        """Return the row of the next attempt."""
        attempt = (self.id, self._given, self.unanswered)
        option = self._latest if self.signature.is_query else attempt
        return [request, self.token.parts, option, *self.arguments]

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
