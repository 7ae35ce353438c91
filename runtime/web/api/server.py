"""The web server of `bloomish run --api` and `bloomish status --web`."""

import asyncio
import logging
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractContextManager, asynccontextmanager, nullcontext, suppress
from pathlib import Path
from typing import Any

import uvicorn
from starlette.types import ASGIApp

from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.store_download import request_if_supported
from bloomish.runtime.evaluate.garbage_collection import collect_regularly
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import host_port_text
from bloomish.runtime.network.tls import days_until_expiry, expiry_warning
from bloomish.runtime.node.reload_environment import is_reloading, take_inherited_listener
from bloomish.runtime.node.status.web_certificates import RENEW, REPEAT
from bloomish.runtime.operate.cluster.status_polling import as_operator
from bloomish.runtime.web.api.authorization import validate_origins
from bloomish.runtime.web.api.listener import open_web_listener, parse_web_address
from bloomish.targets.module_loading import import_module, run_file

log = logging.getLogger("bloomish.api")

LAST_REQUESTS = 0.1
"""Before a reload, the connections that were just accepted have so long to send their request."""


class WebServer:
    """A web server at the address that the command line option `option` gives.

    Invalid options are refused before any node starts.
    """

    def __init__(
        self,
        option: str,
        address: str,
        certificate: str | None = None,
        key: str | None = None,
        authorize: str | None = None,
        caller: str | None = None,
        console: str | None = None,
        *,
        origins: Iterable[str] = (),
        error_details: bool = False,
    ) -> None:
        host, port = parse_web_address(option, address, bool(certificate and (authorize or caller)))
        _check_certificate(option, certificate, key)
        self._certificate = certificate
        self._key = key
        self.authorize = (
            None if authorize is None else _load_function(f"{option}-authorize", authorize)
        )
        self.caller = None if caller is None else _load_function(f"{option}-caller", caller)
        self.console = None if console is None else _load_function("--web-authorize", console)
        """The function that admits the users of the console, if it differs from the function for
        the API."""
        self.origins = validate_origins(origins)
        self.error_details = error_details
        self._listener = take_inherited_listener() or open_web_listener(host, port, option)
        self.port: int = self._listener.getsockname()[1]
        where = host_port_text((host, self.port))
        self.url = f"{'https' if certificate else 'http'}://{where}"

    @asynccontextmanager
    async def serving(
        self, app: ASGIApp, end_streams: Callable[[], None], cluster: Callable[[], ClusterFile]
    ) -> AsyncIterator[None]:
        """Serve an application of a cluster during a block."""
        collect_regularly()
        with self._listener:
            config = uvicorn.Config(
                app,
                interface="asgi3",
                lifespan="off",
                ws="none",
                log_config=None,
                access_log=False,
                server_header=False,
                timeout_graceful_shutdown=5,
                ssl_certfile=self._certificate,
                ssl_keyfile=self._key,
            )
            config.load()
            if config.ssl is not None and self._certificate is not None:
                config.ssl.sni_callback = _RenewedCertificate(self._certificate, self._key).apply
            server = _Uvicorn(config)
            running = asyncio.create_task(server.serve([self._listener]))
            warning = asyncio.create_task(self._warn_of_expiry(cluster))
            try:
                yield
            finally:
                warning.cancel()
                if is_reloading():  # further connections wait for the next version
                    asyncio.get_running_loop().remove_reader(self._listener)
                    await asyncio.sleep(LAST_REQUESTS)
                server.should_exit = True
                while not running.done():
                    end_streams()
                    await asyncio.wait({running}, timeout=0.1)
                running.result()

    async def _warn_of_expiry(self, cluster: Callable[[], ClusterFile]) -> None:
        """While the certificate expires soon, tell the nodes, and log a warning each day."""
        logged = ""
        while self._certificate is not None:
            days = min(days_until_expiry(self._certificate), default=None)
            if days is not None and (warning := expiry_warning(days)):
                if warning != logged:
                    log.warning("warning: %s: %s\n  help: %s", self._certificate, warning, RENEW)
                    logged = warning
                file = f"{Path(self._certificate).absolute()} on {socket.gethostname()}"
                with suppress(BloomishError):  # the cluster file may be half-written
                    await _tell_nodes(cluster(), file, days)
            await asyncio.sleep(REPEAT)


async def _tell_nodes(cluster: ClusterFile, certificate: str, days: float) -> None:
    """Give the nodes a notice for `bloomish status`: see `web_certificates.py`."""

    async def tell(name: str) -> None:
        with suppress(RequestFailed, OSError):  # the next notice may reach it
            async with as_operator(
                name, cluster=cluster.directory, tls=cluster.tls, timeout=REPEAT, wait=False
            ) as node:
                await request_if_supported(node, "web_certificate", certificate, days)

    await asyncio.gather(*map(tell, cluster.nodes))


class _Uvicorn(uvicorn.Server):
    def capture_signals(self) -> AbstractContextManager[None]:  # type: ignore[override]
        """Leave Ctrl-C to the command."""
        return nullcontext()


class _RenewedCertificate:
    """Gives each new connection the certificate that the files have now."""

    def __init__(self, certificate: str, key: str | None) -> None:
        self._files = certificate, key or certificate
        self._contents: list[bytes] = []
        self._context: ssl.SSLContext | None = None

    def apply(self, connection: ssl.SSLObject | ssl.SSLSocket, *_: object) -> None:
        """Set the certificate during a handshake.  While the files are unusable, keep the last."""
        try:
            contents = [Path(file).read_bytes() for file in self._files]
            if contents != self._contents:
                self._contents = contents
                self._context = _server_context(*self._files)
        except OSError as fault:
            log.warning("the new certificate cannot be used, so the old one stays: %s", fault)
        if self._context is not None:
            connection.context = self._context


def _server_context(certificate: str, key: str | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key, password="")
    return context


def _check_certificate(option: str, certificate: str | None, key: str | None) -> None:
    if certificate is None:
        if key is not None:
            raise BloomishError(
                f"{option}-cert-key is the key of a certificate; add `{option}-cert FILE`"
            )
        return
    try:
        _server_context(certificate, key)
    except OSError as fault:
        raise BloomishError(
            f"{option}-cert {certificate}: the certificate or its key cannot be used: {fault}",
            fix=f"name a PEM file. If it lacks the key, add `{option}-cert-key FILE`; the key "
            "must have no password",
        ) from None


def _load_function(option: str, text: str) -> Any:
    """Return the function that `path/to/file.py:name` or `package.module:name` stands for."""
    where, _, name = text.rpartition(":")
    found: Any = None
    if where.endswith(".py") and Path(where).is_file():
        found = getattr(run_file(Path(where)), name, None)
    elif where and not where.endswith(".py"):
        found = getattr(import_module(where), name, None)
    if not callable(found):
        raise BloomishError(
            f"{option} {text}: there is no such function",
            fix="write path/to/file.py:function or package.module:function",
        )
    return found
