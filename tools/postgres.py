"""A private PostgreSQL and PgBouncer on loopback, for tests and benchmarks, also as root."""

from __future__ import annotations

import contextlib
import itertools
import os
import pwd
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import psycopg

MISSING: Final = "PostgreSQL is not installed (Debian: apt-get install postgresql)"
POOLER_MISSING: Final = "PgBouncer is not installed (Debian: apt-get install pgbouncer)"
_START_SECONDS: Final = 60.0
_POOLER: Final = """[databases]
* = host=127.0.0.1 port={server}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = plain
auth_file = users
pool_mode = transaction
default_pool_size = 2
server_round_robin = 1
server_login_retry = 1
"""


def find() -> Path | None:
    """The folder of the server's programs; None where there is none."""
    packaged = Path("/usr/lib/postgresql").glob("*/bin/initdb")
    found = max(packaged, key=lambda path: float(path.parts[-3]), default=shutil.which("initdb"))
    return None if found is None else Path(found).resolve().parent


def find_pooler() -> str | None:
    return shutil.which("pgbouncer") or shutil.which("/usr/sbin/pgbouncer")


class Server:
    """One server and its files in `folder`. Unless `durable`, it does not sync them."""

    def __init__(self, programs: Path, folder: Path, *, durable: bool) -> None:
        self._programs, self._folder, self._durable = programs, folder, durable
        self._numbers = itertools.count()
        self._process: subprocess.Popen[bytes] | None = None
        self.password = secrets.token_hex(12)
        self._reservation = _reserved_port()
        self.port: int = self._reservation.getsockname()[1]
        self._as_user: dict[str, Any] = {"cwd": folder}
        if os.geteuid() == 0:
            # PostgreSQL refuses to run as root.
            user = pwd.getpwnam("nobody")
            os.chown(folder, user.pw_uid, user.pw_gid)
            self._as_user |= {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": []}

    def url(self, database: str = "postgres") -> str:
        return f"postgresql://logd:{self.password}@127.0.0.1:{self.port}/{database}"

    def new_database(self) -> str:
        """The URL of an empty database."""
        name = f"database{next(self._numbers)}"
        self._execute(f"CREATE DATABASE {name}")
        return self.url(name)

    def new_schema(self) -> str:
        """A URL whose connections see only an empty schema. It is quicker to make."""
        name = f"schema{next(self._numbers)}"
        self._execute(f"CREATE SCHEMA {name}")
        return f"{self.url()}?options=-csearch_path%3D{name}&application_name={name}"

    def _execute(self, statement: str) -> None:
        with psycopg.connect(self.url(), autocommit=True) as connection:
            connection.execute(statement.encode())

    def create(self) -> None:
        secret = self._folder / "password"
        secret.write_text(self.password)
        secret.chmod(0o644)
        command = [str(self._programs / "initdb"), "--pgdata=data", "--username=logd", "--no-sync"]
        command += ["--auth=password", "--pwfile=password", "--encoding=UTF8", "--locale=C"]
        done = subprocess.run(command, capture_output=True, check=False, **self._as_user)
        if done.returncode:
            raise RuntimeError(f"initdb has failed: {done.stderr.decode()}")

    def start(self) -> None:
        """Start it, unless it runs, and wait until it takes connections."""
        if self._process is not None:
            return
        command = [str(self._programs / "postgres"), "-D", "data", "-p", str(self.port)]
        command += ["--listen_addresses=127.0.0.1", "--unix_socket_directories="]
        if not self._durable:
            command += ["--fsync=off", "--shared_buffers=16MB"]
        log = self._folder / "log"
        with log.open("ab") as output:
            self._process = subprocess.Popen(command, stdout=output, stderr=output, **self._as_user)
        _wait_until_served(self.url(), self._process, log)

    @contextlib.contextmanager
    def pooler(self) -> Iterator[int]:
        """The port of a PgBouncer in transaction mode, with two sessions for each database."""
        if (program := find_pooler()) is None:
            raise RuntimeError(POOLER_MISSING)
        version = subprocess.check_output([program, "--version"], text=True).split()[1]
        # From 1.21 on it can track prepared statements, which other poolers cannot.
        can_track = [int(part) for part in version.split(".")[:2]] >= [1, 21]
        with _reserved_port() as reservation:
            port = reservation.getsockname()[1]
            settings, log = self._folder / f"{port}.ini", self._folder / f"{port}.log"
            text = _POOLER.format(server=self.port, port=port)
            for path, content in (
                (settings, text + "max_prepared_statements = 0\n" * can_track),
                (self._folder / "users", f'"logd" "{self.password}"\n'),
            ):
                path.write_text(content)
                path.chmod(0o644)
            with (
                log.open("ab") as output,
                subprocess.Popen([program, settings], stderr=output, **self._as_user) as process,
            ):
                try:
                    url = self.url().replace(f":{self.port}/", f":{port}/")
                    _wait_until_served(url, process, log)
                    yield port
                finally:
                    process.kill()

    def stop(self) -> None:
        """End it as a crash would: the next start recovers from its log."""
        process, self._process = self._process, None
        if process is not None:
            process.send_signal(signal.SIGQUIT)
            process.wait()

    def close(self) -> None:
        self.stop()
        self._reservation.close()


@contextlib.contextmanager
def serve(*, durable: bool = False) -> Iterator[Server]:
    """A running server, whose files are deleted at the end. Raises RuntimeError."""
    if (programs := find()) is None:
        raise RuntimeError(MISSING)
    with (
        tempfile.TemporaryDirectory(prefix="logd-postgres-", dir=_open_folder()) as folder,
        contextlib.closing(Server(programs, Path(folder), durable=durable)) as server,
    ):
        server.create()
        server.start()
        yield server


def _reserved_port() -> socket.socket:
    """A bound socket keeps its port from others, also while the port's server is stopped."""
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    return reservation


def _wait_until_served(url: str, process: subprocess.Popen[Any], log: Path) -> None:
    deadline = time.monotonic() + _START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(psycopg.OperationalError), psycopg.connect(url):
            return
        time.sleep(0.02)
    raise RuntimeError(f"the server has not started: {log.read_text()}")


def _open_folder() -> str:
    """The folder for temporary files, or above it the nearest that another user can enter."""
    folder = Path(tempfile.gettempdir()).resolve()
    if os.geteuid() == 0:
        for each in (folder, *folder.parents):
            if not each.stat().st_mode & 0o001:
                folder = each.parent
    return "/tmp" if folder == Path("/") else str(folder)
