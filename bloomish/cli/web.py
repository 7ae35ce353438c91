"""What the commands that serve the console share.  This file needs no extra."""

from __future__ import annotations

import asyncio
import signal
from typing import TYPE_CHECKING, Any

from bloomish.runtime.web.api.entry import require

if TYPE_CHECKING:
    from bloomish.runtime.web.api.server import WebServer

CONSOLE = "127.0.0.1:8080"
"""Where `--web` listens by default."""


def web_server(option: str, address: str, *options: str | None, **more: Any) -> WebServer:
    """Return the server that an option asks for, or raise BloomishError."""
    require("starlette", "uvicorn")
    from bloomish.runtime.web.api.server import WebServer

    return WebServer(option, address, *options, **more)


async def until_signalled() -> int:
    """Wait for Ctrl-C or SIGTERM, and return the exit status for it."""
    signals = asyncio.Queue[int]()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, signals.put_nowait, number)
    return 128 + await signals.get()
