"""A node with more partitions and more clients than it may have open files."""

from __future__ import annotations

import socket
import subprocess
import sys
from contextlib import ExitStack, suppress

from logd_client import Producer
from logd_client._transport.http2 import Http2
from logd_wire.http2.frames import PREFACE, SETTINGS, frame

from logd.cli.benchmark.processes import stop
from tests.integration.cli.conftest import Shell
from tests.support.needs import IS_LINUX

LIMIT = 160
#: Of logd's own client, and of any other.
GREETINGS = [b"".join(Http2().outgoing()), PREFACE + frame(SETTINGS, 0, 0)]


def test_a_node_stays_within_its_hard_limit(shell: Shell) -> None:
    script = f'ulimit -n {LIMIT} && exec "$0" -m logd serve --dev --port 0'
    environ = {
        **shell.environ,
        "LOGD__LISTENERS__ADMIN": "",
        "LOGD__LISTENERS__KAFKA": "127.0.0.1:0",
        "LOGD__LISTENERS__AMQP": "127.0.0.1:0",
        "LOGD__DISK__FREE_BYTES_MIN": "0",
        "TMPDIR": "/dev/shm" if IS_LINUX else "/tmp",
    }
    node = subprocess.Popen(
        ["sh", "-c", script, sys.executable],
        env=environ,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    try:
        assert node.stdout is not None
        address = shell.environ["LOGD_BOOTSTRAP"] = node.stdout.readline().decode().strip()
        shell.out("topic", "create", "t", "--partitions", str(LIMIT), "-c", "flush=interval:60s")
        with (
            Producer(
                bootstrap_servers=address, linger_ms=1_000, delivery_timeout_ms=40_000
            ) as producer,
            ExitStack() as clients,
        ):
            producer.send("t", b"x", partition=0)
            producer.flush()
            port = int(address.rpartition(":")[2])
            greeted = 0
            for greeting in GREETINGS * (LIMIT // 2):
                client = clients.enter_context(socket.create_connection(("127.0.0.1", port), 20))
                with suppress(ConnectionError):
                    client.sendall(greeting)
                    greeted += len(client.recv(1))
            assert 1 < greeted < LIMIT, "connections beyond the share are closed"
            for partition in range(1, LIMIT):
                producer.send("t", b"x", partition=partition)
            producer.flush()
        assert shell.out("consume", "t", "-e") == b"x\n" * LIMIT
    finally:
        stop(node)
        _, log = node.communicate()
    assert node.returncode == 0
    assert b"leaves room for 16 connections" in log
    assert b"Too many open files" not in log
