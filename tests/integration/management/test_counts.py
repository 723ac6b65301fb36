"""The counts and rates of queues, from every node and through faults."""

import asyncio

import pytest

from logd.testing import run
from tests.integration.node.test_messages_faults import at_follower
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.management import Api, counts, over_http
from tests.support.message_client import Client

BY_NAME = "queues/%2F/q"
BY_PATTERN = "queues/%2F?page=1&use_regex=true&pagination=false&name=%5Eq&page_size=100"


def rates(queue):
    stats = queue["message_stats"]
    return [stats[f"{name}_details"]["rate"] for name in ("publish", "deliver_get", "ack")]


@pytest.mark.parametrize("in_memory", [False, True])
def test_every_node_counts_ready_and_unacknowledged_messages(in_memory):
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q", in_memory=in_memory)
        await client.send(queue, *[b"m"] * 5)
        await (await client.consume(queue, 2)).receive()
        for api in (Api(cluster, node) for node in (1, 2, 3)):
            found = [await api.get(BY_NAME), *(await api.get(BY_PATTERN))["items"]]
            found += await api.get("queues/") + await api.get("queues")
            assert list(map(counts, found)) == [[5, 3, 2, 1]] * 4
            overview = await api.get("overview")
            assert counts(overview["queue_totals"] | overview["object_totals"]) == [5, 3, 2, 1]

    run(scenario, nodes=3)


def test_the_first_request_has_the_recent_rates_and_they_fall_to_zero():
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster)
        api, getter = Api(cluster, client.node), await client.consume(queue, 0, consumes=False)
        await client.send(queue, *[b"old"] * 200)
        for _ in range(16):
            pause = asyncio.create_task(asyncio.sleep(0.5))
            await client.send(queue, *[b"m"] * 10)
            await getter.get()
            getter.ack([(await getter.get())[0]])
            await pause
        busy = await api.get(BY_NAME)
        assert rates(busy) == pytest.approx([20, 4, 2], rel=0.12)
        assert "idle_since" not in busy
        await asyncio.sleep(7)
        idle = await api.get(BY_NAME)
        assert rates(idle) == [0, 0, 0] and "idle_since" in idle
        totals = [idle["message_stats"][name] for name in ("publish", "deliver_get", "ack")]
        assert totals == [360, 32, 16]

    run(scenario, nodes=3)


@pytest.mark.parametrize("fault", ["crash", "isolate"])
def test_a_failover_gives_an_error_or_the_true_counts(fault):
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        await client.send(queue, b"a", b"b", b"c")
        await (await client.consume(queue, 1)).receive()
        if fault == "crash":
            await cluster.crash(leader)
        else:
            cluster.isolate(leader)
        api = Api(cluster, client.node)
        async with asyncio.timeout(15):
            while (answer := await api.ask(BY_NAME))[0] == 503:
                await cluster.clock.sleep_ms(50)
        assert counts(answer[1]) == [3, 2, 1, 1]
        assert rates(answer[1]) == [0, 0, 0]
        down = [each["name"] for each in await api.get("nodes") if not each["running"]]
        assert down == [f"logd@{leader}"]
        assert await api.get("health/checks/alarms") == {"status": "ok"}
        assert await api.status(f"nodes/logd@{leader}/memory") == 503
        assert await api.status("health/checks/node-is-quorum-critical") == 503
        if fault == "isolate":
            for target in ("queues", "queues/%2F/missing", "health/checks/is-in-service"):
                assert await Api(cluster, leader).status(target) == 503

    run(scenario, nodes=3)


def test_a_silent_node_leaves_its_counts_unknown_within_flowers_timeout():
    async def scenario(cluster):
        _, _, client = await at_follower(cluster)
        await client.declare("near", in_memory=True)
        cluster.network.interceptor = lambda _, method, *__: method.endswith("/AskQueues")
        api = Api(cluster, client.node)
        async with asyncio.timeout(1.8):
            near, far = await api.get("queues/%2F")
        assert (near["state"], counts(near)) == ("running", [0] * 4)
        assert (far["state"], counts(far)) == ("down", [None] * 4)
        assert [await api.status(each) for each in (BY_NAME, BY_PATTERN)] == [503, 503]
        assert await api.names("queues?page=1&name=near") == ["near"]
        assert await api.status("queues?sort=messages") == 503
        assert await api.status("overview") == 200
        overview = await api.get("overview")
        assert not overview.keys() & {"queue_totals", "message_stats"}
        totals = overview["object_totals"]
        assert totals["queues"] == 2 and "consumers" not in totals
        assert await api.get("overview?columns=product_name") == {"product_name": "logd"}

    run(scenario, nodes=3)


