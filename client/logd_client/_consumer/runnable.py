# Generated from aio/_consumer/runnable.py by `make sync-admin`. Do not edit.
"""What `run` needs of a consumer."""

from __future__ import annotations

from abc import abstractmethod

from logd_client._consumer.base import BaseConsumer
from logd_client._core.consumer.fetcher import Fetcher


class RunnableConsumer(BaseConsumer):
    """A consumer as `RunLoop` uses it."""

    @abstractmethod
    def _reader(self) -> Fetcher:
        """Begin to read, if that has not happened."""

    @abstractmethod
    def _tell(self) -> None:
        """Call the rebalance listeners that are due."""

    @abstractmethod
    def _wait(self, fetcher: Fetcher, only: None, deadline: float | None) -> bool:
        """Wait for news; False at the deadline, or after `wakeup`."""

    @abstractmethod
    def close(self) -> None:
        """Commit what is finished, and leave the group."""
