"""Reads a PEM file into a form that gRPC and `ssl` both accept, or says what is wrong with it."""

from __future__ import annotations

import codecs
import os
import re
import stat
from typing import Final

from logd_wire.errors import ConfigError
from logd_wire.limits import MIB

_FILE_BYTES_MAX: Final = 4 * MIB
_BLOCK: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----")
#: An ASN.1 sequence with a long length, or the start of a bare P-256 key.
_DER: Final = (b"0\x81", b"0\x82", b"0w\x02")


def read_certificates(setting: str, path: str) -> tuple[str, ...]:
    """Each certificate of the file, in order. Raises ConfigError that names `setting`."""
    return _blocks(setting, path, _text(setting, path, "x509"), "CERTIFICATE")


def read_key(setting: str, path: str) -> str:
    """The first private key of the file. Raises ConfigError that names `setting`."""
    text = _text(setting, path, "pkey")
    if "BEGIN ENCRYPTED" in text or "4,ENCRYPTED" in text:
        raise ConfigError(
            f"{setting}: {path} is encrypted",
            hint=f"decrypt it with `openssl pkey -in {path} -out NEW`, and keep that at mode 0600",
        )
    return _blocks(setting, path, text, "PRIVATE KEY")[0]


def is_world_readable(path: str) -> bool:
    try:
        return bool(os.stat(path).st_mode & stat.S_IROTH)
    except OSError:
        return False


def _text(setting: str, path: str, converter: str) -> str:
    try:
        status = os.stat(path)
        if not stat.S_ISREG(status.st_mode) or status.st_size > _FILE_BYTES_MAX:
            raise ConfigError(
                f"{setting}: {path} is not a regular file of at most 4 MiB", hint="name a PEM file"
            )
        with open(path, "rb") as file:
            data = file.read()
    except OSError as error:
        denied = isinstance(error, PermissionError)
        raise ConfigError(
            f"{setting}: cannot read {path}: {error.strerror}",
            hint=f"let user {os.geteuid()} read it" if denied else "`logd tls init` makes one",
        ) from None
    if data.startswith(_DER):
        raise ConfigError(
            f"{setting}: {path} is DER or PKCS #12, not PEM",
            hint=f"convert it with `openssl {converter} -inform der` or `openssl pkcs12 -nodes`",
        )
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return data.decode("utf-16" if is_wide else "utf-8", "replace")


def _blocks(setting: str, path: str, text: str, kind: str) -> tuple[str, ...]:
    found = _BLOCK.findall(text)
    wanted = [(label, body) for label, body in found if label.endswith(kind)]
    if len(wanted) < len(re.findall(f"-----BEGIN [A-Z0-9 ]*{kind}-", text)):
        raise ConfigError(f"{setting}: {path} is truncated or damaged", hint="copy it again")
    if not wanted:
        raise ConfigError(
            f"{setting}: {path} holds no {kind.lower()}",
            hint=f"it holds a {found[0][0].lower()}" if found else "name a PEM file",
        )
    return tuple(
        "\n".join((f"-----BEGIN {label}-----", *body.split(), f"-----END {label}-----\n"))
        for label, body in wanted
    )
