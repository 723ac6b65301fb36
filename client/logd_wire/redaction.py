"""Keeps a secret that was put in the wrong place out of the message that rejects it."""

from __future__ import annotations

import re
from typing import Final

HIDDEN: Final = "…"
_SECRET_NAME: Final = r"passw(?:or)?d|client[._]secret|access[._]key|jaas[._]config|oauth[._]token"
#: The first group of each stays. A message may have cut the secret short, or quoted it.
_SECRETS: Final = (
    r"""()-----BEGIN [A-Z ]*KEY-----(?:[^'"]*?-----END [A-Z ]*-----|[^'"]*)""",
    r"()\beyJ[\w=-]{10,}\.[\w=.-]*",
    r"(://[^\s:/@]*:)(?!password@)\S+(?=@)",
    r"([?&][\w-]*(?:key|secret|sig|signature|token)=)[^\s'&]+",
    # `-` asks for the password, and hints have the placeholder SECRET in double quotes.
    rf"""((?:{_SECRET_NAME})(?:[:=]|': b?'))(?!\s|$|-(?:[\s`]|$)|"SECRET")"""
    r"(?:[^\n]*?(?='(?:[\s:,)}]|$))|\S+)",
)


def without_secrets(text: str) -> str:
    """`text` without private keys, JWTs, the passwords of URLs, and values of secret settings."""
    for pattern in _SECRETS:
        text = re.sub(pattern, rf"\1{HIDDEN}", text, flags=re.IGNORECASE)
    return text


def without_login(address: str) -> str:
    """An address or a URL, without what precedes its host."""
    return without_secrets(re.sub(r"(?s)^(\w+://)?.*@", rf"\1{HIDDEN}@", address))
