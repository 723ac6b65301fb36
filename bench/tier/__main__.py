"""What tiered storage costs, with 50 ms added to each request: `python -m bench.tier`.

It fills a plain and a tiered topic in turns, and then replays, seeks and reads from the bucket.
It restarts and replaces a node after the first round, and after the last.

It needs Linux, root for a network namespace, `minio` on the PATH, and twice --megabytes of disk.
"""

from __future__ import annotations

import shutil
import signal
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from logd_client import Consumer, TopicPartition
from logd_proto.v1 import log_pb2
from logd_wire.limits import MIB

from bench.runner import at_least, parser_of
from bench.tier.rig import CACHE_BYTES, FETCH_BYTES, PLAIN, RECORD_BYTES, TIERED, Rig, running
from tests.support.quorum import wait_for

_READERS = 10
_SEEKS = 5


def say(what: str, figure: str) -> None:
    print(f"{what:<58} {figure}", flush=True)


def write_round(rig: Rig, size: int, nice: int) -> tuple[float, ...]:
    """The plain rate, the tiered one, that of the uploads beside it, and the ratio of CPU time."""
    # A real bucket takes none of the node's processors.
    rig.set_server_nice(nice)
    plain, plain_cpu_s = rig.produce(PLAIN, size)
    before = rig.uploaded_bytes
    tiered, tiered_cpu_s = rig.produce(TIERED, size)
    uploads = tiered * (rig.uploaded_bytes - before) / size
    return plain / MIB, tiered / MIB, uploads / MIB, tiered / plain, tiered_cpu_s / plain_cpu_s


def report_writes(rounds: list[tuple[float, ...]], how: str) -> None:
    plain, tiered, uploads, ratio, cpu = map(statistics.median, zip(*rounds, strict=True))
    rates = f"{tiered:.0f} of {plain:.0f} MiB/s, beside {uploads:.0f} MiB/s of uploads"
    say(f"a producer while uploads run; {how}", f"{ratio:.2f}: {rates}; node's CPU x {cpu:.2f}")


def report_nodes(rig: Rig) -> None:
    history = f"{rig.state().total_bytes / MIB:.0f} MiB of history"
    rig.place(TIERED, 1, 2, 3)
    node, starts = rig.cluster.nodes[3], []
    for _ in range(3):
        node.stop()
        began = time.perf_counter()
        node.start()
        starts.append(time.perf_counter() - began)
    say(f"a node's start; {history}", f"{statistics.median(starts):.2f} s")
    rig.wait_in_sync(TIERED, 1, 2, 3)
    node.stop()
    shutil.rmtree(node.data_dir)
    wait_for("node 3 is replaced", lambda: bool(rig.admin.replace_node(3)))
    began = time.perf_counter()
    node.start()
    rig.wait_in_sync(TIERED, 1, 2, 3)
    local = f"{rig.state().size_bytes / MIB:.0f} MiB are local"
    say(f"replacing a node; {history}", f"{time.perf_counter() - began:.2f} s; {local}")
    rig.cluster.wait_complete()
    rig.place(TIERED, 1)


def report_seeks(rig: Rig, times: list[int]) -> None:
    """The unary Read returns one answer, so no request for a later one is counted."""
    place, counts, waits = TopicPartition(TIERED, 0), [], []
    with (
        Consumer(bootstrap_servers=rig.node.address) as consumer,
        grpc.insecure_channel(rig.node.address) as channel,
    ):
        read = channel.unary_unary(
            "/logd.v1.Log/Read",
            log_pb2.ReadRequest.SerializeToString,
            log_pb2.ReadResponse.FromString,
        )
        for at_ms in times:
            before, began = rig.metric("logd_tier_requests_total"), time.perf_counter()
            found = consumer.offsets_for_times({place: at_ms})[place]
            assert found is not None
            request = log_pb2.ReadRequest(topic=TIERED, offset=found.offset, max_records=1)
            assert read(request).records
            waits.append(time.perf_counter() - began)
            counts.append(rig.metric("logd_tier_requests_total") - before)
    # The first one lists the objects.
    figure = f"{max(counts[1:]):.0f} requests at most, {statistics.median(waits[1:]) * 1000:.0f} ms"
    say("the first record after a seek by time", figure)


def report_memory(rig: Rig, end: int, idle_bytes: int) -> None:
    step = end // _READERS
    parts = [
        range(at * step, at * step + min(step, 200 * MIB // RECORD_BYTES)) for at in range(_READERS)
    ]
    with ThreadPoolExecutor(_READERS) as pool:
        list(pool.map(lambda offsets: rig.replay(TIERED, offsets), parts))
    above = (rig.node.memory_bytes(peak=True) - idle_bytes) / MIB
    allowed = f"cache {CACHE_BYTES // MIB} + fetch budget {FETCH_BYTES // MIB}"
    say(f"the node's peak memory with {_READERS} readers", f"{above:.0f} MiB above idle; {allowed}")


def report_reads(rig: Rig, times: list[int]) -> None:
    # A new process has an empty cache, and no peak from the writes.
    rig.node.stop()
    rig.node.start()
    rig.wait_in_sync(TIERED, 1)
    idle_bytes, tier = rig.node.memory_bytes(), rig.state().tier
    assert tier is not None
    rig.wait_idle()
    report_seeks(rig, times)
    report_memory(rig, tier.local_start_offset, idle_bytes)
    tiered, plain = (rig.replay(name, range(tier.local_start_offset)) for name in (TIERED, PLAIN))
    figure = f"{tiered / plain:.2f}: {tiered / MIB:.0f} of {plain / MIB:.0f} MiB/s"
    say("a replay from the tier, beside a local one", figure)


def main() -> None:
    parser = parser_of("bench.tier", __doc__, rounds=10, out=False)
    add = parser.add_argument
    add("--megabytes", type=at_least(2_560), default=10_240, help="of a topic; default: 10240")
    add("--data-dir", type=Path, help="where the nodes and the bucket put their data")
    arguments = parser.parse_args()
    if arguments.rounds < 4:
        parser.error("there must be at least 4 rounds")
    # An interrupted run must not leave its nodes and tens of GiB behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    size = arguments.megabytes // arguments.rounds * MIB
    with (
        tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder,
        running(Path(folder)) as rig,
    ):
        rounds, times = [], []
        for number in range(arguments.rounds):
            rounds.append(write_round(rig, size, nice=0 if number % 2 else 19))
            # The next tiered record is the first at or after this time.
            times.append(round(time.time() * 1000))
            if not number:
                report_nodes(rig)
        report_writes(rounds[0::2], "S3 yields the CPU")
        report_writes(rounds[1::2], "S3 competes for it")
        report_reads(rig, times[:-1][: _SEEKS + 1])
        report_nodes(rig)


if __name__ == "__main__":
    main()
