"""Clusters of this checkout and of the oldest release: upgraded, mixed, and taken back."""

from __future__ import annotations

import asyncio
import itertools
import re
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest
from logd_client import Admin, App, LogdError, Producer, ProducerRecord
from logd_wire import job_headers

from logd.model.levels import METADATA_VERSION
from tests.acceptance.upgrade_load import KeyedLoad
from tests.support.kafka import RawClient
from tests.support.load import Load, find_losses, read_all
from tests.support.nodes import START_S, RealNode, free_port, installed_environment
from tests.support.path_counter import SHIPPED, shipped_chunks
from tests.support.quorum import LOOPBACK, RealCluster, real_node, wait_for
from tests.support.registry_http import Rest, record
from tests.support.releases import RELEASES, install_release

pytestmark = [pytest.mark.acceptance, pytest.mark.long]

NEW = METADATA_VERSION
#: Node 1 is the first controller, so these change it first, second and last.
ORDERS = ["123", "321", "213", "231", "132"]
_RETENTIONS_MS = itertools.count(10**9)


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[6], tmp_path_factory.mktemp("release"))


@pytest.fixture
def cluster(old: Path, tmp_path: Path) -> Iterator[RealCluster]:
    made = RealCluster(tmp_path, settings={"LOGD__DISK__FREE_BYTES_MIN": "0"})
    for node in made.nodes.values():
        node.installation = old
    with made:
        assert versions(made) == (None, None, None, None), "the old release keeps no versions"
        yield made


def versions(cluster: RealCluster) -> tuple[int | None, ...]:
    """The level, then what each node reads."""
    found = cluster.ask(lambda admin: admin.describe_cluster())
    return found.level, *(member.metadata_version for member in found.members)


