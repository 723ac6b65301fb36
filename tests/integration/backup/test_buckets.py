"""Stores and commands against real S3 servers, in a network with only loopback."""

import http.server
import json
import os
import signal
import socket
import uuid
from concurrent.futures import ThreadPoolExecutor
from struct import pack

import pytest
from logd_wire.errors import LogdError

from logd.backups.lease import Lease, LeaseLostError
from logd.backups.store import DirectoryStore
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support import s3
from tests.support.mock_bucket import mocked
from tests.support.needs import need_linux
from tests.support.nodes import RealNode

# Whatever they cost, so that `make test` needs no S3 server.
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", autouse=True)
def server(tmp_path_factory):
    with s3.minio(tmp_path_factory.mktemp("minio")) as server:
        yield server


@pytest.fixture
def prefix():
    return f"shop/{uuid.uuid4().hex}"


@pytest.fixture
def shell(server, tmp_path):
    """Its commands reach no cluster unless they name one."""
    return Shell(clean_environ(tmp_path) | server.env | {"LOGD_BOOTSTRAP": "127.0.0.1:1"})


def refusal(shell, *words, **variables):
    done = Shell(shell.environ | variables).run("backup", *words, "-vv")
    said = (done.stdout + done.stderr).decode()
    assert "madeup" not in said
    return f"{done.returncode} {said.splitlines()[-1]}"


@pytest.mark.parametrize("kind", ["directory", "bucket"])
def test_both_stores_behave_alike(server, prefix, tmp_path, kind):
    prefix += " ü%20+~"
    store = server.store(prefix) if kind == "bucket" else DirectoryStore(tmp_path / "new")
    server.store(prefix + "2").put("logs/neighbour", b"")
    assert (store.list(), store.names(), store.get("a")) == ([], set(), None)
    with store.writing():
        store.put("logs2", b"")
        store.put("logs/a/b", b"old")
        store.put("logs/a/b", b"newer")
        assert [store.put_if_absent("logs/c", x) for x in (b"1", b"1", b"2")] == [True, True, False]
        assert [store.get(key) for key in ("logs2", "logs/a/b", "logs/c")] == [b"", b"newer", b"1"]
        assert {each[:2] for each in store.list("logs")} == {("logs/a/b", 5), ("logs/c", 1)}
        assert store.names() == {"logs", "logs2"}
        store.delete(["logs/a/b", "logs/missing"])
        assert [each.key for each in store.list("logs")] == ["logs/c"]


def test_more_than_a_page_is_listed_and_deleted(server, prefix):
    store, keys = server.store(prefix), [f"logs/{number:04d}" for number in range(1_010)]
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda key: store.put(key, b"x"), keys))
    assert sorted(each.key for each in store.list("logs")) == keys
    store.delete(keys[1:])
    assert [each.key for each in store.list("logs")] == keys[:1]


def test_a_cluster_comes_back_from_a_bucket_and_damage_is_named(server, shell, prefix, tmp_path):
    url, store = server.url(prefix), server.store(prefix)
    with RealNode(tmp_path / "old") as old:
        shell.out("topic", "create", "t", "-b", old.address)
        for line in (b"one\n", b"two\n"):
            shell.out("produce", "t", "-p", "0", "-b", old.address, stdin=line)
            shell.out("backup", "create", url, "-b", old.address)
    with RealNode(tmp_path / "new") as new:
        assert "has backups of cluster" in refusal(shell, "create", url, "-b", new.address)
        with server.store(prefix, lease_s=1).writing():
            assert "another `logd backup` is using" in refusal(shell, "create", url)
            assert shell.out("backup", "list", url, "-F", "name") == b"1\n2\n"
            assert shell.out("backup", "show", url, "-F", "name") == b"t\n"
            assert shell.out("backup", "verify", url, "-F", "name") == b"2\n"
            shell.out("backup", "restore", url, "-b", new.address)
        assert shell.out("consume", "t", "-e", "-b", new.address) == b"one\ntwo\n"
    chunks = [each for each in store.list("logs") if each.key.endswith(".log")]
    for each in chunks:
        store.put(each.key, bytes(each.size))
    assert ".log does not match its checksum" in refusal(shell, "verify", url)
    store.delete(each.key for each in chunks)
    line = refusal(shell, "restore", url)
    assert f"{url}/logs/" in line and ".log is missing" in line


@pytest.mark.parametrize("first", range(2))
def test_a_writer_that_lost_its_lease_changes_nothing(server, prefix, first):
    frozen = server.store(prefix, lease_s=3_600)
    writes = [lambda: frozen.delete(["a"]), lambda: frozen.put_if_absent("b", b"")]
    with frozen.writing():
        frozen.put("a", b"kept")
        Lease(server.store(prefix), 0).take()
        for write in (writes[first], lambda: frozen.put("a", b"")):
            with pytest.raises(LeaseLostError):
                write()
    assert (frozen.names(), frozen.get("a")) == ({"a"}, b"kept")


