"""The senders and the workers of one library on one queue."""

from __future__ import annotations

import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from bench.interpreters import of_checkout, of_peer
from bench.jobs.tally import total
from bench.runs import Child, Round, RunError, Running
from bench.task import Figures
from tools.processes import Processes

_PATIENCE_S = 120.0
_CELERY = (
    "celery -A bench.jobs.apps.celery_app worker --pool solo --loglevel WARNING "
    "--without-gossip --without-mingle --without-heartbeat"
)
#: By library, what follows `python -m` for each worker.
_WORKERS = {
    "logd": ["logd worker run bench.jobs.apps.logd_app:app -c 32"],
    "celery": [_CELERY, _CELERY],
    "dramatiq": ["dramatiq bench.jobs.apps.dramatiq_app --processes 2 --threads 8"],
}


def _url(library: str, server: Running) -> str:
    if library == "logd":
        return server.processes.grpc_address
    if server.system == "redis":
        return f"redis://{server.address}"
    return f"amqp://{server.addresses('amqp')[0]}"


@contextmanager
def jobs(library: str, send: str, senders: int, server: Running, seconds: float) -> Iterator[Round]:
    """`send` is a function of the library's app. A round lasts until every job has run."""
    python = of_checkout(server.checkout) if library == "logd" else of_peer(library)
    folder = Path(tempfile.mkdtemp(prefix="jobs-", dir=server.processes.folder))
    workers, sent = Processes(folder), 0
    environment = {
        **python.environment(),
        "BENCH_ADDRESS": _url(library, server),
        "BENCH_FOLDER": str(folder),
        "BENCH_QUEUE": folder.name,
        "dramatiq_queue_prefetch": "256",
    }

    def check() -> None:
        server.processes.check()
        workers.check()

    def rate(length_s: float) -> float:
        nonlocal sent
        begin = time.monotonic()
        sender.tell(str(length_s))
        sent += (count := int(sender.line(check)))
        while (handled := total(folder, "handled")) != sent:
            check()
            if handled > sent or time.monotonic() > begin + length_s + _PATIENCE_S:
                raise RunError(f"{sent} jobs were sent, and {handled} have run")
            time.sleep(0.01)
        return count / (time.monotonic() - begin)

    def one_round() -> Figures:
        # dramatiq's workers poll an idle Redis only once a second.
        rate(0)
        return {"rate": rate(seconds)}

    with ExitStack() as stack:
        stack.callback(workers.kill)
        for number, words in enumerate(_WORKERS[library]):
            workers.start(f"worker-{number}", python.command(*words.split()), environment)
        command = python.command("bench.jobs.sender", library, send, str(senders))
        sender = stack.enter_context(closing(Child(command, environment)))
        yield one_round
