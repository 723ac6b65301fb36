"""The guide's cluster with two issuers: a real kube-apiserver and a real Keycloak."""

import asyncio
import json
import tomllib
from contextlib import ExitStack

import pytest
from playwright.async_api import expect

from logd.model.node_settings import environment_name
from tests.acceptance.keycloak.kubernetes import running_kubernetes
from tests.acceptance.keycloak.server import Guide, running_keycloak
from tests.acceptance.keycloak.test_guide import Company, page_of_ann
from tests.support.issuer import DISCOVERY
from tests.support.needs import need
from tools import browser

pytestmark = [pytest.mark.acceptance, pytest.mark.long, pytest.mark.timeout(1_800)]


def section_of(guide, kubernetes, folder):
    """The guide's section, with this API server and what it would mount in a node's pod."""
    section = tomllib.loads(guide.block("[oidc.issuers.k8s]"))["oidc"]["issuers"]["k8s"]
    (own := folder / "node.token").write_text(kubernetes.token("logd", "default"))
    here = {"issuer": kubernetes.url, "ca": kubernetes.authority.ca, "discovery_token_file": own}
    assert here.keys() <= section.keys()
    section |= here | {"super_users": json.dumps(section["super_users"])}
    return {environment_name(f"oidc.issuers.k8s.{key}"): str(it) for key, it in section.items()}


async def read_in_the_console(url, password):
    async with page_of_ann(url, password) as page:
        await page.get_by_role("link", name="orders").click()
        await expect(page.get_by_text("tea from a pod").first).to_be_visible(timeout=60_000)


def test_a_service_account_produces_and_a_person_reads(tmp_path):
    def pod(*account):
        (file := tmp_path / "-".join(account)).write_text(kubernetes.token(*account))
        return company.shell({"LOGD_OAUTH_TOKEN_FILE": str(file)})

    need(browser.find(), browser.MISSING)
    guide = Guide(lifetime_s=3_600)
    with ExitStack() as nodes, ExitStack() as issuers:
        kubernetes = issuers.enter_context(running_kubernetes(tmp_path / "kubernetes"))
        assert kubernetes.request("GET", DISCOVERY, is_anonymous=True).status_code == 403
        assert "localhost" in kubernetes.request("GET", DISCOVERY).json()["jwks_uri"]
        issuers.enter_context(running_keycloak(guide, tmp_path))
        company = Company(guide, tmp_path, section_of(guide, kubernetes, tmp_path))
        cluster = nodes.enter_context(company.cluster)
        company.give_rights()
        api = pod("shop", "api", "logd")
        assert b"User:k8s/system:serviceaccount:shop:api" in api.out("whoami")
        # Keycloak's group shop may write already.
        assert api.run("produce", "orders", stdin=b"too early\n").returncode == 5
        [[_, *words]] = guide.commands("Group:k8s/shop")
        company.shell(cluster.variables("admin", cluster.password)).out(*words)
        api.out("produce", "orders", stdin=b"tea from a pod\n")
        assert b"another audience" in pod("shop", "api").run("whoami").stderr
        with company.console() as url:
            asyncio.run(read_in_the_console(url, guide.secrets["ANN_PASSWORD"]))
        backup = "backup", "create", str(tmp_path / "backups")
        assert api.run(*backup).returncode == 5
        pod("ops", "backup", "logd").out(*backup)

        shop = company.shell({"LOGD_OAUTH_TOKEN": company.fetch_token().text})
        issuers.close()
        cluster.kill()
        cluster.start()
        api.out("produce", "orders", stdin=b"tea without an issuer\n")
        assert b"tea without an issuer" in shop.out("consume", "orders", "-e")
    assert not [log for log in cluster.folder.glob("*.log") if "eyJ" in log.read_text()]
