"""Jobs with a deduplication id that go through the outbox."""

from logd_client import App, Deduplication
from logd_client.sql import Outbox

from tests.integration.sql.scenes import drain


def test_they_meet_each_other_and_those_that_are_sent_directly(db, address, logd_prefix):
    with App(address) as app:
        queue = app.queue(f"{logd_prefix}q", partitions=4)

        @queue.task(deduplication=Deduplication(by="user"))
        def sync(user: int):
            pass

        direct = sync.send(0)
        with db.transaction() as tx:
            staged = sync.options(tx=tx).send_many([{"user": n % 3} for n in range(12)])
        drain(db, Outbox(db, "any"), address)
        assert {job.id for job in queue.jobs("waiting")} == {direct.id, staged[1].id, staged[2].id}
