"""The web server of `bloomish run --api` and `bloomish status --web`."""

from __future__ import annotations

import asyncio
import re
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractContextManager, asynccontextmanager, nullcontext
from pathlib import Path
from typing import Any

import uvicorn
from starlette.types import ASGIApp

from bloomish.ir.errors import BloomishError
from bloomish.runtime.evaluate.garbage_collection import collect_regularly
from bloomish.runtime.network.node_directory import host_port_text
from bloomish.runtime.network.transport import open_listener
from bloomish.runtime.node.reload_environment import keep_across_reloads, value_from_earlier_version
from bloomish.runtime.web.api.authorization import is_loopback, validate_origins
from bloomish.targets.module_loading import import_module, run_file

ADDRESS = re.compile(r"(?:(.*):)?([0-9]{1,5})")
"""`[HOST:]PORT`."""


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
        found = ADDRESS.fullmatch(address)
        if found is None or int(found[2]) > 65535:
            raise BloomishError(f"{option} {address}: this is not PORT or HOST:PORT")
        host = (found[1] or "").strip("[]") or "127.0.0.1"
        if not is_loopback(host) and not (certificate and (authorize or caller)):
            raise BloomishError(
                f"{option} {address}: other machines could call the service and read its tables, "
                "so it needs TLS and a check of the caller",
                fix=f"add `{option}-cert FILE` and `{option}-authorize FILE.py:FUNCTION`, or "
                "listen on 127.0.0.1",
            )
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
        self._listener = _open_listener(
            host, int(value_from_earlier_version("port") or found[2]), option
        )
        self.port = int(keep_across_reloads("port", str(self._listener.getsockname()[1])))
        where = host_port_text((host, self.port))
        self.url = f"{'https' if certificate else 'http'}://{where}"

    @asynccontextmanager
    async def serving(self, app: ASGIApp, end_streams: Callable[[], None]) -> AsyncIterator[None]:
        """Serve an application during a block."""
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
            server = _Uvicorn(config)
            running = asyncio.create_task(server.serve([self._listener]))
            try:
                yield
            finally:
                server.should_exit = True
                while not running.done():
                    end_streams()
                    await asyncio.wait({running}, timeout=0.1)
                running.result()


class _Uvicorn(uvicorn.Server):
    def capture_signals(self) -> AbstractContextManager[None]:  # type: ignore[override]
        """Leave Ctrl-C to the command."""
        return nullcontext()


def _open_listener(host: str, port: int, option: str = "--api") -> socket.socket:
    try:
        listener = open_listener(host, port)
        # Connections inherit this option.  Without it, the body of a response waits 40 ms behind
        # its head.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return listener
    except (OSError, ValueError) as fault:
        raise BloomishError(
            f"{option} cannot listen on {host_port_text((host, port))}: {fault}",
            fix=f"`{option} PORT` chooses another port, and `{option} 0` a free one",
        ) from None


def _check_certificate(option: str, certificate: str | None, key: str | None) -> None:
    if certificate is None:
        if key is not None:
            raise BloomishError(
                f"{option}-cert-key is the key of a certificate; add `{option}-cert FILE`"
            )
        return
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificate, key, password="")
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