def test_a_job_queue_is_the_sum_of_all_its_partitions_or_unknown():
    async def scenario(cluster):
        await cluster.create_topic("q", partitions=3, config={"queue": "true"})
        async with cluster.producer() as producer:
            for partition in (0, 1, 2, 2):
                await producer.send_and_wait("q", b"job", partition=partition)
        assert counts(await Api(cluster).get(BY_NAME)) == [4, 4, 0, 0]
        cluster.network.interceptor = lambda _, method, *__: method.endswith("/AskQueues")
        assert await Api(cluster).status(BY_NAME) == 503

    run(scenario, nodes=3)


def test_a_full_disk_is_an_alarm_at_every_node_and_queues_are_still_counted():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        await client.send(queue, b"m")
        files = cluster.processes[leader].files
        files.capacity -= files.free_bytes() - 100_000
        await asyncio.sleep(20)
        for api in (Api(cluster, node) for node in (1, 2, 3)):
            status, check = await api.ask("health/checks/alarms")
            assert (status, check["status"]) == (503, "failed")
            assert check["alarms"] == [{"node": f"logd@{leader}", "resource": "disk"}]
        assert counts(await Api(cluster, client.node).get(BY_NAME)) == [1, 1, 0, 0]

    run(scenario, nodes=3)


def test_listings_do_not_keep_an_unused_queue():
    async def scenario(cluster):
        await Client(cluster).declare("q", {"expires.ms": 3000})
        seen = []
        for _ in range(8):
            seen.append(await Api(cluster).names("queues"))
            await asyncio.sleep(1)
        assert (seen[0], seen[-1]) == (["q"], [])

    run(scenario)


def test_a_long_listing_is_whole_and_lets_the_loop_go_on():
    async def scenario(cluster):
        names = [f"q{number:03}" for number in range(320)]
        await asyncio.gather(*(Client(cluster).declare(name, in_memory=True) for name in names))
        listing, passes = asyncio.create_task(Api(cluster).get("queues")), 0
        while not listing.done():
            passes += 1
            await asyncio.sleep(0.001)
        assert [each["name"] for each in listing.result() if each["state"] == "running"] == names
        assert passes > len(names) // 25

    run(scenario)


MANNERS = ("deliver", "deliver_no_ack", "get", "get_no_ack", "redeliver", "deliver_get")


def deliveries(document):
    return [document["message_stats"][name] for name in MANNERS]


async def test_each_manner_of_delivery_has_its_total(tmp_path):
    async with amqp_node(tmp_path) as edge:
        client = await edge.open()
        await client.declare("q")
        client.write(publishing("q") * 10)
        for no_ack in (True, True, True, False):
            tag = (await client.call("basic.get", "q", no_ack))[0]
        client.send("basic.reject", tag, True)
        assert (await client.call("basic.get", "q", True))[1]
        await client.call("basic.qos", 0, 1, False)
        await client.consume("q")
        client.send("basic.reject", (await client.expect("basic.deliver"))[1], True)
        await client.expect("basic.deliver")
        await client.call("basic.consume", "q", b"auto", False, True, False, False, {})
        for _ in range(5):
            await client.expect("basic.deliver")
        for target in (BY_NAME, "overview"):
            _, found = await asyncio.to_thread(over_http, edge.node.config.listeners.admin, target)
            assert deliveries(found) == [2, 5, 1, 4, 2, 12]


def test_redeliveries_have_a_rate_at_every_node_and_outlast_a_failover():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        await client.send(queue, b"first", b"again")
        await (await client.consume(queue, 0, consumes=False, no_ack=True)).get()
        consumer = await client.consume(queue, 1)
        for _ in range(16):
            pause = asyncio.create_task(asyncio.sleep(0.5))
            consumer.requeue(await consumer.receive())
            await pause
        await consumer.receive()
        for api in (Api(cluster, node) for node in (1, 2, 3)):
            for found in (await api.get(BY_NAME), await api.get("overview")):
                assert deliveries(found) == [17, 0, 0, 1, 16, 18]
                found_rates = [found["message_stats"][f"{it}_details"]["rate"] for it in MANNERS]
                assert found_rates == pytest.approx([2, 0, 0, 0, 2, 2], rel=0.2)
        await cluster.crash(leader)
        api = Api(cluster, client.node)
        async with asyncio.timeout(15):
            while (answer := await api.ask(BY_NAME))[0] == 503:
                await cluster.clock.sleep_ms(50)
        assert deliveries(answer[1]) == [17, 0, 0, 1, 16, 18]

    run(scenario, nodes=3)
