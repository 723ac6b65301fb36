"""Makes an authority, and certificates for nodes and users.

Keys are ECDSA P-256 in PKCS #8, which every client reads. The extensions are those that strict
verifiers require by RFC 5280.
"""

from __future__ import annotations

import ipaddress
import re
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from logd_wire.errors import ConfigError

LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")
#: Validity starts so much earlier, for machines whose clocks are behind.
_CLOCK_SKEW: Final = timedelta(hours=1)
_COMMON_NAME_BYTES_MAX: Final = 64
_DNS_NAME: Final = re.compile(r"(\*\.)?\w[\w-]{0,62}(\.\w[\w-]{0,62})*", re.ASCII)

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True, slots=True)
class Issued:
    """A certificate with its key."""

    certificate: x509.Certificate
    key: Key

    @property
    def certificate_pem(self) -> bytes:
        return self.certificate.public_bytes(serialization.Encoding.PEM)

    @property
    def key_pem(self) -> bytes:
        return self.key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )


def new_authority(*, days: int, name: str = "") -> Issued:
    """A self-signed authority. Its default name is unique, so two can share a trust file."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = _subject(name or f"logd CA {secrets.token_hex(4)}")
    now = datetime.now(UTC)
    draft = _draft(subject, key, now, now + timedelta(days), is_authority=True)
    return Issued(draft.issuer_name(subject).sign(key, hashes.SHA256()), key)


def issue(
    authority: Issued,
    name: str,
    *,
    days: int,
    hosts: Sequence[str] = (),
    start: datetime | None = None,
) -> Issued:
    """A node's certificate for `hosts`, or without hosts a user's, which can never be a node's.

    It ends with its authority at the latest. Raises ConfigError for an invalid name.
    """
    key, signer = ec.generate_private_key(ec.SECP256R1()), authority.certificate
    start = start or datetime.now(UTC)
    end = min(start + timedelta(days), signer.not_valid_after_utc)
    names = list(dict.fromkeys(map(_general_name, hosts)))
    subject = _subject(name[:_COMMON_NAME_BYTES_MAX] if hosts else name)
    draft = _draft(subject, key, start, end, is_authority=False).issuer_name(signer.subject)
    purposes = [ExtendedKeyUsageOID.CLIENT_AUTH]
    if hosts:
        purposes.append(ExtendedKeyUsageOID.SERVER_AUTH)
        draft = draft.add_extension(x509.SubjectAlternativeName(names), critical=False)
    draft = draft.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
    draft = draft.add_extension(_identifier(authority), critical=False)
    return Issued(draft.sign(authority.key, hashes.SHA256()), key)


def hosts_of(certificate: x509.Certificate) -> list[str]:
    """The DNS names and IP addresses of a certificate."""
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return [str(name.value) for name in names if isinstance(name, x509.DNSName | x509.IPAddress)]


def _draft(
    subject: x509.Name, key: Key, start: datetime, end: datetime, *, is_authority: bool
) -> x509.CertificateBuilder:
    usage = x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    constraints = x509.BasicConstraints(ca=is_authority, path_length=0 if is_authority else None)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(start - _CLOCK_SKEW)
        .not_valid_after(end)
        .add_extension(constraints, critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _identifier(authority: Issued) -> x509.AuthorityKeyIdentifier:
    for extension in authority.certificate.extensions:
        if isinstance(extension.value, x509.SubjectKeyIdentifier):
            return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(extension.value)
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key())


def _subject(name: str) -> x509.Name:
    if not (name.isprintable() and 0 < len(name.encode()) <= _COMMON_NAME_BYTES_MAX):
        raise ConfigError(
            f"{name[:80]!r} cannot be the name in a certificate",
            hint=f"write 1 to {_COMMON_NAME_BYTES_MAX} bytes of printable text",
        )
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host.strip("[]")))
    except ValueError:
        if len(host) > 253 or not _DNS_NAME.fullmatch(host):
            raise ConfigError(
                f"{host[:80]!r} is not a host",
                hint="write a DNS name or an IP address, without a port",
            ) from None
        return x509.DNSName(host.lower())
