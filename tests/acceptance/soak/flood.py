"""The soak's quotas, and a team that is always at one of them."""

import time

from logd_client import OutcomeUnknownError, Producer, QuotaExceededError

from tests.acceptance.soak.streams import PARTITIONS, stored
from tests.support.load import value_of
from tests.support.quorum import wait_for

TOPIC = "ads.views"
RECORD_BYTES, RATE, STORED = 8 * 1024, 16 * 1024, 128 * 1024
QUOTAS = (
    {"user": "ads", "produce_rate": RATE},
    {"topic": "ads.*", "stored": STORED},
    # The other loads stay far below these, but the nodes account for all that they do.
    {"client_id": "*", "produce_rate": 2**30, "consume_rate": 2**30},
    {"topic": "*", "stored": 2**40, "partitions": 1_000},
    {"vhost": "*", "memory": 2**24},
)


def _limits(admin):
    return [(each.scope, each.measure, each.limit) for each in admin.list_quotas()]


class Flood:
    """A producer that sends as fast as it may, and trims its topic when that is full."""

    def __init__(self, cluster, admin, issuer):
        self.cluster, self.admin, self.issuer = cluster, admin, issuer
        #: The acknowledged values since the last trim, by their offset.
        self.kept = {}
        self.sent = self.refusals = self.seconds = 0
        admin.create_topic(TOPIC, partitions=PARTITIONS)
        cluster.ask(lambda root: [root.set_quota(**each) for each in QUOTAS])
        self.limits = cluster.ask(_limits)
        self.senders, self.receivers = [self.produce], []

    def produce(self, turns):
        began = time.monotonic()
        with Producer(**self.issuer.login(self.cluster, "ads")) as producer:
            for turn in turns(0.1):
                value = value_of(0, turn, RECORD_BYTES)
                try:
                    self.kept[producer.send_and_wait(TOPIC, value, partition=0).offset] = value
                    self.sent += 1
                except QuotaExceededError:
                    self.refusals += 1
                    self.make_room()
                except OutcomeUnknownError as error:
                    # A fault has lost the response, and the quota has refused the second attempt.
                    if "would exceed the quota" not in error.message:
                        raise
                # A refusal may be 3 s late, and a new leader allows another burst.
                assert len(self.kept) * RECORD_BYTES <= 2 * STORED, "the topic exceeds its quota"
        self.seconds = time.monotonic() - began

    def make_room(self):
        if self.kept:
            found = {each.offset: each.value for each in stored(self.cluster, TOPIC)[0]}
            assert self.kept.items() <= found.items()
            ends = {0: max(found) + 1}
            wait_for("the topic is trimmed", lambda: self.admin.delete_records(TOPIC, ends))
            self.kept = {}

    def check(self):
        self.make_room()
        share = self.sent * RECORD_BYTES / RATE / self.seconds
        assert 0.25 < share < 1.2, "the flood is not at its rate"
        assert self.refusals
        return {
            "records of the flood acknowledged": self.sent,
            "the flood's share of its rate": round(share, 2),
            "refusals at its quota on stored bytes": self.refusals,
        }

    def acknowledged(self):
        return self.limits

    def check_restored(self, cluster, limits):
        assert cluster.ask(_limits) == limits
        return {"limits of quotas restored": len(limits)}
