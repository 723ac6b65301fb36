"""Single sign-on by the authorization code flow with PKCE. Only this module imports Authlib."""

from __future__ import annotations

import hmac
import os
import re
import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import httpx2
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.httpx_client import AsyncOAuth2Client
from authlib.oauth2.rfc6749.parameters import prepare_grant_uri
from authlib.oauth2.rfc7636 import create_s256_code_challenge
from authlib.oidc.core import CodeIDToken
from joserfc.errors import JoseError
from logd_client._oauth.endpoint import trusting
from logd_wire.errors import AuthenticationError, ConfigError, NetworkError
from logd_wire.issuer_urls import check_url, is_loopback_url

from logd.console.grant import Grant, InvalidGrantError
from logd.console.issuer_documents import IssuerDocuments, outages
from logd.console.sign_on import SignOn
from logd.model.jwts import parse_jwt, signer_of

_ATTEMPTS_MAX: Final = 4_096
_ATTEMPT_S: Final = 600
_TIMEOUT_S: Final = 8
_CLOCK_SKEW_S: Final = 120
#: The statuses with which issuers refuse a request for tokens. Any other failure is an outage.
_REFUSING: Final = (400, 401, 403)


@dataclass(frozen=True, slots=True, repr=False)
class _Attempt:
    """A sign-in for which a browser has left to the issuer."""

    cookie: str
    callback: str
    destination: str
    verifier: str
    nonce: str
    began_s: float


class CodeFlow:
    """The console as a client of the issuer.

    Its calls raise AuthenticationError for a refusal, NetworkError for an outage, and ConfigError.
    """

    def __init__(self, settings: SignOn) -> None:
        check_url("the issuer's URL", settings.issuer)
        if not settings.client_id:
            raise ConfigError("single sign-on needs the console's client id")
        self._scope = " ".join(dict.fromkeys(["openid", *settings.scope.split()]))
        self._audience = {"audience": settings.audience} if settings.audience else {}
        self._attempts: dict[str, _Attempt] = {}
        self._settings = settings
        self._http_options: dict[str, Any] = {
            "verify": trusting(os.fspath(settings.cafile) if settings.cafile else None),
            "timeout": _TIMEOUT_S,
            "trust_env": not is_loopback_url(settings.issuer),
        }
        self._documents = IssuerDocuments(settings.issuer, self._http_options)

    async def begin(self, cookie: str, callback: str, destination: str) -> str:
        """The issuer's page to which the browser with `cookie` goes."""
        endpoint = (await self._documents.discovery()).authorization_endpoint
        state, nonce, verifier = (secrets.token_urlsafe(size) for size in (24, 24, 48))
        if len(self._attempts) >= _ATTEMPTS_MAX:
            del self._attempts[next(iter(self._attempts))]
        self._attempts[state] = _Attempt(
            cookie, callback, destination, verifier, nonce, time.monotonic()
        )
        url: str = prepare_grant_uri(
            endpoint,
            self._settings.client_id,
            "code",
            callback,
            self._scope,
            state,
            nonce=nonce,
            code_challenge=create_s256_code_challenge(verifier),
            code_challenge_method="S256",
            **self._audience,
        )
        return url

    async def finish(self, cookie: str, query: Mapping[str, str]) -> tuple[Grant, str]:
        """The tokens for the `query` that a browser has come back with, and its destination."""
        attempt = self._attempts.pop(query.get("state", ""), None)
        if (
            attempt is None
            or not hmac.compare_digest(attempt.cookie, cookie)
            or time.monotonic() - attempt.began_s > _ATTEMPT_S
        ):
            raise AuthenticationError("this sign-in has expired, or began in another browser")
        found = await self._documents.discovery()
        if query.get("iss", None if found.names_itself else found.issuer) != found.issuer:
            raise AuthenticationError("the answer does not name this console's issuer in `iss`")
        if not query.get("code"):
            raise _refusal(query.get("error"))
        answer = await self._tokens(
            grant_type="authorization_code",
            code=query["code"],
            redirect_uri=attempt.callback,
            code_verifier=attempt.verifier,
        )
        await self._check_id_token(answer, found.issuer, attempt.nonce)
        return Grant(answer, self._refresh), attempt.destination

    async def _check_id_token(self, answer: Mapping[str, Any], issuer: str, nonce: str) -> None:
        if (token := parse_jwt(str(answer.get("id_token")).encode(errors="replace"))) is None:
            raise AuthenticationError("the identity provider has sent no ID token")
        keys = self._documents.keys
        if not (signer_of(token, await keys()) or signer_of(token, await keys(anew=True))):
            raise AuthenticationError(
                "no known key of the identity provider has signed the ID token"
            )
        sent = {
            "client_id": self._settings.client_id,
            "nonce": nonce,
            "access_token": answer["access_token"],
        }
        claims = CodeIDToken(token.claims, token.header, {"iss": {"values": [issuer]}}, sent)
        try:
            with outages():
                claims.validate(leeway=_CLOCK_SKEW_S)
        except JoseError as error:
            raise _refusal(error.error) from None

    async def _refresh(self, refresh_token: str) -> Mapping[str, Any]:
        return await self._tokens(grant_type="refresh_token", refresh_token=refresh_token)

    async def _tokens(self, **form: str) -> Mapping[str, Any]:
        """The issuer's answer, which has an access token. A failure may mean that it has moved."""
        endpoint = (await self._documents.discovery()).token_endpoint
        try:
            return await self._post(endpoint, form)
        except (AuthenticationError, NetworkError):
            if (moved := (await self._documents.discovery(anew=True)).token_endpoint) == endpoint:
                raise
        return await self._post(moved, form)

    async def _post(self, endpoint: str, form: Mapping[str, Any]) -> Mapping[str, Any]:
        login = self._settings.client_id, self._settings.client_secret
        try:
            with outages():
                async with AsyncOAuth2Client(*login, **self._http_options) as client:
                    client.register_compliance_hook("access_token_response", _unless_outage)
                    answer: Mapping[str, Any] = await client.fetch_token(endpoint, **form)
        except AuthlibBaseError as error:
            raise _refusal(error.error) from None
        if not answer.get("access_token"):
            raise NetworkError("the identity provider's answer has no access token")
        return answer


def _unless_outage(response: httpx2.Response) -> httpx2.Response:
    """Authlib would take the `error` of a rate limit for a refusal."""
    return response if response.status_code in _REFUSING else response.raise_for_status()


def _refusal(code: object) -> AuthenticationError | NetworkError:
    """Only the error's code is shown, because its description may quote a token."""
    if code in ("server_error", "temporarily_unavailable"):
        return NetworkError(f"the identity provider answers with {code}")
    shown = code if re.fullmatch("[a-z_]{1,40}", str(code)) else "an unknown error"
    refusal = InvalidGrantError if code == "invalid_grant" else AuthenticationError
    return refusal(f"the exchange with the identity provider ended with {shown}")
