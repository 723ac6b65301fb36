"""A real Chromium, and `logd console` in front of a real node.

The browser belongs to one event loop, so tests here run in that of their module.
"""

from contextlib import contextmanager
from types import SimpleNamespace

import pytest
import pytest_asyncio
from playwright.async_api import expect

from logd.testing import serve
from tests.support.needs import need
from tests.support.nodes import free_port
from tools import browser
from tools.served_console import console_of

PATIENCE_MS = 60_000


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def chromium():
    need(browser.find(), f"{browser.MISSING}: THE CONSOLE IS NOT TESTED IN A BROWSER")
    expect.set_options(timeout=PATIENCE_MS)
    async with browser.chromium() as running:
        yield running


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def tab(chromium):
    """Tests share it, because a new one costs a process."""
    async with await chromium.new_context() as context:
        context.set_default_timeout(PATIENCE_MS)
        opened = await context.new_page()
        opened.complaints = browser.complaints_of(opened)
        yield opened


@pytest_asyncio.fixture(loop_scope="module")
async def page(tab):
    """A blank tab without cookies. The test fails if it leaves anything in `page.complaints`."""
    tab.complaints.clear()
    await tab.emulate_media(color_scheme="light")
    await tab.set_viewport_size({"width": 1280, "height": 720})
    yield tab
    await tab.goto("about:blank")
    await tab.context.clear_cookies()
    assert tab.complaints == []


@contextmanager
def _site(settings):
    with serve(settings) as node, console_of(node.grpc, free_port()) as console:
        yield SimpleNamespace(address=node.grpc, amqp=node.amqp, kafka=node.kafka, url=console.url)


@pytest.fixture(scope="module")
def site(chromium):
    """An open node and its console, which the tests of a module share."""
    with _site({"node.session_ms": "15s"}) as running:
        yield running


@pytest.fixture(scope="module")
def secured_site(chromium, tmp_path_factory):
    """A node that asks for logins, and its console. `login` are its super user's options."""
    password = "the administrator's"
    file = tmp_path_factory.mktemp("secured") / "password"
    file.write_text(password)
    with _site({"security.admin_password_file": file, "node.session_ms": "15s"}) as running:
        running.login = {"sasl_plain_username": "admin", "sasl_plain_password": password}
        yield running
