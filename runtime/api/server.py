"""The web server of `bloomish run --api`."""

from __future__ import annotations

import asyncio
import re
import socket
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, AsyncExitStack, asynccontextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import Any

import uvicorn
from starlette.routing import Mount, Router

from bloomish.ir.errors import BloomishError
from bloomish.runtime.api.app import Api
from bloomish.runtime.api.guard import is_loopback
from bloomish.runtime.api.link import Link, service_roles
from bloomish.runtime.api.page import Page
from bloomish.runtime.cluster.cluster import RunningCluster
from bloomish.runtime.network.directory import host_port_text
from bloomish.runtime.network.transport import open_listener
from bloomish.targets.modules import import_module, run_file
from bloomish.targets.roles import Roles

ADDRESS = re.compile(r"(?:(.*):)?([0-9]{1,5})")
"""`[HOST:]PORT`."""


class WebServer:
    """Serves the services of a cluster.  Mistakes are refused before any node starts."""

    def __init__(
        self,
        declared: Roles,
        address: str,
        certificate: str | None,
        key: str | None,
        authorize: str | None,
        caller: str | None = None,
    ) -> None:
        self._roles = service_roles(declared)
        found = ADDRESS.fullmatch(address)
        if found is None or int(found[2]) > 65535:
            raise BloomishError(f"--api {address}: this is not PORT or HOST:PORT")
        self._host = (found[1] or "").strip("[]") or "127.0.0.1"
        if not is_loopback(self._host) and not (certificate and authorize):
            raise BloomishError(
                f"--api {address}: other machines could call the service and read its tables, so "
                "it needs TLS and a check of the caller\n"
                "  help: add `--api-cert FILE` and `--api-authorize FILE.py:FUNCTION`, or listen "
                "on 127.0.0.1"
            )
        _check_certificate(certificate, key)
        self._certificate, self._key = certificate, key
        self._authorize = None if authorize is None else _function("--api-authorize", authorize)
        self._caller = None if caller is None else _function("--api-caller", caller)
        self._listener = _listen(self._host, int(found[2]))

    @asynccontextmanager
    async def serving(
        self, cluster: RunningCluster, report: Callable[[str], None]
    ) -> AsyncIterator[None]:
        """Serve during a block.  Each of several services is below the name of its role."""
        async with AsyncExitStack() as stack:
            stack.enter_context(self._listener)
            apis: dict[str, Api] = {}
            for role in self._roles:
                link = Link(partial(cluster.connect, role.name))
                api = Api(link, self._authorize, page=Page(cluster, role), caller=self._caller)
                await stack.enter_async_context(api.lifespan())
                apis[f"/{role.name}" if self._roles[1:] else ""] = api
            config = uvicorn.Config(
                Router([Mount(path, api) for path, api in apis.items()]),
                lifespan="off",
                ws="none",
                log_config=None,
                access_log=False,
                server_header=False,
                timeout_graceful_shutdown=5,
                ssl_certfile=self._certificate,
                ssl_keyfile=self._key,
            )
            server = _Uvicorn(config)
            running = asyncio.create_task(server.serve([self._listener]))
            where = host_port_text((self._host, self._listener.getsockname()[1]))
            for path in apis:
                report(f"the API and its page: http{'s' * config.is_ssl}://{where}{path}/")
            try:
                yield
            finally:
                server.should_exit = True
                while not running.done():
                    for api in apis.values():
                        api.end_streams()
                    await asyncio.wait({running}, timeout=0.1)
                running.result()


class _Uvicorn(uvicorn.Server):
    def capture_signals(self) -> AbstractContextManager[None]:  # type: ignore[override]
        """Leave Ctrl-C to the command."""
        return nullcontext()


def _listen(host: str, port: int) -> socket.socket:
    try:
        listener = open_listener(host, port)
        # Connections inherit this.  Without it, the body of a response waits 40 ms behind its head.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return listener
    except (OSError, ValueError) as fault:
        raise BloomishError(
            f"--api cannot listen on {host_port_text((host, port))}: {fault}\n"
            "  help: `--api PORT` chooses another port, and `--api 0` a free one"
        ) from None


def _check_certificate(certificate: str | None, key: str | None) -> None:
    if certificate is None:
        if key is not None:
            raise BloomishError("--api-cert-key is the key of a certificate; add `--api-cert FILE`")
        return
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key, password="")
    except OSError as fault:
        raise BloomishError(
            f"--api-cert {certificate}: the certificate or its key cannot be used: {fault}\n"
            "  help: name a PEM file. If it lacks the key, add `--api-cert-key FILE`; the key "
            "must have no password"
        ) from None


def _function(option: str, text: str) -> Any:
    """Return the function that `path/to/file.py:name` or `package.module:name` stands for."""
    where, _, name = text.rpartition(":")
    found: Any = None
    if where.endswith(".py") and Path(where).is_file():
        found = getattr(run_file(Path(where)), name, None)
    elif where and not where.endswith(".py"):
        found = getattr(import_module(where), name, None)
    if not callable(found):
        raise BloomishError(
            f"{option} {text}: there is no such function\n"
            "  help: write path/to/file.py:function or package.module:function"
        )
    return found
