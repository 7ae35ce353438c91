"""Encrypts and decrypts for a TLS connection of asyncio, while the native loop has its socket."""

import ssl
from typing import Any

from bloomish.runtime.network.native_tls import NativeSession

RECORD = 1 << 14
"""The most bytes that one record holds."""


class TlsRecords:
    """The TLS records of one connection.  `protocol` is asyncio's private TLS protocol object."""

    def __init__(self, protocol: Any) -> None:
        self._tls: Any = protocol._sslobj
        self.engine = self._tls.engine if isinstance(self._tls, NativeSession) else None
        """The engine's TLS session, if the engine encrypts this connection.

        The native loop then uses it instead of the methods below.
        """
        self._incoming: ssl.MemoryBIO = protocol._incoming
        self._outgoing: ssl.MemoryBIO = protocol._outgoing

    @property
    def is_quiet(self) -> bool:
        """Whether the native loop may take over reading from the socket."""
        return self.engine is None or bool(self._tls.is_quiet)

    def decrypt(self, data: bytes) -> tuple[bytes, bool]:
        """Return the content of all complete records, and whether the connection has ended."""
        self._incoming.write(data)
        parts = []
        try:
            while self._incoming.pending or self._tls.pending():
                parts.append(self._tls.read(RECORD))
                if not parts[-1]:
                    return b"".join(parts), True
        except ssl.SSLError as fault:
            return b"".join(parts), not isinstance(fault, ssl.SSLWantReadError)
        return b"".join(parts), False

    def encrypt(self, data: bytes) -> bytes:
        """Return the records of some data; nothing if the connection has failed."""
        try:
            done = self._tls.write(data)
            while done < len(data):
                done += self._tls.write(memoryview(data)[done:])
        except ssl.SSLError:
            return b""
        return self._outgoing.read()
