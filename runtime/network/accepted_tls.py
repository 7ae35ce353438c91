"""Chooses the TLS settings for each connection that a node accepts."""

from __future__ import annotations

import os
import ssl
from collections.abc import Callable

from bloomish.runtime.network.native_tls import NativeContext
from bloomish.runtime.network.tls import Credentials


class AcceptedTls:
    """The TLS settings of the side that listens.  They follow changes of the files."""

    def __init__(self, credentials: Credentials, warn: Callable[[str, str], None]) -> None:
        self._credentials = credentials
        self._warn = warn
        self._read(self._times())

    def context_for(self, first_message: bytes) -> ssl.SSLContext:
        """Return the settings for a connection.  If new files cannot be used, keep the old ones."""
        try:
            if (changed := self._times()) != self._changed:
                self._read(changed)
        except OSError as fault:
            self._warn("certificate", f"keeps its old certificate; the new one fails: {fault}")
        native = self._native
        return native if native is not None and native.serves(first_message) else self._usual

    def _read(self, changed: list[int]) -> None:
        self._usual = self._credentials.server()
        self._native = NativeContext.beside(self._usual, self._credentials)
        self._changed = changed

    def _times(self) -> list[int]:
        files = self._credentials
        return [os.stat(one).st_mtime_ns for one in (files.authority, files.certificate, files.key)]
