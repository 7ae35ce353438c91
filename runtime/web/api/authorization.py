"""Decides who may call.

A request from outside loopback needs TLS, and the user's `authorize` or a caller.  On loopback,
both may be missing.  Without `authorize`, a page of another site must not reach the API through the
user's browser, unless the operator has listed its origin:

- After DNS rebinding, its requests have a foreign `Host`, so they count as from outside.
- Its scripts and forms send a foreign `Origin`, and its images a foreign `Sec-Fetch-Site`.
- Without the server's consent it cannot send `application/json`, which every POST needs.
"""

import asyncio
import inspect
import re
from collections.abc import Awaitable, Callable, Collection, Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request

from bloomish.ir.errors import BloomishError, Message
from bloomish.runtime.web.api.error_responses import Problem

Authorize = Callable[[Request], bool | Awaitable[bool]]
Identify = Callable[[Request], str | Awaitable[str | None] | None]

RECHECK = 30.0
"""Seconds between two checks of a request whose stream is open."""
_ORIGIN = re.compile(r"([a-z][a-z0-9+.-]*)://([a-z0-9_.-]+|\[[0-9a-f:.]+\])(:[0-9]{1,5})?/?")
_USUAL_PORTS = {"http": ":80", "https": ":443"}
_HOST = re.compile(r"(?:\[([0-9a-f:.]+)\]|([^:\[\]]+))(?::\d+)?")
_AUTHORIZE = "`authorize=` (`--api-authorize` in `bloomish run`, `--web-authorize` in `status`)"
_PROXIED = ("forwarded", "x-forwarded-for", "x-forwarded-host", "x-real-ip", "via")


def is_loopback(host: str) -> bool:
    """Return whether a host can only be this machine.  No name is looked up."""
    address = _parse_ip_address(host)
    return host == "localhost" if address is None else address.is_loopback


