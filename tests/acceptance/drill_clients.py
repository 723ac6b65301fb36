"""The four applications of the recovery drill. Each adds what it handles to its own database."""

import os
import sys

import confluent_kafka
from logd_client import App, Consumer, Job
from logd_client.sql import Database, idempotent

LOGIN = {
    name: os.environ[f"LOGD_{name.upper()}"]
    for name in ("bootstrap_servers", "ssl_cafile", "sasl_plain_username", "sasl_plain_password")
}
app, database = App(**LOGIN), Database(os.environ["DATABASE"])


def insert(tx, value):
    tx.execute("INSERT INTO handled VALUES (%s)", (value,))


def store(value):
    with database.transaction() as tx:
        insert(tx, value.decode())


@idempotent(database, key=lambda job_id, value: job_id, name="send_once")
def send_once(tx, job_id, value):
    insert(tx, value)


@app.queue("emails").task(name="send")
def send(value: str, *, job: Job):
    send_once(job.id, value)


def member(group):
    return Consumer("orders", group_id=group, auto_offset_reset="earliest", **LOGIN)


def python():
    with member("python") as consumer:
        consumer.run(lambda record: store(record.value))


def sql():
    with member("sql") as consumer:
        consumer.run(lambda tx, record: insert(tx, record.value.decode()), database=database)


def kafka():
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA"],
            "group.id": "kafka",
            "auto.offset.reset": "earliest",
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": LOGIN["ssl_cafile"],
            "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": LOGIN["sasl_plain_username"],
            "sasl.password": LOGIN["sasl_plain_password"],
        }
    )
    consumer.subscribe(["orders"])
    while True:
        message = consumer.poll()
        if message.error():
            print(message.error(), file=sys.stderr)
        else:
            store(message.value())


if __name__ == "__main__":
    {"python": python, "sql": sql, "kafka": kafka}[sys.argv[1]]()
