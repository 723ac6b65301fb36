"""A client's PEM files. gRPC accepts any bytes and fails later, so `ssl` checks them first."""

from __future__ import annotations

import logging
import ssl
from typing import Final

from logd_wire.errors import ConfigError

from logd_client._transport.security import Certificates

logger = logging.getLogger("logd.client")

_FILE_BYTES_MAX: Final = 16 * 2**20


class TlsFiles:
    """Raises ConfigError for unusable files. A call reads them again."""

    def __init__(
        self,
        ssl_cafile: str | None = None,
        ssl_certfile: str | None = None,
        ssl_keyfile: str | None = None,
    ) -> None:
        if ssl_keyfile and not ssl_certfile:
            raise ConfigError("ssl_keyfile is of use only with ssl_certfile")
        self._ca: str | None = ssl_cafile or ssl.get_default_verify_paths().cafile
        self._paths = (ssl_certfile, ssl_keyfile or ssl_certfile) if ssl_certfile else None
        self._usable = self._checked(self._read())
        self._problem = ""

    def __call__(self) -> Certificates:
        """What the files hold; the last usable content while they are being replaced."""
        try:
            found = self._read()
            if found != self._usable:
                self._usable, self._problem = self._checked(found), ""
        except ConfigError as error:
            if error.message != self._problem:
                self._problem = error.message
                logger.warning("the previous certificates stay in use: %s", error)
        return self._usable

    def _read(self) -> Certificates:
        ca = _pem("ssl_cafile", self._ca, "CERTIFICATE") if self._ca else None
        if self._paths is None:
            return Certificates(ca)
        cert = _pem("ssl_certfile", self._paths[0], "CERTIFICATE")
        key = _pem("ssl_keyfile", self._paths[1], "PRIVATE KEY")
        return Certificates(ca, cert, key, self._paths)

    def _checked(self, found: Certificates) -> Certificates:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            if self._ca:
                context.load_verify_locations(self._ca)
        except OSError:
            raise ConfigError(f"ssl_cafile {self._ca} holds a damaged certificate") from None
        if self._paths is not None:
            cert, key = self._paths

            def refuse_to_ask() -> str:
                raise ConfigError(
                    f"ssl_keyfile {key} is encrypted", hint="decrypt it with `openssl pkey`"
                )

            try:
                context.load_cert_chain(cert, key, refuse_to_ask)
            except OSError:
                raise ConfigError(
                    f"ssl_keyfile {key} is not the key of ssl_certfile {cert}, or one is damaged"
                ) from None
        return found


def _pem(option: str, path: str, label: str) -> bytes:
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_BYTES_MAX)
    except OSError as error:
        raise ConfigError(f"cannot read {option} {path}: {error.strerror}") from None
    if f"{label}-----".encode() not in data:
        raise ConfigError(
            f"{option} {path} holds no {label.lower()} in PEM",
            hint=f"PEM is ASCII text with a line -----BEGIN {label}-----",
        )
    return data.removeprefix(b"\xef\xbb\xbf")
