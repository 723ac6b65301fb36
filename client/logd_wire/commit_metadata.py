"""What clients and nodes both know about the metadata of a committed offset."""

from __future__ import annotations

from typing import Final

METADATA_BYTES_MAX: Final = 4_096
#: Begins the metadata in which a consumer lists the records that it has finished beyond the offset.
FINISHED_PREFIX: Final = "logd-finished:"


def application_metadata(metadata: str) -> str:
    """The metadata if an application has written it, and otherwise nothing."""
    return "" if metadata.startswith(FINISHED_PREFIX) else metadata
