"""The management API lists the nodes, connections, channels and consumers of the whole cluster."""

import asyncio
from contextlib import ExitStack
from types import SimpleNamespace
from urllib.parse import quote

import pytest

from logd.metadata.access import DefineUser
from logd.model.access import Permission
from logd.model.node_status import ConnectionStatus
from logd.testing import run
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.logins import basic, set_user
from tests.support.management import Api, over_http
from tests.support.rights import ROOT, rule, secure, services_of


def connected(cluster, node, port, user="ann", dismiss=None):
    """Lists a connection at a simulated node, which has no sockets."""
    status = ConnectionStatus(
        f"a:{port}", f"b:{node}", user, "/", "", "", False, False, *[1] * 9, ()
    )
    connection = SimpleNamespace(channel_count=1, status=lambda with_channels: status)
    connection.share, connection.dismiss = SimpleNamespace(peer=f"ipv4:a:{port}"), dismiss
    return services_of(cluster, node).status.listed(connection)


async def test_a_connection_is_listed_with_its_channels_and_consumers_until_it_closes(tmp_path):
    async with amqp_node(tmp_path) as edge:

        async def get(target):
            at = edge.node.config.listeners.admin
            status, found = await asyncio.to_thread(over_http, at, target)
            assert status == 200, found
            return found

        await edge.connect()
        client = await edge.open(heartbeat=50)
        await client.declare("q", durable=False)
        await client.call("basic.qos", 0, 7, False)
        await client.call("basic.consume", "q", b"t\xff", False, False, True, False, {})
        client.write(publishing("q", bytes(5000)))
        await client.expect("basic.deliver")

        [connection], [channel] = await get("connections"), await get("vhosts/%2F/channels")
        name = f"127.0.0.1:{client.writer.get_extra_info('sockname')[1]} -> 127.0.0.1:{edge.port}"
        expected = {"name": name, "user": "guest", "channels": 1, "timeout": 50, "ssl": False}
        assert connection.items() >= expected.items()
        assert min(connection["recv_oct"], connection["send_oct"]) > 5000
        expected = {"name": f"{name} (1)", "messages_unacknowledged": 1, "consumer_count": 1}
        assert channel.items() >= expected.items()
        assert await get(f"connections/{quote(name)}/channels") == [channel]
        assert await get(f"channels/{quote(channel['name'])}") == channel
        [consumer] = await get("consumers/%2F")
        expected = {"consumer_tag": "t\ufffd", "prefetch_count": 7, "exclusive": True}
        assert consumer.items() >= expected.items()
        assert consumer["queue"] == {"name": "q", "vhost": "/"}
        assert edge.port in [each["port"] for each in (await get("overview"))["listeners"]]
        [node] = await get("nodes")
        assert node["disk_free"] > 0 and node["fd_used"] > 0
        assert "memory" in await get(f"nodes/{node['name']}/memory")

        await client.call("connection.close", 200, "", 0, 0)
        assert await get("connections") == await get("consumers") == []


def test_a_list_has_the_connections_of_every_node_or_is_refused():
    async def scenario(cluster):
        api = Api(cluster)
        with ExitStack() as stack:
            for node, count in {1: 1, 2: 250, 3: 100}.items():
                for port in range(count):
                    stack.enter_context(connected(cluster, node, port))
            names = await api.names("connections")
            assert len(names) == len(set(names)) == 351
            assert await api.names("connections?page=1&name=b:1") == ["a:0 -> b:1"]
            assert (await api.get("overview"))["object_totals"]["connections"] == 351
        assert await api.status("health/checks/node-is-quorum-critical") == 200

        lost = ("/AskConnections", "/AskStatus")
        cluster.network.interceptor = lambda _, method, *__: method.endswith(lost)
        for target in ("connections", "channels", "consumers", "nodes/logd@2/memory"):
            assert await api.status(target) == 503
        assert "connections" not in (await api.get("overview"))["object_totals"]
        assert ["uptime" in each for each in await api.get("nodes")] == [True, False, False]

    run(scenario, nodes=3)


