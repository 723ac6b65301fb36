"""`serve_health` as a program sees it: its HTTP, its address, and runs that end."""

import contextlib
import socket
import subprocess
import sys
import textwrap
import uuid

import pytest
from logd_client import Admin, ConfigError, serve_health
from logd_client._health.server import CONNECTIONS_MAX, HEAD_BYTES_MAX

from tests.support.nodes import environment
from tests.support.probes import Probes
from tests.support.quorum import PATIENCE_S

PREAMBLE = """
import contextlib, os, sys, threading
from logd_client import App, Consumer, LogdError, Producer, serve_health
from tests.support.probes import Probes
from tests.support.quorum import wait_for
name = sys.argv[1]
"""


def connect(address):
    return socket.create_connection(address.split(":"), PATIENCE_S)


@pytest.fixture
def run_program(source):
    """The checks cover a whole process, so each test has its own."""

    def run(text, preamble=PREAMBLE):
        with Admin(source.address) as admin:
            admin.create_topic(name := uuid.uuid4().hex, partitions=1)
        command = [sys.executable, "-c", preamble + textwrap.dedent(text), name]
        environ = environment(LOGD_BOOTSTRAP=source.address)
        subprocess.run(command, env=environ, check=True, timeout=2 * PATIENCE_S)

    return run


@pytest.mark.parametrize("address", ["", "8080", ":8080", "127.0.0.1:70000", "http://x:1", 8080])
def test_a_malformed_address_is_refused(address):
    with pytest.raises(ConfigError, match="HOST:PORT"), serve_health(address):
        pass


def test_the_port_is_taken_only_during_the_block():
    with serve_health("127.0.0.1:0") as address:
        with pytest.raises(ConfigError, match="free HOST:PORT"), serve_health(address):
            pass
        assert Probes(address).is_alive()
    with serve_health(address):
        assert Probes(address).is_alive()


def test_methods_and_paths_are_those_of_the_relay():
    with serve_health("127.0.0.1:0") as address:
        probes = Probes(address)
        assert probes.get("/healthz?verbose") == (200, b'{"status": "alive"}\n')
        assert probes.get("/livez", "HEAD") == (200, b"")
        assert probes.get("/livez", "POST")[0] == 405
        assert probes.get("/other")[0] == 404


@pytest.mark.parametrize(
    "sent", [b"hello\r\n\r\n", b"GET /" + b"x" * 2 * HEAD_BYTES_MAX], ids=["no HTTP", "too long"]
)
def test_a_malformed_request_gets_400(sent):
    with serve_health("127.0.0.1:0") as address, connect(address) as peer:
        peer.sendall(sent)
        assert peer.recv(100).startswith(b"HTTP/1.1 400 ")


def test_idle_connections_keep_no_probe_out():
    with serve_health("127.0.0.1:0") as address, contextlib.ExitStack() as stack:
        idle = [stack.enter_context(connect(address)) for _ in range(CONNECTIONS_MAX)]
        assert Probes(address).is_alive()
        idle[0].setblocking(False)
        assert idle[0].recv(1) == b""


@pytest.mark.parametrize(
    "patch", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"]
)
def test_a_consumer_that_died_fails_liveness_until_it_runs_again(run_program, patch):
    program = """
        with Producer() as producer:
            producer.send(name, "secret")
        consumer = Consumer(name, group_id=name, auto_offset_reset="earliest")
        with serve_health("127.0.0.1:0") as address:
            probes = Probes(address)
            assert probes.is_alive() and probes.reasons("/readyz") == {"not_running"}
            with contextlib.suppress(ValueError):
                consumer.run(lambda record: int(record.value))
            assert probes.reasons("/livez") == {"died"}
            assert b"ValueError" in (body := probes.get("/livez")[1]) and b"secret" not in body
            for end in (consumer.wakeup, consumer.close):
                (thread := threading.Thread(target=consumer.run, args=[id], daemon=True)).start()
                probes.wait("/readyz")
                wait_for("it is read", lambda: probes.metric("logd_consumer_position") == 1)
                consumer.pause(*consumer.assignment())
                probes.wait("/readyz")
                end()
                thread.join()
                assert probes.is_alive() and probes.reasons("/readyz") == {"not_running"}
        """
    run_program(program, patch + PREAMBLE)


def test_one_dead_worker_fails_liveness_beside_a_sound_one(run_program):
    run_program("""
        sound, failing = App(), App()
        divide = sound.queue(name + "-a").task(name="divide", attempts=1)(lambda by: 1 / by)
        failing.queue(name + "-b").task(name="idle")(lambda: None)
        failing.on_start(lambda: 1 / 0)
        (thread := threading.Thread(target=sound.run, daemon=True)).start()
        with serve_health("127.0.0.1:0") as address:
            (probes := Probes(address)).wait("/readyz")
            for by in (0, 1, 2):
                divide.send(by)
            runs = lambda outcome: probes.metric("logd_worker_runs_total", outcome=outcome)
            wait_for("the runs are counted", lambda: (runs("done"), runs("failed")) == (2, 1))
            with contextlib.suppress(LogdError):
                failing.run()
            assert probes.reasons("/livez") == {"died"}
            assert probes.metric("logd_client_alive") == 0
        sound.stop()
        thread.join()
        """)


def test_a_missing_topic_is_no_outage(run_program):
    run_program("""
        from logd_client import UnknownTopicError
        with serve_health("127.0.0.1:0") as address, Consumer("missing") as consumer:
            with contextlib.suppress(UnknownTopicError):
                consumer.run(print)
            assert Probes(address).reasons("/livez") == {"died"}
        """)


def test_a_forked_child_leaves_the_port_to_its_parent(run_program):
    run_program("""
        with serve_health("127.0.0.1:0") as address:
            if not os.fork():
                sys.exit()
            assert os.wait()[1] == 0 and Probes(address).is_alive()
        """)


def test_it_needs_nothing_of_the_server(run_program):
    program = """
        import sys, urllib.request
        sys.modules.update(dict.fromkeys(["logd", "h11", "prometheus_client"]))
        from logd_client import serve_health
        with serve_health("127.0.0.1:0") as address:
            metrics = urllib.request.urlopen(f"http://{address}/metrics").read()
        assert b"logd_client_alive 1" in metrics
        """
    run_program(program, preamble="")


def test_readiness_says_why_no_node_is_reached(run_program):
    run_program("""
        consumer = Consumer(name, security_protocol="SSL")
        with serve_health("127.0.0.1:0") as address, consumer:
            (running := threading.Thread(target=consumer.run, args=[print], daemon=True)).start()
            wait_for("the cause is given", lambda: b"TLS" in Probes(address).get("/readyz")[1])
            consumer.wakeup()
            running.join()
        """)
