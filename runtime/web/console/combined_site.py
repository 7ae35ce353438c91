"""Puts consoles and the APIs of services together on one web server."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial

from starlette.types import Receive, Scope, Send

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.client import connect
from bloomish.runtime.client.dialer import declared_roles
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.cluster.cluster import Member, RunningCluster
from bloomish.runtime.web.api.asgi_base import Application
from bloomish.runtime.web.api.authorization import Authorizer
from bloomish.runtime.web.api.routes import Api
from bloomish.runtime.web.api.server import WebServer
from bloomish.runtime.web.api.service_connection import ServiceConnection
from bloomish.runtime.web.api.standalone_server import with_readiness_route
from bloomish.runtime.web.console.authorization import ConsoleAuthorizer, FormAuthorizer
from bloomish.runtime.web.console.routes import Console
from bloomish.targets.roles_and_nodes import service_roles

PAUSE = 2.0
"""Seconds between two polls of the nodes by `status --web`, also while no page is open."""


class _Site:
    """Consoles and APIs by path.  At a path that has both, the console gets `/` and `/-/...`."""

    def __init__(
        self, server: WebServer, guard: ConsoleAuthorizer, members: Mapping[str, Member]
    ) -> None:
        self._members = members
        self._server = server
        self._guard = guard
        self.consoles: dict[str, Console] = {}
        self.apis: dict[str, Api] = {}
        self._links: list[ServiceConnection] = []

    def add_console(
        self, path: str, file: Callable[[], ClusterFile], api_of: Callable[[str], str], writes: bool
    ) -> Console:
        names_callers = self._server.caller is not None
        self.consoles[path] = Console(
            file, api_of, writes, self._guard, names_callers, self._members
        )
        return self.consoles[path]

    def add_api(
        self, path: str, link: ServiceConnection, guard: Authorizer, writes: bool, details: bool
    ) -> None:
        of_forms = FormAuthorizer(guard, self._guard)
        self.apis[path] = Api(link, of_forms, reads_only=not writes, error_details=details)
        self._links.append(link)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        path = f"{scope['path']}/"
        roots = (name for name in (*self.consoles, *self.apis) if path.startswith(f"{name}/"))
        root = max(roots, key=len, default="")
        is_console = path.removeprefix(root).strip("/").partition("/")[0] in ("", "-")
        console = self.consoles.get(root)
        api = self.apis.get(root)
        app: Application | None = (console or api) if is_console else (api or console)
        assert app is not None
        await app({**scope, "root_path": root}, receive, send)

    def _end_streams(self) -> None:
        for app in (*self.consoles.values(), *self.apis.values()):
            app.end_streams()

    @asynccontextmanager
    async def serving(self, file: Callable[[], ClusterFile]) -> AsyncIterator[None]:
        try:
            async with self._server.serving(
                with_readiness_route(self, self._links), self._end_streams, file
            ):
                yield
        finally:
            await asyncio.gather(*(console.close() for console in self.consoles.values()))
            await asyncio.gather(*(link.close() for link in self._links))


@asynccontextmanager
async def serve_console_and_apis(
    server: WebServer, cluster: RunningCluster, report: Callable[[str], None]
) -> AsyncIterator[None]:
    """Serve a cluster that this process has launched.

    With several services, each is served under the name of its role, and has a console for its own
    nodes.
    """
    guard = ConsoleAuthorizer(server.console, server.port)
    site = _Site(server, guard, cluster.members)
    services = service_roles(cluster.roles)

    def api_of(role: str) -> str:
        return f"/{role}" if services[1:] else ""

    def file_of(nodes: Collection[str]) -> ClusterFile:
        file = cluster.file
        return replace(file, nodes={name: file.nodes[name] for name in nodes})

    site.add_console("", lambda: cluster.file, api_of, writes=True)
    of_api = Authorizer(server.authorize, server.caller, server.origins)
    for role in services:
        link = ServiceConnection(partial(cluster.connect, role.name))
        site.add_api(api_of(role.name), link, of_api, writes=True, details=server.error_details)
        if services[1:]:
            site.add_console(api_of(role.name), partial(file_of, role.nodes), api_of, writes=True)
    async with site.serving(lambda: cluster.file):
        for path in site.apis:
            report(f"the API: {server.url}{path}/")
        report(f"the console: {guard.console_url(server.url)}")
        yield


@asynccontextmanager
async def serve_console(
    server: WebServer, path: str, writes: bool, report: Callable[[str], None]
) -> AsyncIterator[None]:
    """Serve the console of a cluster file, and follow the changes of that file."""
    guard = ConsoleAuthorizer(server.authorize, server.port)
    site = _Site(server, guard, {})
    read = partial(ClusterFile.read, path)

    def connection(role: str) -> connect:
        file = read()
        return connect(role, cluster=file.directory, tls=file.tls)

    def api_of(role: str) -> str:
        if (place := f"/-/api/{role}") not in site.apis:
            site.add_api(
                place, ServiceConnection(partial(connection, role)), guard, writes, details=True
            )
        return place

    async def poll_forever() -> None:
        while True:
            with suppress(BloomishError):  # the page shows the error
                await console.monitor.poll()
            await asyncio.sleep(PAUSE)

    for role in declared_roles(read().nodes):
        api_of(role)
    console = site.add_console("", read, api_of, writes)
    await console.monitor.poll()
    looking = asyncio.create_task(poll_forever())
    try:
        async with site.serving(read):
            report(f"the console: {guard.console_url(server.url)}")
            yield
    finally:
        looking.cancel()
