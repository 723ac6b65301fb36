"""What the Python client programs share: the command loop, records as text, member threads."""

from __future__ import annotations

import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor


def parse(text, timestamp_name="timestamp_ms"):
    partition, timestamp, key, value, header = text.encode().split(b",")
    fields = {"partition": int(partition), timestamp_name: int(timestamp)}
    return {**fields, "key": key, "value": value, "headers": [("trace", header)]}


def show(record):
    texts = b",".join((record.key, record.value, dict(record.headers)["trace"])).decode()
    return f"{record.partition},{record.timestamp},{texts}@{record.offset}"


class Program:
    """A subclass has a method for each further command, and `member`, which runs in a thread."""

    def __init__(self):
        self.pool, self.leaving = ThreadPoolExecutor(4), threading.Event()
        self.members, self.counts, self.seen = [], {}, []

    def join(self, topic, group):
        self.members.append(self.pool.submit(self.call, "member", topic, group, len(self.members)))

    def assigned(self):
        return list(self.counts.values())

    def consumed(self):
        return sorted(self.seen)

    def leave(self):
        self.leaving.set()
        for member in self.members:
            member.result()
        for state in (self.members, self.counts, self.seen, self.leaving):
            state.clear()

    def call(self, verb, *arguments):
        return getattr(self, verb)(*arguments)

    def code_of(self, error):
        return getattr(error, "errno", None)

    def serve(self):
        for line in sys.stdin:
            try:
                for member in self.members:
                    if member.done():
                        member.result()
                result = self.call(*line.split())
            except Exception as error:
                traceback.print_exc()
                result = ["error", self.code_of(error) or repr(error)]
            words = result if isinstance(result, list) else ["ok" if result is None else result]
            print(" ".join(map(str, words)).lower(), flush=True)
        self.leaving.set()
