"""Lets `bloomish status` warn of the certificate of a web server, which is only a client.

While its certificate is about to expire, a web server tells all nodes again and again.  Their
statuses pass that on.  So the warning ends by itself after a renewal, or when the server stops.
"""

import time

from bloomish.runtime.network.connection_context import ClientConnection
from bloomish.runtime.node.clients.incremental_reads import RequestError
from bloomish.runtime.node.clients.reply_packing import send_reply

REPEAT = 10.0
"""Seconds between two notices of a web server.  A node keeps a notice three times as long."""
RENEW = "renew this file; the web server needs no restart"


class WebCertificates:
    """The notices that one node has got from web servers."""

    def __init__(self) -> None:
        self._notices: dict[str, tuple[float, float]] = {}

    def take(self, client: ClientConnection, request: int, file: str, days: float) -> None:
        """Answer the request of a web server."""
        if not (isinstance(file, str) and isinstance(days, float)):
            raise RequestError("a notice names a certificate, and the days that are left to it")
        self._forget_old()
        self._notices[file] = days, time.monotonic()
        send_reply(client, request, None)

    def status(self) -> dict[str, float]:
        """Return the days that are left to each certificate."""
        self._forget_old()
        return {file: days for file, (days, _) in self._notices.items()}

    def _forget_old(self) -> None:
        oldest = time.monotonic() - 3 * REPEAT
        self._notices = {file: one for file, one in self._notices.items() if one[1] > oldest}