def _parse_ip_address(host: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


class Authorizer:
    """Checks the requests of an API.  `bloomish.asgi` explains the arguments."""

    def __init__(
        self,
        authorize: Authorize | None = None,
        caller: Identify | None = None,
        origins: Iterable[str] = (),
    ) -> None:
        if caller is not None and not callable(caller):
            raise BloomishError(
                "`caller` is not a function",
                fix="pass one that takes a request, and returns the user's name or None",
            )
        if authorize is not None and not callable(authorize):
            raise BloomishError(
                "`authorize` is not a function",
                fix="pass one that takes a request, and returns True or False",
            )
        self._authorize = authorize
        self._identify = caller
        self.origins = validate_origins(origins)
        self.names_callers = caller is not None
        self.checks_callers = caller is not None or authorize is not None

    async def admit_request(self, request: Request) -> str | None:
        """Return the caller of a request, if any.

        Raise Problem if the request is not authorized.
        """
        await self.check_access(request)
        identify = self._identify
        caller = None if identify is None else await _call_user_hook(identify, request)
        if isinstance(caller, str) and caller:
            return caller
        if caller is not None or (identify is not None and self._authorize is None):
            raise Problem("forbidden", "`caller` has not returned a user's name for this request")
        return None

    async def check_access(self, request: Request) -> None:
        """Raise Problem unless a request may pass, whoever its caller is."""
        authorize = self._authorize
        if (
            authorize is None
            and self._identify is None
            and (outside := _why_request_may_be_remote(request))
        ):
            raise Problem(
                "forbidden",
                Message(
                    f"{outside}, and the API does not check its callers",
                    f"call it on loopback, or give it TLS and {_AUTHORIZE}",
                ),
            )
        check_tls(request)
        if authorize is None:
            check_origin(request, self.origins)
        elif await _call_user_hook(authorize, request) is not True:
            raise Problem("forbidden", "`authorize` has not returned True for this request")

    async def recheck_periodically(self, request: Request, caller: str | None) -> None:
        """Recheck a request periodically.  Raise Problem once it fails, or its caller changes."""
        while True:
            await asyncio.sleep(RECHECK)
            try:
                async with asyncio.timeout(RECHECK):
                    if await self.admit_request(request) != caller:
                        raise Problem("forbidden", "`caller` now returns another user's name")
            except TimeoutError:
                raise Problem("unavailable", "the check of the caller has no result") from None


def validate_origins(given: Iterable[str]) -> tuple[str, ...]:
    """Return origins as browsers write them, or raise BloomishError."""
    if isinstance(given, str):
        raise BloomishError("`origins` is a text", fix=f"write a list: [{given!r}]")
    origins = []
    for text in given:
        if (found := _ORIGIN.fullmatch(str(text).lower())) is None:
            raise BloomishError(
                f"{text!r} is not an origin",
                fix="list each origin with its scheme and host, "
                "without a path or a wildcard: https://app.example or http://localhost:5173",
            )
        scheme, host, port = found.groups("")
        origins.append(f"{scheme}://{host}{'' if port == _USUAL_PORTS.get(scheme) else port}")
    return tuple(origins)


def check_tls(request: Request) -> None:
    """Raise Problem if a request may come from another machine, and is not encrypted."""
    if request.scope.get("scheme") != "https" and (outside := _why_request_may_be_remote(request)):
        raise Problem(
            "forbidden",
            Message(
                f"{outside}, and the request has not come over TLS",
                "use https. A proxy "
                "that ends TLS must send X-Forwarded-Proto, and the web server must trust it",
            ),
        )


def check_origin(request: Request, origins: Collection[str] = ()) -> None:
    """Raise Problem if a page of another site has made a request, unless it is among `origins`."""
    headers = request.headers
    if not _is_cross_site(request) or headers.get("origin") in origins:
        return
    why = "the request comes from a page of another site, whose origin is not listed"
    fix = "to let it call the API, list it in `origins=`, or with `run --api-origin`"
    if headers.get("sec-fetch-site") not in ("cross-site", "same-site"):  # it may be the own page
        why += "; or a proxy has changed the header Host, which does not match the header Origin"
        fix += (
            ". For the site's own page, let the proxy pass Host on unchanged (in nginx: "
            "`proxy_set_header Host $http_host`), and send X-Forwarded-Proto"
        )
    raise Problem("forbidden", Message(why, fix))


def _why_request_may_be_remote(request: Request) -> str:
    """Return why a request may come from another machine, or ""."""
    client, server = ((request.scope.get(end) or ("",))[0] for end in ("client", "server"))
    # A Unix socket has no client.  Test clients call the application without a socket.
    if client not in ("", "testclient") and not is_loopback(client):
        return "the caller is outside loopback"
    if _parse_ip_address(server) and not is_loopback(server):
        return "the request has arrived outside loopback"
    if any(header in request.headers for header in _PROXIED):
        return "the request has passed a proxy"
    found = _HOST.fullmatch(request.headers.get("host", "").lower())
    if found is None or not (is_loopback(host := found[1] or found[2]) or host == server):
        return "the header Host does not name loopback"
    return ""


def _is_cross_site(request: Request) -> bool:
    headers = request.headers
    own = f"{request.scope.get('scheme', 'http')}://{headers.get('host')}".lower()
    if headers.get("origin", own).lower() != own:
        return True
    followed_link = request.method == "GET" and headers.get("sec-fetch-dest") == "document"
    return headers.get("sec-fetch-site") in ("cross-site", "same-site") and not followed_link


async def _call_user_hook(function: Authorize | Identify, request: Request) -> object:
    """Return what a function of the user says about a request."""
    try:
        said: object
        if inspect.iscoroutinefunction(function):
            said = function(request)
        else:
            said = await run_in_threadpool(function, request)
        return await said if inspect.isawaitable(said) else said
    except HTTPException as own:
        problem = Problem("forbidden", str(own.detail), own.headers)
        problem.status = own.status_code
        raise problem from None
