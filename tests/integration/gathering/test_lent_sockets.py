"""What holds for a Kafka connection holds while compiled code reads and writes its socket."""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from contextlib import asynccontextmanager

import pytest
from logd_wire.errors import InvalidRecordError

from logd.kafka.connection import OWED_MAX, ConnectionPhase
from logd.kafka.errors import Code
from logd.kafka.server import PHASE_TIMEOUTS_MS
from logd.runtime.adapters import ThreadDisk
from logd.runtime.replicas import partition
from logd.runtime.writer.disk_writing import Writing
from logd.storage.real_files import RealFile
from tests.integration.kafka.test_connections import stalled_disk
from tests.integration.kafka.test_records import produced
from tests.support.kafka import batch, frame, kafka_node, producing
from tests.support.logins import sasl, set_mode, set_user
from tests.support.loops import settle, until
from tests.support.needs import compiled_only
from tests.support.rights import ROOT, rule

pytestmark = compiled_only

ONE = producing("t", batch(b"a"))
IDLE_MS = PHASE_TIMEOUTS_MS[ConnectionPhase.IDLE]


@asynccontextmanager
async def node_with_topic(folder, settings=None):
    async with kafka_node(folder, settings) as running:
        await running.node.broker.topics.create_topic("t", partitions=2)
        yield running
        await until(lambda: held(running) == 0)


@pytest.fixture
async def kafka(tmp_path):
    async with node_with_topic(tmp_path) as running:
        yield running


def held(kafka):
    return kafka.node.broker.budgets["produce"].held


def connection_of(kafka, client):
    port = client.writer.get_extra_info("sockname")[1]
    known = kafka.server._listener.connections.values()
    return next(each for each in known if each.session.caller.peer.endswith(f":{port}"))


async def lent(kafka, user=None, fields=ONE):
    """A client whose socket is lent. It has written three times, and has its `inlet` at hand."""
    client = await kafka.connect()
    if user:
        assert await sasl(client, name=user) is None
    for _ in range(3):
        assert produced(await client.call("Produce", 9, **fields))[0][0] == Code.NONE
    client.inlet = connection_of(kafka, client).session.share.inlet
    assert client.inlet.requests == 1
    return client


async def send_lent(client, fields=ONE, count=1):
    """Send requests, and wait until compiled code has taken them from the socket."""
    expected = client.inlet.requests + count
    for _ in range(count):
        client.send("Produce", 9, **fields)
    await until(lambda: client.inlet.requests == expected)


async def secure(kafka, *users):
    for user in users:
        await set_user(kafka.node, user)
    await set_mode(kafka.node, "enforced")
    rights = [rule("WRITE topic t", user) for user in users]
    await kafka.node.services.security.change_acls(ROOT, rights, [])


@pytest.mark.parametrize("acks", [1, -1])
async def test_no_acknowledgement_precedes_the_sync(kafka, monkeypatch, acks):
    client, sync = await lent(kafka), RealFile.sync
    is_syncing, go_on = threading.Event(), threading.Event()

    def held_back(file):
        is_syncing.set()
        go_on.wait()
        sync(file)

    # The compiled writer's syncs cannot be held back, so a Python thread executes its lists.
    monkeypatch.setattr(ThreadDisk, "write_then_sync", lambda disk, job: disk._writer.do_job(job))
    monkeypatch.setattr(RealFile, "sync", held_back)
    try:
        await send_lent(client, ONE | {"acks": acks})
        await until(is_syncing.is_set)
        # A round trip of another connection gives every callback its turn.
        await (await kafka.connect()).call("ApiVersions", 3)
        assert client.inlet.answered < client.inlet.taken, "acknowledged before the sync"
    finally:
        go_on.set()
    assert produced(await client.receive()) == [(0, 3)]


async def test_a_request_times_out_in_its_place(kafka):
    client = await lent(kafka)
    async with stalled_disk(kafka):
        for timeout_ms in (1, 1_050, 1, 60_000):
            await send_lent(client, ONE | {"timeout_ms": timeout_ms})
        timed_out = [produced(await client.receive()) for _ in range(3)]
        assert timed_out == [[(Code.REQUEST_TIMED_OUT, -1)]] * 3
        assert held(kafka) == 4 * len(batch(b"a"))
    assert produced(await client.receive()) == [(0, 6)]


