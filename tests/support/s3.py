"""S3 servers with made-up keys, in a network namespace that has only loopback.

An S3 client without keys dials a cloud's metadata address, so no test creates one elsewhere. The
calling thread enters the namespace, and with it the threads and processes that it starts: start
nodes and clients after the server. obstore's threads stay where they began, so a process has one
namespace for all its tests.
"""

import asyncio
import contextlib
import ctypes
import functools
import os
import signal
import socket
import subprocess
from unittest import mock

import pytest
from logd_client._io_thread import io_thread

from logd.backups.bucket import BucketStore
from tests.support.needs import need, need_linux, need_program
from tests.support.quorum import wait_for

BUCKET, KEY, SECRET = "logd", "madeupkey", "madeupsecret"
_CLONE_NEWNET = 0x40000000
_OWN_NAMESPACE = "/proc/thread-self/ns/net"


def _libc(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


@functools.cache
def _namespace():
    ip = need_program("ip", "iproute2")
    _libc("unshare", _CLONE_NEWNET)
    subprocess.run([ip, "link", "set", "lo", "up"], check=True)
    return os.open(_OWN_NAMESPACE, os.O_RDONLY)


def _enter(namespace):
    """Move this thread, and the one that all of logd's clients in this process share."""

    async def follow():
        _libc("setns", namespace, _CLONE_NEWNET)

    _libc("setns", namespace, _CLONE_NEWNET)
    asyncio.run_coroutine_threadsafe(follow(), io_thread().loop).result()


@contextlib.contextmanager
def loopback_only():
    need_linux("network namespaces")
    need(os.geteuid() == 0, "network namespaces need root")
    # A developer's own keys and servers stay out of the tests.
    with open(_OWN_NAMESPACE) as before, pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith("AWS_")]:
            patch.delenv(name)
        # This starts the clients' thread, if need be, outside of the namespace.
        _enter(before.fileno())
        try:
            _enter(_namespace())
            yield
        finally:
            _enter(before.fileno())


def variables(port, host="127.0.0.1"):
    """What a client of the server on this port needs."""
    return {
        "AWS_ACCESS_KEY_ID": KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_REGION": "us-east-1",
        "AWS_ENDPOINT_URL": f"http://{host}:{port}",
        "AWS_ALLOW_HTTP": "true",
        "no_proxy": host,
        "NO_PROXY": host,
    }


def store_at(env, prefix, **options):
    """A client that sees no variables but `env`."""
    with mock.patch.dict(os.environ, env, clear=True):
        return BucketStore(BUCKET, prefix, allow_http=True, **options)


class Server:
    """A running server with one bucket. `env` has the variables for a command."""

    def __init__(self, process, port, host="127.0.0.1"):
        self.process, self.port = process, port
        self.env = variables(port, host)

    def url(self, prefix="backups"):
        return f"s3://{BUCKET}/{prefix}"

    def store(self, prefix="backups", **options):
        return store_at(self.env, prefix, **options)

    @contextlib.contextmanager
    def stalled(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def is_ready(self):
        assert self.process.poll() is None, "the server has ended: see the file `log` in its folder"
        return self.store().list() == []


@contextlib.contextmanager
def _serving(folder, command, env, host="127.0.0.1", **options):
    """The command ends with the option that takes its address. `options` are for `Popen`."""
    (folder / "data" / BUCKET).mkdir(parents=True)
    with loopback_only(), (folder / "log").open("wb") as log:
        with socket.create_server((host, 0)) as free:
            port = free.getsockname()[1]
        words = [*command, f"{host}:{port}", str(folder / "data")]
        env = env | {"HOME": str(folder), "PATH": os.defpath}
        with subprocess.Popen(words, env=env, stdout=log, stderr=log, **options) as process:
            try:
                server = Server(process, port, host)
                wait_for("the S3 server answers", server.is_ready)
                yield server
            finally:
                process.kill()


def minio(folder, host="127.0.0.1", **options):
    """`host` is an address within the namespace."""
    program = need_program("minio", "minio-server from conda-forge")
    env = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
    env |= dict.fromkeys(("MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"), "off")
    return _serving(folder, [program, "server", "--quiet", "--address"], env, host, **options)


def rclone(folder):
    """A server that ignores the conditions of puts."""
    program = need_program("rclone")
    return _serving(folder, [program, "serve", "s3", "--auth-key", f"{KEY},{SECRET}", "--addr"], {})


@pytest.fixture
def s3(tmp_path_factory):
    with minio(tmp_path_factory.mktemp("minio")) as server:
        yield server
