"""The console's single sign-on."""

import asyncio
from urllib.parse import quote

import httpx
import pytest

from logd.console import SignOn
from tests.support.console import HOSTILE, Visitor, assert_inert, console_at, text_of
from tests.support.issuer import Key
from tests.support.quorum import PATIENCE_S
from tests.support.token_node import ADMIN, SECRET


@pytest.fixture
async def visitor(node):
    node.issuer.add_client("console", SECRET)
    sign_on = SignOn(node.issuer.url, "console", client_secret=SECRET)
    assert "s3cret" not in repr(sign_on)
    async with console_at(node.address, sign_on=sign_on) as visiting:
        yield visiting


async def callback_of(visitor, destination="/topics"):
    """Go to the issuer, and return the URL to which it sends the browser back."""
    left = await visitor.http.get(f"/login/sso?next={quote(destination)}", follow_redirects=False)
    async with httpx.AsyncClient(trust_env=False) as http:
        return (await http.get(left.headers["location"])).headers["location"]


async def sign_in(visitor, *destination):
    return await visitor.get(await callback_of(visitor, *destination))


async def is_signed_in(visitor):
    return (await visitor.get("/topics")).url.path == "/topics"


async def test_a_visitor_has_the_rights_of_its_groups(node, visitor):
    own = node.topic()
    node.admin.create_topic("payroll", exist_ok=True)
    assert "Use single sign-on" in text_of(await visitor.get("/topics"))
    before = dict(visitor.http.cookies)
    page = await sign_in(visitor)
    assert own in text_of(page) and "payroll" not in text_of(page)
    assert dict(visitor.http.cookies) != before
    assert not [each for each in node.issuer.issued if each in f"{page.text}{visitor.http.cookies}"]
    assert (await visitor.post(f"/topics/{own}/delete")).status_code == 200
    assert (await visitor.post("/topics/payroll/delete")).status_code == 403
    await visitor.post("/logout")
    assert not await is_signed_in(visitor)


async def test_a_session_lasts_as_long_as_the_issuer_refreshes_it(node, visitor):
    node.issuer.lifetime_s = 4
    node.issuer.id_claims = {"aud": ["console", "trusted-console"], "azp": "console"}
    await sign_in(visitor)
    await asyncio.to_thread(node.outlast_tokens)
    assert await is_signed_in(visitor)
    node.issuer.refresh_tokens.clear()
    await asyncio.to_thread(node.outlast_tokens)
    # A page waits only briefly for the cluster to confirm its visitor.
    async with asyncio.timeout(PATIENCE_S):
        while (page := await visitor.get("/topics")).url.path != "/login":
            assert page.status_code != 500


async def test_a_callback_works_once_and_in_its_own_browser(node, visitor):
    other = Visitor(visitor.app)
    assert "another browser" in text_of(await other.get(await callback_of(visitor)))
    callback = await callback_of(visitor, "//elsewhere.invalid/")
    assert (await visitor.get(callback)).url == "http://localhost/"
    assert (await visitor.get(callback)).status_code == 401
    assert node.issuer.requests["/token"] == 1


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [
        ("visitor", None, "access_denied"),
        ("visitor", {"sub": "ann", "aud": "other"}, "audience"),
        ("visitor", {"sub": "admin"}, "local"),
        ("id_claims", {"nonce": "other"}, "invalid_claim"),
        ("id_claims", {"iss": "other"}, "invalid_claim"),
        ("id_claims", {"aud": "other"}, "invalid_claim"),
        ("id_claims", {"exp": 1}, "expired_token"),
        ("answers", {"/keys": (200, {"keys": [Key().jwk()]})}, "no known key"),
        ("answers", {"/token": (200, {"access_token": "a"})}, "no ID token"),
        ("answers", {"/token": (429, {"error": "slow_down"})}, "HTTP status 429"),
        ("answers", {"/token": (400, {"error": HOSTILE})}, "an unknown error"),
        ("answers", {"/token": (200, b"<html>")}, "cannot be read"),
    ],
)
async def test_a_failed_sign_in_says_why(node, visitor, name, value, cause):
    setattr(node.issuer, name, value)
    page = await sign_in(visitor)
    assert cause in text_of(page)
    assert_inert(page)
    assert not await is_signed_in(visitor)


async def test_a_proxy_with_a_public_name_need_not_say_that_it_has_ended_tls(node):
    node.issuer.add_client("console")
    options = {"hosts": ["tools.example.com"], "prefix": "/logd", "insecure": False}
    async with console_at(
        node.address, sign_on=SignOn(node.issuer.url, "console"), **options
    ) as it:
        visitor = Visitor(it.app, "http://tools.example.com:8443/logd")
        callback = await callback_of(visitor, "/logd/topics")
        assert callback.startswith("https://tools.example.com:8443/logd/login/callback?")
        page = await visitor.get(callback.replace("https:", "http:", 1))
        assert page.url.path == "/logd/topics" and "ann Log out" in text_of(page)


async def test_the_audience_is_asked_for(node):
    node.issuer.add_client("console")
    sign_on = SignOn(node.issuer.url, "console", audience="https://logd/?a&b")
    async with console_at(node.address, sign_on=sign_on) as visitor:
        await sign_in(visitor)
        assert await is_signed_in(visitor)
    assert node.issuer.queries[-1]["audience"] == "https://logd/?a&b"


@pytest.mark.parametrize("text", ["ya29.opaque", "v4.local.b3BhcXVl", "opaque!", "a.b.c.d.e"])
async def test_the_id_token_replaces_an_opaque_access_token(node, visitor, monkeypatch, text):
    opaque = {"access_token": text, "token_type": "Bearer", "expires_in": 300}
    monkeypatch.setattr(node.issuer, "_access", lambda _: opaque)
    node.issuer.id_claims = {"typ": "ID"}
    assert "oidc.id_token_audience" in text_of(await sign_in(visitor))
    node.issuer.add_client("trusted-console")
    sign_on = SignOn(node.issuer.url, "trusted-console")
    async with console_at(node.address, sign_on=sign_on) as trusted:
        await sign_in(trusted)
        assert await is_signed_in(trusted)
    assert "audience" not in node.issuer.queries[-1]


async def test_a_session_outlasts_the_key_of_its_token(node, visitor):
    await sign_in(visitor)
    node.issuer.rotate(keep_old=False)
    assert await asyncio.to_thread(node.who, oauth_token=node.issuer.token()) == "User:ann"
    async with asyncio.timeout(PATIENCE_S):
        while node.issuer.forms[-1]["grant_type"] != "refresh_token":
            assert await is_signed_in(visitor)
    assert await is_signed_in(visitor)


async def test_passwords_work_while_the_issuer_is_down(node, visitor):
    node.issuer.is_down = True
    assert "HTTP status 503" in text_of(await visitor.get("/login/sso"))
    await visitor.login(*ADMIN.values())
    assert await is_signed_in(visitor)
