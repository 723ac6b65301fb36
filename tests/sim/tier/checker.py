"""What must hold for a tiered topic. It knows the names of objects, and no code of the tier."""

import asyncio
from collections import Counter

from logd.model.ids import TopicPartitionId

TOPIC, PARTITIONS = "t", 2
DELETE_DELAY_S = 6
LOOK_S = 0.05


def is_records(key):
    return not (key.endswith("/owner") or key.startswith("catalog/"))


def offsets_of(key):
    return range(*map(int, key.rpartition("/")[2].split("-")[:2]))


class Checker:
    """The history of one seed, and its verdicts."""

    def __init__(self, cluster, sink):
        self.cluster, self.sink = cluster, sink
        self.problems, self.events, self.counts = [], [], Counter()
        #: By partition and offset: what was acknowledged, with its timestamp; and what was aborted.
        self.written = [{} for _ in range(PARTITIONS)]
        self.aborted = set()
        #: By partition, the highest offset that a trim has asked for.
        self.trimmed = [0] * PARTITIONS
        self.retention_records = -1
        #: The key of every put, and when each object was last seen in a committed chain.
        self.uploads, self._live_at = [], {}
        self._newest = None
        #: By partition, the replicas that have led it. One may stop between two looks.
        self._leaders = [set() for _ in range(PARTITIONS)]

    @property
    def now_s(self):
        return asyncio.get_running_loop().time()

    def note(self, text):
        self.events.append(line := f"{self.now_s:9.3f} {text}")
        if self.sink:
            print(line, file=self.sink)

    def require(self, holds, verdict, text):
        if not holds and len(self.problems) < 5:
            self.problems.append(f"{verdict}: {text}")
            self.note(self.problems[-1])

    def brokers(self):
        return [each.node.broker for each in self.cluster.processes.values() if each.up]

    def image(self):
        """The newest that any node has had."""
        for broker in self.brokers():
            if self._newest is None or broker.quorum.applied_index > self._newest[0]:
                self._newest = broker.quorum.applied_index, broker.image
        return self._newest[1]

    def key(self, number):
        return TopicPartitionId(self.image().topic_ids[TOPIC], number)

    def pointer(self, number):
        return self.image().tier.pointer(self.key(number))

    def live(self):
        """The keys of all committed chains."""
        if TOPIC not in self.image().topic_ids:
            return set()
        by_id = {int(key.split("-")[-2], 16): key for key in self.uploads}
        found = set()
        for number in range(PARTITIONS):
            pointer = self.pointer(number)
            end, wanted = pointer.end_offset, pointer.last_id
            while end > pointer.start_offset and wanted in by_id:
                found.add(key := by_id[wanted])
                base, *_, parent = key.rpartition("/")[2].split("-")
                end, wanted = int(base), int(parent, 16)
            self.require(end <= pointer.start_offset, "broken-chain", f"{number} at {end}")
        return found

    def deleted(self, key):
        self.require(key not in self.live(), "live-deleted", key)
        unused_s = self.now_s - self._live_at.get(key, -DELETE_DELAY_S)
        self.require(unused_s >= DELETE_DELAY_S - LOOK_S, "deleted-early", f"{key}: {unused_s} s")
        self.counts["deleted" if key in self._live_at else "orphan deleted"] += 1

    async def watch(self):
        seen, live = None, set()
        while True:
            await asyncio.sleep(LOOK_S)
            if TOPIC not in self.image().topic_ids:
                continue
            if seen is not self.image().tier:
                seen, live = self.image().tier, self.live()
                absent = live - self.cluster.bucket.objects.keys()
                self.require(not absent, "committed-before-put", absent)
            self._live_at.update(dict.fromkeys(live, self.now_s))
            for number in range(PARTITIONS):
                self._look_at(number)

    def _look_at(self, number):
        pointer = self.pointer(number)
        for broker in self.brokers():
            if replica := broker.partitions_by_id.get(self.key(number)):
                start = replica.log.start_offset
                words = (
                    f"node {broker.identity.node_id} starts {number} at {start}, behind {pointer}"
                )
                self.require(start <= pointer.end_offset, "local-ahead", words)
                if replica.is_led_here:
                    self._leaders[number].add(replica)
        if self.retention_records >= 0:
            allowed = (it.high_watermark - self.retention_records for it in self._leaders[number])
            self.trimmed[number] = max([self.trimmed[number], *allowed])
        words = f"{number} starts at {pointer.start_offset}, not at {self.trimmed[number]}"
        self.require(pointer.start_offset <= self.trimmed[number], "start-ahead", words)

    def judge(self, who, number, offset, records, *, committed):
        """`records` are (offset, value) of one reader since `offset`, without a refusal between."""
        written, got = self.written[number], dict(records)
        self.require(len(got) == len(records), "repeated", f"{who} in {number}")
        for at in range(offset, max(got, default=offset - 1) + 1):
            value, _ = written.get(at, (got.get(at), 0))
            if committed and value in self.aborted:
                value = None
            if at in written or got.get(at) in self.aborted:
                words = f"{who} has {got.get(at)!r:.30} at {number}:{at}, not {value!r:.30}"
                self.require(got.get(at) == value, "wrong-record", words)
        self.counts["records"] += len(records)

    def out_of_range(self, who, number, offset):
        start = self.pointer(number).start_offset
        self.require(offset < start, "false-out-of-range", f"{who} at {number}:{offset} of {start}")
        self.counts["out of range"] += 1
