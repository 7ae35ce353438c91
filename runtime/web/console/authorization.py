"""Decides who may use the console, which shows all rows.

Once a service or its API has callers, the users of that API are not the operators.  The console
then takes only a credential of its own: the function of `--web-authorize`, or else a secret that
the command prints.  The first response puts the secret into a cookie, for the page's requests.

With that credential, a form may call as any user, wherever the API lets the request pass.
"""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Callable, Mapping
from contextlib import suppress
from urllib.parse import unquote_to_bytes

from starlette.requests import Request
from starlette.responses import Response

from bloomish.ir.errors import Message
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import has_callers
from bloomish.runtime.node.reload_environment import keep_across_reloads
from bloomish.runtime.web.api.authorization import Authorize, Authorizer, check_origin, check_tls
from bloomish.runtime.web.api.error_responses import Problem

TOKEN = "token"
"""The parameter of a URL that has the secret."""
CALL_AS = "Bloomish-Call-As"
"""The header in which the console names the caller of a call, percent-encoded."""


class ConsoleAuthorizer(Authorizer):
    """Admits a request if the function `own` returns True for it.

    Without `own`, it admits requests that have the secret.  While neither the service nor its API
    has callers, it admits every request that the function `of_api` admits.
    """

    def __init__(self, own: Authorize | None, of_api: Authorize | None, port: int) -> None:
        super().__init__(own or of_api)
        self._has_own = own is not None
        self._secret = keep_across_reloads("console", secrets.token_hex(24))
        self._cookie = f"bloomish-console-{port}"  # all ports of a host share their cookies
        self.expects_callers = False
        """Whether a service or its API has callers."""
        self.is_locked = False
        """Whether a request needs the secret."""
        self.when_locked: Callable[[], None] = lambda: None

    def console_url(self, url: str) -> str:
        """Return the address at which an operator opens the console of a server."""
        return f"{url}/?{TOKEN}={self._secret}" if self.is_locked else f"{url}/"

    def require_own_credential(self) -> None:
        """Ask for the console's own credential from now on."""
        self.expects_callers = True
        if not (self.is_locked or self._has_own):
            self.is_locked = True
            self.when_locked()

    def inspect_collections(self, collections: Mapping[str, CollectionInfo]) -> None:
        """Ask for the console's own credential if a node's service reads `caller()`.

        The console may learn this only later: after an upgrade, or when a node that was down comes
        back.
        """
        if has_callers(collections):
            self.require_own_credential()

    async def check_access(self, request: Request) -> None:
        """Raise Problem unless a request may pass."""
        if self.is_locked:
            self.recheck_request(request)
        else:
            await super().check_access(request)

    async def check_own_credential(self, request: Request) -> None:
        """Raise Problem unless a request has the console's credential, even if none is needed yet.

        A page of another site may send the operator's cookies, so its requests never pass.
        """
        if self._has_own:
            check_origin(request)
            await super().check_access(request)
        else:
            self._check_secret(request)

    def recheck_request(self, request: Request) -> None:
        """Raise Problem if a request lacks the secret, and the console needs that by now."""
        if self.is_locked:
            self._check_secret(request)

    def _check_secret(self, request: Request) -> None:
        check_tls(request)
        check_origin(request)
        scheme, _, in_header = request.headers.get("authorization", "").partition(" ")
        given = (
            request.query_params.get(TOKEN, ""),
            request.cookies.get(self._cookie, ""),
            in_header if scheme.lower() == "bearer" else "",
        )
        if not any(hmac.compare_digest(text.encode(), self._secret.encode()) for text in given):
            raise Problem(
                "forbidden",
                Message(
                    "the console shows all rows, so it needs a secret of its own",
                    "open the address that the command has printed, or start the command "
                    "with `--web-authorize FILE.py:FUNCTION`",
                ),
            )

    def set_cookie(self, request: Request, response: Response) -> None:
        """Let the browser of an admitted request send the secret from now on."""
        if self.is_locked:
            is_secure = request.scope.get("scheme") == "https"
            response.set_cookie(self._cookie, self._secret, secure=is_secure, httponly=True)


class FormAuthorizer(Authorizer):
    """Checks the requests of an API that the forms of a console call.

    A request with the console's credential may name its caller.  That name replaces the API's
    function `caller`, but not its other checks.
    """

    def __init__(self, api: Authorizer, console: ConsoleAuthorizer) -> None:
        super().__init__(origins=api.origins)
        self.names_callers = api.names_callers
        self.checks_callers = api.checks_callers
        self._api = api
        self._console = console

    async def admit_request(self, request: Request) -> str | None:
        """Return the caller of a request, if any.  Raise Problem if it is not authorized."""
        if CALL_AS not in request.headers:
            return await self._api.admit_request(request)
        await self._console.check_own_credential(request)
        await self._api.check_access(request)
        return _caller_from_header(request)

    def inspect_collections(self, collections: Mapping[str, CollectionInfo]) -> None:
        """Let the API's own checks take note of the collections of a node."""
        self._api.inspect_collections(collections)

    def recheck_request(self, request: Request) -> None:
        """Let the API's own checks look at an admitted request again."""
        self._api.recheck_request(request)


def _caller_from_header(request: Request) -> str:
    """Return the name in the header `CALL_AS`, or raise Problem."""
    encoded, *others = request.headers.getlist(CALL_AS)
    if encoded and not others:
        with suppress(UnicodeDecodeError):
            return unquote_to_bytes(encoded.encode("latin-1")).decode()
    raise Problem("bad_request", f"{CALL_AS} must be one user's name, as percent-encoded UTF-8")
