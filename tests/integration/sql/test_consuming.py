"""`consumer.run(database=)`."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from logd_client import ConfigError, Consumer, Producer, TopicPartition, aio, on_error
from logd_client.aio import sql as aio_sql
from logd_client.sql import Database, DatabaseError, idempotent

from tests.integration.sql.scenes import effect, effects, query, until


def member(address, topic, kind=Consumer, **options):
    options = {"group_id": topic, "auto_offset_reset": "earliest", **options}
    return kind(topic, bootstrap_servers=address, enable_auto_commit=False, **options)


def apply(tx, record):
    effect(tx, record.value.decode())


def next_offset(db):
    return max(query(db, "SELECT next FROM logd_offsets"), default=(0,))[0]


@contextlib.contextmanager
def running(consumer, db, handler=apply, **options):
    with consumer, ThreadPoolExecutor(1) as threads:
        run = threads.submit(consumer.run, handler, database=db, **options)
        try:
            yield run
        finally:
            consumer.wakeup()
        run.result()


def run_until(offset, consumer, db, handler=apply, **options):
    with running(consumer, db, handler, **options) as run:
        until(lambda: run.done() or next_offset(db) == offset)


def test_a_second_delivery_has_no_effect_with_a_database(db, address, topic, producer):
    producer.send_and_wait(topic, "a")
    for _ in range(2):
        with member(address, topic) as consumer, db.transaction() as tx:
            effect(tx, f"naive {consumer.getone(timeout=60).value.decode()}")
    run_until(1, member(address, topic), db)
    producer.send_and_wait(topic, "b")
    run_until(2, member(address, topic), db, idempotent(db, name="once")(apply))
    assert effects(db) == ["a", "b", "naive a", "naive a"]


def test_a_member_that_another_has_overtaken_changes_nothing(db, address, topic, producer):
    def assigned():
        consumer = Consumer(bootstrap_servers=address, group_id=topic, auto_offset_reset="earliest")
        consumer.assign([TopicPartition(topic, 0)])
        return consumer

    with running(assigned(), db), running(assigned(), db):
        for number in range(10):
            producer.send_and_wait(topic, str(number))
            until(lambda: next_offset(db) > number)  # noqa: B023
    assert effects(db) == list("0123456789")


def test_a_skipped_record_leaves_nothing_and_its_neighbours_count(db, address, topic, producer):
    def handle(tx, record):
        apply(tx, record)
        if record.value == b"bad":
            tx.execute("SELECT * FROM missing")

    producer.send_many(topic, ["a", "bad", "b", "bad"]).result()
    run_until(4, member(address, topic), db, handle, on_error=on_error.skip())
    assert effects(db) == ["a", "b"]


def test_a_topic_that_is_made_again_begins_anew(db, address, admin, topic):
    for texts in (["a"], ["b", "c"]):
        admin.delete_topic(topic)
        admin.create_topic(topic, partitions=1)
        with Producer(address) as producer:
            producer.send_many(topic, texts)
        run_until(len(texts), member(address, topic), db)
    assert effects(db) == ["a", "b", "c"]


def test_a_failure_of_the_offsets_is_not_blamed_on_a_record(db, address, topic, producer):
    producer.send_and_wait(topic, "a")
    with member(address, topic) as consumer, pytest.raises(DatabaseError, match="logd_offsets"):
        consumer.run(
            lambda tx, _: tx.execute("DROP TABLE logd_offsets"),
            database=db,
            on_error=on_error.skip(),
        )


def test_a_consumer_waits_for_a_database_that_is_down(postgres, address, topic, producer, caplog):
    with Database(postgres.new_schema()) as db:
        query(db, "CREATE TABLE effects (what TEXT)")
        with running(member(address, topic), db, on_error=on_error.skip()):
            producer.send_and_wait(topic, "before")
            until(lambda: next_offset(db) == 1)
            postgres.stop()
            try:
                producer.send_and_wait(topic, "during")
                until(lambda: "is unavailable" in caplog.text)
            finally:
                postgres.start()
            until(lambda: next_offset(db) == 2)
        assert effects(db) == ["before", "during"]


async def test_with_asyncio(db, database_url, address, topic, producer):
    async def handle(tx, batch):
        rows = [(record.value.decode(),) for record in batch]
        await tx.executemany("INSERT INTO effects VALUES (%s)", rows)
        consumer.wakeup()

    async with aio_sql.Database(database_url) as other:
        for text in "ab":
            producer.send_and_wait(topic, text)
            async with member(address, topic, aio.Consumer) as consumer:
                with pytest.raises(ConfigError, match=r"logd_client\.aio\.sql"):
                    await consumer.run(each_batch=handle, database=db)
                await consumer.run(each_batch=handle, database=other)
    assert effects(db) == ["a", "b"]


def test_a_database_needs_a_group(address):
    consumer = Consumer("t", bootstrap_servers=address)
    with consumer, Database("sqlite://") as db, pytest.raises(ConfigError, match="group_id"):
        consumer.run(apply, database=db)


def test_a_handler_without_tx_is_refused_before_it_skips_a_record(address, topic):
    with (
        Consumer(topic, bootstrap_servers=address, group_id=topic) as consumer,
        Database("sqlite://") as db,
        pytest.raises(ConfigError, match=r"handler\(tx, record\)"),
    ):
        consumer.run(lambda record: None, database=db, on_error=on_error.skip())
