"""What `logd serve` logs at its start about a machine on which it is slow or lacks something."""

from __future__ import annotations

import logging
import shutil
from collections.abc import Mapping

from logd_wire import CODEC
from logd_wire.installing import install_command

from logd.model.node_config import NodeConfig
from logd.model.units import rough_size
from logd.native import IS_COMPILED, WHY_NOT_COMPILED
from logd.platform.system import IS_LINUX

_logger = logging.getLogger("logd.serve")


def note_codec(environ: Mapping[str, str]) -> None:
    """Say what is compiled. A missing extension is a warning unless the user chose that."""
    if IS_COMPILED:
        _logger.info("using the compiled codec and produce path")
    elif CODEC != "pure":
        _logger.warning(
            "using the slower Python produce path: the compiled one does not load (%s); install "
            "logd again with a C compiler and Python's headers present",
            WHY_NOT_COMPILED,
        )
    elif environ.get("LOGD_CODEC"):
        _logger.info("using the slower pure Python codec and produce path, as LOGD_CODEC asks")
    else:
        _logger.warning(
            "using the slower pure Python codec: the compiled one is missing, and the compiled "
            "produce path needs it; install logd again with a C compiler and Python's headers "
            "present"
        )


def note_schemas() -> None:
    """Say how a node for development gets its schema registry."""
    from logd.schemas.checker import missing_libraries

    if missing := missing_libraries():
        _logger.info("for a schema registry: %s", install_command(*missing))


def note_system() -> None:
    """Warn on a system that logd supports for development alone."""
    if not IS_LINUX:
        _logger.warning(
            "on this system a node is for development and tests; run production on Linux"
        )


def note_free_space(config: NodeConfig) -> None:
    """Warn when the node will refuse every record for lack of space."""
    try:
        usage = shutil.disk_usage(config.node.data_dir)
    except OSError:
        return
    # A file system without a limit reports a size of 0.
    if usage.total and usage.free < config.log.free_bytes_min:
        _logger.warning(
            "producing is refused: %s has %s free, less than disk.free_bytes_min (%s); free space, "
            "choose another --data-dir, or lower the setting (LOGD__DISK__FREE_BYTES_MIN)",
            config.node.data_dir,
            rough_size(usage.free),
            rough_size(config.log.free_bytes_min),
        )
