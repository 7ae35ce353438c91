"""Lets the engine encrypt the connections of a node, so that the native loop needs no Python.

The engine's library, rustls, refuses some certificates that the `ssl` module accepts, such as those
of version 1.  Users have such certificates, so both libraries are supported, and each side of a
connection picks one:

- The side that dials sends an `OFFER` in its first message, if rustls accepts that side's
  certificate.  A node then dials with rustls, and with `ssl` if that handshake has failed.
- A node that listens uses rustls if it sees the offer, and if rustls accepts the node's
  certificate.

Both libraries require a valid certificate that the authority has signed.  So a false offer lets no
stranger in.  A client always uses `ssl`, because its work needs Python anyway.
"""

from __future__ import annotations

import ssl
import time
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.network.tls import Credentials

if TYPE_CHECKING:
    from bloomish import _engine

OFFER = "bloomish-rustls"
"""The name of a protocol in ALPN.  A side that does not know it ignores it."""


class NativeContext(ssl.SSLContext):
    """Gives asyncio a `NativeSession` where it asks for an `ssl.SSLObject`."""

    settings: _engine.TlsSettings
    roots: list[bytes]
    expires: float
    """When the first root certificate expires. rustls does not check that."""

    @classmethod
    def create_if_supported(cls, usual: ssl.SSLContext, credentials: Credentials) -> Self | None:
        """Return a context for rustls, or None if rustls cannot use these certificates."""
        if not is_engine_built():
            return None
        from bloomish._engine import TlsSettings
        from bloomish.runtime.network.certificate_chains import (
            verified_dns_names,  # takes long to import
        )

        context = cls(ssl.PROTOCOL_TLS_CLIENT)
        roots = dict(_valid_roots(usual))
        context.roots = [*roots]
        try:
            chain, key = (
                Path(file).read_bytes() for file in (credentials.certificate, credentials.key)
            )
            context.settings = TlsSettings(context.roots, chain, key, OFFER)
            verified_dns_names(context.settings.chain, context.roots, is_client=True)
        except OSError, ValueError:
            return None
        context.expires = min(roots.values())
        return context

    def wrap_bio(
        self,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
        server_side: bool = False,
        server_hostname: object = None,
        session: object = None,
    ) -> Any:
        """Begin a connection."""
        return NativeSession(self, server_side, incoming, outgoing)


class TlsContexts:
    """The settings of both libraries, for one version of the files of a node or client."""

    def __init__(self, credentials: Credentials) -> None:
        self._server = credentials.server()
        self._client = credentials.client()
        self._native = NativeContext.create_if_supported(self._client, credentials)
        if self._native is not None:
            self._client.set_alpn_protocols([OFFER])

    def server_context(self, first_message: bytes) -> ssl.SSLContext:
        """Return the settings for a connection that begins with these bytes."""
        return (
            self._prefer_native(self._server) if OFFER.encode() in first_message else self._server
        )

    def client_context(self, native: bool) -> ssl.SSLContext:
        """Return the settings for an outgoing connection.  With `native`, prefer rustls."""
        return self._prefer_native(self._client) if native else self._client

    def _prefer_native(self, usual: ssl.SSLContext) -> ssl.SSLContext:
        native = self._native
        return native if native is not None and time.time() < native.expires else usual


def load_tls_contexts(credentials: Credentials) -> TlsContexts:
    """Return the settings for the files as they are now.  Raise OSError if they cannot be used."""
    files = credentials.authority, credentials.certificate, credentials.key
    return _cached_contexts(credentials, hash(tuple(Path(file).read_bytes() for file in files)))


@lru_cache(64)
def _cached_contexts(credentials: Credentials, version: int) -> TlsContexts:
    return TlsContexts(credentials)


def _valid_roots(usual: ssl.SSLContext) -> Iterator[tuple[bytes, float]]:
    """Yield each root that `ssl` trusts now, with the time at which it expires."""
    described: list[Any] = usual.get_ca_certs()
    for root, fields in zip(usual.get_ca_certs(binary_form=True), described, strict=True):
        begins, ends = (
            ssl.cert_time_to_seconds(fields[field_name]) for field_name in ("notBefore", "notAfter")
        )
        if fields["subject"] == fields["issuer"] and begins <= time.time() < ends:
            yield root, ends


class NativeSession:
    """The part of `ssl.SSLObject` that an event loop needs.  That class documents the methods."""

    def __init__(
        self,
        context: NativeContext,
        server_side: bool,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
    ) -> None:
        self.engine = context.settings.session(server_side)
        self._roots = context.roots
        self._server_side = server_side
        self._incoming = incoming
        self._outgoing = outgoing
        self._names: list[str] = []
        self._plain = ssl.MemoryBIO()
        self._has_ended = False

    @property
    def is_quiet(self) -> bool:
        """Whether Python has read all bytes that have arrived, and the connection is still open."""
        return not (self._incoming.pending or self._plain.pending or self._has_ended)

    def _decrypt(self) -> None:
        try:
            plain, has_ended = self.engine.decrypt(self._incoming.read())
        except ValueError as fault:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, str(fault)) from None
        finally:
            self.write(b"")  # the next step of a handshake, or an alert
        self._plain.write(plain)
        self._has_ended |= has_ended

    def do_handshake(self) -> None:
        """Go on with the handshake."""
        from bloomish.runtime.network.certificate_chains import verified_dns_names

        self._decrypt()
        if (chain := self.engine.chain()) is None:
            raise ssl.SSLWantReadError
        try:
            self._names = verified_dns_names(chain, self._roots, is_client=self._server_side)
        except ValueError as fault:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, str(fault)) from None

    def read(self, size: int, buffer: memoryview | None = None) -> bytes | int:
        """Return decrypted bytes, or put them into `buffer` and return their number."""
        if self._incoming.pending and not self._has_ended:
            self._decrypt()
        if not (self._plain.pending or self._has_ended):
            raise ssl.SSLWantReadError
        plain = self._plain.read(size)
        if buffer is None:
            return plain
        buffer[: len(plain)] = plain
        return len(plain)

    def pending(self) -> int:
        """Return how many bytes are decrypted, and not read."""
        return self._plain.pending

    def write(self, data: bytes | memoryview) -> int:
        """Encrypt all of `data`."""
        self._outgoing.write(self.engine.encrypt(bytes(data)))
        return len(data)

    def unwrap(self) -> None:
        """Announce that this side closes, and continue until the other side has done the same."""
        self.engine.close()
        self._decrypt()
        if not self._has_ended:
            raise ssl.SSLWantReadError

    def getpeercert(self) -> dict[str, Any]:
        """Return the DNS names in the certificate of the other side."""
        return {"subjectAltName": tuple(("DNS", name) for name in self._names)}

    def cipher(self) -> None:
        """Return nothing.  asyncio asks for this, and no node reads it."""

    compression = cipher
