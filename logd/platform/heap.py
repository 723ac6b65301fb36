"""Makes the C library return freed memory to the system. Only glibc needs this."""

from __future__ import annotations

import ctypes
import gc
import sys
from typing import Final

_LIBRARY: Final = ctypes.CDLL(None) if sys.platform == "linux" else None
_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_M_ARENA_MAX: Final = -8
#: Batches and frames of the usual sizes stay below this: mapping costs a page fault every 4 KiB.
_MAPPED_BYTES_MIN: Final = 2 * 2**20


def map_large_buffers(kept_bytes_max: int = 2 * _MAPPED_BYTES_MIN) -> None:
    """Let each large buffer return to the system when it is freed.

    By default glibc moves buffers of up to 32 MiB into its heaps once it has freed one of that
    size. Buffers that grow side by side then leave holes as large as themselves. A heap keeps at
    most `kept_bytes_max` of free memory at its end.
    """
    _call("mallopt", _M_MMAP_THRESHOLD, _MAPPED_BYTES_MIN)
    _call("mallopt", _M_TRIM_THRESHOLD, kept_bytes_max)


def limit_heaps(count: int) -> None:
    """Let the threads that start later share `count` heaps."""
    _call("mallopt", _M_ARENA_MAX, count)


def use_one_heap() -> None:
    """Let later threads share the main heap, the only one whose free end glibc trims on request."""
    limit_heaps(1)


def trim_heaps() -> None:
    """Return the heaps' free pages to the system."""
    _call("malloc_trim", 0)


def release_free_memory() -> None:
    """Collect garbage, and return the heaps' free pages to the system."""
    gc.collect()
    trim_heaps()


def _call(function: str, *arguments: int) -> None:
    if hasattr(_LIBRARY, function):
        getattr(_LIBRARY, function)(*arguments)
