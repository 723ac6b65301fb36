"""What `run` needs of a consumer. `make sync-admin` generates the synchronous form."""

from __future__ import annotations

from abc import abstractmethod

from logd_client._consumer.base import BaseConsumer
from logd_client._core.consumer.fetcher import Fetcher
from logd_client.aio._time_slices import SharesLoop


class RunnableConsumer(SharesLoop, BaseConsumer):
    """A consumer as `RunLoop` uses it."""

    @abstractmethod
    async def _reader(self) -> Fetcher:
        """Begin to read, if that has not happened."""

    @abstractmethod
    async def _tell(self) -> None:
        """Call the rebalance listeners that are due."""

    @abstractmethod
    async def _wait(self, fetcher: Fetcher, only: None, deadline: float | None) -> bool:
        """Wait for news; False at the deadline, or after `wakeup`."""

    @abstractmethod
    async def close(self) -> None:
        """Commit what is finished, and leave the group."""
