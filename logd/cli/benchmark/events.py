"""The records of the everyday workload.

Standard library only: the comparison with peers imports this module in their environments.
"""

from __future__ import annotations

import random

#: Key, value, headers.
Event = tuple[str, bytes, list[tuple[str, bytes]]]

PARTITIONS = 12
VALUE_BYTES_MIN, VALUE_BYTES_MAX = 100, 500
VALUE_BYTES_MEAN = (VALUE_BYTES_MIN + VALUE_BYTES_MAX) // 2
KEY_BYTES = len("user-0000000")
#: A run cycles through this many. Each partition's share is larger than a batch, so compression
#: never sees a record twice.
DISTINCT = 50_000

_KINDS = (b"viewed", b"added", b"ordered", b"paid")


def events(count: int = DISTINCT) -> list[Event]:
    """JSON values of mixed size, text keys out of a million, one fixed and one unique header.

    Every call returns the same records, so every client sends the same bytes.
    """
    source = random.Random(0)
    bits = source.getrandbits
    letters = b"abcdefghijklmnopqrstuvwxyz"
    words = [bytes(source.choices(letters, k=3 + number % 7)) for number in range(2_000)]
    text = b" ".join(source.choices(words, k=200_000))
    sizes = source.choices(range(VALUE_BYTES_MIN, VALUE_BYTES_MAX + 1), k=count)
    found = []
    for number, size in enumerate(sizes):
        user, start = bits(20), bits(20)
        fields = (number, user, _KINDS[bits(2)], bits(16))
        head = b'{"id":%d,"user":%d,"event":"%s","cents":%d,"note":"' % fields
        value = head + text[start : start + size - len(head) - 2] + b'"}'
        headers = [("content-type", b"application/json"), ("trace-id", b"%016x" % bits(64))]
        found.append((f"user-{user:07d}", value, headers))
    return found


class Deliveries:
    """The delivery callback: counts acknowledgements and keeps a failure."""

    def __init__(self) -> None:
        self.acknowledged = 0
        self.failure: BaseException | None = None

    def note(self, error: BaseException | None, _metadata: object) -> None:
        if error is None:
            self.acknowledged += 1
        else:
            self.failure = error
