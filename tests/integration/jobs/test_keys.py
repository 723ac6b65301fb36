"""Queues for many customers: `key_from`, `fair`, `rate_per_key` and the busiest keys."""

import asyncio
import enum
import uuid
from collections import defaultdict
from dataclasses import dataclass
from typing import Annotated

import pydantic
import pytest
from logd_client import Acl, App, AuthError, ConfigError, Job, KeyCount, SerializationError
from logd_client._transport.methods import QUEUE_DESCRIBE
from logd_proto.v1.queue_pb2 import DescribeQueueRequest
from logd_wire.errors import InvalidConfigError, InvalidRequestError

from tests.integration.jobs.scenes import in_memory, leader_of, now, results


class Plan(enum.Enum):
    FREE = "free"


class Account(pydantic.BaseModel):
    id: int
    tags: list[str] = []


@dataclass
class Customer:
    account: Account | None


def keyed_by(hint, key_from="customer"):
    def export(customer: hint, *, job: Job): ...

    return App("unused.invalid:1").queue("q").task(key_from=key_from)(export)


async def add(queue, **jobs):
    await queue.add_many(queue.job("t", key=key) for key in jobs for _ in range(jobs[key]))


@pytest.mark.parametrize(
    ("hint", "value", "key"),
    [
        (str, "zoë", "zoë".encode()),
        (Annotated[int, "id"], 0, b"0"),
        (uuid.UUID, uuid.UUID(int=1), b"00000000-0000-0000-0000-000000000001"),
        (Plan, Plan.FREE, b"free"),
        (str | None, None, None),
    ],
)
def test_the_key_is_the_text_of_the_argument(hint, value, key):
    task = keyed_by(hint)
    assert task.job(value).envelope.key == task.job(customer=value).envelope.key == key


@pytest.mark.parametrize(
    ("hint", "value", "key"),
    [
        (Customer, Customer(Account(id=7)), b"7"),
        (Customer, Customer(None), None),
        (dict, {"account": {"id": "ann"}}, b"ann"),
    ],
)
def test_the_key_may_be_a_field(hint, value, key):
    assert keyed_by(hint, "customer.account.id").job(value).envelope.key == key


@pytest.mark.parametrize(
    ("path", "fault"),
    [
        ("acount", "Customer has no field 'acount'"),
        ("account.number", "Account has no field 'number'"),
        ("account.id.x", "int has no field 'x'"),
        ("account.tags", "a list"),
    ],
)
def test_a_field_that_cannot_be_a_key_is_refused_at_the_declaration(path, fault):
    with pytest.raises(ConfigError, match=fault):
        keyed_by(Customer, f"customer.{path}")


def test_a_dict_without_the_field_is_not_sent():
    with pytest.raises(SerializationError, match=r"'customer\.account\.id' is missing"):
        keyed_by(dict, "customer.account.id").job({})


@pytest.mark.parametrize("name", ["client", "job", "", "customer.", ["customer"]])
def test_key_from_has_to_name_an_argument(name):
    with pytest.raises(ConfigError, match=r"not an argument of task 'export'.*takes customer"):
        keyed_by(str, name)


@pytest.mark.parametrize("value", [1.0, True, ["a"], {}])
def test_what_cannot_be_a_key_is_refused_by_annotation_or_else_by_value(value):
    with pytest.raises(ConfigError, match="a key is a str"):
        keyed_by(type(value) | None)
    with pytest.raises(SerializationError, match="a key is a str"):
        keyed_by("Undefined").job(value)


@in_memory
async def test_every_way_of_sending_gives_the_key(cluster):
    app = cluster.app()
    queue = app.queue("q", fair=True, per_key=1, rate_per_key="5/s", partitions=3)

    @queue.task(key_from="customer", cron="0 0 29 2 *")
    def export(customer: str = "default"): ...

    async with cluster.worker(app):
        await export.schedule("s", {"customer": "scheduled"}, cron="0 0 29 2 *")
        added = [
            await export.send("one"),
            *await export.send_many([{"customer": "many"}]),
            await export.after(export.job("child"), export.job("parent")).send("parent"),
            await export.options(key="given").send("ignored"),
            await queue.run_schedule("s"),
            await queue.run_schedule("export"),
        ]
        await results(added)
    keys = sorted([job.record.key async for job in queue.jobs("done")])
    assert keys == b"child default given many one parent parent scheduled".split()


@in_memory
async def test_the_options_become_settings(cluster):
    for fair, rate, stored in ((True, "2/1s", ["true", "2/s"]), (False, -1, ["false", "-1"])):
        await cluster.app().queue("q", fair=fair, rate_per_key=rate).add("t")
        config = (await cluster.admin().describe_topic("q")).config
        assert [config["queue.fair"], config["queue.rate_per_key"]] == stored
    for name, value in (("fair", "yes"), ("fair", -1), ("rate_per_key", 2)):
        with pytest.raises(ConfigError, match=name):
            cluster.app().queue("q", **{name: value})
    with pytest.raises(InvalidConfigError, match=r"queue\.rate_per_key"):
        await cluster.app().queue("q", rate_per_key="0/s").add("t")