async def test_the_scheduler_hears_of_requests_that_pile_up(kafka):
    client = await lent(kafka)
    async with stalled_disk(kafka):
        await send_lent(client, count=12)
        assert connection_of(kafka, client).session.share.lightness <= 0


async def test_a_client_that_does_not_read_is_read_no_further(kafka):
    name = "n" * 240
    await kafka.node.broker.topics.create_topic(name, partitions=1)
    fields, other = producing(name, batch(b"a")), await kafka.connect()
    client = await lent(kafka, fields=fields)
    connection = connection_of(kafka, client)
    connection.stream.transport._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    client.writer.transport.pause_reading()
    sent, is_stuck = 0, False
    # The kernel may pass more to the client at any time, and the node then rightly reads on.
    while not is_stuck:
        was_sending, taken = connection.phase is ConnectionPhase.SENDING, client.inlet.taken
        written = connection.session.share.traffic[1]
        for _ in range(50):
            client.send("Produce", 9, **fields)
        sent += 50
        await other.call("Produce", 9, **ONE)
        assert sent < 10 * OWED_MAX
        is_stuck = was_sending and connection.session.share.traffic[1] == written
    assert client.inlet.taken == taken
    client.writer.transport.resume_reading()
    for offset in range(3, sent + 3):
        assert produced(await client.receive()) == [(0, offset)]


async def test_only_the_inlet_writes_to_a_lent_socket(kafka, monkeypatch):
    client, flushes = await lent(kafka), []
    connection = connection_of(kafka, client)
    monkeypatch.setattr(
        kafka.node.services.records.answers, "add", lambda f, **_: flushes.append(f)
    )
    await send_lent(client)
    await until(lambda: flushes)
    writes = connection.session.share.writes
    # As the timer of an earlier request does.
    connection._responses.send()
    assert connection.session.share.writes == writes
    monkeypatch.undo()
    flushes.pop()()
    assert produced(await client.receive()) == [(0, 3)]


async def test_the_idle_limit_counts_from_the_last_request(kafka):
    busy, idle = await lent(kafka), await lent(kafka)
    now_ms = kafka.node.ports.clock.monotonic_ms
    kafka.server.sweep(now_ms())
    for each in (busy, idle):
        connection_of(kafka, each).phase_since_ms -= IDLE_MS + 1
    busy.send("Produce", 9, **ONE)
    taken = busy.inlet.requests
    while busy.inlet.requests == taken:
        await asyncio.sleep(0)
    kafka.server.sweep(now_ms())
    assert await idle.is_closed()
    assert produced(await busy.receive()) == [(0, 6)]
    assert produced(await busy.call("Produce", 9, **ONE)) == [(0, 7)]


async def test_a_stop_answers_what_is_owed_and_starts_nothing(kafka):
    client = await lent(kafka)
    async with stalled_disk(kafka):
        await send_lent(client, count=2)
        stopping = asyncio.create_task(kafka.server.stop(60))
        await settle()
        client.writer.write(frame("Produce", 9, **ONE))
    assert [produced(await client.receive()) for _ in range(2)] == [[(0, 3)], [(0, 4)]]
    assert await client.reader.read() == b""
    await stopping
    assert kafka.node.meters.requests.of("kafka.Produce").ok == 5


async def test_a_node_that_begins_to_stop_refuses_the_next_request(kafka):
    client = await lent(kafka)
    kafka.node.broker.begin_stop()
    assert produced(await client.call("Produce", 9, **ONE))[0][0] != Code.NONE


async def test_the_whole_requests_before_a_close_are_stored(kafka):
    client = await lent(kafka)
    async with stalled_disk(kafka):
        await send_lent(client)
        client.send("Produce", 9, **ONE)
        client.writer.write(frame("Produce", 9, **ONE)[:30])
        client.writer.write_eof()
        await until(lambda: connection_of(kafka, client).stream.ended)
    assert [produced(await client.receive()) for _ in range(2)] == [[(0, 3)], [(0, 4)]]
    assert await client.is_closed()
    assert produced(await (await kafka.connect()).call("Produce", 9, **ONE)) == [(0, 5)]


