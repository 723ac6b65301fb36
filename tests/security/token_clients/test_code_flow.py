"""The console as a client of an issuer that changes, or has a bad minute."""

import asyncio
import time
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlsplit

import pytest
from logd_wire.errors import AuthenticationError, ConfigError, NetworkError

from logd.console import SignOn
from logd.console.code_flow import CodeFlow
from tests.support.issuer import DISCOVERY, Issuer, Key


class Flow:
    """Its clocks stand still, unless a test moves `passed_s`."""

    def __init__(self, issuer):
        self.issuer, self.passed_s = issuer, 0
        issuer.add_client("console")
        self._flow = CodeFlow(SignOn(issuer.url, "console"))

    async def leave(self):
        return await self._flow.begin("cookie", "http://localhost/login/callback", "/")

    async def sign_in(self, **added):
        _, back = self.issuer.answer("/authorize", _query(await self.leave()), "")
        grant, _ = await self._flow.finish("cookie", _query(back) | added)
        return lambda: asyncio.to_thread(grant)

    def publish(self, **changes):
        self.issuer.answers[DISCOVERY] = 200, self.issuer.discovery() | changes

    def move(self, name, path, left_behind):
        usual = self.issuer.answer

        def answer(asked, *rest):
            return left_behind if asked == path else usual(asked.replace("/moved", path), *rest)

        self.issuer.answer = answer
        self.publish(**{name: f"{self.issuer.url}/moved"})


def _query(url):
    return dict(parse_qsl(urlsplit(url).query))


@pytest.fixture
def flow(monkeypatch):
    with Issuer() as issuer:
        made, now_s = Flow(issuer), time.time()
        clocks = SimpleNamespace(
            time=lambda: now_s + made.passed_s, monotonic=lambda: made.passed_s
        )
        monkeypatch.setattr("logd.console.grant.time", clocks)
        monkeypatch.setattr("logd.console.issuer_documents.time", clocks)
        yield made


async def test_a_key_is_replaced_under_the_same_id(flow):
    await flow.sign_in()
    old, flow.issuer.keys = flow.issuer.keys[0], [Key()]
    flow.issuer.keys[0].id = old.id
    await flow.sign_in()
    flow.issuer.answers["/keys"] = 200, {"keys": [old.jwk()]}
    with pytest.raises(AuthenticationError, match="no known key"):
        await flow.sign_in()


async def test_unusable_keys_are_skipped(flow):
    odd = [Key().jwk() | {"crv": "P-999"}, Key().jwk() | {"use": "tls"}, {"kty": "RSA"}, None]
    flow.issuer.answers["/keys"] = 200, {"keys": [*odd, flow.issuer.keys[0].jwk()]}
    assert await (await flow.sign_in())() in flow.issuer.issued


@pytest.mark.parametrize("left_behind", [(404, b"Gone."), (400, {"error": "invalid_grant"})])
@pytest.mark.parametrize(("name", "path"), [("token_endpoint", "/token"), ("jwks_uri", "/keys")])
async def test_a_moved_endpoint_costs_no_sign_in(flow, name, path, left_behind):
    token = await flow.sign_in()
    first = await token()
    flow.move(name, path, left_behind)
    flow.issuer.rotate(keep_old=False)
    await flow.sign_in()
    flow.passed_s = 200
    assert await token() != first


async def test_the_discovery_document_expires_and_is_checked_again(flow):
    await flow.leave()
    flow.publish(authorization_endpoint=f"{flow.issuer.url}/moved?tenant=7")
    assert "/authorize?" in await flow.leave()
    flow.passed_s = 10
    assert "/moved?tenant=7&" in await flow.leave()
    flow.passed_s = 20
    for name, cause in {"token_endpoint": "https://", "issuer": "another issuer"}.items():
        flow.publish(**{name: "http://elsewhere.invalid"})
        with pytest.raises(ConfigError, match=cause):
            await flow.leave()


@pytest.mark.parametrize("answer", [(503, b""), (429, {}), (200, b"<html>"), (200, {"keys": 7})])
async def test_the_last_documents_serve_in_an_outage(flow, answer):
    await flow.sign_in()
    flow.issuer.answers, flow.passed_s = dict.fromkeys((DISCOVERY, "/keys"), answer), 60
    assert await (await flow.sign_in())() in flow.issuer.issued


@pytest.mark.parametrize(
    ("answer", "error"),
    [
        *(((status, {"error": "invalid_grant"}), NetworkError) for status in (404, 408, 429, 503)),
        ((400, {"error": "temporarily_unavailable"}), NetworkError),
        ((200, {}), NetworkError),
        ((401, {"error": "invalid_client"}), AuthenticationError),
    ],
)
async def test_a_failed_refresh_keeps_both_tokens(flow, answer, error):
    token = await flow.sign_in()
    first = await token()
    flow.issuer.answers["/token"], flow.passed_s = answer, 200
    assert await token() == first
    flow.passed_s = 301
    with pytest.raises(error):
        await token()
    flow.issuer.answers.clear()
    assert await token() != first


async def test_an_invalid_grant_is_not_tried_again(flow):
    token = await flow.sign_in()
    flow.issuer.refresh_tokens.clear()
    flow.passed_s = 200
    assert await token() == await token()
    flow.passed_s = 301
    with pytest.raises(AuthenticationError, match="has ended"):
        await token()
    assert flow.issuer.requests["/token"] == 2


async def test_an_id_token_serves_until_it_expires_or_a_refresh_brings_another(flow):
    flow.issuer._access = lambda _: {"access_token": "opaque", "expires_in": 9_000}
    token = await flow.sign_in()
    flow.passed_s = 200
    assert await token() == flow.issuer.issued[-1]
    assert flow.issuer.forms[-1]["grant_type"] == "refresh_token"
    flow.passed_s = 400
    with pytest.raises(AuthenticationError, match="has ended"):
        await token()
    fresh = flow.issuer.token(lifetime_s=900)
    flow.issuer.answers["/token"] = 200, {"access_token": "opaque", "id_token": fresh}
    assert await token() == fresh


async def test_a_callback_has_to_name_the_issuer_if_that_says_so(flow):
    await flow.sign_in(iss=flow.issuer.url)
    with pytest.raises(AuthenticationError, match="`iss`"):
        await flow.sign_in(iss="https://elsewhere.invalid")
    flow.publish(authorization_response_iss_parameter_supported=True)
    flow.passed_s = 10
    with pytest.raises(AuthenticationError, match="`iss`"):
        await flow.sign_in()
    assert flow.issuer.requests["/token"] == 1
    await flow.sign_in(iss=flow.issuer.url)
