"""Keeps a command's large buffers out of the C library's heaps."""

from __future__ import annotations

import ctypes
import sys
from typing import Final

_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_MAPPED_BYTES_MIN: Final = 2 * 2**20


def map_large_buffers() -> None:
    """Let each large buffer return to the system when it is freed.

    By default glibc moves buffers of up to 32 MiB into its heaps once it has freed one of that
    size. Buffers that grow side by side then leave holes as large as themselves.
    """
    if sys.platform == "linux" and hasattr(library := ctypes.CDLL(None), "mallopt"):
        library.mallopt(_M_MMAP_THRESHOLD, _MAPPED_BYTES_MIN)
        library.mallopt(_M_TRIM_THRESHOLD, 2 * _MAPPED_BYTES_MIN)
