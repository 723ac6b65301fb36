"""The writer's lease, on a bucket in memory."""

import pytest
from logd_wire.errors import LogdError

from logd.backups.lease import Lease, LeaseLostError
from logd.backups.store import BusyError
from logd.buckets.objects import Version
from tests.support.quorum import wait_for

WRITER = "lease/writer.json"
#: No test outlasts a lease of this length.
LONG_S = 3_600


class Bucket:
    where = "s3://b/p"

    def __init__(self, ignores=lambda _tag: False):
        self.objects, self.now_s, self.swaps = {}, 0, 0
        self.ignores = ignores
        self.after_reading_the_lease = []
        self.loses_answers = False

    def read(self, key):
        found = self.objects.get(key)
        if key == WRITER and self.after_reading_the_lease:
            self.after_reading_the_lease.pop()()
        return found

    def swap(self, key, data, tag):
        self.swaps += 1
        found = self.objects.get(key)
        if tag != (found and found.tag) and not self.ignores(tag):
            return None
        self.objects[key] = Version(data, data.hex(), self.now_s)
        if self.loses_answers:
            raise LogdError("no answer", retriable=True)
        return data.hex()


def taken(bucket, lease_s=LONG_S):
    lease = Lease(bucket, lease_s)
    lease.take()
    return lease


@pytest.mark.parametrize("lease_s", [0, 0.2], ids=["at the last moment", "in time"])
def test_a_holder_that_renews_keeps_the_lease(lease_s):
    bucket = Bucket()
    bucket.after_reading_the_lease.append(taken(bucket).confirm)
    with pytest.raises(BusyError, match=r"is using s3://b/p: process \d+ on "):
        taken(bucket, lease_s)


@pytest.mark.parametrize(("lease_s", "age_s"), [(0.02, 0), (LONG_S, LONG_S + 1)])
def test_a_silent_holder_loses_the_lease_for_good(lease_s, age_s):
    bucket = Bucket()
    silent = taken(bucket, 0)
    bucket.now_s = age_s
    with Lease(bucket, lease_s).held(), pytest.raises(LeaseLostError):
        silent.check()
    with pytest.raises(LeaseLostError):
        silent.confirm()


def test_a_lease_is_free_at_once_after_its_end():
    bucket = Bucket()
    first = Lease(bucket, LONG_S)
    with first.held():
        first.check()
    wait_for("it is released", lambda: b'"holder": ""' in bucket.objects[WRITER].data)
    with pytest.raises(LeaseLostError):
        first.check()
    taken(bucket).confirm()


def test_a_former_holder_does_not_release_its_successors_lease():
    bucket = Bucket()
    with Lease(bucket, LONG_S).held():
        taken(bucket, 0)
        successors = bucket.objects[WRITER]
    assert bucket.objects[WRITER] == successors


def test_renewals_go_on_through_lost_answers():
    bucket = Bucket()
    lease = Lease(bucket, 0.01)
    with lease.held():
        bucket.loses_answers, before = True, bucket.swaps
        wait_for("it renews", lambda: bucket.swaps > before + 5)
        bucket.loses_answers = False
        lease.confirm()
        assert b"process" in bucket.objects[WRITER].data


def test_a_damaged_lease_runs_out():
    bucket = Bucket()
    bucket.swap(WRITER, b"\xff", None)
    taken(bucket, 0.01)
    assert b"process" in bucket.objects[WRITER].data


@pytest.mark.parametrize("ignores", [lambda tag: tag is None, bool], ids=["absent", "unchanged"])
def test_a_server_must_obey_both_conditions(ignores):
    with pytest.raises(LogdError, match="ignores conditional puts"):
        taken(Bucket(ignores))
