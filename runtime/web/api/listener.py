"""The socket on which a web server listens."""

import re
import socket

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.node_directory import HostPort, host_port_text
from bloomish.runtime.network.transport import open_listener
from bloomish.runtime.web.api.authorization import is_loopback

ADDRESS = re.compile(r"(?:(.*):)?([0-9]{1,5})")
"""`[HOST:]PORT`."""


def parse_web_address(option: str, address: str, is_protected: bool) -> HostPort:
    """Return the address that a command line option gives, or raise BloomishError.

    Only a server that `is_protected`, by TLS and a check of the caller, may leave loopback.
    """
    found = ADDRESS.fullmatch(address)
    if found is None or int(found[2]) > 65535:
        raise BloomishError(f"{option} {address}: this is not PORT or HOST:PORT")
    host = (found[1] or "").strip("[]") or "127.0.0.1"
    if not is_loopback(host) and not is_protected:
        raise BloomishError(
            f"{option} {address}: other machines could call the service and read its tables, "
            "so it needs TLS and a check of the caller",
            fix=f"add `{option}-cert FILE` and `{option}-authorize FILE.py:FUNCTION`, or "
            "listen on 127.0.0.1",
        )
    return host, int(found[2])


def open_web_listener(host: str, port: int, option: str = "--api") -> socket.socket:
    """Return a listening socket, or raise BloomishError."""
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