@pytest.mark.parametrize("partitions", [1, 4])
@in_memory
async def test_a_small_customer_overtakes_a_flood_that_is_being_worked_off(cluster, partitions):
    app, started = cluster.app(), []

    @app.queue("q", fair=True, partitions=partitions).task(key_from="customer")
    async def export(customer: str):
        started.append(customer)
        await asyncio.sleep(0.1)

    await export.send_many({"customer": f"large{n // 200}"} for n in range(1000))
    async with cluster.worker(app, concurrency=4):
        await asyncio.sleep(2)
        small = await export.send("small")
        before = len(started)
        await small.result()
    assert started.index("small") - before < 20


@pytest.mark.parametrize("partitions", [1, 4])
@in_memory
async def test_each_key_runs_at_its_rate_with_retries_counted(cluster, partitions):
    app, starts = cluster.app(), defaultdict(list)
    queue = app.queue("q", rate_per_key="2/s", partitions=partitions)

    @queue.task(key_from="customer", attempts=2)
    async def export(customer: int, job: Job):
        starts[customer].append(now())
        if job.delivery_count == 1:
            raise TimeoutError

    added = await export.send_many({"customer": n // 5} for n in range(15))
    async with cluster.worker(app, concurrency=8):
        began = now()
        await results(added)
        assert now() - began < 6
    assert [len(times) for times in starts.values()] == [10] * 3
    assert min(times[n + 2] - times[n] for times in starts.values() for n in range(8)) >= 0.999


@pytest.mark.parametrize("options", [{"fair": True}, {"per_key": 1}, {"rate_per_key": "1/s"}])
@in_memory(nodes=3)
async def test_the_busiest_keys_of_all_partitions_are_listed_with_a_node_down(cluster, options):
    queue = cluster.app().queue("q", partitions=3, **options)
    assert await queue.busiest_keys() == []
    await add(queue, a=2, b=5, c=1, d=3, e=4)
    await queue.add_many([queue.job("t"), queue.job("t", key="c", delay=3600)] * 20)
    expected = [KeyCount(b"b", 5), KeyCount(b"e", 4), KeyCount(b"d", 3)]
    assert await queue.busiest_keys(3) == expected
    await cluster.crash(await leader_of(cluster))
    assert await queue.busiest_keys(3) == expected


@in_memory
async def test_keys_are_listed_although_their_jobs_fill_several_pages(cluster):
    queue = cluster.app().queue("q", fair=True)
    await queue.add_many(queue.job("t", "x" * 900_000, key=key) for key in "abcdefg")
    assert [each.key for each in await queue.busiest_keys()] == list("abcdefg")


@in_memory
async def test_listing_keys_needs_a_queue_that_counts_them_a_limit_and_the_right_read(cluster):
    with pytest.raises(ConfigError, match=r"does not count.*queue\.fair"):
        await cluster.app().queue("plain").busiest_keys()
    await add(cluster.app().queue("q", fair=True), a=1)
    admin = cluster.admin(principal="Node:1")
    for limit in (-1, 101):
        with pytest.raises(ConfigError, match="limit"):
            await admin.queue("q").busiest_keys(limit)
        request = DescribeQueueRequest(queue="q", keys=limit)
        with pytest.raises(InvalidRequestError, match="keys"):
            await admin.cluster.ask(QUEUE_DESCRIBE, request, timeout_ms=5000)
    await admin.set_security_mode("report")
    await admin.create_acls(Acl(f"User:{it}", it, "TOPIC", "q") for it in ("READ", "WRITE"))
    await admin.set_security_mode("enforced", force=True)
    reader, sender = (cluster.admin(principal=f"User:{it}").queue("q") for it in ("READ", "WRITE"))
    assert await reader.busiest_keys() == [KeyCount(b"a", 1)]
    with pytest.raises(AuthError, match="may not READ"):
        await sender.busiest_keys()


@pytest.mark.parametrize("option", [{"fair": True}, {"per_key": 1}, {"rate_per_key": "1/s"}])
@in_memory
async def test_the_first_option_for_keys_warns_once_of_a_backlog(cluster, caplog, option):
    for _ in range(3):
        await cluster.app().queue("q").add("t")
    await add(cluster.app().queue("keyed"), a=3)
    await cluster.app().queue("empty").counts()
    for name in ("q", "keyed", "empty"):
        for options in ({"fair": False, "per_key": -1}, option, option, {"per_key": 2}):
            await cluster.app().queue(name, **options).counts()
    (warning,) = (each for each in caplog.messages if "without a key" in each)
    assert f"queue q applies queue.{next(iter(option))} to" in warning and "(3)" in warning


@pytest.mark.parametrize("restarts", [False, True])
@in_memory
async def test_per_key_holds_for_jobs_that_were_sent_before_its_declaration(cluster, restarts):
    sender, app, events = cluster.app().queue("q"), cluster.app(), []
    await sender.add_many(sender.job("t", {"n": n}, key="ann" if n else None) for n in range(9))
    if restarts:
        await cluster.restart()

    @app.queue("q", per_key=1).task
    async def t(n: int):
        events.append(n)
        await asyncio.sleep(0.1)
        events.append(-n)

    async with cluster.worker(app, concurrency=8):
        await asyncio.sleep(5)
    assert [each for each in events if each] == [each for n in range(1, 9) for each in (n, -n)]