def test_a_prefix_with_other_objects_is_left_alone(server, shell, prefix):
    server.store(prefix).put("photos/1", b"")
    assert "has other files, such as 'photos'" in refusal(shell, "create", server.url(prefix))
    assert [each.key for each in server.store(prefix).list()] == ["photos/1"]


@pytest.mark.parametrize("command", ["create", "list"])
@pytest.mark.parametrize(
    ("url", "variables", "code", "says"),
    [
        ("s3://logd/p", {"AWS_ACCESS_KEY_ID": "madeupother"}, 5, "refuses the keys"),
        ("s3://logd/p", {"AWS_SECRET_ACCESS_KEY": "madeupother"}, 5, "refuses the keys"),
        ("s3://logd/p", {"AWS_SESSION_TOKEN": "madeuptoken"}, 5, "refuses the keys"),
        ("s3://logd/p", {"AWS_ACCESS_KEY_ID": ""}, 2, "needs keys"),
        ("s3://logd/p", {"AWS_TIMEOUT": "soon"}, 2, "variables is wrong"),
        ("s3://absent/p", {"AWS_ENDPOINT_URL_S3": ""}, 1, "bucket of s3://absent/p does not exist"),
    ],
)
def test_a_wrong_setting_is_named(shell, command, *, url, variables, code, says):
    line = refusal(shell, command, url, **variables)
    assert line.startswith(f"{code} ") and says in line, line


def test_a_stall_is_an_error_that_passes(server, prefix):
    impatient = s3.store_at(server.env | {"AWS_TIMEOUT": "20ms"}, prefix)
    store = server.store(prefix)
    with store.writing():
        with server.stalled(), pytest.raises(LogdError, match="does not answer in time") as failed:
            impatient.get("a")
        assert failed.value.retriable
        assert store.put_if_absent("a", b"")


def other_thread(pid):
    """Linux prefers the thread whose id is signalled, and the main thread then sleeps on."""
    need_linux("/proc, which lists a process's threads")
    return max(int(each) for each in os.listdir(f"/proc/{pid}/task") if int(each) != pid)


@pytest.mark.parametrize("receiver", [lambda pid: pid, other_thread], ids=["main", "other"])
def test_ctrl_c_does_not_wait_for_a_silent_server(shell, receiver):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        environ = s3.variables(silent.getsockname()[1]) | {"AWS_TIMEOUT": "1h"}
        with shell.start("backup", "list", "s3://logd/p", environ=environ) as command:
            try:
                with silent.accept()[0]:
                    os.kill(receiver(command.pid), signal.SIGINT)
                    assert command.wait(60) == 130
            finally:
                command.kill()


def test_a_server_that_ignores_conditions_is_refused(shell, tmp_path):
    with s3.rclone(tmp_path) as careless:
        line = refusal(shell, "create", careless.url(), **careless.env)
        assert "ignores conditional puts" in line
        assert careless.store().names() == set()


def answering(status, body):
    """A server that answers every GET with `body(headers)`."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body(self.headers).encode())

    return mocked(Handler)


@pytest.mark.parametrize(
    ("status", "code", "says"),
    [
        (403, "AccessDenied", "s3:ListBucket"),
        (400, "ExpiredToken", "refuses the keys"),
        (301, "PermanentRedirect", "AWS_REGION"),
        (404, "", "answers 404"),
        (200, "", "is no S3 server"),
        (503, "SlowDown", "answers 503 SlowDown"),
    ],
)
def test_an_answer_that_quotes_the_request_is_not_shown(shell, status, code, says):
    with answering(status, lambda headers: f"<Code>{code}</Code>{headers.items()}") as variables:
        line = refusal(shell, "list", "s3://logd/p", AWS_SESSION_TOKEN="madeuptoken", **variables)
    assert says in line and "Signature" not in line, line


def test_a_conditional_put_whose_connection_breaks_finds_its_own_object():
    puts = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_PUT(self):
            puts.append(self.rfile.read(int(self.headers["Content-Length"])))
            if len(puts) > 1:
                self.send_error(412)
            else:
                self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, pack("ii", 1, 0))
                self.connection.close()

        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: 1\r\n\r\n" + puts[0])

    with mocked(Handler) as variables:
        assert s3.store_at(variables, "p").put_if_absent("a", b"1")
    assert puts == [b"1", b"1"]


def test_the_role_of_a_pod_gives_the_keys(shell, tmp_path):
    keys = {"AccessKeyId": s3.KEY, "SecretAccessKey": s3.SECRET, "Token": ""}
    (tmp_path / "token").write_text("madeuptoken")
    with answering(200, lambda _: json.dumps(keys | {"Expiration": "2100-01-01T00:00:00Z"})) as pod:
        shell.environ |= {
            "AWS_ACCESS_KEY_ID": "",
            "AWS_SECRET_ACCESS_KEY": "",
            "AWS_METADATA_ENDPOINT": pod["AWS_ENDPOINT_URL"],
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": pod["AWS_ENDPOINT_URL"],
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(tmp_path / "token"),
        }
        done = shell.process("backup", "list", "s3://logd/p", "--machine-role")
    assert b"it has no logd-backup.json" in done.stderr
