"""The result of a `close` that takes effect at once, and that its caller may await or ignore."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Generator
from functools import cached_property
from typing import Any


class Closing(Coroutine[Any, Any, None]):
    """A coroutine that waits for the end of a close. Python does not warn if nobody awaits it."""

    def __init__(self, wait: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._wait = wait

    @cached_property
    def _waiting(self) -> Coroutine[Any, Any, None]:
        return self._wait()

    def __await__(self) -> Generator[Any, None, None]:
        return self._wait().__await__()

    def send(self, value: Any, /) -> Any:
        return self._waiting.send(value)

    def throw(self, *error: Any) -> Any:
        return self._waiting.throw(*error)

    def close(self) -> None:
        self._waiting.close()