def old_cli(old: Path, cluster: RealCluster, *arguments: str, stdin: str = "") -> str:
    done = subprocess.run(
        [old.with_name("logd"), *arguments, "-b", cluster.bootstrap],
        input=stdin,
        env=installed_environment(),
        capture_output=True,
        text=True,
        check=False,
        timeout=90,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def restart(cluster: RealCluster, number: int, installation: Path | None) -> None:
    node = cluster.nodes[number]
    if node.running:
        assert node.stop() == 0, node.log_tail()
    node.installation = installation
    node.start()
    cluster.wait_complete()


@pytest.mark.parametrize("order", ORDERS)
def test_up_and_back_under_load(
    cluster: RealCluster, old: Path, order: str, record_figure: Callable[[str, float], None]
) -> None:
    load = KeyedLoad(cluster.bootstrap)

    def roll(installation: Path | None) -> None:
        for number in map(int, order):
            restart(cluster, number, installation)
            old_cli(old, cluster, "cluster", "health", "--exit-when-healthy", "--timeout", "60s")
            load.wait_for_progress()

    with load.running():
        roll(None)
        wait_for("all versions are known", lambda: versions(cluster) == (6, NEW, NEW, NEW))
        old_cli(old, cluster, "topic", "create", "later")
        old_cli(old, cluster, "produce", "later", stdin="kept\n")
        roll(old)
    assert versions(cluster) == (None, None, None, None)
    assert old_cli(old, cluster, "consume", "later", "-o", "start", "-e") == "kept\n"
    cluster.stop()
    record_figure("records sent, stored and read", len(load.acknowledged))
    record_figure("records read twice", len(load.delivered) - len(load.acknowledged))
    record_figure("slowest send, seconds", load.slowest_send_s)


def snapshot_index(cluster: RealCluster, number: int) -> int:
    return cluster.ask(lambda admin: admin.describe_quorum(number).snapshot_index)


def force_snapshot(cluster: RealCluster, number: int) -> int:
    """Alter a topic until a node has written another snapshot; returns its index."""
    before = snapshot_index(cluster, number)
    with cluster.admin() as admin, ThreadPoolExecutor(32) as pool:
        admin.create_topic("altered", replication_factor=1, exist_ok=True)

        def has_written() -> bool:
            configs = [{"retention.ms": next(_RETENTIONS_MS)} for _ in range(512)]
            list(pool.map(lambda config: admin.alter_topic_config("altered", config), configs))
            return snapshot_index(cluster, number) > before

        wait_for("a snapshot is written", has_written, 300)
    return snapshot_index(cluster, number)


def restart_from_snapshot(cluster: RealCluster, number: int, installation: Path | None) -> None:
    """Keep a node down until it needs the controller's snapshot."""
    assert cluster.nodes[number].stop() == 0
    index = force_snapshot(cluster, cluster.controller())
    restart(cluster, number, installation)
    page = cluster.ask(lambda admin: admin.read_raft_log(node_id=number))
    assert page.first_index == snapshot_index(cluster, number) == index


def refusal(cluster: RealCluster, through: int) -> str:
    with pytest.raises(LogdError) as caught:
        cluster.ask(lambda admin: admin.raise_level(7), through)
    return caught.value.message


def test_each_release_reads_the_snapshots_of_the_other(cluster: RealCluster, old: Path) -> None:
    last = cluster.controller()
    first, second = set(cluster.nodes) - {last}
    restart_from_snapshot(cluster, first, None)
    restart(cluster, second, None)
    assert f"node {last}, runs an older release" in refusal(cluster, first)
    restart_from_snapshot(cluster, last, old)
    assert refusal(cluster, first).endswith(f"at 6: node {last} reads metadata versions up to 6")
    # This snapshot drops the versions of the other two, and its node goes on to be the controller.
    force_snapshot(cluster, last)
    restart(cluster, last, None)

    def is_controller() -> bool:
        restart(cluster, cluster.controller(), None)
        return cluster.controller() == last

    wait_for("the node that was upgraded last is the controller", is_controller, 300)
    wait_for("all versions are known", lambda: versions(cluster) == (6, NEW, NEW, NEW))
    for number in cluster.nodes:
        restart(cluster, number, old)
    assert "altered" in old_cli(old, cluster, "topic", "list")


async def brokers_at(address):
    with closing(await RawClient.connect(address)) as client:
        brokers = (await client.call("Metadata", 12, topics=[]))["brokers"]
    return {each["node_id"]: f"{each['host']}:{each['port']}" for each in brokers}


@pytest.mark.parametrize("snapshot", [False, True])
def test_an_upgrade_turns_the_kafka_listener_on(cluster, old, snapshot):
    addresses = {number: f"{LOOPBACK}:{free_port()}" for number in cluster.nodes}
    *others, last = sorted(cluster.nodes, key=cluster.controller().__eq__)
    for number in (*others, last):
        if snapshot and number == last:
            # As a follower it receives the addresses of the others, and its snapshot drops them.
            restart(cluster, last, old)
            known = {each: addresses[each] for each in others}
            wait_for("two addresses are known", partial(all_name, known))
            force_snapshot(cluster, last)
        cluster.nodes[number].set("LOGD__LISTENERS__KAFKA", addresses[number])
        restart(cluster, number, None)
    wait_for("every node knows every address", partial(all_name, addresses))
    assert versions(cluster) == (6, NEW, NEW, NEW)


def all_name(addresses):
    return all(asyncio.run(brokers_at(each)) == addresses for each in addresses.values())


def last_words(node: RealNode, installation: Path) -> str:
    node.installation = installation
    node.launch()
    assert node.wait(START_S) != 0
    return node.log_tail()


def test_the_level_waits_for_old_nodes_and_then_keeps_them_out(
    cluster: RealCluster, old: Path
) -> None:
    for number in cluster.nodes:
        restart(cluster, number, None)
    wait_for("all versions are known", lambda: versions(cluster) == (6, NEW, NEW, NEW))
    back, other = set(cluster.nodes) - {cluster.controller()}
    cluster.nodes[back].kill()
    assert f"node {back} is out of service" in refusal(cluster, other)
    restart(cluster, back, old)
    assert f"node {back} reads metadata versions up to 6" in refusal(cluster, other)
    restart(cluster, back, None)
    assert cluster.ask(lambda admin: admin.raise_level(7), back) == 7

    assert cluster.nodes[back].stop() == 0
    assert "written by a newer version" in last_words(cluster.nodes[back], old)
    restart(cluster, back, None)
    assert versions(cluster) == (7, NEW, NEW, NEW)

    members = cluster.ask(lambda admin: admin.describe_cluster().members)
    peer = f"{LOOPBACK}:{free_port()}"
    peers = ",".join([*(f"{each.id}@{each.peer_address}" for each in members), f"4@{peer}"])
    cluster.nodes[4] = real_node(
        cluster.folder, 4, peer=peer, settings={"LOGD__CLUSTER__PEERS": peers}
    )
    assert "up to 6, and the cluster is at level 7" in last_words(cluster.nodes[4], old)


def test_a_queue_waits_for_old_nodes(cluster: RealCluster, old: Path) -> None:
    last = cluster.controller()
    first, second = set(cluster.nodes) - {last}

    def create() -> None:
        config = {"queue.rate": "5/s", "queue": "true"}
        cluster.ask(lambda admin: admin.create_topic("jobs", config=config), first)

    restart(cluster, first, None)
    restart(cluster, second, None)
    with pytest.raises(LogdError, match=f"node {last}, runs an older release .* have queues"):
        create()
    restart(cluster, last, old)
    with pytest.raises(LogdError, match=f"needs cluster level 10.* node {last} reads"):
        create()
    restart(cluster, last, None)
    wait_for("all versions are known", lambda: versions(cluster) == (6, NEW, NEW, NEW))
    create()
    assert versions(cluster)[0] == 10


@pytest.fixture(scope="module")
def without_journal(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[10], tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def without_schemas(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[13], tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def without_eviction(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[16], tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def without_kinds(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[18], tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def without_codecs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[19], tmp_path_factory.mktemp("release"))


@pytest.fixture(scope="module")
def without_defaults(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install_release(RELEASES[20], tmp_path_factory.mktemp("release"))


def test_a_stored_codec_applies_once_it_is_set_after_the_upgrade(without_codecs, tmp_path):
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = without_codecs
    logd, codec = partial(old_cli, without_codecs, cluster), ("-c", "compression.type=lz4")

    def compresses():
        with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            before = admin.describe_topic("t").partitions[0].size_bytes
            producer.send("t", b"v" * 100_000).result()
            return admin.describe_topic("t").partitions[0].size_bytes - before < 10_000

    with cluster:
        logd("cluster", "level", "--raise-to", "19")
        logd("topic", "create", "t", "-p", "1", *codec)
        for number in cluster.nodes:
            logd("topic", "alter", "t", *codec)
            restart(cluster, number, None)
            logd("cluster", "health", "--exit-when-healthy", "--timeout", "60s")
            assert not compresses()
        wait_for("all versions are known", lambda: versions(cluster) == (19, NEW, NEW, NEW))
        logd("topic", "alter", "t", *codec)
        assert "topic, not enforced" in logd("topic", "describe", "t", "-c")
        assert versions(cluster) == (19, NEW, NEW, NEW)
        logd("cluster", "level", "--raise-to", "20")
        logd("topic", "alter", "t", *codec)
        wait_for("the leader has the setting", compresses)
        assert logd("consume", "t", "-o", "-1", "-e").strip() == "v" * 100_000


@pytest.mark.parametrize(
    "release",
    [
        "without_journal",
        "without_schemas",
        "without_eviction",
        "without_kinds",
        "without_codecs",
        "without_defaults",
    ],
)
def test_a_later_release_goes_up_and_back_under_load(release, request, tmp_path):
    earlier = request.getfixturevalue(release)
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = earlier
    with cluster:
        load = KeyedLoad(cluster.bootstrap)
        with load.running():
            for installation in (None, earlier):
                for number in cluster.nodes:
                    restart(cluster, number, installation)
                    health = ("cluster", "health", "--exit-when-healthy", "--timeout", "60s")
                    old_cli(earlier, cluster, *health)
                    load.wait_for_progress()
        assert load.acknowledged


def test_a_leader_ships_to_followers_of_the_last_release(without_defaults, tmp_path, record_figure):
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = without_defaults
    with cluster, (load := KeyedLoad(cluster.bootstrap)).running():
        new = cluster.nodes[1].with_metrics()
        restart(cluster, 1, None)
        first = partial(cluster.ask, lambda admin: admin.describe_topic("orders").partitions[0])
        wait_for("the new node is in sync", lambda: len(first().isr) == 3)
        cluster.ask(lambda admin: admin.transfer_leader("orders", 0, 1))
        load.wait_for_progress()
        record_figure(SHIPPED, shipped_chunks(new))


def test_a_cluster_is_upgraded_and_raised_as_health_advises(without_eviction, tmp_path):
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = without_eviction
    logd = partial(old_cli, Path(sys.executable), cluster, "cluster")
    health = partial(logd, "health", "--exit-when-healthy", "--timeout", "60s")
    with cluster, (load := KeyedLoad(cluster.bootstrap)).running():
        logd("level", "--raise-to", "16")
        for number in (3, 2, 1):
            assert "level_behind" not in health()
            restart(cluster, number, None)
            load.wait_for_progress()
        wait_for("all versions are known", lambda: versions(cluster) == (16, NEW, NEW, NEW))
        assert f"--raise-to {NEW}" in health()
        logd("level", "--raise-to", str(NEW))
        load.wait_for_progress()
        assert "level_behind" not in health()


@pytest.mark.parametrize("older", [1, 3])
def test_an_older_release_founds_a_cluster_with_this_one(without_eviction, tmp_path, older):
    cluster = RealCluster(tmp_path)
    cluster.nodes[older].installation = without_eviction
    with cluster:
        assert versions(cluster)[0] == 6


def test_schemas_wait_for_the_last_old_node(without_schemas, tmp_path):
    cluster = RealCluster(tmp_path)
    registries = {number: Rest(f":{free_port()}") for number in cluster.nodes}
    register = partial(registries[3].send, "POST /subjects/orders-value/versions", record("id"))
    for node in cluster.nodes.values():
        node.installation = without_schemas
    with cluster, (load := KeyedLoad(cluster.bootstrap)).running():
        for number in (3, 1, 2):
            if number != 3:
                status, refusal = register()
                assert status != 200
                assert re.search("older release|needs cluster level 16", refusal["message"])
            address = registries[number].address
            cluster.nodes[number].set("LOGD__LISTENERS__SCHEMA_REGISTRY", address)
            restart(cluster, number, None)
            old_cli(without_schemas, cluster, "cluster", "health", "--exit-when-healthy")
            load.wait_for_progress()
        wait_for("all versions are known", lambda: versions(cluster) == (6, NEW, NEW, NEW))
        assert (register()[1]["id"], versions(cluster)[0]) == (1, 16)
        assert all("Order" in ask("GET /schemas/ids/1")["schema"] for ask in registries.values())
        load.wait_for_progress()


#: Adds a row to the outbox, and takes what the topic has. All releases with SQL tables run it.
_SHOP = """
import sys
from logd_client import Consumer
from logd_client.sql import Database, Outbox
address, url, value = sys.argv[1:]
with Database(url) as db:
    with db.transaction() as tx:
        tx.execute("CREATE TABLE IF NOT EXISTS taken (value TEXT)")
        Outbox(db, "shop").add(tx, "orders", value)
    take = lambda tx, record: tx.execute("INSERT INTO taken VALUES (%s)", (record.value.decode(),))
    options = {"group_id": "shop", "auto_offset_reset": "earliest", "consumer_timeout_ms": 3000}
    with Consumer("orders", bootstrap_servers=address, **options) as consumer:
        consumer.run(take, database=db)
"""


@pytest.mark.parametrize("release", ["without_schemas", "without_eviction", "without_codecs"])
def test_the_backup_and_the_tables_of_a_release_go_on(release, request, tmp_path):
    older = request.getfixturevalue(release)
    url, backup = f"sqlite:///{tmp_path}/shop.db", tmp_path / "backup"

    def run(python, *arguments):
        subprocess.run([python, *arguments], cwd=tmp_path, env=installed_environment(), check=True)

    def rows(table):
        with closing(sqlite3.connect(tmp_path / "shop.db")) as shop:
            return [row[0] for row in shop.execute(f"SELECT * FROM {table}")]

    def relay_and_take(python, node, value):
        command = [python, "-m", "logd", "outbox", "relay", url, "-b", node.address]
        with subprocess.Popen(command, cwd=tmp_path, env=installed_environment()) as relay:
            try:
                wait_for("the outbox is empty", lambda: not rows("logd_outbox"))
            finally:
                relay.terminate()
        run(python, "-c", _SHOP, node.address, url, value)

    earlier = RealNode(tmp_path / "earlier")
    earlier.installation = older
    with earlier:
        run(older, "-m", "logd", "topic", "create", "orders", "-b", earlier.address)
        run(older, "-c", _SHOP, earlier.address, url, "1")
        relay_and_take(older, earlier, "2")
        run(older, "-m", "logd", "backup", "create", backup, "-b", earlier.address)
    with RealNode(tmp_path / "later") as later:
        run(sys.executable, "-m", "logd", "backup", "restore", backup, "-b", later.address)
        for value, python in enumerate([sys.executable, older, sys.executable], 3):
            relay_and_take(python, later, str(value))
    assert rows("taken") == [*"1234"]


def serve(node: RealNode, installation: Path | None, loads: list[Load]) -> None:
    """Start, find every record so far, and take some more."""
    node.installation = installation
    node.start()
    with Admin(node.address) as admin:
        admin.create_topic("orders", partitions=20, exist_ok=True)
    assert find_losses(loads, read_all(node.address, "orders", 20)) == []
    with Load(node.address, "orders", len(loads), partitions=20) as load:
        for _ in range(3):
            load.wait_for(100)
    assert load.failed == []
    loads.append(load)


@pytest.mark.timeout(600)
def test_a_release_without_a_journal_opens_a_stopped_directory_and_refuses_a_crashed_one(
    without_journal: Path, tmp_path: Path
) -> None:
    node, loads = RealNode(tmp_path / "data"), []
    journal = node.data_dir / "journal"
    try:
        serve(node, without_journal, loads)
        assert node.stop() == 0
        serve(node, None, loads)
        assert journal.exists()
        assert node.stop() == 0
        serve(node, without_journal, loads)
        node.kill()
        serve(node, None, loads)
        node.kill()

        before = {path: path.read_bytes() for path in journal.iterdir()}
        node.installation = without_journal
        node.launch()
        assert node.wait(START_S) == 2
        assert "has format version 2; this release reads up to 1" in node.log_tail()
        assert "start the release that wrote it" in node.log_tail()
        assert before and before == {path: path.read_bytes() for path in journal.iterdir()}

        serve(node, None, loads)
        assert "journal replayed" in node.log_path.read_text()
        assert node.stop() == 0
        serve(node, without_journal, loads)
        assert node.stop() == 0
    finally:
        if node.running:
            node.kill()


@pytest.mark.timeout(900)
def test_a_deep_queue_goes_up_and_back_and_becomes_fair(tmp_path):
    """Each stage adds enough jobs for a checkpoint, which the leader of the next stage loads."""
    earlier, bulk, sent = install_release(RELEASES[17], tmp_path), 40_000, 0
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = earlier

    def job(n):
        headers = [(job_headers.NAME, b"task"), (job_headers.ID, b"order-%d" % n)]
        return ProducerRecord(b'{"n":%d}' % n, b"customer-%d" % (n % 5_000), headers)

    def add_jobs_and_change_to(installation):
        nonlocal sent
        with Producer(cluster.bootstrap) as producer:
            numbers = [*range(0, sent, 100), *range(sent, sent + bulk)]
            producer.send_many("q", [job(n) for n in numbers]).result()
        sent += bulk
        for number in cluster.nodes:
            restart(cluster, number, installation)
            old_cli(earlier, cluster, "cluster", "health", "--exit-when-healthy")
            assert queue.counts().waiting == sent

    with cluster, App(cluster.bootstrap) as app:
        queue, ran = app.queue("q", partitions=1, per_key=1), []
        assert queue.counts().waiting == 0
        for installation in (None, earlier, None):
            add_jobs_and_change_to(installation)
        wait_for("all versions are known", lambda: versions(cluster) == (17, NEW, NEW, NEW))
        old_cli(Path(sys.executable), cluster, "topic", "alter", "q", "-c", "queue.fair=true")
        assert versions(cluster)[0] == 18
        add_jobs_and_change_to(None)

        @queue.task
        async def task(n):
            ran.append(n)
            if len(ran) == sent:
                app.stop()

        app.run(256)
        assert sorted(ran) == list(range(sent))
        assert [n for n in ran if n % 5_000 == 7] == list(range(7, sent, 5_000))
