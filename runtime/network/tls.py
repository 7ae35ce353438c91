"""TLS with certificates on both sides, so that nobody can pretend to be another node.

One authority signs all certificates of a cluster.  A node's certificate carries the
node's address (`replica-0`) as a DNS name.  A client's certificate may carry any name.
"""

import shlex
import ssl
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

EXPIRES_SOON = 30
"""Operators are warned this many days before a certificate expires."""
RENEW = "`bloomish certificates DIR --cluster FILE --renew`"


class CredentialsMissing(FileNotFoundError):
    """A certificate or key is missing from the TLS folder."""


@dataclass(frozen=True)
class Credentials:
    """The files of one node or client: the authority's certificate, its certificate, its key."""

    authority: str
    certificate: str
    key: str

    @staticmethod
    def from_folder(folder: str | Path, name: str) -> Credentials:
        """Find `ca.pem`, `NAME.pem` and `NAME.key` in a folder, or raise CredentialsMissing."""
        root = Path(folder)
        files = (root / "ca.pem", root / f"{name}.pem", root / f"{name}.key")
        for file in files:
            if not file.is_file():
                raise CredentialsMissing(
                    f"{file} is missing: the TLS folder must hold ca.pem and, for {name}, "
                    f"{name}.pem and {name}.key\n"
                    f"  help: `bloomish certificates {shlex.quote(str(root))} {name}` creates them"
                )
        return Credentials(*map(str, files))

    def server(self) -> ssl.SSLContext:
        """Return the TLS settings of the side that listens."""
        return self._make_context(ssl.PROTOCOL_TLS_SERVER)

    def client(self) -> ssl.SSLContext:
        """Return the TLS settings of the side that connects."""
        return self._make_context(ssl.PROTOCOL_TLS_CLIENT)

    def days_left(self) -> float | None:
        """Return the days until the certificate or its authority expires; None if unreadable."""
        own, authorities = map(days_until_expiry, (self.certificate, self.authority))
        return min(*own, max(authorities)) if own and authorities else None

    def _make_context(self, protocol: int) -> ssl.SSLContext:
        context = ssl.SSLContext(protocol)
        # Certificates carry node addresses, not host names; `certificate_name_error` compares them.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.load_verify_locations(self.authority)
        context.load_cert_chain(self.certificate, self.key)
        return context


def days_until_expiry(file: str) -> list[float]:
    """Return the days that are left to each certificate in a file; none if it is unreadable."""
    from cryptography import x509  # takes long to import, and a node starts without it

    try:
        certificates = x509.load_pem_x509_certificates(Path(file).read_bytes())
    except OSError, ValueError:
        return []
    return [(one.not_valid_after_utc.timestamp() - time.time()) / 86_400 for one in certificates]


def expiry_warning(days: float | None) -> str:
    """Return a warning if a certificate expires soon, or "".  `RENEW` says how to fix that."""
    if days is None or days > EXPIRES_SOON:
        return ""
    return f"a certificate expires in {days:.0f} days" if days > 0 else "a certificate has expired"


def certificate_name_error(certificate: dict[str, Any] | None, address: str) -> str:
    """Explain why a certificate does not prove an address; return "" if it does."""
    names = {
        value for kind, value in (certificate or {}).get("subjectAltName", ()) if kind == "DNS"
    }
    if address in names:
        return ""
    return f"its certificate is for {', '.join(sorted(names)) or 'nobody'}, not for {address}"
