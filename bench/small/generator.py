"""Builds and drives the compiled load generator, whose source is in `native`."""

from __future__ import annotations

import hashlib
import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench.crowd.load import Place
from bench.install import NotToBeHadError
from bench.runner import Figures
from bench.runs import Child
from bench.servers import securing
from bench.small.plan import Shape

_SOURCES = Path(__file__).parent / "native"
_WITH_OPENSSL = ("tls.c", "scram.c")


def build(cache: Path, *, tls: bool, compiler: str = "") -> Path:
    """The program, compiled once for each version of its source. Raises NotToBeHadError."""
    files = [each for each in sorted(_SOURCES.iterdir()) if tls or each.name not in _WITH_OPENSSL]
    digest = hashlib.sha256(b"".join(each.read_bytes() for each in files)).hexdigest()
    program = cache / f"small-load-{digest[:16]}"
    if program.exists():
        return program
    command = shlex.split(compiler or os.environ.get("CC") or "cc")
    command += ["-std=gnu11", "-D_GNU_SOURCE", "-O2", "-Wall", "-Wextra"]
    command += [*(str(each) for each in files if each.suffix == ".c"), "-lm"]
    command += ["-DWITH_OPENSSL", "-lssl", "-lcrypto"] * tls
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=cache) as scratch:
        built = Path(scratch, "load")
        _compile([*command, "-o", str(built)])
        built.rename(program)
    return program


def _compile(command: Sequence[str]) -> None:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise NotToBeHadError(f"there is no {command[0]}: install gcc, or set CC") from None
    if done.returncode and "openssl/" in done.stderr:
        raise NotToBeHadError("a load with TLS needs OpenSSL's headers: install libssl-dev")
    if done.returncode:
        raise NotToBeHadError(f"the load generator needs Linux and C11: {done.stderr[-400:]}")


class Generator:
    """Producers on Kafka's port, which stay connected between trials. Raises RunError."""

    def __init__(
        self,
        program: Path,
        places: Sequence[Place],
        shape: Shape,
        secrets: Path | None = None,
        *,
        traced: bool = False,
    ) -> None:
        """`secrets` is the folder of a secured cluster's certificates and password.

        `traced` is for a load whose deliveries are timed and checked; main.c describes it.
        """
        options: dict[str, object] = {
            "topic": places[0].topic,
            "connections": shape.connections,
            "in-flight": shape.in_flight,
            "size": shape.size,
            "rate": shape.rate,
        }
        if secrets:
            login = securing.client_options(secrets)
            options["ca"], options["user"] = login["ssl_cafile"], login["sasl_plain_username"]
            options["password-file"] = securing.password_file(secrets)
        ports = {n: place.address.rpartition(":")[2] for place in places for n in place.partitions}
        words = [f"--{name}={value}" for name, value in options.items()]
        words += ["--traced"] * traced + [ports.get(n, "0") for n in range(max(ports) + 1)]
        self._child, self._traced = Child([str(program), *words]), traced
        try:
            self._child.line()
        except BaseException:
            self.close()
            raise

    def trial(self, seconds: float, rate: int | None = None) -> Figures:
        """A `rate` replaces the last one. No trial can follow one with failed requests."""
        self._child.go(str(seconds) if rate is None else f"{seconds} {rate}")
        figures: Figures = json.loads(self._child.line())
        if not self._traced:
            del figures["digest"], figures["unvisited"]
        return figures

    def close(self) -> None:
        self._child.close()
