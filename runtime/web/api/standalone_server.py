"""Serves the APIs of a cluster that runs already."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial

from starlette.responses import PlainTextResponse
from starlette.routing import Mount, Router
from starlette.types import ASGIApp, Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.client import connect
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.web.api.authorization import Authorizer
from bloomish.runtime.web.api.routes import Api
from bloomish.runtime.web.api.server import WebServer
from bloomish.runtime.web.api.service_connection import ServiceConnection

READY = "/ready.txt"
"""The route for a load balancer.  It needs no authorization, and no query can have this name."""
READINESS_TIMEOUT = 5.0
"""Seconds that a replica may take to answer for that route."""


def with_readiness_route(app: ASGIApp, links: Collection[ServiceConnection]) -> ASGIApp:
    """Return an application that also answers `READY`: whether all links reach a replica."""

    async def answering(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["path"] != READY:
            return await app(scope, receive, send)
        is_ready = all(await asyncio.gather(*map(_reaches_a_replica, links)))
        answer = PlainTextResponse(*(("ready\n", 200) if is_ready else ("not ready\n", 503)))
        await answer(scope, receive, send)

    return answering


async def _reaches_a_replica(link: ServiceConnection) -> bool:
    """Return whether the API reaches a replica.

    That replica need not reach the log: without a majority it still answers queries and free calls.
    """
    with suppress(BloomishError, TimeoutError):
        async with asyncio.timeout(READINESS_TIMEOUT):
            await (await link.node()).status()  # a replica that has not begun gives no status
            return True
    return False


@asynccontextmanager
async def serve_apis(
    server: WebServer, file: ClusterFile, roles: Sequence[str]
) -> AsyncIterator[list[str]]:
    """Serve some roles, or all, and yield their URLs.

    With several roles, each is served under its name.
    """
    known = list(declared_roles(file.nodes))
    if unknown := sorted(set(roles).difference(known)):
        raise BloomishError(
            f"there is no role {unknown[0]}", cure=f"choose among {', '.join(known)}"
        )
    served = list(dict.fromkeys(roles or known))
    links = {
        f"/{role}" if served[1:] else "": ServiceConnection(
            partial(connect, role, cluster=file.directory, tls=file.tls)
        )
        for role in served
    }
    guard = Authorizer(server.authorize, server.caller, server.origins)
    apis = {
        path: Api(link, guard, error_details=server.error_details) for path, link in links.items()
    }

    def end_streams() -> None:
        for api in apis.values():
            api.end_streams()

    app = apis.get("") or Router([Mount(path, api) for path, api in apis.items()])

    try:
        async with server.serving(with_readiness_route(app, links.values()), end_streams):
            yield [f"{server.url}{path}/" for path in apis]
    finally:
        await asyncio.gather(*(link.close() for link in links.values()))
