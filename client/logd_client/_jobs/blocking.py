"""What only the synchronous App has. The rest of `app` is generated from `aio/app`."""

from __future__ import annotations

import time
from collections.abc import Sequence

from logd_wire.errors import ConfigError

from logd_client._core.job_policy import Duration
from logd_client._engine.jobs.job_results import EndedJob
from logd_client._jobs.app import BaseApp
from logd_client._jobs.process_pool import ProcessOptions
from logd_client._jobs.queue import BaseAdded, Q, checked_timeout


class BlockingApp(BaseApp[Q]):
    """The base of an App whose worker has an event loop of its own."""

    def run(
        self,
        concurrency: int | None = None,
        *,
        queues: Sequence[str] | None = None,
        stop_timeout: Duration | None = None,
        processes: int | None = None,
        max_jobs: int | None = None,
        max_memory: int | str | None = None,
    ) -> None:
        """Run up to `concurrency` jobs at once, from `queues` or from all that have tasks.

        Coroutines run on a loop in this thread, and functions in other threads. After `stop`,
        SIGINT or SIGTERM, running jobs have `stop_timeout` seconds, or until a second signal.

        Tasks with `process=True` share `processes` children, by default one per core. Each is
        replaced after `max_jobs` jobs, or above `max_memory` ("500MB", or bytes). The default of
        `concurrency` is `processes`, or 1.
        """
        options = ProcessOptions(processes, max_jobs, max_memory)
        self._run_on_own_loop(concurrency, queues, stop_timeout, processes=options)


class BlockingAdded(BaseAdded):
    """The base of an Added whose `result` blocks its thread."""

    __slots__ = ()

    def _end(self, timeout: float | None) -> EndedJob:
        """Block until the job's end."""
        if timeout != 0 and self._app._works_on_this_loop():
            raise ConfigError(
                "result() would block the loop that starts this worker's jobs",
                hint="await asyncio.to_thread(added.result), or use logd_client.aio.App",
            )
        connection, timeout, spent_s = self._app._connection, checked_timeout(timeout), 0.0
        if loan := self._loan(timeout):
            begin = time.monotonic()
            if answer := loan.ask(self._receipt.batch, self.offset):
                return answer
            spent_s = time.monotonic() - begin
        return connection.run(self._waiting(timeout, spent_s))
