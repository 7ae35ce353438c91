"""Checks the constraints on a certificate chain that the `ssl` module checks and rustls ignores.

These are the key usages, and a root's purposes and path length.  The path length matters most,
because a certificate from `openssl req -x509` may sign other certificates, and only the root's path
length forbids that.
"""

from collections.abc import Sequence

from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

UNREADABLE = (
    ValueError,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)


def verified_dns_names(
    chain: Sequence[bytes], roots: Sequence[bytes], is_client: bool
) -> list[str]:
    """Return the DNS names of a chain that rustls has accepted.

    Raise ValueError if a certificate is used in a way that the chain's constraints forbid.
    """
    try:
        own, *others = map(x509.load_der_x509_certificate, chain)
        trusted = [*map(x509.load_der_x509_certificate, roots)]
        _check_key_usage(own, is_client, signs=False)
        signers = _possible_issuers(own, [*others, *trusted])
        between = [
            certificate for certificate in signers if certificate.subject != certificate.issuer
        ]
        for signer in signers:
            _check_key_usage(signer, is_client, signs=True)
            limit = _find_extension(signer, x509.BasicConstraints)
            most = limit.path_length if limit and signer in trusted else None
            if most is not None and len(between) > most:
                raise ValueError(f"its root allows only {most} certificates between them")
        names = _find_extension(own, x509.SubjectAlternativeName)
    except UNREADABLE as fault:
        raise ValueError(f"invalid peer certificate: {fault}") from None
    return [] if names is None else names.get_values_for_type(x509.DNSName)


def _possible_issuers(
    own: x509.Certificate, known: list[x509.Certificate]
) -> list[x509.Certificate]:
    """Return all certificates that may lie between `own` and a root.

    rustls does not say which path it took, so all paths count.
    """
    found = [own]
    for signed in found:
        found += {certificate for certificate in known if certificate.subject == signed.issuer} - {
            *found
        }
    return found[1:]


def _check_key_usage(certificate: x509.Certificate, is_client: bool, signs: bool) -> None:
    name = certificate.subject.rfc4514_string()
    known = ExtendedKeyUsageOID
    purposes = _find_extension(certificate, x509.ExtendedKeyUsage)
    if purposes and (known.CLIENT_AUTH if is_client else known.SERVER_AUTH) not in purposes:
        raise ValueError(f"{name} is not for a {'client' if is_client else 'server'}")
    if (usage := _find_extension(certificate, x509.KeyUsage)) is None:
        return
    proves = usage.digital_signature or usage.key_agreement
    if not (usage.key_cert_sign if signs else proves or (usage.key_encipherment and not is_client)):
        raise ValueError(f"the key of {name} is not for {'certificates' if signs else 'TLS'}")


def _find_extension[Extension: x509.ExtensionType](
    certificate: x509.Certificate, kind: type[Extension]
) -> Extension | None:
    return next(
        (
            extension.value
            for extension in certificate.extensions
            if isinstance(extension.value, kind)
        ),
        None,
    )
