"""Single sign-on from another site, from which a browser brings no cookie back."""

import pytest
from playwright.async_api import expect

from tests.support.certificates import Authority
from tests.support.issuer import DISCOVERY
from tests.support.nodes import free_port
from tests.support.tls_proxy import tls_proxy
from tests.support.token_node import token_node
from tools.served_console import console_of

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(scope="module")
def site(chromium, tmp_path_factory):
    """A node, and a console that is guarded as for a proxy."""
    with token_node(tmp_path_factory.mktemp("sign-on")) as node:
        issuer = node.issuer
        issuer.add_client("console")
        elsewhere = issuer.url.replace("127.0.0.1", "localhost") + "/authorize"
        issuer.answers[DISCOVERY] = 200, issuer.discovery() | {"authorization_endpoint": elsewhere}
        flags = "--oidc-issuer", issuer.url, "--oidc-client-id", "console"
        flags += "--allow-host", "tools.example.com"
        with console_of(node.address, free_port(), *flags) as console:
            yield node, console


async def sign_in(page, url, topic):
    await page.goto(f"{url}/topics")
    await page.get_by_role("link", name="Use single sign-on").click()
    await expect(page.get_by_role("link", name=topic)).to_be_visible()
    await expect(page.locator(".who")).to_contain_text("ann")


async def test_a_public_client_signs_in_across_sites(page, site):
    node, console = site
    await sign_in(page, console.url, node.topic())


async def test_a_visitor_signs_in_and_out_behind_a_proxy_that_ends_tls(chromium, site, tmp_path):
    node, console = site
    async with (
        tls_proxy(Authority(tmp_path).node(), console.port, "/logd") as port,
        await chromium.new_context(ignore_https_errors=True) as context,
    ):
        page, url = await context.new_page(), f"https://127.0.0.1:{port}/logd"
        await sign_in(page, url, node.topic())
        assert page.url == f"{url}/topics"
        assert node.issuer.queries[-1]["redirect_uri"] == f"{url}/login/callback"
        (cookie,) = await context.cookies()
        assert (cookie["secure"], cookie["path"], cookie["sameSite"]) == (True, "/logd", "Strict")
        await page.get_by_role("button", name="Log out").click()
        await expect(page).to_have_url(f"{url}/login")
        await page.goto(f"{url}/topics")
        await expect(page.get_by_role("link", name="Use single sign-on")).to_be_visible()
