"""Makes an authority for one cluster, and the certificates that it signs.

`tls.py` describes the files.  The authority's key, `ca.key`, is in the same folder.  Keep it
secret: with this key, anybody can pretend to be any node.
"""

import datetime
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from bloomish.ir.errors import BloomishError
from bloomish.output_files import NewFile, make_folder, replace_files

AUTHORITY = "ca"
YEARS = 10
"""For how many years certificates are valid.  An expired certificate would stop the connections of
its node."""


def add_certificates(folder: Path, names: Iterable[str]) -> list[str]:
    """Create the authority and any missing certificates for `names`.  Return the new ones."""
    wanted = list(dict.fromkeys(names))
    missing = [name for name in wanted if not _has_certificate(folder, name)]
    if not missing:
        return []
    has_authority = _file_path(folder, AUTHORITY, "pem").exists() or _has_certificate(
        folder, AUTHORITY
    )
    if missing == wanted and not has_authority:
        make_folder(folder)
        authority = _Authority.create()
        own_pair = _key_and_certificate_files(
            folder, AUTHORITY, authority.key, authority.certificate
        )
        replace_files([*own_pair, *_new_pairs(folder, authority, missing)])
        return [AUTHORITY, *missing]
    replace_files(_new_pairs(folder, _Authority.read(folder), missing))
    return missing


def renew_certificates(folder: Path, names: Iterable[str]) -> list[str]:
    """Sign the certificates of the authority and of these names anew; return the renewed ones.

    The keys stay.  So old and new certificates accept each other, and one file changes at a time.
    """
    authority = _Authority.create(_Authority.read(folder))
    renewed = {AUTHORITY: authority.certificate}
    for name in names:
        if _has_certificate(folder, name):
            key = serialization.load_pem_private_key(
                _file_path(folder, name, "key").read_bytes(), None
            )
            if not isinstance(key, ec.EllipticCurvePrivateKey):
                raise BloomishError(f"another tool has made the key of {name}, and must renew it")
            renewed[name] = authority.sign(key, name)
    replace_files(
        NewFile(
            _file_path(folder, name, "pem"), certificate.public_bytes(serialization.Encoding.PEM)
        )
        for name, certificate in renewed.items()
    )
    return list(renewed)


@dataclass(frozen=True)
class _Authority:
    """Signs certificates."""

    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate

    @staticmethod
    def create(old: _Authority | None = None) -> _Authority:
        key = old.key if old else ec.generate_private_key(ec.SECP256R1())
        name = old.certificate.subject if old else _x509_name("bloomish development authority")
        may_sign = x509.BasicConstraints(ca=True, path_length=0)
        only_certificates = x509.KeyUsage(
            digital_signature=False,
            content_commitment=False,
            key_encipherment=False,
            data_encipherment=False,
            key_agreement=False,
            key_cert_sign=True,
            crl_sign=True,
            encipher_only=False,
            decipher_only=False,
        )
        builder = (
            _certificate_builder(name, name, key)
            .add_extension(may_sign, critical=True)
            .add_extension(only_certificates, critical=True)
        )
        return _Authority(key, builder.sign(key, hashes.SHA256()))

    @staticmethod
    def read(folder: Path) -> _Authority:
        try:
            private = _file_path(folder, AUTHORITY, "key").read_bytes()
            certificate = _file_path(folder, AUTHORITY, "pem").read_bytes()
        except FileNotFoundError as fault:
            raise BloomishError(
                f"{fault.filename} is missing: the other certificates here need its signature",
                fix="put it back, or make all certificates anew in another folder",
            ) from fault
        key = serialization.load_pem_private_key(private, None)
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            raise BloomishError(f"{folder} has an authority that another tool has made")
        return _Authority(key, x509.load_pem_x509_certificate(certificate))

    def sign(self, key: ec.EllipticCurvePrivateKey, name: str) -> x509.Certificate:
        """Return a certificate which says that the owner of `key` is the node `name`."""
        names = x509.SubjectAlternativeName([x509.DNSName(name)])
        signer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key())
        return (
            _certificate_builder(_x509_name(name), self.certificate.subject, key)
            .add_extension(names, critical=False)
            .add_extension(signer, critical=False)
            .sign(self.key, hashes.SHA256())
        )


def _new_pairs(folder: Path, authority: _Authority, names: list[str]) -> Iterator[NewFile]:
    for name in names:
        key = ec.generate_private_key(ec.SECP256R1())
        try:
            certificate = authority.sign(key, name)
        except ValueError as fault:  # such as a name with an umlaut
            raise BloomishError(f"no certificate can name {name!r}: {fault}") from fault
        yield from _key_and_certificate_files(folder, name, key, certificate)


def _file_path(folder: Path, name: str, kind: str) -> Path:
    return folder / f"{name}.{kind}"


def _has_certificate(folder: Path, name: str) -> bool:
    """Tell whether a certificate and its key exist.  Raise BloomishError if only one does."""
    certificate = _file_path(folder, name, "pem")
    key = _file_path(folder, name, "key")
    if certificate.exists() == key.exists():
        return key.exists()
    there, gone = (certificate, key) if certificate.exists() else (key, certificate)
    raise BloomishError(
        f"{there} exists, and {gone} does not",
        fix=f"put {gone.name} back. Or remove {there.name}, and a new pair is created",
    )


def _key_and_certificate_files(
    folder: Path, name: str, key: ec.EllipticCurvePrivateKey, certificate: x509.Certificate
) -> list[NewFile]:
    """Return the file of a key, which only its owner can read, and that of its certificate."""
    pem = serialization.Encoding.PEM
    private = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return [
        NewFile(_file_path(folder, name, "key"), private, 0o600),
        NewFile(_file_path(folder, name, "pem"), certificate.public_bytes(pem), 0o644),
    ]


def _x509_name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _certificate_builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePrivateKey
) -> x509.CertificateBuilder:
    now = datetime.datetime.now(datetime.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(hours=1))  # clocks differ
        .not_valid_after(now + datetime.timedelta(days=365 * YEARS))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
