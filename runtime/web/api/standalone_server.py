"""Serves the APIs of a cluster that runs already."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from functools import partial

from starlette.routing import Mount, Router
from starlette.types import ASGIApp, Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.client import connect
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.web.api.authorization import Authorizer
from bloomish.runtime.web.api.routes import READY, Api, readiness_response
from bloomish.runtime.web.api.server import WebServer
from bloomish.runtime.web.api.service_connection import ServiceConnection

log = logging.getLogger("bloomish.api")


def with_readiness_route(app: ASGIApp, links: Collection[ServiceConnection]) -> ASGIApp:
    """Return an application that also answers `READY`: whether all links reach a replica."""

    async def answering(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or scope["path"] != f"/{READY}":
            return await app(scope, receive, send)
        answer = await readiness_response(links)
        await answer(scope, receive, send)

    return answering


@asynccontextmanager
async def serve_apis(
    server: WebServer, file: ClusterFile, roles: Sequence[str], report: Callable[[str], None]
) -> AsyncIterator[None]:
    """Serve some roles, or all, during a block.  Report their URLs before anything else.

    With several roles, each is served under its name.
    """
    known = list(declared_roles(file.nodes))
    if unknown := sorted(set(roles).difference(known)):
        raise BloomishError(
            f"there is no role {unknown[0]}", fix=f"choose among {', '.join(known)}"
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
        async with server.serving(
            with_readiness_route(app, links.values()), end_streams, lambda: file
        ):
            for path in apis:
                report(f"the API: {server.url}{path}/")
            await _start_connecting(links.values())
            yield
    finally:
        await asyncio.gather(*(link.close() for link in links.values()))


async def _start_connecting(links: Collection[ServiceConnection]) -> None:
    """Report each role that can never be served.  Raise the error if no other role is left."""
    outcomes = await asyncio.gather(*(link.start() for link in links), return_exceptions=True)
    faults = [outcome for outcome in outcomes if outcome is not None]
    if faults and len(faults) == len(links):
        raise faults[0]
    for fault in faults:
        log.error("%s", fault)
