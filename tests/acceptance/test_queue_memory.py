"""A sender that never stops, and a real node in a cgroup with 512 MiB."""

from contextlib import suppress
from hashlib import shake_128
from itertools import count
from uuid import UUID

import pytest
from logd_client import Admin, App, LogdError, Producer
from logd_wire import job_headers
from logd_wire.limits import MIB

from tests.support.cgroups import entering, limited_cgroup
from tests.support.nodes import RealNode

pytestmark = [pytest.mark.acceptance, pytest.mark.long, pytest.mark.timeout(1_800)]

LIMIT_BYTES, BULK = 512 * MIB, 10_000
IDS = {
    "uuid": lambda seed: str(UUID(bytes=seed.digest(16))).encode(),
    "longest": lambda seed: b"x" + seed.hexdigest(127).encode(),
}


@pytest.fixture
def cgroup():
    with limited_cgroup(LIMIT_BYTES) as folder:
        yield folder


def send_until_refused(node, id_of, accepted):
    """Append to `accepted` whether each job was."""
    options = {"request_timeout_ms": 10_000, "delivery_timeout_ms": 12_000}
    errors = set()
    # Closing reports the refused jobs once more.
    with suppress(LogdError), Producer(node.address, **options) as producer:

        def send(number):
            value = b'{"n":%d}' % number
            headers = [(job_headers.NAME, b"task"), (job_headers.ID, id_of(shake_128(value)))]
            return producer.send("q", value, headers=headers)

        while not errors:
            for delivery in [send(len(accepted) + n) for n in range(BULK)]:
                try:
                    delivery.result()
                    accepted.append(True)
                except LogdError as error:
                    errors.add(str(error))
                    accepted.append(False)
    assert any("takes no new jobs" in each for each in errors), errors
    with Admin(node.address) as admin:
        assert "queue_memory_full" in dict(admin.describe_quorum().problems)


def waiting_once_loaded(node, queue):
    while True:
        assert node.alive, node.log_tail()
        with suppress(LogdError):
            return queue.counts().waiting


@pytest.mark.parametrize("ids", IDS)
def test_the_sender_is_refused_and_every_accepted_job_runs(tmp_path, cgroup, record_figure, ids):
    with RealNode(tmp_path / "data").traced(*entering(cgroup)) as node, App(node.address) as app:
        queue, accepted = app.queue("q", partitions=1), bytearray()
        assert queue.counts().waiting == 0
        send_until_refused(node, IDS[ids], accepted)
        record_figure("peak of the filled node, MiB", node.memory_bytes(peak=True) / MIB)
        node.kill()
        node.start()
        assert waiting_once_loaded(node, queue) == sum(accepted)
        send_until_refused(node, IDS[ids], accepted)
        total, runs, ran = sum(accepted), bytearray(len(accepted)), count(1)

        @queue.task
        async def task(n):
            runs[n] += 1
            if next(ran) == total:
                app.stop()

        app.run(256)
        assert runs == accepted
        assert not task.send(0).deduplicated
        record_figure("peak after the restart, MiB", node.memory_bytes(peak=True) / MIB)
        record_figure("accepted jobs", total)
