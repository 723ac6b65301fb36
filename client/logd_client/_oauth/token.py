"""An access token with its expiry, from text, a file or a function. No error quotes one."""

from __future__ import annotations

import base64
import json
import math
import re
from collections.abc import Callable
from typing import Final, NamedTuple

from logd_wire.errors import AuthenticationError, ConfigError, NetworkError
from logd_wire.limits import TOKEN_BYTES_MAX
from logd_wire.text import NotText, read_text, secret_file

from logd_client._user_functions import check_result

#: RFC 6750, 2.1. Nothing that it allows can end a header or a field of SASL.
_SYNTAX: Final = re.compile(r"[\w.~+/-]+=*", re.ASCII)


class Token(NamedTuple):
    """An access token. `expires_s` is a time of the wall clock, and infinite if it is unknown."""

    text: str
    expires_s: float

    def __repr__(self) -> str:
        return "Token(…)"


def token_of(value: object, where: str) -> Token:
    """The token that `where` has given. Raises ConfigError."""
    if not isinstance(value, str):
        raise ConfigError(f"{where} is of type {type(value).__name__}, not text")
    if not (text := value.strip()):
        raise ConfigError(f"{where} is empty")
    if len(text) > TOKEN_BYTES_MAX:
        raise ConfigError(
            f"{where} is longer than {TOKEN_BYTES_MAX} bytes",
            hint="have the issuer put fewer groups into the token",
        )
    if not _SYNTAX.fullmatch(text):
        raise ConfigError(
            f"{where} is not an access token",
            hint="give the token alone, without `Bearer`, quotes or JSON",
        )
    return Token(text, _expiry_of(text))


def _expiry_of(text: str) -> float:
    """The claim only schedules the renewal, so its signature does not matter here."""
    try:
        return float(int(json.loads(base64.urlsafe_b64decode(text.split(".")[1] + "=="))["exp"]))
    except (ValueError, LookupError, TypeError, OverflowError, RecursionError):
        return math.inf


def token_in_file(path: str) -> Token:
    """Raises ConfigError."""
    where = secret_file("token", path)
    try:
        return token_of(read_text(path, 4 * TOKEN_BYTES_MAX), where)
    except OSError as error:
        raise ConfigError(f"cannot read {where}: {error.strerror}") from None
    except NotText as error:
        raise ConfigError(f"cannot read {where}: {error}") from None


def token_of_function(function: Callable[[], str]) -> Token:
    """Raises ConfigError, and the function's own AuthenticationError or NetworkError."""
    try:
        value = function()
    except (AuthenticationError, NetworkError):
        raise
    except Exception as error:
        raise ConfigError(f"the function in oauth_token raised {type(error).__name__}") from error
    check_result("oauth_token", value)
    return token_of(value, "the result of the function in oauth_token")
