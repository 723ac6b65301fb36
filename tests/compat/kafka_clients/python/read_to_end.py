"""The reader of ../../test_kafka_histories.py with librdkafka."""

import sys
from contextlib import closing

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition


def read_to_end(address, isolation, bytes_max, *topics):
    """Yield the lines of the output. The positions are those at the end-of-partition events."""
    config = {
        "bootstrap.servers": address,
        "group.id": "unused",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "isolation.level": isolation,
        "max.partition.fetch.bytes": bytes_max,
        "fetch.wait.max.ms": 20,
    }
    with closing(Consumer(config)) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
        unfinished = set(topics)
        while unfinished:
            message = consumer.poll(60)
            assert message is not None, f"no end of {unfinished}"
            if error := message.error():
                assert error.code() == KafkaError._PARTITION_EOF, error
                unfinished.discard(message.topic())
            else:
                key, value = message.key().decode(), (message.value() or b"").decode()
                yield f"{message.topic()} {message.offset()} {key} {value}"
        for each in consumer.position(consumer.assignment()):
            yield f"{each.topic} {each.offset}"


if __name__ == "__main__":
    print(*read_to_end(*sys.argv[1:]), sep="\n")
