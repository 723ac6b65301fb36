"""What a measurement was made on: machine and versions."""

from __future__ import annotations

import platform
from contextlib import suppress
from typing import Any

_PACKAGES = ("grpcio", "protobuf", "crc32c", "zstandard", "uvloop")


def versions() -> dict[str, str]:
    """Python, the codec and produce path in use, and the packages that the data path stands on."""
    from importlib import metadata

    from logd_client.version import __version__
    from logd_wire import CODEC

    from logd.native import IS_COMPILED

    found = {
        "python": platform.python_version(),
        "codec": CODEC,
        "produce-path": "compiled" if IS_COMPILED else "pure",
        "logd-client": __version__,
    }
    for name in _PACKAGES:
        with suppress(metadata.PackageNotFoundError):
            found[name] = metadata.version(name)
    return found


def machine() -> dict[str, Any]:
    """Processor, cores that may be used, memory and kernel."""
    from logd_wire.platform.processes import usable_cores

    from logd.platform import hardware

    return {
        "processor": hardware.processor(),
        "cores": usable_cores(),
        "memory_bytes": hardware.memory_bytes(),
        "kernel": platform.release(),
        "architecture": platform.machine(),
        "load_1m": round(hardware.load_1m(), 2),
    }