def test_only_the_tag_monitoring_shows_the_connections_of_others():
    async def scenario(cluster):
        api = Api(cluster, authorization=basic())
        await set_user(api.node)
        await secure(cluster)
        with connected(cluster, 1, 1), connected(cluster, 1, 2, "bob"):
            assert await api.status("connections") == 403
            for tag, users in {"management": ["ann"], "monitoring": ["ann", "bob"]}.items():
                tagged = DefineUser("ann", sets_tags=True, tags=(tag,))
                await services_of(cluster).security.define_user(ROOT, tagged)
                assert [each["user"] for each in await api.get("connections")] == users
                assert len(await api.get("connections/username/bob")) == users.count("bob")

    run(scenario)


CLOSED = "Closed via management plugin"


def named(node, port=1):
    return "connections/" + quote(f"a:{port} -> b:{node}")


@pytest.mark.parametrize(("headers", "reason"), [({}, CLOSED), ({"X-Reason": "drill"}, "drill")])
async def test_a_deleted_connection_is_closed_and_its_messages_return(tmp_path, headers, reason):
    async with amqp_node(tmp_path) as edge:
        client, bystander = await edge.open(), await edge.open()
        await client.declare("q")
        await client.consume("q")
        client.write(publishing("q"))
        await client.expect("basic.deliver")
        await bystander.consume("q")
        name = f"127.0.0.1:{client.writer.get_extra_info('sockname')[1]} -> 127.0.0.1:{edge.port}"

        async def delete(**headers):
            asked = edge.node.config.listeners.admin, f"connections/{quote(name)}", "DELETE"
            return (await asyncio.to_thread(over_http, *asked, **headers))[0]

        assert await delete(Origin="http://localhost") == await delete(Host="example.com") == 403
        assert await delete(**headers) == 204
        assert (await client.expect("connection.close"))[:2] == (
            320,
            f"CONNECTION_FORCED - {reason}",
        )
        assert (await bystander.expect("basic.deliver"))[2]
        assert await delete() == 404


def test_a_connection_is_closed_at_any_node_that_answers(caplog):
    async def scenario(cluster):
        api, near, far = Api(cluster), [], []
        with (
            connected(cluster, 2, 1, dismiss=near.append),
            connected(cluster, 3, 1, dismiss=far.append),
        ):
            assert await api.delete(named(3, port=2)) == await api.delete("connections/x") == 404
            assert "closed the AMQP" not in caplog.text
            assert await api.delete(named(3)) == 204
            assert (near, far) == ([], [CLOSED])
            assert "closed the AMQP connection from 'a:1' to 'b:3' at node 3" in caplog.text

            cluster.network.interceptor = lambda _, method, *__: method.endswith("/CloseConnection")
            assert await api.delete(named(2)) == 503
            assert "may have closed the AMQP connection from 'a:1' to 'b:2'" in caplog.text
            assert await Api(cluster, 2).delete(named(2)) == 204

    caplog.set_level("INFO", "logd.audit")
    run(scenario, nodes=3)


def test_only_an_administrator_closes_a_connection():
    async def scenario(cluster):
        api, reasons = Api(cluster, authorization=basic()), []
        await set_user(api.node)

        async def status(tag, *rules):
            await secure(cluster, *rules)
            tagged = DefineUser("ann", sets_tags=True, tags=(tag,))
            await services_of(cluster).security.define_user(ROOT, tagged)
            return await api.delete(named(1))

        with connected(cluster, 1, 1, dismiss=reasons.append):
            for tag in ("management", "monitoring", "policymaker"):
                assert await status(tag, "DESCRIBE cluster") == 403
            assert await api.delete("connections/missing") == 403
            assert await Api(cluster).delete(named(1)) == 401
            denied = rule("ALTER cluster", permission=Permission.DENY)
            assert await status("administrator", denied) == 403
            assert not reasons
            assert await status("administrator") == await status("other", "ALTER cluster") == 204

    run(scenario)


def test_a_port_beyond_loopback_needs_an_administrator_in_an_open_cluster_too():
    async def scenario(cluster):
        stranger, reasons = Api(cluster, listens="0.0.0.0:7180"), []
        ann = Api(cluster, authorization=basic(), listens="0.0.0.0:7180")
        with connected(cluster, 1, 1, dismiss=reasons.append):
            assert await stranger.status(named(1)) == 401
            assert await stranger.delete(named(1)) == await ann.delete(named(1)) == 401
            await set_user(ann.node)
            assert await ann.delete(named(1)) == 403
            assert not reasons
            tagged = DefineUser("ann", sets_tags=True, tags=("administrator",))
            await services_of(cluster).security.define_user(ROOT, tagged)
            assert await ann.delete(named(1)) == 204

    run(scenario)
