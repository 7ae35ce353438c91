"""Decides who may use the console, which shows all rows.

The users of an API are not its operators, and neither is everybody on the machine.  So the console
takes only a credential of its own: the function of `--web-authorize`, or else a secret that the
command prints.  The first response puts the secret into a cookie, for the page's requests.

With that credential, a form may call as any user, wherever the API lets the request pass.
"""

import hmac
import secrets
from contextlib import suppress
from urllib.parse import unquote_to_bytes

from starlette.requests import Request
from starlette.responses import Response

from bloomish.ir.errors import Message
from bloomish.runtime.node.reload_environment import keep_across_reloads
from bloomish.runtime.web.api.authorization import Authorize, Authorizer, check_origin, check_tls
from bloomish.runtime.web.api.error_responses import Problem

TOKEN = "token"
"""The parameter of a URL that has the secret."""
CALL_AS = "Bloomish-Call-As"
"""The header in which the console names the caller of a call, percent-encoded."""


class ConsoleAuthorizer(Authorizer):
    """Admits a request if the function `own` returns True for it.

    Without `own`, it admits requests that have the secret.
    """

    def __init__(self, own: Authorize | None, port: int) -> None:
        super().__init__(own)
        self._has_own = own is not None
        self._secret = keep_across_reloads("console", secrets.token_hex(24))
        self._cookie = f"bloomish-console-{port}"  # all ports of a host share their cookies

    def console_url(self, url: str) -> str:
        """Return the address at which an operator opens the console of a server."""
        return f"{url}/" if self._has_own else f"{url}/?{TOKEN}={self._secret}"

    async def check_access(self, request: Request) -> None:
        """Raise Problem unless a request has the console's credential."""
        if self._has_own:
            await super().check_access(request)
        else:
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
                    "open the address that the command has printed at its last start, or start it "
                    "with `--web-authorize FILE.py:FUNCTION`",
                ),
            )

    def set_cookie(self, request: Request, response: Response) -> None:
        """Let the browser of an admitted request send the secret from now on."""
        if not self._has_own:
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
        check_origin(request)  # a page of another site may send the operator's cookies
        await self._console.check_access(request)
        await self._api.check_access(request)
        return _caller_from_header(request)


def _caller_from_header(request: Request) -> str:
    """Return the name in the header `CALL_AS`, or raise Problem."""
    encoded, *others = request.headers.getlist(CALL_AS)
    if encoded and not others:
        with suppress(UnicodeDecodeError):
            return unquote_to_bytes(encoded.encode("latin-1")).decode()
    raise Problem("bad_request", f"{CALL_AS} must be one user's name, as percent-encoded UTF-8")
