"""Three secured nodes come back from a bucket that a killed and stalled command has filled."""

import json
import queue
import random
import shutil
import time
from contextlib import ExitStack, suppress

import pytest
from logd_client import Admin, App, Producer
from logd_client.schemas import Schema, SchemaRegistry

from tests.acceptance.soak.backups import Backups
from tests.acceptance.soak.cluster import SoakCluster
from tests.acceptance.soak.jobs import Jobs
from tests.acceptance.soak.streams import PARTITIONS, Orders, Prices, stored
from tests.acceptance.soak.threads import Threads
from tests.support.quorum import wait_for
from tests.support.registry_http import record
from tests.support.s3 import s3  # noqa: F401

pytestmark = [pytest.mark.acceptance, pytest.mark.long]

EVERY_S, KILLS = 10, 20
#: The seconds of the stall that follows each of these kills. None: until a run has failed.
STALLS = {2: 2, 6: 4, 10: None, 14: 12, 18: 6}


class Transfers:
    """Transactions that write their number to each partition, each after an aborted one."""

    def __init__(self, cluster, admin):
        self.cluster, self.committed = cluster, 0
        admin.create_topic("transfers", partitions=PARTITIONS)
        self.senders, self.receivers = [self.produce], []

    def produce(self, turns):
        with Producer(transactional_id="transfers", **self.cluster.login()) as producer:
            for turn in turns(0.2):
                with suppress(InterruptedError), producer.transaction():
                    producer.send_and_wait("transfers", "-1")
                    raise InterruptedError
                with producer.transaction():
                    for partition in range(PARTITIONS):
                        producer.send("transfers", str(turn), partition=partition)
                self.committed += 1

    def acknowledged(self):
        return self.committed

    def check_restored(self, cluster, committed):
        found = [[int(each.value) for each in part] for part in stored(cluster, "transfers")]
        assert found == [list(range(max(committed, len(found[0]))))] * PARTITIONS
        return {"transactions restored whole": committed}


class Schemas:
    """A new subject with its own schema each second."""

    def __init__(self, cluster, _admin):
        self.cluster, self.ids = cluster, []
        self.senders, self.receivers = [self.register], []

    def register(self, turns):
        with Admin(**self.cluster.login()) as admin:
            registry = SchemaRegistry(admin)
            for turn in turns(1):
                schema = Schema(record(f"f{turn}")["schema"])
                self.ids.append(registry.register(f"t{turn}-value", schema))

    def acknowledged(self):
        return len(self.ids)

    def check_restored(self, cluster, count):
        with Admin(**cluster.login()) as admin:
            registry = SchemaRegistry(admin)
            for turn in range(count):
                found = registry.get(f"t{turn}-value")
                assert found.id == self.ids[turn]
                assert json.loads(found.schema.text)["fields"][0]["name"] == f"f{turn}"
        return {"schemas restored": count}


def wait_for_copying(command):
    def runs():
        command.check_alive()
        return command.log.read_text().count("copying")

    before = runs()
    wait_for("a run copies", lambda: runs() > before)


def disturb(command, server, errors):
    """Kill and stall while runs are under way. Returns how many kills came before a run's end."""
    rng, interrupted = random.Random(1), 0
    command.wait_runs()
    for kill in range(1, KILLS + 1):
        wait_for_copying(command)
        time.sleep(rng.random() ** 3)
        command.check_alive()
        command.kill()
        interrupted += "is complete" not in command.log.read_text().rpartition("copying")[2]
        command.start()
        if kill in STALLS:
            wait_for_copying(command)
            with server.stalled():
                if STALLS[kill] is None:
                    command.wait_runs("failed")
                else:
                    time.sleep(STALLS[kill])
            command.wait_ready()
        assert list(errors.queue) == []
    command.wait_runs()
    return interrupted


def finish_jobs(cluster, jobs):
    def is_over():
        counts = mails.counts()
        assert not counts.failed
        return not (counts.waiting or counts.delayed or counts.leased)

    with jobs.worker(), App(**cluster.login()) as app:
        mails = app.queue("mails")
        mails.add("mail", {"number": 1})
        wait_for("the restored jobs and a new one have run", is_over)


@pytest.mark.timeout(1_200)
def test_a_cluster_comes_back_from_the_bucket_alone(s3, tmp_path, record_figure):  # noqa: F811
    errors = queue.Queue()
    clients = Threads(errors)
    with SoakCluster(tmp_path / "cluster") as cluster:
        cluster.add_user()
        with ExitStack() as stack:
            admin = stack.enter_context(Admin(**cluster.login()))
            loads = [kind(cluster, admin) for kind in (Orders, Jobs, Prices, Transfers, Schemas)]
            jobs = loads[1]
            for topic in ("orders", "invoices", "mails"):
                admin.alter_topic_config(topic, {"retention.ms": "-1"})
            jobs.keep_all()
            backups = Backups(cluster, loads, s3.url("proof"), EVERY_S, s3.env)
            stack.enter_context(jobs.worker())
            stack.callback(clients.stop)
            clients.start(backups.watch)
            for load in loads:
                clients.start(*load.senders, *load.receivers)
            with backups.command as command:
                interrupted = disturb(command, s3, errors)
                # The bucket is left with a run that has only begun.
                wait_for_copying(command)
        assert list(errors.queue) == []
        cluster.kill()
        for node in cluster.nodes.values():
            shutil.rmtree(node.data_dir)
        counts = backups.restore(cluster.start())
        finish_jobs(cluster, jobs)
    log = command.log.read_text()
    assert "Traceback" not in log and s3.env["AWS_SECRET_ACCESS_KEY"] not in log
    assert interrupted
    faults = {"kills": KILLS, "of them within a run": interrupted, "stalls": len(STALLS)}
    for name, count in (faults | counts).items():
        record_figure(name, count)
