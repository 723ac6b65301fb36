"""The tokens of one visitor who has used single sign-on, and their refresh."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from logd_client._oauth.endpoint import token_in_answer
from logd_client._oauth.token import Token, token_of
from logd_wire.errors import AuthenticationError, ConfigError, NetworkError

from logd.model.jwts import parse_jwt

_WAIT_S: Final = 16
#: Below the share of a token's lifetime after which clients ask for the next.
_FRESH_SHARE: Final = 1 / 3


class InvalidGrantError(AuthenticationError):
    """The only refusal which says that a refresh token is of no more use (RFC 6749, 5.2)."""


class Grant:
    """It is the `oauth_token` of all clients of its session."""

    def __init__(
        self, answer: Mapping[str, Any], refresh: Callable[[str], Awaitable[Mapping[str, Any]]]
    ) -> None:
        self._refresh = refresh
        self._loop = asyncio.get_running_loop()
        # An issuer may accept each refresh token only once.
        self._refreshing = asyncio.Lock()
        self._refresh_token = ""
        self._token = Token("", -math.inf)
        self._keep(answer)

    def __call__(self) -> str:
        """The token for the nodes. Clients call this in a thread."""
        return asyncio.run_coroutine_threadsafe(self._current(), self._loop).result(_WAIT_S)

    def outdate(self) -> None:
        """Refresh at the next call, because a node has refused the token before its time."""
        self._due_s = -math.inf

    def _keep(self, answer: Mapping[str, Any]) -> None:
        now_s = time.time()
        self._refresh_token = answer.get("refresh_token") or self._refresh_token
        # No node can read an opaque token, such as Google's, so the ID token stands in. A refresh
        # need not bring a new one (OpenID Connect Core, 12.2).
        if parse_jwt(str(answer["access_token"]).encode(errors="replace")):
            self._token = token_in_answer(answer, now_s)
        elif answer.get("id_token"):
            self._token = token_of(answer["id_token"], "the issuer's ID token")
        self._due_s = now_s + (self._token.expires_s - now_s) * _FRESH_SHARE

    async def _current(self) -> str:
        async with self._refreshing:
            try:
                if self._refresh_token and time.time() >= self._due_s:
                    self._keep(await self._refresh(self._refresh_token))
            except InvalidGrantError:
                self._refresh_token = ""
            except (AuthenticationError, ConfigError, NetworkError):
                if self._due_s == -math.inf or time.time() >= self._token.expires_s:
                    raise
            if time.time() >= self._token.expires_s:
                raise AuthenticationError("the session at the identity provider has ended")
            return self._token.text
