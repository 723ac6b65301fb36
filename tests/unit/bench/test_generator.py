"""The compiled load generator, on brokers that record its requests and can answer wrongly."""

import struct
from collections import Counter
from contextlib import ExitStack, closing, suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Lock, Thread

import pytest
from logd_wire.checksum import crc32c

from bench.crowd.kafka_links import text
from bench.crowd.load import Place
from bench.install import NotToBeHadError
from bench.producers.generator import Generator, build
from bench.runs import RunError
from tests.support.needs import need_linux, need_program

INIT_PRODUCER_ID = 22
#: Behind the request's header and before its batch, with the topic `t`.
PRODUCE = struct.Struct(">hhii3siii")


class Connection(StreamRequestHandler):
    """Ends without a word when the generator does."""

    disable_nagle_algorithm = True

    def handle(self):
        with suppress(ConnectionError):
            while frame := self.rfile.read(int.from_bytes(self.rfile.read(4))):
                key, _, number, name_bytes = struct.unpack_from(">hhih", frame)
                if key == INIT_PRODUCER_ID:
                    answer = struct.pack(">iihqh", number, 0, 0, self.client_address[1], 0)
                else:
                    answer = self.server.produce(number, frame[10 + name_bytes :])
                self.wfile.write(len(answer).to_bytes(4) + answer)


class Broker(ThreadingTCPServer):
    """Adds `fault` to the fields of its third response."""

    def __init__(self, fault):
        super().__init__(("127.0.0.1", 0), Connection)
        self.fault, self.lock = fault, Lock()
        self.batches, self.ends = [], Counter()

    def produce(self, number, body):
        _, acks, *_, partition, _ = PRODUCE.unpack_from(body)
        with self.lock:
            self.batches.append((acks, partition, body[PRODUCE.size :]))
            it = Counter(number=number, partition=partition, offset=self.ends[partition])
            self.ends[partition] += 1
            it.update(self.fault if len(self.batches) == 3 else {})
        result = struct.pack(">iihqqqi", 1, it["partition"], it["error"], it["offset"], -1, 0, 0)
        return struct.pack(">ii", it["number"], 1) + text("t") + result


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    need_linux("epoll")
    need_program("cc")
    return build(tmp_path_factory.mktemp("load"))


def trial(program, producers, *led, **fault):
    """Returns the figures, and a broker for each list of partitions."""
    with ExitStack() as stack:
        brokers = [stack.enter_context(Broker(fault)) for _ in led]
        places = []
        for broker, partitions in zip(brokers, led, strict=True):
            Thread(target=broker.serve_forever, args=[0.005]).start()
            stack.callback(broker.shutdown)
            places.append(Place(f"127.0.0.1:{broker.server_address[1]}", "t", partitions))
        with closing(Generator(program, places, producers)) as generator:
            return generator.trial(0.01), brokers


def test_each_leader_gets_whole_batches_in_sequence_and_all_are_counted(program):
    figures, brokers = trial(program, 4, [0, 2], [1])
    assert [set(broker.ends) for broker in brokers] == [{0, 2}, {1}]
    sequences = Counter()
    for acks, partition, batch in brokers[0].batches + brokers[1].batches:
        length, crc, producer, sequence, records = struct.unpack_from(">8xi5xI22xq2xii", batch)
        assert (acks, records, length, crc) == (-1, 1, len(batch) - 12, crc32c(batch[21:]))
        assert batch.endswith(b"\xc8\x01" + b"x" * 100 + b"\0")
        assert sequence == sequences[producer, partition]
        sequences[producer, partition] += 1
    assert figures["acknowledged"] == sequences.total()


def test_a_producer_visits_each_partition_first(program):
    figures, (broker,) = trial(program, 1, range(5))
    assert sorted(partition for _, partition, _ in broker.batches[:5]) == [0, 1, 2, 3, 4]
    assert figures["unvisited"] == 0


@pytest.mark.parametrize(
    ("field", "said"),
    [
        ("error", "refuses a record"),
        ("number", "oldest request"),
        ("partition", "other partitions"),
        ("offset", "at the offsets"),
    ],
)
def test_a_wrong_response_ends_the_run(program, field, said):
    with pytest.raises(RunError, match=said):
        trial(program, 1, [0], **{field: 30_000})


def test_a_missing_compiler_is_named(tmp_path, monkeypatch):
    monkeypatch.setenv("CC", str(tmp_path / "cc"))
    with pytest.raises(NotToBeHadError, match="install gcc"):
        build(tmp_path)
