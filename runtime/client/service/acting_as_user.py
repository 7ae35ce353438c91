"""Lets a connection to a service act as one of its users."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any

from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.request_lifecycle import USUAL
from bloomish.runtime.client.service.call_results import Ok

if TYPE_CHECKING:
    from bloomish.runtime.client.service.service_caller import ServiceCaller


def caller_option(name: object) -> dict[str, str]:
    """Return the option with which a call names its caller, or raise RequestFailed."""
    from bloomish.runtime.client.service.call_encoding import CALLER  # it loads the protocol

    if not isinstance(name, str) or not name:
        raise RequestFailed(
            f"the caller is {name!r}", fix="name a caller by a text that is not empty"
        )
    return {CALLER: name}


class Acting:
    """The calls of one user.  All users share the connection and its session."""

    def __init__(self, calls: ServiceCaller, name: str) -> None:
        self._calls = calls
        self._option = caller_option(name)

    async def ask(
        self, question: str, /, *values: object, timeout: float | None = USUAL, **named: object
    ) -> Ok[Any]:
        """Call an operation or a query as this user: see `RemoteNode.ask`."""
        return await self._calls.ask(question, values, named | self._option, timeout)

    def watch(self, query: str, /, *values: object, **named: object) -> AsyncIterator[Ok[Any]]:
        """Watch a query as this user.  The watch raises `Refused` once the query is refused."""
        return self._calls.watch(query, values, named | self._option)
