"""What only the synchronous App has. The rest of `app` is generated from `aio/app`."""

from __future__ import annotations

from collections.abc import Sequence

from logd_proto.v1 import queue_pb2
from logd_wire.errors import ConfigError

from logd_client._core.job_policy import Duration
from logd_client._jobs.app import BaseApp
from logd_client._jobs.connection import Work
from logd_client._jobs.process_pool import ProcessOptions
from logd_client._jobs.queue import BaseAdded, Q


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

    def _await_end(self, timeout: float | None) -> Work[queue_pb2.JobDescription]:
        if timeout != 0 and self._app._works_on_this_loop():
            raise ConfigError(
                "result() would block the loop that starts this worker's jobs",
                hint="await asyncio.to_thread(added.result), or use logd_client.aio.App",
            )
        return super()._await_end(timeout)
