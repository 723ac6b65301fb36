"""A real node deletes a history that a mock makes up, in a network with only loopback."""

import itertools

import pytest
from logd_client import Admin
from logd_wire.limits import MIB

from logd.storage.tier_objects import OBJECT_BYTES, TierObject
from tests.support import s3
from tests.support.mock_bucket import MockBucket, xml
from tests.support.nodes import RealNode
from tests.support.quorum import wait_for

pytestmark = pytest.mark.slow

PAGE = 1_000
#: What the guide allows for deleting a topic.
BYTES_MAX = 16 * MIB


class History:
    """Lists `count` objects in any topic's folder, and forgets them in the order of that list."""

    def __init__(self, count):
        self.count, self.deleted, self.most_ahead = count, 0, 0

    def answer(self, request):
        if request.command == "POST" and b"/absent" not in request.body:
            self.deleted += request.body.count(b"<Key>")
        folder = request.query.get("prefix", "")
        if folder.count("/") != 3:
            return None
        first = int(request.query.get("continuation-token", self.deleted))
        end = min(first + PAGE, self.count)
        self.most_ahead = max(self.most_ahead, end - self.deleted)
        names = (TierObject(at, at + 1, 0, 0, 0, at + 1, at, 0).name for at in range(first, end))
        fields = {"Size": OBJECT_BYTES, "LastModified": "2026-01-01T00:00:00Z"}
        entries = (xml("Contents", Key=f"{folder}0/{name}", **fields) for name in names)
        more = {"IsTruncated": "true", "NextContinuationToken": end} if end < self.count else {}
        return 200, xml("ListBucketResult", *entries, **more).encode()


@pytest.mark.parametrize(
    "count", [3 * PAGE + 1, pytest.param(5 * 2**40 // OBJECT_BYTES, marks=pytest.mark.long)]
)
def test_deleting_a_topic_takes_the_memory_of_one_page(count, tmp_path):
    bucket, history = MockBucket(), History(count)
    bucket.quirk = history.answer
    settings = {
        "LOGD__TIER__LOCATION": f"s3://{s3.BUCKET}/p",
        "LOGD__TIER__DELETE_DELAY_MS": "1s",
    }
    with (
        s3.loopback_only(),
        bucket.serving() as variables,
        RealNode(tmp_path / "data", settings=settings | variables) as node,
        Admin(node.address) as admin,
    ):
        admin.create_topic("t", config={"remote.storage.enable": "true"})
        wait_for("the tier is claimed", lambda: bucket.objects)
        before = node.memory_bytes()
        admin.delete_topic("t")
        for goal in itertools.chain(range(0, count, 10 * PAGE), [count]):
            wait_for(f"{goal} objects are deleted", lambda goal=goal: history.deleted >= goal)
        grown = node.memory_bytes(peak=True) - before
    print(f"deleting {count} objects raised the peak by {grown / MIB:.1f} MiB")
    assert history.most_ahead <= 2 * PAGE and grown < BYTES_MAX
