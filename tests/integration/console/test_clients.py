"""Who is loud, on a real node: the admin call, the command, the page and the metric."""

from __future__ import annotations

import asyncio
import json
import struct
from contextlib import closing

import pika
import pytest
from logd_client import Acl
from logd_client.aio import Admin

from logd.node.network.client_totals import CLIENTS_MAX, ClientTotals
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.http.test_node import scrape, value
from tests.support.console import HOSTILE, assert_inert, text_of
from tests.support.kafka import RawClient, batch, frame, producing
from tests.support.logins import node_at, sasl, set_mode, set_user


async def test_each_port_tells_user_and_client_id(tmp_path):
    async with node_at(tmp_path, {"listeners.amqp": "127.0.0.1:0"}) as node:
        await set_user(node, "root", "right", super_user=True)
        ports = node.config.listeners
        kafka = await RawClient.connect(ports.kafka)
        await sasl(kafka)
        parameters = pika.URLParameters(f"amqp://ann:right@{ports.amqp}/")
        parameters.client_properties = {"connection_name": "rabbit"}
        amqp = await asyncio.to_thread(pika.BlockingConnection, parameters)
        login = {"sasl_plain_username": "root", "sasl_plain_password": "right"}
        async with Admin(ports.advertised, client_id="own", **login) as admin:
            found = {each.port: each for each in (await admin.list_clients()).connections}
        assert found["kafka"].address == "{}:{}".format(*kafka.writer.get_extra_info("sockname"))
        kafka.close()
        await asyncio.to_thread(amqp.close)
    assert {port: (each.user, each.client_id) for port, each in found.items()} == {
        "kafka": ("ann", "test"),
        "amqp": ("ann", "rabbit"),
        "grpc": ("root", "own"),
    }


async def test_totals_have_every_byte_of_open_and_closed_connections(console):
    """Most of these requests are read and answered by compiled code, where that is built."""
    await console.admin.create_topic("counted")
    request = frame("Produce", 7, **producing("counted", batch(b"x" * 100)))
    host, _, port = console.node.config.listeners.kafka.rpartition(":")
    sent = received = 0

    async def totals():
        found = await console.admin.list_clients(limit=0)
        return [(it.bytes_in, it.bytes_out) for it in found.totals if it.client_id == "test"]

    before_in, before_out = (await totals() or [(0, 0)])[0]
    for _ in range(2):
        reader, writer = await asyncio.open_connection(host, port)
        with closing(writer):
            for _ in range(20):
                writer.write(request)
                size = int.from_bytes(await reader.readexactly(4))
                sent += len(request)
                received += 4 + len(await reader.readexactly(size))
            assert await totals() == [(before_in + sent, before_out + received)]
            # Only the end of the connection adds this request to the totals.
            writer.write(request)
            writer.write_eof()
            sent, received = sent + len(request), received + len(await reader.read())
    assert await totals() == [(before_in + sent, before_out + received)]


def test_a_full_table_of_totals_forgets_the_idlest_client():
    table = ClientTotals()
    for number in range(2 * CLIENTS_MAX):
        table.add("ann", "lasting", 1, 2)
        table.add("ann", str(number), 1, 0)
    first, *others = table.largest_first()
    assert first == ("ann", "lasting", 2 * CLIENTS_MAX, 4 * CLIENTS_MAX)
    assert [int(each.client_id) for each in others] == [*range(CLIENTS_MAX + 1, 2 * CLIENTS_MAX)]


@pytest.mark.parametrize("client_id", [" 100%41 ", "\N{LLAMA}" * 255], ids=len)
async def test_a_client_id_arrives_unchanged(console, client_id):
    async with Admin(console.address, client_id=client_id) as admin:
        assert client_id in {each.client_id for each in (await admin.list_clients()).connections}


async def test_a_client_id_stays_text_in_page_and_terminal(console, tmp_path):
    shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": console.address})

    async def command(*options):
        done = await asyncio.to_thread(shell.process, "cluster", "clients", *options)
        return done.returncode, done.stdout.decode(), done.stderr.decode()

    # Hello refuses such an id, but Kafka's protocol takes any.
    with closing(await RawClient.connect(console.node.config.listeners.kafka)) as kafka:
        name = HOSTILE.encode()
        kafka.writer.write(struct.pack(">ihhih", 10 + len(name), 18, 0, 0, len(name)) + name)
        kafka.expect("ApiVersions", 0)
        await kafka.receive()
        page = await console.get("/cluster/clients", node=1)
        (_, table, _), (_, document, _) = await command(), await command("-F", "json")
        code, one, notes = await command("-n", "1")
        _, totals, _ = await command("--totals", "-n", "0")
    assert "<script>" in totals and {line.count("\t") for line in totals.splitlines()} == {4}
    assert_inert(page)
    assert "<script>alert(1)" in text_of(page) and "% busy" in text_of(page)
    assert "<script>" in table and {line.count("\t") for line in table.splitlines()} == {10}
    assert all(word.isprintable() for word in (table + totals + document).split())
    assert HOSTILE in [each["client_id"] for each in json.loads(document)["connections"]]
    assert (code, len(one.splitlines())) == (0, 2) and "not shown; --limit 0 lists all" in notes


async def test_the_page_needs_a_known_node_and_its_right(console):
    for node in ("9", "x", "-1", str(2**31)):
        assert (await console.get("/cluster/clients", node=node)).status_code == 400
    for name in ("ann", "bob"):
        await set_user(console.node, name, "a long password")
    await set_mode(console.node, "report")
    await console.admin.create_acls([Acl("User:ann", "DESCRIBE", "CLUSTER")])
    await set_mode(console.node, "enforced")
    for name, status in (("ann", 200), ("bob", 403)):
        await console.login(name, "a long password")
        assert (await console.get("/cluster/clients")).status_code == status


async def test_the_metric_and_the_quorum_tell_how_busy_the_loop_is(console):
    scheduler = console.node.scheduler
    before_ns = scheduler.busy_ns
    seconds = value(await scrape(console.node), "logd_loop_busy_seconds_total")
    assert before_ns / 1e9 <= seconds <= scheduler.busy_ns / 1e9
    assert 0 < (await console.admin.describe_quorum()).busy_share <= 1
    assert (await console.admin.describe_quorum()).clock_ahead_ms <= 0


async def test_the_socket_file_lists_clients_without_a_login_or_a_free_connection(tmp_path):
    async with node_at(tmp_path, {"limits.connections": "1"}) as node:
        with closing(await RawClient.connect(node.config.listeners.kafka)) as kafka:
            await sasl(kafka)
            words = ("cluster", "clients", "--local", str(tmp_path))
            assert b"\tann\t" in await asyncio.to_thread(Shell(clean_environ(tmp_path)).out, *words)
