"""Makes the C library return a command's freed memory to the system. Only glibc needs this."""

from __future__ import annotations

import ctypes
import gc
import sys
from typing import Final

_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_M_ARENA_MAX: Final = -8
_MAPPED_BYTES_MIN: Final = 2 * 2**20


def map_large_buffers() -> None:
    """Let each large buffer return to the system when it is freed.

    By default glibc moves buffers of up to 32 MiB into its heaps once it has freed one of that
    size. Buffers that grow side by side then leave holes as large as themselves.
    """
    _call("mallopt", _M_MMAP_THRESHOLD, _MAPPED_BYTES_MIN)
    _call("mallopt", _M_TRIM_THRESHOLD, 2 * _MAPPED_BYTES_MIN)


def use_one_heap() -> None:
    """Let later threads share the main heap, the only one whose free end glibc trims on request."""
    _call("mallopt", _M_ARENA_MAX, 1)


def release_free_memory() -> None:
    """Collect garbage, and return the heap's free pages to the system."""
    gc.collect()
    _call("malloc_trim", 0)


def _call(function: str, *arguments: int) -> None:
    if sys.platform == "linux" and hasattr(library := ctypes.CDLL(None), function):
        getattr(library, function)(*arguments)
