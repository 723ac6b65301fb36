"""What an issuer publishes for single sign-on: its endpoints and its keys."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

import httpx2
from logd_wire.errors import ConfigError, NetworkError
from logd_wire.issuer_urls import check_url

from logd.model.jwts import SigningKey, signing_keys

#: Short, because only the browser would see that the page for signing in has moved.
_FRESH_S: Final = 10
#: With a copy at hand, a document must not use up the time that a client waits for its token.
_PATIENCE_S: Final = 2
_URLS: Final = ("authorization_endpoint", "token_endpoint", "jwks_uri")


class Discovery(NamedTuple):
    """What the console needs of a discovery document."""

    issuer: str
    #: Whether each callback has the parameter `iss` (RFC 9207).
    names_itself: bool
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str


class IssuerDocuments:
    """In an outage the last copy serves. Without one, calls raise NetworkError."""

    def __init__(self, issuer: str, http_options: Mapping[str, Any]) -> None:
        self._issuer = issuer.rstrip("/")
        self._http_options = http_options
        self._discovery: Discovery | None = None
        self._asked_s = -math.inf
        self._keys: Sequence[SigningKey] = ()

    async def discovery(self, *, anew: bool = False) -> Discovery:
        """Raises ConfigError for a document of another issuer, or with an unsafe URL."""
        if self._discovery is None or anew or time.monotonic() - self._asked_s >= _FRESH_S:
            url = f"{self._issuer}/.well-known/openid-configuration"
            found = await self._get(url, "issuer", str, has_copy=self._discovery is not None)
            self._discovery = self._checked(found) if found else self._discovery
            self._asked_s = time.monotonic()
        assert self._discovery is not None
        return self._discovery

    def _checked(self, found: dict[str, Any]) -> Discovery:
        if found["issuer"].rstrip("/") != self._issuer:
            raise ConfigError(
                "the identity provider's discovery document names another issuer",
                hint="give the console the `issuer` of that document",
            )
        urls = [str(found.get(name)) for name in _URLS]
        for name, url in zip(_URLS, urls, strict=True):
            check_url(f"the issuer's {name}", url)
        names_itself = found.get("authorization_response_iss_parameter_supported") is True
        return Discovery(found["issuer"], names_itself, *urls)

    async def keys(self, *, anew: bool = False) -> Sequence[SigningKey]:
        """They are fetched for each sign-in. `anew`: so is their address."""
        url = (await self.discovery(anew=anew)).jwks_uri
        if found := await self._get(url, "keys", list, has_copy=bool(self._keys)):
            self._keys = [key for key in signing_keys(found["keys"]) if not key.is_weak]
        return self._keys

    async def _get(self, url: str, member: str, kind: type, *, has_copy: bool) -> dict[str, Any]:
        """The JSON object with this member. It is empty if the copy has to serve."""
        try:
            with outages():
                async with (
                    asyncio.timeout(_PATIENCE_S if has_copy else None),
                    httpx2.AsyncClient(**self._http_options) as client,
                ):
                    found: dict[str, Any] = (await client.get(url)).raise_for_status().json()
                if not isinstance(found[member], kind):
                    raise TypeError(member)
                return found
        except NetworkError:
            if has_copy:
                return {}
            raise


@contextmanager
def outages() -> Iterator[None]:
    """Raise NetworkError for an answer that says nothing about the request, or for none."""
    try:
        yield
    except httpx2.HTTPStatusError as error:
        status = error.response.status_code
        raise NetworkError(f"the identity provider answers with HTTP status {status}") from None
    except (httpx2.HTTPError, TimeoutError) as error:
        cause = error if isinstance(error, httpx2.ConnectError) else type(error).__name__
        raise NetworkError(f"the identity provider does not answer: {cause}") from None
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        raise NetworkError("the identity provider's answer cannot be read") from None
