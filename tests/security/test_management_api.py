"""The management API needs a login, and shows only what its user may see."""

import asyncio

from logd.management.health import CHECKS
from logd.management.routes import ROUTES
from logd.metadata.access import DefineUser
from logd.model.access import Mode
from logd.model.topology import Binding
from logd.model.vhost_access import VhostPermission
from logd.testing import run
from tests.support.logins import basic, denials, node_at, set_user
from tests.support.management import Api, over_http
from tests.support.message_client import Client
from tests.support.rights import ROOT, secure, services_of

TARGETS = [path.format(vhost="%2F", name="mine") for path in (*ROUTES, *CHECKS, "shovels")]


async def as_ann(cluster, *rights, **options):
    client, topology = Client(cluster), services_of(cluster).topology
    for name in ("mine", "secret", "amq.vhost/secret/q"):
        await client.send(await client.declare(name), b"m")
    for source, queue in (("mine", "secret"), ("secret", "mine")):
        await topology.declare_exchange(ROOT, source, "direct")
        await topology.bind(ROOT, topology.new_owner(), Binding(source, queue))
    api = Api(cluster, authorization=basic())
    await set_user(api.node)
    await secure(cluster, *rights, **options)
    return api


def test_every_route_needs_a_login():
    async def scenario(cluster):
        await as_ann(cluster, "DESCRIBE topic *", "DESCRIBE cluster")
        wrong = Api(cluster, authorization=basic("ann", "wrong"))
        in_plaintext = Api(cluster, authorization=basic(), peer="ipv4:192.0.2.1:1")
        for api in (Api(cluster), wrong, in_plaintext):
            assert {await api.status(target) for target in TARGETS} == {401}

    run(scenario)


async def test_the_challenge_names_rabbitmqs_realm(tmp_path):
    async with node_at(tmp_path) as node:
        # `over_http` checks the header.
        status, _ = await asyncio.to_thread(over_http, node.config.listeners.admin, "overview")
        assert status == 401


def test_a_user_sees_only_what_it_may_describe():
    async def scenario(cluster):
        api = await as_ann(cluster, "DESCRIBE topic mine")
        for target in TARGETS:
            status, document = await api.ask(target)
            assert status != 500 and "secret" not in str(document), target
        assert await api.names("queues") == await api.names("exchanges") == ["mine"]
        assert (await api.get("queues/%2F/mine"))["messages"] == 1
        assert (await api.get("queues?page=1"))["total_count"] == 1
        assert (await api.get("overview"))["queue_totals"]["messages"] == 1
        assert await api.get("whoami") == {"name": "ann", "tags": []}
        for target in ("queues/%2F/secret", "queues/%2F/missing", "exchanges/%2F/secret", "nodes"):
            assert await api.status(target) == 403

    run(scenario)


def test_the_tag_monitoring_shows_declared_queues_and_no_job_queue():
    async def scenario(cluster):
        api, services = await as_ann(cluster), services_of(cluster)
        await services.topology.declare_queue(ROOT, services.topology.new_owner(), "declared")
        await services.security.define_user(
            ROOT,
            DefineUser(
                "ann", sets_tags=True, tags=("monitoring",), permissions=(VhostPermission("/"),)
            ),
        )
        await Client(cluster).declare("jobs", {"keep_done": 10, "losses.max": 3})
        assert await api.names("queues?name=declared") == ["declared"]
        assert await api.status("queues?name=jobs") == 403
        for target, status in {
            "queues/%2F/declared": 200,
            "nodes": 200,
            "queues/%2F/jobs": 403,
        }.items():
            assert await api.status(target) == status

    run(scenario)


def test_a_refusal_is_no_empty_list():
    async def scenario(cluster):
        api = await as_ann(cluster)
        lists = ("queues", "exchanges", "bindings", "policies", "consumers")
        targets = [each + host for each in lists for host in ("", "/%2F", "/secret", "/shpo")]
        assert {await api.status(each) for each in (*targets, "overview", "channels")} == {403}

        tagged = DefineUser("ann", sets_tags=True, tags=("monitoring",))
        await services_of(cluster).security.define_user(ROOT, tagged)
        assert {await api.status(each) for each in targets} == {403}
        assert await api.status("overview") == 200

        await secure(cluster, "DESCRIBE topic mine")
        assert await api.names("queues/%2F?page=1&name=mi") == ["mine"]
        hidden = await api.ask("queues/%2F?page=1&name=sec")
        assert hidden[0] == 403 and hidden == await api.ask("queues/%2F?page=1&name=other")
        assert await api.status("queues/secret") == await api.status("consumers/secret") == 403

    run(scenario)


def test_mode_report_names_the_right_that_an_autoscaler_lacks():
    async def scenario(cluster):
        api = await as_ann(cluster, mode=Mode.REPORT)
        assert await api.status("queues/%2F/secret") == 200
        assert denials(api.node) == [("User:ann", "secret")]

    run(scenario)
