"""Fills a queue: python -m bench.backlog.sender ADDRESS QUEUE KIND JOBS

It writes the records of jobs with a producer, which is faster than an App with options per job.
"""

from __future__ import annotations

import sys

from logd_client import Producer, ProducerRecord
from logd_wire import job_headers

_KEYS = 100_000
_BULK = 20_000
_HOUR_MS, _MONTH_MS = 3_600_000, 30 * 86_400_000
#: Multiplying by it scatters the delays.
_PRIME = 1_000_000_007


def _job(kind: str, number: int) -> ProducerRecord[bytes | str, bytes | str]:
    value = b'{"user_id":%d,"email":"alice@example.com"}' % number
    headers = [(job_headers.NAME, b"coroutine")]
    if kind == "keys":
        return ProducerRecord(value, b"customer-%d" % (number % _KEYS), headers)
    headers.append((job_headers.ID, b"order-%d" % number))
    if kind == "delays":
        headers.append((job_headers.DELAY, b"%d" % (_HOUR_MS + number * _PRIME % _MONTH_MS)))
    return ProducerRecord(value, None, headers)


def main() -> None:
    address, queue, kind, jobs = sys.argv[1:]
    numbers, earlier = range(int(jobs)), None
    with Producer(address) as producer:
        for first in numbers[::_BULK]:
            sent = producer.send_many(queue, [_job(kind, n) for n in numbers[first:][:_BULK]])
            if earlier is not None:
                earlier.result()
            earlier = sent


if __name__ == "__main__":
    main()