async def test_a_reused_descriptor_gets_no_answer_of_its_predecessor(kafka):
    gone = await lent(kafka)
    descriptors = set(kafka.node.scheduler.connections)
    async with stalled_disk(kafka):
        await send_lent(gone, count=3)
        lingering = (socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        gone.writer.get_extra_info("socket").setsockopt(*lingering)
        gone.close()
        await until(lambda: not kafka.node.scheduler.connections)
        assert held(kafka) == 3 * len(batch(b"a"))
        clients = []
        while not descriptors <= set(kafka.node.scheduler.connections) and len(clients) < 3:
            clients.append(await kafka.connect())
            await clients[-1].call("ApiVersions", 3)
    for offset, client in enumerate(clients, 6):
        assert produced(await client.call("Produce", 9, **ONE)) == [(0, offset)]


@pytest.mark.parametrize("bad", [b"\xff" * 20, struct.pack(">ihhih", 10, 0, 9, 1, 500)], ids=len)
async def test_a_bad_frame_closes_only_its_own_connection(kafka, bad):
    client, other = await lent(kafka), await lent(kafka)
    client.writer.write(frame("Produce", 9, **ONE) + bad)
    client.expect("Produce", 9)
    assert produced(await client.receive()) == [(0, 6)]
    assert await client.is_closed()
    await send_lent(other)
    assert produced(await other.receive()) == [(0, 7)]


async def test_every_request_is_answered_while_its_topic_is_deleted(kafka):
    client, sent = await lent(kafka), 0
    deleting = asyncio.create_task(kafka.node.broker.topics.delete_topic("t"))
    while not deleting.done():
        client.send("Produce", 9, **ONE)
        sent += 1
        await asyncio.sleep(0.001)
    client.send("Produce", 9, **ONE)
    codes = [produced(await client.receive())[0][0] for _ in range(sent + 1)]
    assert codes[-1] == Code.UNKNOWN_TOPIC_OR_PARTITION
    assert codes == sorted(codes, key=bool)
    # An unknown outcome has the code of a timeout too, but only a result is counted.
    meter = kafka.node.meters.requests.of("kafka.Produce")
    assert meter.ok + sum(meter.failures.values()) == 3 + len(codes)


async def test_a_right_ends_at_once(kafka):
    await secure(kafka, "ann")
    client = await lent(kafka, "ann")
    await kafka.node.services.security.change_acls(ROOT, [], [rule("WRITE topic t")])
    for _ in range(3):
        response = await client.call("Produce", 9, **ONE)
        assert produced(response) == [(Code.TOPIC_AUTHORIZATION_FAILED, -1)]


@pytest.mark.parametrize("user", ["ann", None])
async def test_a_login_ends_at_once(kafka, user):
    if user:
        await secure(kafka, user)
    client = await lent(kafka, user)
    if user:
        await kafka.node.services.security.remove_user(ROOT, user)
    else:
        await secure(kafka, "ann")
    client.send("Produce", 9, **ONE)
    assert await client.is_closed()
    assert kafka.node.meters.requests.of("kafka.Produce").ok == 3


async def test_the_connections_of_a_user_share_a_budget(tmp_path):
    fields, limit = producing("t", batch(bytes(15_000))), 8 << 20
    async with node_with_topic(tmp_path, {"limits.produce_bytes_per_connection": "8MiB"}) as kafka:
        await secure(kafka, "ann", "bob")
        anns, bob = [await lent(kafka, "ann") for _ in range(2)], await lent(kafka, "bob")
        budget = kafka.node.broker.produce_budget("User:ann")
        async with stalled_disk(kafka):
            for client in anns * 300:
                client.send("Produce", 9, **fields)
                await settle()
            await until(lambda: budget.own.has_waiters)
            assert limit // 2 < budget.held <= limit
            await send_lent(bob)
        for client in [*anns * 300, bob]:
            assert produced(await client.receive())[0][0] == Code.NONE
        await until(lambda: budget.held == 0)


async def test_a_client_with_many_connections_gets_no_more_turns(kafka):
    def named(client_id):
        return frame("Produce", 9, **ONE | {"acks": 0}).replace(b"test", client_id, 1)

    async def lend(client_id):
        client = await kafka.connect()
        await client.call("ApiVersions", 3)
        share = connection_of(kafka, client).session.share
        while share.inlet is None or not share.inlet.requests:
            client.writer.write(named(client_id))
            await settle()
        return client.writer, share.inlet

    crowd, gathering = (
        [await lend(b"many") for _ in range(12)],
        kafka.node.services.records.gathering,
    )
    # Clients whose hashes agree share their turns, so two are asked.
    lone = {name: await lend(name) for name in (b"lone", b"solo")}
    await until(lambda: held(kafka) == 0 and not gathering.has_input)
    scheduler, inlets = kafka.node.scheduler, [inlet for _, inlet in (*crowd, *lone.values())]
    before = [each.requests for each in inlets]
    for writer, _ in crowd:
        writer.write(named(b"many") * 20)
    for name, (writer, _) in lone.items():
        writer.write(named(name) * 20)
    # The loop stands still from here on, so the test takes the turns: one read each.
    fileno_of = {share.inlet: fileno for fileno, share in scheduler.connections.items()}
    assert gathering.sort_out([(fileno_of[each], 1) for each in inlets]) == []
    for _ in range(3):
        gathering.read(1)
    served = [each.requests > count for each, count in zip(inlets, before, strict=True)]
    assert any(served[len(crowd) :]) and any(served[: len(crowd)])
    # A connection with a backlog counts as slowed when it has to wait for others.
    while gathering.has_input:
        gathering.read(1)
    before = inlets[1].times_slowed
    gathering.sort_out([(fileno_of[each], 1) for each in inlets[:2]])
    assert inlets[1].times_slowed == before + 1


async def test_the_figures_of_a_client_count_its_lent_socket(kafka, monkeypatch):
    # Rates are then taken over exactly this time.
    monkeypatch.setattr("logd.node.network.metered_scheduler._SPAN_NS_MIN", 1_000 * 10**9)
    client = await lent(kafka)
    await send_lent(client, count=20)
    for _ in range(20):
        await client.receive()
    (usage,) = (await kafka.node.services.cluster.clients(ROOT, 0)).loudest
    rates = (usage.requests_per_second, usage.bytes_in_per_second, usage.bytes_out_per_second)
    response_bytes = 52
    expected = (23, 23 * len(frame("Produce", 9, **ONE)), 23 * response_bytes)
    assert tuple(round(1_000 * each) for each in rates) == expected
    assert usage.client_id == "test"


async def test_a_refused_first_batch_extends_to_those_behind_it(tmp_path, monkeypatch):
    def numbered(sequence):
        return producing("t", batch(b"a", producer_id=7, producer_epoch=0, base_sequence=sequence))

    def writing(*parts):
        *others, free_bytes, free_bytes_min = parts
        return Writing(*others, lambda: 0 if is_full else free_bytes(), free_bytes_min)

    is_full = False
    monkeypatch.setattr("logd.runtime.writer.disk_driver.Writing", writing)
    async with node_with_topic(tmp_path) as kafka:
        client, other = await lent(kafka), await lent(kafka)
        is_full = True
        await send_lent(client, numbered(0))
        assert produced(await client.receive())[0][0] != Code.NONE
        is_full = False
        await send_lent(other)
        assert produced(await other.receive()) == [(0, 6)]
        for sequence, each in enumerate((client, other, await kafka.connect()), 1):
            response = await each.call("Produce", 9, **numbered(sequence))
            assert produced(response) == [(Code.NOT_LEADER_OR_FOLLOWER, -1)]
        for sequence in range(3):
            response = await client.call("Produce", 9, **numbered(sequence))
            assert produced(response) == [(0, 7 + sequence)]


async def test_a_second_batch_is_taken_while_the_first_is_written(kafka):
    client = await lent(kafka)
    first, second = (
        producing("t", batch(b"a", producer_id=7, producer_epoch=0, base_sequence=sequence))
        for sequence in (0, 1)
    )
    async with stalled_disk(kafka):
        await send_lent(client, first)
        await send_lent(client, second)
    assert [produced(await client.receive()) for _ in range(2)] == [[(0, 3)], [(0, 4)]]


async def test_a_new_rule_holds_for_gathered_batches_while_it_applies(kafka, monkeypatch):
    def refuse(_partition, _offer):
        raise InvalidRecordError("the topic is protected")

    added = partition.Rule(lambda it: it.config.retention_ms == 60_000, refuse)
    monkeypatch.setattr(partition, "RULES", (*partition.RULES, added))
    client, broker = await lent(kafka), kafka.node.broker
    for retention, code in (("1m", Code.INVALID_RECORD), ("2m", Code.NONE)):
        await broker.topics.alter_topic(
            "t", set_config={"retention.ms": retention}, delete_config=[]
        )
        taken = client.inlet.taken
        for _ in range(3):
            assert produced(await client.call("Produce", 9, **ONE))[0][0] == code
        assert client.inlet.taken > taken
