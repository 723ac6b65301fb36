"""Backups of a node, and dumps of a database."""

import json

from logd_client import Producer
from typer.testing import CliRunner

from logd.cli.main import app


def backup(node, *words):
    """Run `logd backup`, and return its document."""
    arguments = ["backup", *map(str, words), "-b", node.grpc, "-F", "json"]
    done = CliRunner().invoke(app, arguments, catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout)


def dump(db):
    with db.transaction() as tx:
        if not db._pool.is_sqlite:
            tx.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        tables = ("effects", "logd_offsets")
        return {name: tx.execute(f"SELECT * FROM {name}").fetchall() for name in tables}


def load(db, saved):
    with db.transaction() as tx:
        for name, rows in saved.items():
            tx.execute(f"DELETE FROM {name}")
            for row in rows:
                tx.execute(f"INSERT INTO {name} VALUES ({', '.join(['%s'] * len(row))})", row)


def names(era, count):
    return [f"{era}{number}" for number in range(count)]


def send(address, topic, era, count, partition=0):
    with Producer(address) as producer:
        for name in names(era, count):
            producer.send(topic, name, partition=partition)
